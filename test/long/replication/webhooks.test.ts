/** Webhooks and the replicator as real processes under `holdfast up`. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type Store } from '../../../src/main/index.ts'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import type { WebhookEntry } from '../../../src/replication/webhook/manage.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { freePort, runCli, type Running, spawnCli, until } from '../../support/processes.ts'
import { isSigned, type Receiver, startReceiver, summaryOf } from '../../support/webhook-receiver.ts'

let root: string
let dir: string
let up: Running | undefined
let store: Store
let receiver: Receiver
let secret: string

async function ok(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCli([...args, '--dir', dir])
  expect(code, stderr).to.equal(0)
  return stdout
}

const clusterFile = (): ClusterFile => JSON.parse(readFileSync(join(dir, 'cluster.json'), 'utf8')) as ClusterFile
const replicatorPid = (): number | undefined => clusterFile().replicator?.pid
const holder = async (): Promise<string | undefined> => (await store.admin.jobs.list()).jobs[0]?.holder
const arrives = (key: string): Promise<boolean> =>
  until(
    `the event of ${key}`,
    () => receiver.accepted.map(summaryOf).includes(`ObjectCreated:Put photos/${key}`),
    30_000,
  )

async function survivesFailures(): Promise<void> {
  await store.buckets.create('photos')
  expect([replicatorPid(), existsSync(join(dir, 'logs/replicator.log'))]).to.deep.equal([undefined, false])
  const url = `${receiver.origin.replace('//', '//ann:hidden@')}/hidden?hidden`
  const added = await ok('webhook', 'add', 'hook', '--url', url, '--bucket', 'photos', '--suffix', '.jpg', '--json')
  secret = (JSON.parse(added) as { signingSecret: string }).signingSecret
  for (const key of ['a.txt', 'a.jpg']) await store.put('photos', key, 'hello')
  await arrives('a.jpg')
  receiver.answer = 503
  for (let size = 1; size <= 20; size++) await store.put('photos', 'b.jpg', 'x'.repeat(size))
  await until('the webhook is broken', async () => (await store.admin.jobs.lag())[0]?.state === 'broken')
  const shown = [await ok('webhook', 'ls'), await ok('webhook', 'ls', '--json')] as const
  expect(shown[0]).to.include('hook: the receiver answered 503')
  expect((JSON.parse(shown[1]) as WebhookEntry[])[0]).to.include({ lagObjects: 20 })
  const killed = await until('cluster.json has the replicator', replicatorPid)
  process.kill(killed, 'SIGKILL')
  receiver.answer = 204
  await store.put('photos', 'c.jpg', 'hello')
  await until('there is no lag', async () => (await store.admin.jobs.lag())[0]?.lagSeconds === 0, 30_000)
  const objects = receiver.accepted.map(({ Records }) => Records[0]?.s3.object)
  expect([...new Set(objects.map((object) => object?.key))]).to.have.members(['a.jpg', 'b.jpg', 'c.jpg'])
  const sizes = objects.flatMap((object) => (object?.key === 'b.jpg' ? object.size : []))
  expect(sizes).to.deep.equal(Array.from({ length: 20 }, (_, at) => at + 1))
  expect(receiver.requests.every(({ headers, body }) => isSigned(headers, body, secret))).to.equal(true)
  expect(replicatorPid()).to.be.a('number').and.not.equal(killed)
  const status = (await runCli(['status', '--json', '--dir', dir])).stdout
  const texts = [added, ...shown, status, readFileSync(join(dir, 'logs/replicator.log'), 'utf8')]
  expect(texts.join()).not.to.match(/ann:|hidden/)
  expect(texts.slice(1).join()).not.to.include(secret)
}

async function manualsReceiverWorks(): Promise<void> {
  const [script, secretFile, port] = [join(root, 'receiver.mjs'), join(root, 'secret'), await freePort()]
  writeFileSync(script, /```js\n(.*?)```/s.exec(readFileSync('docs/operating/webhooks.md', 'utf8'))?.[1] ?? '')
  writeFileSync(secretFile, `${secret}\n`)
  const child = spawn(process.execPath, [script], { env: { SECRET: secret, PORT: String(port) } })
  let printed = ''
  child.stdout.on('data', (piece: Buffer) => (printed += piece.toString()))
  try {
    const url = `http://127.0.0.1:${port}`
    await until('it refuses', async () => (await fetch(url, { method: 'POST', body: '{}' })).status === 401, 30_000)
    const flags = ['--url', url, '--bucket', 'photos', '--events', 'ObjectCreated:*', '--secret-file', secretFile]
    expect(await ok('webhook', 'add', 'manual', ...flags)).not.to.include(secret)
    await store.put('photos', 'my cat+é.txt', 'hello')
    await until('it prints the event', () => printed === 'ObjectCreated:Put photos my cat+é.txt\n', 30_000)
    await ok('webhook', 'rm', 'manual')
  } finally {
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
}

describe('webhooks under holdfast up', function () {
  this.timeout(120_000)

  before(async () => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-webhooks-'))
    dir = join(root, 'cluster')
    receiver = await startReceiver()
    up = await startUp(dir, ['--secure', '--meta', '1', '--s3', 'off', '--console', 'off'])
    store = await connect({ dir })
  })

  after(async () => {
    receiver.close()
    await store?.close()
    await stopUp(up)
    rmSync(root, { recursive: true, force: true })
  })

  it('lose no event through a failing receiver and a killed replicator', survivesFailures)

  it('reach the receiver of the manual', manualsReceiverWorks)

  it('refuse bad flags', async () => {
    const missing = join(root, 'missing')
    const bad = [
      ['--prefix', 'a'],
      ['--bucket', 'photos', '--events', 'Put'],
      ['--secret-file', missing],
      ['--url-ca', 'README.md'],
    ]
    const commands = [
      ...bad.map((flags) => ['webhook', 'add', 'bad', '--url', receiver.origin, ...flags]),
      ['replicator', '--id', 'a b'],
    ]
    for (const args of commands) expect((await runCli([...args, '--dir', dir])).code, args.join(' ')).to.equal(2)
    expect((await store.admin.jobs.list()).jobs).to.have.length(1)
  })

  it('pass to a standby when the replicator stops, and back after a restart with --single', async () => {
    const standby = spawnCli(['replicator', '--dir', dir, '--id', 'standby', '--http', '127.0.0.1:0', '--json'])
    try {
      const http = await until('the standby is ready', () => /"http":"(.*?)"/.exec(standby.output())?.[1])
      expect([(await fetch(`${http}/readyz`)).status, await holder()]).to.deep.equal([200, 'holdfast-up'])
      const pid = replicatorPid() as number
      process.kill(pid, 'SIGSTOP')
      await until('the standby has the job', async () => (await holder()) === 'standby').finally(() =>
        process.kill(pid, 'SIGCONT'),
      )
      await store.put('photos', 'd.jpg', 'hello')
      await arrives('d.jpg')
      expect(await (await fetch(`${http}/metrics`)).text()).to.match(/^holdfast_replicator_jobs 1$/m)
    } finally {
      await stopUp(standby)
    }
    expect((await standby.ended).code).to.equal(0)
    expect(await holder()).not.to.equal('standby')
    await ok('webhook', 'pause', 'hook')
    await until('the job is released', async () => (await holder()) === undefined)
    await store.put('photos', 'e.jpg', 'hello')
    const last = replicatorPid() as number
    await Promise.all([store.close(), stopUp(up)])
    expect(() => process.kill(last, 0)).to.throw('ESRCH')
    up = await startUp(dir, ['--single', '--s3', 'off', '--console', 'off'])
    store = await connect({ dir })
    await until('the replicator runs in the process of up', () => replicatorPid() === up?.pid)
    expect((await store.admin.jobs.lag())[0]).to.include({ state: 'paused', lagObjects: 1 })
    await ok('webhook', 'resume', 'hook')
    await arrives('e.jpg')
  })

  it('stop the replicator with the last job', async () => {
    await ok('webhook', 'rm', 'hook')
    await until('the replicator has stopped', () => replicatorPid() === undefined, 30_000)
    expect((await store.buckets.get('photos')).config.notifications).to.equal(undefined)
  })
})
