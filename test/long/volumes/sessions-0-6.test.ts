/** The gateway and the commands of release 0.6.0 meet a session on a cluster of the newest version. */

import { connect } from 'node:net'
import { join } from 'node:path'
import { expect } from 'chai'
import { Client, cmd, errno, exportQuery, opt, rep } from '../../gateway/nbd/client.ts'
import { TestCluster } from '../../support/cluster.ts'
import { crash } from '../../support/nbd-programs/gateways.ts'
import { SessionMachine } from '../../support/nbd-programs/session-machine.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'
import { type Release, release060 } from '../../support/released.ts'

describe('real processes: sessions and the clients of 0.6.0', () => {
  let cluster: TestCluster
  let release: Release
  let here: SessionMachine
  let there: SessionMachine
  const started: Running[] = []
  const clients: Client[] = []

  before(async () => {
    ;[cluster, release] = await Promise.all([TestCluster.start({ meta: 1, storage: 3 }), release060()])
    ;[here, there] = [new SessionMachine(cluster), new SessionMachine(cluster)]
    await Promise.all([here.startGateway(), there.startGateway()])
  })

  after(async () => {
    for (const { socket } of clients) socket.destroy()
    await Promise.all([...started.map(crash), here?.powerOff(), there?.powerOff()])
    await cluster?.stop()
  })

  function startOld(...words: string[]): Running {
    const running = spawnCli([...words, '--meta', cluster.meta.join(',')], { cli: release.cli })
    started.push(running)
    return running
  }

  async function expectOld(command: string, succeeds: boolean, text: string): Promise<void> {
    const running = startOld(...command.split(' '))
    expect((await running.ended).code === 0, running.output()).to.equal(succeeds)
    expect(running.output()).to.include(text)
  }

  async function oldGateway(...flags: string[]): Promise<string> {
    const path = join(cluster.directory, `old${started.length}.sock`)
    const gateway = startOld('nbd', '--socket', path, ...flags)
    await until('the old gateway is ready', () => gateway.output().includes('is ready'))
    return path
  }

  async function go(path: string, name: string, verdict: number = rep.ack): Promise<Client> {
    const client = await new Client(connect({ path })).greet()
    clients.push(client)
    expect(await client.verdict(opt.go, exportQuery(name))).to.equal(verdict)
    return client
  }

  /** Begins a session whose volume starts with the flushed "one" and the unflushed "two". */
  async function written(volume: string): Promise<{ client: Client; exportName: string }> {
    await cluster.ok(['volume', 'create', volume, '--size', '1MiB'])
    const { exportName } = await here.sessions.begin(volume)
    const client = await go(here.socket, exportName)
    await client.write(0, 'one')
    await client.call(cmd.flush)
    await client.write(3, 'two')
    return { client, exportName }
  }

  it('cannot join a session in any mode, also while its gateway is down', async () => {
    const { exportName } = await written('a')
    const paths = await Promise.all([[], ['--write-through'], ['--read-only']].map((flags) => oldGateway(...flags)))
    for (const path of paths) await go(path, 'a', rep.policy)
    await here.killGateway()
    for (const path of paths) await go(path, 'a', rep.policy)
    await expectOld(`volume export a ${join(cluster.directory, 'a.raw')}`, false, 'attached')
    await here.startGateway()
    expect(await (await go(here.socket, exportName)).read(0, 6)).to.equal('onetwo')
  })

  it('list, copy and grow a volume without harm to its migration, and do not remove it', async () => {
    const { exportName } = await written('b')
    const target = await go(there.socket, (await there.sessions.begin('b', { incoming: true })).exportName)
    await expectOld('volume ls', true, 'write-back')
    await expectOld('volume snapshot b monday', true, 'b@monday')
    await expectOld('volume clone b copy', true, 'copy')
    await expectOld('volume resize b --size 2MiB', true, 'resized')
    await expectOld('volume rm b', false, 'attached')
    await here.killGateway()
    await here.startGateway()
    expect(await target.read(0, 6)).to.equal('onetwo')
    await target.write(6, 'end')
    expect(await (await go(here.socket, exportName)).read(0, 9)).to.equal('onetwoend')
    const path = await oldGateway()
    for (const name of ['b@monday', 'copy']) expect(await (await go(path, name)).read(0, 3)).to.equal('one')
  })

  it('fence a session for good with --take-over and with rm --force', async () => {
    const [taken, removed] = [await written('c'), await written('d')]
    const successor = await go(await oldGateway('--take-over', 'c'), 'c')
    await successor.write(0, 'newnew')
    await successor.disconnect()
    await expectOld('volume rm d --force', true, 'removed')
    await expectOld('volume create d --size 1MiB', true, 'created')
    for (const { client } of [taken, removed]) expect((await client.call(cmd.flush)).error).to.equal(errno.EIO)
    await here.killGateway()
    await here.startGateway()
    for (const { exportName } of [taken, removed])
      expect(await (await go(here.socket, exportName)).write(0, 'old')).to.equal(errno.EIO)
    expect(await (await go(there.socket, (await there.sessions.begin('c')).exportName)).read(0, 6)).to.equal('newnew')
  })
})
