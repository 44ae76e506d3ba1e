/** The maintenance and the removal of machines, on real nodes in virtual time. */

import { expect } from 'chai'
import { decode } from '../../../../src/base/schema.ts'
import { machineKeys } from '../../../../src/core/meta/machines/schema.ts'
import { revocationsRecord } from '../../../../src/core/meta/schema/access-records.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { Heartbeat } from '../../../../src/sdk/admin/gateway-heartbeat.ts'
import { beginSession } from '../../../../src/sdk/volumes/sessions/begin.ts'
import { checkRestart } from '../../../../src/server/start/may-restart.ts'
import { SimSpoolFolder } from '../../../../src/sim/clients/spool-folder.ts'
import { bystander } from '../../../../src/sim/cluster/run.ts'
import { collect } from '../../../sdk/objects/kit.ts'
import { placeOf, Servers } from './kit.ts'

async function statesOf(servers: Servers): Promise<string> {
  const { machines } = await servers.wait(servers.store.admin.machines.list())
  return machines.map(({ name, state }) => `${name} ${state}`).join(', ')
}

/** A gateway that sends heartbeats while `runs` is true. */
function startGateway(servers: Servers, name: string, runs: () => boolean): void {
  const env = servers.env(bystander(`gateway ${name}`))
  const machine = { name, declared: true, boot: '' }
  const identity = { id: name, address: `https://${name}:7480`, version: '1', startedMs: 1, machine }
  const heartbeat = new Heartbeat(env, ['10.0.0.1:7400', '10.0.0.2:7400'], identity, () => undefined)
  const beat = (): void => {
    if (!runs()) return
    heartbeat.send(true, new AbortController().signal).catch(() => undefined)
    env.clock.after(1000, beat)
  }
  beat()
}

describe('the removal of a machine', () => {
  it('waits for the detach of its volumes', async () => {
    const servers = await Servers.of('abcd')
    const { volumes, admin } = servers.store
    await servers.wait(volumes.create('vm1', { size: 4096 }))
    const options = { client: 'D', machine: 'D', replaces: 'silent' } as const
    const session = await servers.wait(beginSession(volumes, 'vm1', new SimSpoolFolder(), options))
    await servers.pass(6000)
    expect(await servers.wait(admin.machines.remove('d').catch(String))).to.include('volumes would hang (vm1)')
    await servers.wait(session.detach().then(() => session.close()))
    await servers.pass(6000)
    await servers.wait(admin.machines.remove('d'))
  })

  it('replaces a dead one of three with one removal and one join, under the same name and address', async () => {
    const servers = await Servers.of('abc')
    const { fleet, store } = servers
    const dead = servers.machine('a')
    startGateway(servers, 'a', () => dead.isRunning)
    await servers.pass(5000)
    dead.crash()
    expect(await servers.wait(store.admin.machines.remove('a'))).to.deep.equal({ role: 'server', lostChunks: 0 })
    await servers.put(2)
    const peek = (key: Uint8Array): Uint8Array | undefined => fleet.leader?.meta?.node?.peek(key)
    const revoked = decode(revocationsRecord, peek(keys.revocations())!).map(({ role, node }) => `${role} ${node}`)
    expect(revoked).to.have.members(['meta a', 'storage a', 'gateway a'])
    expect(peek(machineKeys.retired(dead.publicKey))).not.to.equal(undefined)
    expect(await servers.wait(store.admin.gateways.list())).to.deep.equal([])
    expect(await statesOf(servers)).to.equal('b up, c up')
    await servers.wait(fleet.join(placeOf('a')))
    await servers.voters('a-2', 'b', 'c')
    await servers.healthy()
    await servers.eventually('the incidents close', async () =>
      (await store.admin.incidents.list()).incidents.every(({ open }) => !open),
    )
    const { codes, tolerance } = await servers.wait(store.admin.status())
    expect(codes).to.deep.equal([])
    expect(tolerance?.machines).to.equal(1)
    await servers.expectReadable()
  })

  it('drains a running leader with two storage nodes, moves its member first, and drops its running gateway', async () => {
    const servers = await Servers.of('abc')
    const { fleet, store } = servers
    await servers.wait(fleet.join(placeOf('d'), { storageIds: ['d1', 'd2'] }))
    await servers.healthy()
    await servers.wait(store.admin.machines.remove('c'))
    await servers.voters('a', 'b', 'd')
    await servers.put(12, { replicas: 1 })
    await servers.wait(fleet.join(placeOf('e')))
    await servers.healthy()
    await servers.wait(store.admin.meta.transfer('d'))
    startGateway(servers, 'd', () => true)
    await servers.wait(store.admin.machines.remove('d'))
    expect(fleet.settledVoters).to.deep.equal(['a', 'b', 'e'])
    const { chunks } = await servers.wait(store.admin.status())
    expect(chunks.full).to.equal(chunks.total)
    await servers.pass(30_000)
    expect(servers.machine('d').isRunning).to.equal(false)
    expect(await servers.wait(store.admin.gateways.list())).to.deep.equal([])
    await servers.expectReadable()
  })

  it('can be interrupted, and then be undone or continued', async () => {
    const servers = await Servers.of('abcd')
    const { machines } = servers.store.admin
    const interrupted = (): Promise<string> => {
      const stop = new AbortController()
      return servers.refusal(machines.remove('d', { signal: stop.signal, onWait: () => stop.abort() }))
    }
    expect(await interrupted()).to.match(/^CANCELLED/)
    expect(await statesOf(servers)).to.equal('a up, b up, c up, d leaving')
    await servers.wait(machines.activate('d'))
    expect(await statesOf(servers)).to.equal('a up, b up, c up, d up')
    await interrupted()
    await servers.wait(servers.store.admin.meta.transfer('b'))
    await servers.wait(machines.remove('d'))
    expect(await servers.refusal(machines.remove('d'))).to.match(/^NOT_FOUND: "d" is not a machine .* it has a, b, c/)
  })

  it('refuses a running one of three, changes nothing, and proceeds when forced', async () => {
    const servers = await Servers.of('abc')
    const { machines } = servers.store.admin
    await servers.put(9, { replicas: 1 })
    expect(await servers.refusal(machines.remove('c'))).to.match(
      /^CONDITION_FAILED: not done: remove c: the other machines cannot hold .*\(a, b\) could fail: join another machine first, or give --yes$/,
    )
    expect(await statesOf(servers)).to.equal('a up, b up, c up')
    expect(await servers.wait(machines.remove('c', { force: true }))).to.include({ lostChunks: 0 })
    await servers.put(1)
    await servers.expectReadable()
  })

  it('refuses to give up last replicas, also when they are on two nodes of the machine', async () => {
    const servers = await Servers.of('a')
    const { fleet, store } = servers
    const other = await servers.wait(fleet.join(placeOf('b'), { storageIds: ['b1', 'b2'] }))
    other.isPortTaken = true
    await servers.healthy()
    await servers.wait(store.admin.machines.maintain('a', { force: true }))
    await servers.put(2, { replicas: 2, write: 'one' })
    await servers.wait(store.admin.repair.pause({ all: true, force: true }))
    other.crash()
    await servers.wait(store.admin.machines.activate('a'))
    expect(await servers.refusal(store.admin.machines.remove('b'))).to.match(
      /remove b: 2 chunks would be lost, .*: bring it or its disks back, or give --yes$/,
    )
    const removed = await servers.wait(store.admin.machines.remove('b', { force: true }))
    expect(removed).to.deep.equal({ role: 'server', lostChunks: 2 })
  })

  it('gives up no last replica of a machine that stops during a forced drain', async () => {
    const servers = await Servers.of('abc')
    const { machines } = servers.store.admin
    await servers.put(30, { replicas: 1 })
    const dying = servers.machine('c')
    await servers.wait(servers.store.admin.repair.pause({ all: true, force: true }))
    const onWait = (): void => {
      if (dying.isRunning) dying.crash()
    }
    expect(await servers.refusal(machines.remove('c', { force: true, onWait }))).to.match(
      /remove c: \d+ chunks? would be lost, .*: bring it back, or run the command again with --yes$/,
    )
    expect(await statesOf(servers)).to.equal('a up, b up, c leaving')
    expect((await servers.wait(machines.remove('c', { force: true }))).lostChunks).to.be.above(0)
  })

  it('never removes the last machine, the only meta node or the quorum', async () => {
    const alone = await Servers.of('a')
    const forced = (servers: Servers, name: string): Promise<string> =>
      servers.refusal(servers.store.admin.machines.remove(name, { force: true }))
    expect(await forced(alone, 'a')).to.include('no other machine has storage')
    await alone.wait(alone.fleet.join(placeOf('b'), { role: 'storage' }))
    await alone.healthy()
    expect(await forced(alone, 'a')).to.include('it has the only meta node')
    const three = await Servers.of('abc')
    three.machine('c').crash()
    await three.pass(60_000)
    expect(await forced(three, 'b')).to.include('would lose their quorum: bring back or remove c first')
    expect(await statesOf(three)).to.equal('a up, b up, c down')
  })

  it('takes a machine of separate processes only when it is dead', async () => {
    const servers = await Servers.of('ab')
    const { fleet, store } = servers
    const separate = fleet.add(placeOf('c'))
    separate.startMeta('m3')
    separate.addStorage('s3')
    startGateway(servers, 'c', () => separate.isRunning)
    await servers.wait(store.admin.meta.add('m3', separate.address))
    await servers.healthy()
    const { machines } = await servers.wait(store.admin.machines.list())
    expect(machines[2]).to.deep.include({
      name: 'c',
      role: null,
      nodes: ['s3'],
      members: [{ id: 'm3', state: 'follower' }],
    })
    expect(await servers.refusal(store.admin.machines.remove('c'))).to.include(
      'it runs, but not under "holdfast server"',
    )
    separate.crash()
    await servers.pass(60_000)
    await servers.wait(store.admin.machines.remove('c'))
    expect(await statesOf(servers)).to.equal('a up, b up')
    expect(await servers.wait(store.admin.gateways.list())).to.deep.equal([])
    await servers.put(1)
  })
})

describe('the status around a removal', () => {
  async function findings(servers: Servers): Promise<string> {
    const { codes, notices } = await servers.wait(servers.store.admin.status())
    return [...codes, ...notices].map(({ code, summary }) => `${code}: ${summary}`).join('\n')
  }

  it('advises machine remove for refused puts, and then claims no second copy on one disk', async () => {
    const servers = await Servers.of('a')
    const other = await servers.wait(servers.fleet.join(placeOf('b'), { role: 'storage' }))
    await servers.eventually('two copies', async () =>
      (await servers.store.admin.status()).notices.some(({ summary }) => summary.includes('keeps two copies')),
    )
    await servers.healthy()
    other.crash()
    await servers.pass(60_000)
    expect(await findings(servers)).to.match(/^PUTS_REFUSED: .*"holdfast machine remove NAME"$/m)
    await servers.wait(servers.store.admin.machines.remove('b'))
    expect(await findings(servers)).to.match(/^REPLICAS_LIMITED: .* has no disk for the second/m)
  })

  it('counts neither the disk nor the backup of a removed machine', async () => {
    const servers = await Servers.of('abc')
    const { admin } = servers.store
    for (const machine of 'ac') {
      const schedule = { machine, intervalMs: 3_600_000 }
      await servers.wait(admin.backup(async (bytes) => void (await collect(bytes)), { schedule }))
    }
    servers.machine('c').crash()
    await servers.wait(admin.machines.remove('c'))
    // The first status starts the time that a member has for its first backup.
    await findings(servers)
    await servers.pass(6 * 60_000)
    const found = await findings(servers)
    expect(found).to.include('MACHINES_FEW: the machines a and b have disks for only 2 of 3 replicas')
    expect(found).to.include('BACKUP_STALE: only 1 of 2 meta machines (a) stored')
  })
})

describe('the maintenance of a machine', () => {
  it('moves the leadership away, refuses a second machine, and ends by itself', async () => {
    const servers = await Servers.of('abc')
    const { machines } = servers.store.admin
    const { nodes, leader } = await servers.wait(machines.maintain('a', { forMs: 120_000 }))
    expect(nodes).to.deep.equal(['a'])
    expect(leader).to.equal(servers.fleet.leader?.place.name).and.not.to.equal('a')
    expect(await servers.refusal(machines.maintain('b'))).to.match(
      /not done: maintain b: .*below their minimum replicas.*the cluster would stop, because 1 of the 2 .* or give --yes$/,
    )
    expect(await statesOf(servers)).to.equal('a maintenance, b up, c up')
    await servers.pass(125_000)
    expect(await statesOf(servers)).to.equal('a up, b up, c up')
  })

  it('lends its check to a restart for other options, which changes nothing', async () => {
    const servers = await Servers.of('abc')
    const { machines } = servers.store.admin
    expect(await servers.wait(checkRestart(machines, 'b'))).to.equal(undefined)
    expect(await statesOf(servers)).to.equal('a up, b up, c up')
    servers.machine('c').crash()
    await servers.pass(5000)
    expect(await servers.refusal(checkRestart(machines, 'b'))).to.match(
      /not done: restart b: .*the cluster would stop, because 1 of the 2 .* or give --yes$/,
    )
    servers.machine('a').crash()
    expect(await servers.wait(checkRestart(machines, 'b'))).to.include('restarts without a check')
  })

  it('does not hold back the restart of a single machine', async () => {
    const servers = await Servers.of('a')
    const { machines } = servers.store.admin
    expect((await servers.wait(machines.stopHarms('a'))).join()).to.include('the cluster would stop')
    expect(await servers.wait(checkRestart(machines, 'a'))).to.equal(undefined)
  })
})
