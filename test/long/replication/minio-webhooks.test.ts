/** `MINIO_NOTIFY_WEBHOOK_*` and `mc event add` on `holdfast server` with default settings, beside a real MinIO. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Credentials } from '../../../src/model/access/security.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { runCli, spawnProgram, until } from '../../support/processes.ts'
import { release060 } from '../../support/released.ts'
import { requires } from '../../support/requires.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { loseMeta, succeeds } from '../../support/server/restore.ts'
import { type Receiver, startReceiver } from '../../support/webhook-receiver.ts'

type Machines = ReturnType<typeof testMachines>
type Mc = (...args: string[]) => Promise<string>
type Request = Receiver['requests'][number]

const token = 'token-of-the-receiver'
/** By the id of the target. */
const tokens = { APP: token, _: '', Scheme: `Splunk ${token}` }
const root = { accessKeyId: 'minioadmin', secretAccessKey: 'a-password-of-some-length' }
const rootVariables = { MINIO_ROOT_USER: root.accessKeyId, MINIO_ROOT_PASSWORD: root.secretAccessKey }
const appArn = 'arn:minio:sqs::APP:webhook'

function variablesFor({ origin }: Receiver, targets: Record<string, string> = tokens): Record<string, string> {
  const entries = Object.entries(targets).flatMap(([id, given]) =>
    Object.entries({ ENABLE: 'on', ENDPOINT: `${origin}/${id}?a=b`, AUTH_TOKEN: given }).map(
      ([part, value]): [string, string] => [`MINIO_NOTIFY_WEBHOOK_${part}${id === '_' ? '' : `_${id}`}`, value],
    ),
  )
  return Object.fromEntries(entries)
}

function mcFor(machine: Machines, endpoint: string, key: Credentials, ca = ''): Mc {
  const env = {
    MC_HOST_s: endpoint.replace('//', `//${key.accessKeyId}:${key.secretAccessKey}@`),
    MC_CONFIG_DIR: machine.path('mc'),
    MC_UPDATE: 'off',
    SSL_CERT_FILE: ca,
  }
  return async (...args) => (await succeeds(spawnProgram('mc', args, { env, cwd: machine.path('') }).ended)).stdout
}

const mcOf = (machine: Machines, { file: { s3, security } }: TestMachine): Mc =>
  mcFor(machine, s3!.endpoint, root, security!.ca)

/** Resolves to the requests. It waits for each event, because a lookup needs the version to exist. */
async function exercise(mc: Mc, { requests }: Receiver): Promise<Request[]> {
  await mc('mb', 's/photos')
  for (const id of [...Object.keys(tokens), 'APP'])
    await mc('event', 'add', '-p', 's/photos', `arn:minio:sqs::${id}:webhook`)
  const odd = "s/photos/d/a b+é日本~*(!)'&=%41.txt"
  const steps = [
    ['cp', 'small.txt', odd, '--attr', 'Color=red;my-thing=x;Cache-Control=no-cache'],
    ['cp', odd, 's/photos/a copy'],
    ['cp', 'large.bin', 's/photos/large'],
    ['cp', 'empty.txt', 's/photos/empty'],
    ['tag', 'set', odd, 'a=b'],
    ['tag', 'remove', odd],
    ['rm', 's/photos/a copy'],
    ['cp', 'small.txt', 's/photos/v+'],
    ['rm', 's/photos/v+'],
  ]
  const sent = (): Request[] => requests.filter(({ body }) => body !== '' && !body.includes('ObjectAccessed'))
  for (const [at, step] of steps.entries()) {
    if (at === steps.length - 2) await mc('version', 'enable', 's/photos')
    await mc(...step)
    await until(`the events of mc ${step.join(' ')} arrive`, () => sent().length >= 3 * (at + 1))
  }
  return sent().sort((a, b) => a.path.localeCompare(b.path))
}

/** Each store has its own values here, so only their form is compared. */
const forms: Record<string, RegExp> = {
  eventTime: /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/,
  sequencer: /^[\dA-F]{16}$/,
  versionId: /^[\w-]+$/,
  'x-amz-request-id': /^\S+$/,
  host: /^127\.[\d.]+$/,
  sourceIPAddress: /^127\.[\d.]+$/,
}
/** The differences that the manual lists. */
const emptyHere = ['principalId', 'userAgent', 'x-amz-id-2']
const onlyInMinio = ['x-minio-deployment-id', 'x-minio-origin-endpoint', 'content-length']

function comparable({ path, headers, body }: Request, isMinio: boolean): object {
  const parsed: unknown = JSON.parse(body, (name, value: unknown) => {
    if (isMinio && onlyInMinio.includes(name)) return undefined
    if (isMinio && emptyHere.includes(name)) return ''
    if (isMinio && body.includes('Tagging"') && ['host', 'sourceIPAddress'].includes(name)) return ''
    if (!isMinio && name === 'size' && value === 0) return undefined
    return forms[name]?.test(value as string) === true ? 'well-formed' : value
  })
  const own = ['host', 'connection', 'content-length', 'user-agent', 'holdfast-signature', 'holdfast-timestamp']
  return {
    path,
    headers: Object.fromEntries(Object.entries(headers).filter(([name]) => !own.includes(name))),
    body: parsed,
  }
}

function filesWith(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .flatMap((one) => (one.isFile() ? join(one.parentPath, one.name) : []))
    .filter((path) => readFileSync(path).includes(text))
}

async function expectEvent(one: TestMachine, receiver: Receiver, key: string, wanted = token): Promise<void> {
  await until('the put succeeds', async () => (await one.s3('PUT', `/photos/${key}`, 'x')).status === 200)
  const { headers } = await until(`the event of ${key} arrives`, () =>
    receiver.requests.find(({ path, body }) => path.startsWith('/APP') && body.includes(`"Key":"photos/${key}"`)),
  )
  expect(headers.authorization).to.equal(`Bearer ${wanted}`)
}

function useReceiver(): () => Receiver {
  let receiver: Receiver
  before(async () => void (receiver = await startReceiver()))
  after(() => receiver.close())
  return () => receiver
}

requires('mc', 'minio').describe("long: MinIO's webhooks on one server", () => {
  const [machine, receiver] = [testMachines(), useReceiver()]

  it('send the headers and fields that MinIO sends', async () => {
    for (const [name, size] of Object.entries({ 'small.txt': 5, 'empty.txt': 0, 'large.bin': 20_000_000 }))
      writeFileSync(machine.path(name), Buffer.alloc(size, 'x'))
    const other = await startReceiver()
    const minio = await startMinio(machine.path(''), { variables: variablesFor(other) })
    let expected: Request[]
    try {
      expected = await exercise(mcFor(machine, minio.origin, minio.credentials), other)
    } finally {
      await minio.stop()
      other.close()
    }
    const one = machine('one')
    await one.start(['--init', '--single'], { ...rootVariables, ...variablesFor(receiver()) })
    const found = await exercise(mcOf(machine, one), receiver())
    expect([found.length, expected.length]).to.eql([27, 27])
    for (const [at, request] of found.entries())
      expect(comparable(request, false), request.body).to.eql(comparable(expected[at]!, true))
  }).timeout(180_000)

  it('list and remove the rules with mc', async () => {
    const mc = mcOf(machine, machine('one'))
    await mc('event', 'add', 's/photos', appArn)
    await mc('event', 'rm', 's/photos', 'arn:minio:sqs::_:webhook', '--event', 'put,delete,get')
    const filtered = ['s/photos', appArn, '--event', 'put', '--prefix', 'in/', '--suffix', '.jpg']
    for (const verb of [['add'], ['add', '-p'], ['rm']]) await mc('event', ...verb, ...filtered)
    const listed = (await mc('event', 'ls', 's/photos', '--json')).trim().split('\n')
    expect(listed).to.have.length(2)
    expect(listed[0]).to.include(appArn).and.include('s3:ObjectAccessed:*')
  })

  it('keep the token through a key rotation, a backup and a restore, and show it nowhere', async () => {
    const [one, backup, report] = [machine('one'), machine.path('meta.hfb'), machine.path('report.json')]
    await one.ok(`master-key rotate ${machine.path('new.key')}`)
    await expectEvent(one, receiver(), 'rotated')
    await one.ok(`backup ${backup}`)
    await one.cli(`doctor --report ${report}`)
    const listed = await one.ok('webhook ls')
    expect(listed).to.include('reads are not reported')
    const shown = [listed, await one.ok('webhook ls --json'), readFileSync(report, 'utf8'), one.running.output()]
    expect(shown.join()).to.include('MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_APP is set').and.not.include(token)
    await one.stop()
    expect(filesWith(machine.path('one'), token)).to.eql([])
    expect(readFileSync(backup).includes(token)).to.equal(false)
    loseMeta(one)
    await succeeds(runCli(['server', '--restore', '--backup', backup, '--data', one.dir]))
    await one.start([])
    await one.ok('webhook resume app')
    await expectEvent(one, receiver(), 'restored')
  }).timeout(180_000)
})

requires('mc').describe("long: MinIO's webhooks on three machines", () => {
  const [machine, receiver] = [testMachines(), useReceiver()]

  it('work on each machine, and keep waiting events when all restart with another token', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    const variables = { ...rootVariables, ...variablesFor(receiver(), { APP: token }) }
    await a.start(['--init'], variables)
    await Promise.all([b, c].map((one) => one.start(a.joinFlags(), variables)))
    for (const one of [c, b, a]) {
      const mc = mcOf(machine, one)
      await mc('mb', '-p', 's/photos')
      await mc('event', 'add', 's/photos', appArn)
      await expectEvent(one, receiver(), one.name)
      expect(one.running.output()).not.to.match(/warning.*MINIO_|ignored/)
    }
    await a.untilHealthy(3)
    receiver().answer = 401
    await expectEvent(a, receiver(), 'waiting')
    await Promise.all([a, b, c].map((one) => one.stop()))
    receiver().requests.length = 0
    await Promise.all([a, b, c].map((one) => one.start(undefined, variablesFor(receiver(), { APP: 'second' }))))
    await until('the new token arrives', () =>
      receiver().requests.some(({ headers }) => headers.authorization === 'Bearer second'),
    )
    receiver().answer = 200
    await until('the event arrives', () => receiver().accepted.some(({ Key }) => Key === 'photos/waiting'))
    await expectEvent(b, receiver(), 'later', 'second')
  }).timeout(240_000)
})

requires('mc').describe("long: MinIO's webhooks on a server of release 0.6.0", () => {
  const [machine, receiver] = [testMachines(), useReceiver()]

  it('stop no start, and work after the upgrade', async () => {
    const one = machine('old')
    const variables = {
      ...rootVariables,
      ...variablesFor(receiver(), { APP: token, BAD: `${token}\nx` }),
      MINIO_NOTIFY_WEBHOOK_ENABLE_X: '?',
    }
    const current = one.build
    one.build = (await release060()).cli
    await one.start(['--init', '--single'], variables)
    await one.stop()
    one.build = current
    await one.start(undefined, variables)
    expect(one.running.output())
      .to.match(/ENABLE_APP has no effect yet.*"holdfast upgrade"/)
      .and.not.include(token)
    const mc = mcOf(machine, one)
    await mc('mb', 's/photos')
    expect(await mc('event', 'add', 's/photos', appArn).catch(String)).to.include('holdfast upgrade')
    await until('the version is raised', () => one.ok('upgrade --yes'))
    await one.stop()
    await one.start(undefined, variables)
    expect(one.running.output()).to.include('ENABLE_BAD: the token of the webhook is not valid').and.not.include(token)
    await mc('event', 'add', 's/photos', appArn)
    await expectEvent(one, receiver(), 'upgraded')
  }).timeout(300_000)
})
