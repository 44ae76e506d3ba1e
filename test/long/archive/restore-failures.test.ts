/** Bad input, a faulty store and kills during `server --restore --from`. The tests run in order. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DeleteObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { FaultyStore } from '../../support/archive/faulty-store.ts'
import { archiveBucket as Bucket, ArchiveSite } from '../../support/archive/site.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { runCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { contentOf, expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { succeeds, untilStored } from '../../support/server/restore.ts'

requires('minio').describe('long: failures of a restore from the archive', () => {
  const proxy = new FaultyStore()
  let site: ArchiveSite
  after(async () => {
    proxy.close()
    await site.peer.stop()
  })
  const machine = testMachines()
  const keys = ['a-0', 'b-0', 'c-0', 'later-0']
  let flags: string[]
  const put = (on: TestMachine, key: string): Promise<unknown> => on.s3('PUT', `/photos/${key}`, contentOf(key))

  /** Starts a restore, and resolves when it has begun to write and waits for a file of this folder. */
  async function restoreUntil(target: TestMachine, folder: string): Promise<void> {
    proxy.faults = 0
    proxy.faultOf = (path) =>
      path.includes(`/${folder}/`) && existsSync(join(target.dir, 'server.json')) ? 'hold' : undefined
    const { child } = site.restore(target, ...flags)
    await until(`it reads ${folder}`, () => proxy.faults > 0 || child.exitCode !== null)
    expect(child.exitCode, target.running.output()).to.equal(null)
  }

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await startMinio(machine.path('store')), machine.path('master.key'))
    flags = ['--single', '--from', `${await proxy.listen(site.peer.origin)}/${Bucket}`]
    const old = machine('old')
    await old.start(['--init', '--single'])
    await old.s3('PUT', '/photos')
    for (const key of keys.slice(0, 3)) await put(old, key)
    await site.add(old)
    await old.ok('archive run --wait')
    await put(old, 'later-0')
    await old.ok('archive run --wait')
    await old.stop()
  })

  afterEach(() => {
    proxy.faultOf = () => undefined
    expect(proxy.writes).to.eql([])
  })

  it('gives the cause of each refusal, and changes no file', async () => {
    const refusal = (name: string, ...more: string[]): Promise<string> =>
      machine(name).refusal([...site.restoreFlags, ...flags, ...more], site.peer.environment)
    writeFileSync(machine.path('other.key'), 'ab'.repeat(32), { mode: 0o600 })
    expect(await refusal('empty', '--master-key-file', machine.path('other.key'))).to.include('wrong master key')
    expect(await refusal('empty', '--point', 'unknown')).to.include('no point "unknown"')
    expect(await refusal('empty', '--from', `${site.url}/other`)).to.include('check the bucket and the prefix')
    expect(await refusal('empty', '--disk', machine('old').disk)).to.include('needs empty disks')
    expect(await refusal('old')).to.include('already holds a cluster')
    mkdirSync(join(machine('foreign').dir, 'meta'), { recursive: true })
    expect(await refusal('foreign')).to.include('needs an empty data directory')
  })

  it('archive rule 8: continues after a kill at each step, and through throttling', async () => {
    const target = machine('killed')
    await restoreUntil(target, 'tables')
    await target.kill()
    for (const other of [[], ['--init'], ['--restore']])
      expect(await target.refusal(other)).to.match(/--restore --from in .* was interrupted/)
    proxy.faultOf = () => undefined
    for (const file of ['master.key', 'machine.json']) {
      site.restore(target, ...flags)
      await until(`it has written ${file}`, () => existsSync(join(target.dir, 'security', file)))
      await target.kill()
    }
    await restoreUntil(target, 'packs')
    await target.kill()
    let requests = 0
    proxy.faultOf = () => (++requests % 3 === 0 ? 'throttle' : undefined)
    await succeeds(site.restore(target, ...flags).ended)
    proxy.faultOf = () => 'hold'
    await target.startAsUnit()
    await expectStored(target, 'photos', keys)
    await target.stop()
  })

  it('archive rule 8: a plain start continues a stopped restore', async () => {
    const target = machine('stopped')
    await restoreUntil(target, 'packs')
    const ended = await target.stop()
    expect(ended?.code).to.be.above(0)
    expect(ended?.stderr).to.include('To continue, repeat this command')
    proxy.faultOf = () => undefined
    await target.startAsUnit()
    await untilStored(target, keys)
    await target.stop()
  })

  it('archive rule 8: with --refill later, data is unavailable until the printed commands have run', async () => {
    const target = machine('later')
    // The takeover has to write, so this restore goes around the proxy.
    const { stdout } = await succeeds(site.restore(target, '--single', '--refill', 'later').ended)
    await target.startAsUnit()
    expect((await target.s3('GET', '/photos/a-0')).status).to.equal(503)
    const commands = [...stdout.matchAll(/^ {2}\S+ (.*) --dir /gm)].map(([, words]) => words!)
    expect(commands).to.include.members(['status', 'archive resume --name source', 'takeover --yes'])
    expect(await target.cli('takeover')).to.include({ code: 4 })
    expect((await target.cli('status')).stdout).to.match(/^degraded: .*holdfast takeover/)
    for (const words of commands.slice(1)) await target.ok(words)
    await untilStored(target, keys)
    await target.ok('archive run --wait')
    await target.untilHealthy(1)
  })

  it('and a surviving machine of the original cannot act on each other', async () => {
    const [old, restored] = [machine('old'), machine('later')]
    const certs = join(old.dir, 'security', 'certs')
    for (const node of ['meta-old', 'gateway-old']) {
      const identity = [
        '--ca',
        `${certs}/ca.pem`,
        '--cert',
        `${certs}/${node}.pem`,
        '--cert-key',
        `${certs}/${node}.key`,
      ]
      const { stderr } = await runCli(['ls', 'photos', '--meta', `${restored.host}:${restored.port}`, ...identity])
      expect(stderr).to.include('was revoked')
    }
    await old.start(['--join', `${restored.host}:${restored.port}`])
    await put(old, 'only-old-0')
    await restored.s3('DELETE', '/photos/a-0')
    await expectStored(old, 'photos', [...keys, 'only-old-0'])
    expect((await restored.s3('GET', '/photos/only-old-0')).status).to.equal(404)
    await restored.untilHealthy(1)
    await Promise.all([old.stop(), restored.stop()])
  })

  it('names the objects of a damaged and a missing pack, restores the rest, and takes a pack that returns', async () => {
    const { client } = site.peer
    const target = machine('damaged')
    const packs = [...(await site.files())].filter(([name]) => name.startsWith('packs/'))
    const [small, large] = packs.toSorted(([, a], [, b]) => a.length - b.length)
    await client.send(new DeleteObjectCommand({ Bucket, Key: small![0] }))
    await client.send(new PutObjectCommand({ Bucket, Key: large![0], Body: large![1].fill(0, 450_000, 450_100) }))
    const namesOfRestore = async (): Promise<string[] | null> => {
      const { code, stdout, stderr } = await site.restore(target, ...flags).ended
      expect(code, stderr).to.equal(6)
      return stdout.match(/photos\/\S+/g)
    }
    expect(await namesOfRestore()).to.eql(['photos/b-0', 'photos/later-0'])
    await client.send(new PutObjectCommand({ Bucket, Key: small![0], Body: small![1] }))
    expect(await namesOfRestore()).to.eql(['photos/b-0'])
    await target.startAsUnit()
    await expectStored(target, 'photos', ['a-0', 'c-0', 'later-0'])
    expect((await target.cli('fsck')).stdout).to.include('b-0')
  })
})
