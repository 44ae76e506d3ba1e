/** Real gateways are killed under a writing client, which compares every answered write. */

import { rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { expect } from 'chai'
import { openSpoolFolders } from '../../../src/drivers/fs/spool-folders.ts'
import { NbdServer } from '../../../src/gateway/nbd/server.ts'
import type { Store } from '../../../src/main/index.ts'
import { isRemote, listenNbd } from '../../../src/main/nbd/listen.ts'
import { gatewaySessions, sessionPaths } from '../../../src/main/nbd/sessions/control.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { Client, cmd, errno, exportQuery, opt, rep, request } from '../../gateway/nbd/client.ts'
import { TestCluster } from '../../support/cluster.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { crash } from '../../support/nbd-programs/gateways.ts'
import { codeOf } from '../../support/outcomes.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const blockBytes = 4096
const blocks = 512
const depth = 8

describe('the sessions of holdfast nbd', function () {
  this.timeout(60_000)
  const inDirectory = temporaryDirectory()
  const gateways: Running[] = []
  const clients: Client[] = []
  let cluster: TestCluster
  let store: Store

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 1 })
    store = await cluster.connect()
  })

  afterEach(async () => {
    for (const { socket } of clients.splice(0)) socket.destroy()
    await Promise.all(gateways.splice(0).map(crash))
  })

  after(async () => {
    await store.close()
    await cluster.stop()
  })

  const create = (name: string): Promise<unknown> =>
    store.volumes.create(name, { size: blocks * blockBytes, replicas: 1 })

  async function start(...flags: string[]): Promise<Running> {
    const gateway = spawnCli(['nbd', '--meta', cluster.meta.join(','), ...flags])
    gateways.push(gateway)
    await until('the gateway is ready', () => /is ready/.test(gateway.output()) || gateway.child.exitCode !== null)
    expect(gateway.child.exitCode, gateway.output()).to.equal(null)
    return gateway
  }

  async function attached(path: string, name: string): Promise<Client> {
    const client = await new Client(connect({ path })).greet()
    clients.push(client)
    expect(await client.verdict(opt.go, exportQuery(name))).to.equal(rep.ack)
    return client
  }

  /** Kills the gateway while requests run. As QEMU does, the client sends the unanswered ones again. */
  async function writeThroughKills(path: string, name: string, first: Running, again: () => Promise<Running>) {
    const random = new Seeded(1)
    const expected = Buffer.alloc(blocks * blockBytes)
    const unanswered = new Map<bigint, Buffer>()
    let [gateway, cookie] = [first, 0n]
    const change = (): Buffer => {
      // No two running requests overlap.
      const block = Number(++cookie % BigInt(blocks))
      const data = random.chance(0.1) ? undefined : Buffer.from(random.bytes(blockBytes))
      expected.set(data ?? Buffer.alloc(blockBytes), block * blockBytes)
      const flags = random.chance(0.01) ? 1 : 0
      const sent = request(data ? cmd.write : cmd.zero, block * blockBytes, blockBytes, {
        cookie,
        flags,
        ...(data && { data }),
      })
      unanswered.set(cookie, sent)
      return sent
    }
    for (let kills = 0; ; kills++) {
      const client = await attached(path, name)
      const answer = async (): Promise<void> => {
        const reply = await client.reply()
        expect(reply.error).to.equal(0)
        unanswered.delete(reply.cookie)
      }
      for (const sent of unanswered.values()) client.socket.write(sent)
      while (unanswered.size > 0) await answer()
      const { data } = await client.call(cmd.read, 0, expected.length)
      expect(data.equals(expected), `the content after ${kills} kills`).to.equal(true)
      if (kills === 3) return { expected, gateway, client }
      for (let left = 100 + random.below(200); left > 0; left--) {
        while (unanswered.size < depth) client.socket.write(change())
        await answer()
      }
      await crash(gateway)
      gateway = await again()
    }
  }

  it('keeps every answered write through kill -9 and SIGTERM, and ends with a detach (session rules 1 and 2)', async () => {
    await create('kept')
    const dir = inDirectory('a')
    const [control, { nbdSocket }] = [gatewaySessions(dir), sessionPaths(dir)]
    expect(await codeOf(control.list())).to.equal('UNAVAILABLE')
    const again = (): Promise<Running> => start('--sessions', dir)
    const first = await again()
    const { id, exportName } = await control.begin('kept')
    const { expected, gateway, client } = await writeThroughKills(nbdSocket, exportName, first, again)
    await client.write(0, 'last')
    gateway.child.kill('SIGTERM')
    expect((await gateway.ended).code, gateway.output()).to.equal(0)
    expect((await store.volumes.info('kept')).attachment?.session?.id).to.equal(id)
    await again()
    expect(await control.begin('kept')).to.include({ id, isNew: false, state: 'active' })
    await (await attached(nbdSocket, exportName)).write(4, 'more')
    expect(await control.end('kept')).to.deep.equal({ id, loss: null })
    expect(await control.end('kept')).to.equal(null)

    const next = await control.begin('kept')
    expect(await (await attached(nbdSocket, exportName)).write(0, 'late')).to.equal(errno.EIO)
    const { data } = await (await attached(nbdSocket, next.exportName)).call(cmd.read, 0, expected.length)
    expected.write('lastmore')
    expect(data.equals(expected)).to.equal(true)
  })

  it('gives a client of a plain gateway its own data after --take-over, or EIO (session rules 4 and 7)', async () => {
    await create('plain')
    const path = inDirectory('plain.sock')
    const again = (): Promise<Running> => start('--socket', path, '--take-over')
    const { gateway, client } = await writeThroughKills(path, 'plain', await again(), again)
    await client.write(0, 'lost')
    await crash(gateway)
    const successor = await store.volumes.open('plain', { takeOver: true })
    await successor.write(0, Buffer.from('next'))
    await successor.close()

    const third = await again()
    expect(await (await attached(path, 'plain')).write(0, 'late')).to.equal(errno.EIO)
    await crash(third)
    await again()
    const old = await attached(path, 'plain')
    expect(await old.write(0, 'late')).to.equal(errno.EIO)
    await old.disconnect()
    expect(await (await attached(path, 'plain')).read(0, 4)).to.equal('next')
  })

  it('writes through if it can have no spool, so that --take-over loses nothing (session rule 7)', async () => {
    await create('bare')
    const path = inDirectory('bare.sock')
    writeFileSync(`${path}.spool`, '')
    const again = (): Promise<Running> => start('--socket', path, '--take-over')
    await writeThroughKills(path, 'bare', await again(), again)
  })

  it('writes through only for a client on another machine, which outlives the spool (session rule 7)', async () => {
    await create('far')
    const path = inDirectory('far.sock')
    const spools = { folders: openSpoolFolders(`${path}.spool`), machine: 'test' }
    const usual = { volumes: store.volumes, log: recordingLog().log, client: 'test', takeOver: false, spools }
    const server = new NbdServer({ ...usual, mode: 'write-back', guardsReconnects: true })
    let remoteAddress: string | undefined
    const listener = await listenNbd({ path }, 'nbd', (socket, peer) =>
      server.accept(socket, peer, isRemote({ remoteAddress, localAddress: '192.0.2.1' })),
    )
    const isDurable: boolean[] = []
    try {
      for (remoteAddress of [
        undefined,
        '127.0.0.2',
        '::1',
        '::ffff:127.0.0.1',
        '192.0.2.1',
        '192.0.2.2',
        '2001:db8::1',
      ]) {
        expect(await (await attached(path, 'far')).write(0, 'x')).to.equal(0)
        isDurable.push(server.samples().find(({ name }) => name === 'holdfast_nbd_unflushed_bytes')?.value === 0)
      }
    } finally {
      await server.stop().finally(() => listener.close())
    }
    expect(isDurable).to.deep.equal([false, false, false, false, false, true, true])
  })

  it('warns when it takes over a volume whose spool is gone, and only then (session rule 7)', async () => {
    await create('gone')
    const path = inDirectory('gone.sock')
    const outputs: string[] = []
    for (const isGone of [false, false, true]) {
      if (isGone) rmSync(`${path}.spool`, { recursive: true })
      const gateway = await start('--socket', path, '--take-over')
      expect(await (await attached(path, 'gone')).write(0, 'x')).to.equal(0)
      await until('the log', () => /volume attached|session resumed/.test(gateway.output()))
      await crash(gateway)
      outputs.push(gateway.output())
    }
    expect(outputs.map((output) => output.includes('taken over without its spool'))).to.deep.equal([false, false, true])
  })

  it('migrates a volume between two gateways, and reports the writes that a forced attach has cost', async () => {
    await create('moved')
    const [here, there] = await Promise.all(
      ['here', 'there'].map(async (name) => {
        await start('--sessions', inDirectory(name))
        return { control: gatewaySessions(inDirectory(name)), path: join(inDirectory(name), 'nbd.sock') }
      }),
    )
    if (here === undefined || there === undefined) throw new Error('a gateway is missing')
    const source = await attached(here.path, (await here.control.begin('moved')).exportName)
    expect(await codeOf(there.control.begin('moved'))).to.equal('CONDITION_FAILED')
    const target = await attached(there.path, (await there.control.begin('moved', { incoming: true })).exportName)
    await source.write(0, 'one')
    expect(await target.read(0, 3)).to.equal('one')
    await target.write(0, 'two')
    expect(await source.read(0, 3)).to.equal('two')
    expect(await here.control.end('moved')).to.include({ loss: null })
    expect(await target.write(0, 'end')).to.equal(0)
    await here.control.begin('moved', { force: true })
    expect((await target.call(cmd.flush)).error).to.equal(errno.EIO)
    expect((await there.control.end('moved'))?.loss).to.contain('taken over')
    const standby = await there.control.begin('moved', { incoming: true })
    expect(standby.state).to.equal('standby')
    expect(await there.control.begin('moved', { force: true })).to.include({ isNew: true, state: 'active' })
    // The first gateway may have had no heartbeat since, and must not report its session as alive.
    expect(await codeOf(here.control.begin('moved'))).to.equal('CONDITION_FAILED')
  })
})
