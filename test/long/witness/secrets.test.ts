/** What a witness machine learns, and who trusts it. The tests run in order. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { createGrpcClient } from '../../../src/drivers/grpc/client.ts'
import { loadMaterial } from '../../../src/drivers/tls/material.ts'
import { metaCalls, metaMethods, raftMethods } from '../../../src/wire/methods.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { codeOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { joinWitness, untilWitness } from '../../support/server/witness.ts'
import { startReceiver } from '../../support/webhook-receiver.ts'

const tap = new URL('../../support/server/received-bytes.js', import.meta.url).href

/** A secret as text, and as the bytes that it may stand for. */
function formsOf(secret: string): Buffer[] {
  const decoded = Buffer.from(secret, /^[0-9a-f]+$/.test(secret) ? 'hex' : 'base64')
  return [Buffer.from(secret), ...(decoded.length < 16 ? [] : [decoded, Buffer.from(decoded.toString('base64'))])]
}

function secretsOf({ dir }: TestMachine): string[] {
  const text = (name: string): string => readFileSync(join(dir, 'security', name), 'utf8')
  const keys = ['admin-key.json', 's3-key.json'].map((name) => JSON.parse(text(name)) as Record<string, string>)
  const { authority } = JSON.parse(text('machine.json')) as { authority: { sealedKey: string } }
  const accessKeys = keys.flatMap((key) => [key['accessKeyId']!, key['secretAccessKey']!])
  return [...text('master.key').trim().split('\n'), authority.sealedKey, ...accessKeys]
}

describe('long: the secrets of a cluster with a witness', function () {
  this.timeout(300_000)
  const machine = testMachines()
  const secrets: string[] = ['marker']
  let receiver: Awaited<ReturnType<typeof startReceiver>>

  /** Every name and content starts with "marker". */
  async function useCluster(round: number): Promise<void> {
    await machine('a').withStore(async (store) => {
      const bucket = `marker-bucket-${round}`
      await store.buckets.create(bucket)
      await store.put(bucket, 'marker-key', 'marker-content', { tags: { 'marker-tag': 'marker-value' } })
      const user = await store.access.users.add(`marker-user-${round}`, { policies: ['readwrite'] })
      await store.admin.alerts.add(`marker-alert-${round}`, { url: `${receiver.origin}/marker-path` })
      secrets.push(user.accessKeyId, user.secretAccessKey, ...secretsOf(machine('a')))
    })
  }

  before(async () => {
    const [a, b] = [machine('a'), machine('b')]
    receiver = await startReceiver()
    await a.start(['--init'])
    await b.start(a.joinFlags())
    await a.untilHealthy(2)
    await useCluster(1)
    await joinWitness(machine('w'), a, {
      NODE_OPTIONS: `--import=${tap}`,
      TEST_RECEIVED_FILE: machine.path('received'),
    })
    await untilWitness(a, 'w')
  })
  after(() => receiver.close())

  it('gives the witness no name and no secret, also when it votes with one server (security rule 13)', async () => {
    const [a, b, w] = [machine('a'), machine('b'), machine('w')]
    await useCluster(2)
    await a.ok(`master-key rotate ${machine.path('first.key')}`)
    await a.ok('alert test marker-alert-2')
    await b.stop()
    await useCluster(3)
    await b.start()
    await a.untilHealthy(3, 2)

    const received = readFileSync(machine.path('received'))
    // The capture has what both processes of the witness receive.
    for (const known of ['Raft/Messages', 'Raft/Hello', 'Enrollment/CheckIn', 'BEGIN CERTIFICATE', a.host])
      expect(received.includes(known), known).to.equal(true)
    const files = readdirSync(w.dir, { recursive: true, encoding: 'utf8' }).map((name) => join(w.dir, name))
    const contents = [machine.path('received'), ...files.filter((path) => statSync(path).isFile())]
    const found = contents.flatMap((path) => {
      const content = readFileSync(path)
      return secrets.flatMap((secret) =>
        formsOf(secret).some((form) => content.includes(form)) ? `${path}: ${secret}` : [],
      )
    })
    expect(found).to.eql([])
    const privateKeys = contents.flatMap(
      (path) => /-BEGIN[A-Z ]* PRIVATE KEY-[^]*?-END/.exec(readFileSync(path, 'latin1'))?.[0] ?? [],
    )
    expect([...new Set(privateKeys)], 'only its own key').to.have.length(1)
  })

  it('lets no caller send it a key or metadata (security rule 13)', async () => {
    const { dir } = machine('a')
    const own = (name: string): string => join(dir, 'security/certs', name)
    const material = await loadMaterial({ ca: own('ca.pem'), cert: own('meta-a.pem'), key: own('meta-a.key') })
    const net = createGrpcClient({
      log: silentLog,
      security: { material: () => material, allowsPlainText: () => false },
    })
    const [address, limits] = [`${machine('w').host}:${machine('w').port}`, { timeoutMs: 20_000 }]
    try {
      expect((await net.call(address, raftMethods.hello, { from: 'a' }, limits)).witness).to.equal(true)
      const streams = [metaMethods.session, raftMethods.messages, raftMethods.snapshot] as const
      const codes = await Promise.all([
        codeOf(net.call(address, metaCalls.status, {}, limits)),
        codeOf(net.call(address, raftMethods.offerMasterKey, { from: 'a' }, limits)),
        ...streams.map(
          (method) =>
            new Promise((resolve) => net.open(address, method as never).onClose((error) => resolve(error?.code))),
        ),
      ])
      expect(codes).to.eql(Array(5).fill('TLS_FAILED'))
    } finally {
      await net.close()
    }
    const refused = /TLS_FAILED|has the role witness|node refused|peer refused/
    for (const { dir: data } of [machine('a'), machine('b'), machine('w')])
      for (const name of readdirSync(join(data, 'logs')))
        expect(readFileSync(join(data, 'logs', name), 'utf8'), `${data}: ${name}`).not.to.match(refused)
  })

  it('rotates the master key and revokes a key while the witness is away', async () => {
    const [a, w] = [machine('a'), machine('w')]
    await w.kill()
    await a.ok(`master-key rotate ${machine.path('second.key')}`)
    await a.ok('master-key retire')
    await a.ok('user rm marker-user-1')
    await w.start()
    await a.untilHealthy(3, 2)
  })

  it('replaces a witness whose certificate is revoked', async () => {
    await machine('a').ok('cert revoke meta w')
    await untilWitness(machine('a'), 'w-2')
    await until('it votes', async () => (await machine('w').cli('status')).code === 0)
  })
})
