/** The member controller on real nodes in virtual time. `npm run sim -- --members` adds faults. */

import { expect } from 'chai'
import { replaceAfterMs } from '../../../../src/core/machines/choose-members.ts'
import { recoverMeta } from '../../../../src/meta/recovery/recover.ts'
import { placeOf, Servers } from './kit.ts'

const defaultTimers = {
  raft: { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false },
  health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000 },
}

const ids = ({ fleet }: Servers): string[] => fleet.peers.map(({ id }) => id)

describe('the member controller', () => {
  it('grows to three members under load, in a second each, without a failure or a finding (server rule 9)', async () => {
    const servers = await Servers.of('a', defaultTimers)
    const { fleet, store } = servers
    const codes = new Set<string>()
    let puts = 0
    const load = async (): Promise<void> => {
      for (; ; puts++) {
        await store.put('photos', `load-${puts}`, 'x')
        for (const { code } of (await store.admin.status()).codes) codes.add(code)
      }
    }
    load().catch((error: unknown) => servers.fail(error))
    const notices: string[] = []
    for (const [at, name] of ['b', 'c'].entries()) {
      await servers.wait(fleet.join(placeOf(name)))
      await servers.eventually(`${name} votes`, () => fleet.settledVoters?.length === at + 2, 1200)
      const status = await servers.wait(store.admin.status())
      notices.push(status.notices?.find(({ code }) => code === 'META_ONE_MACHINE')?.summary ?? 'none')
    }
    expect(notices).to.deep.equal([
      'the quorum needs both meta nodes (a, b): neither machine a nor b may fail until there is a third; a small witness is enough: "holdfast token create --role witness"',
      'none',
    ])
    expect(puts).to.be.above(10)
    expect([...codes].filter((code) => code.startsWith('META'))).to.deep.equal([])
    expect(servers.logs.filter(({ level }) => level === 'warn')).to.deep.equal([])
  })

  it('never chooses a storage machine, and goes to five members and back on request', async () => {
    const servers = await Servers.of('abc')
    const { fleet, store } = servers
    await servers.wait(fleet.join(placeOf('d'), { role: 'storage' }))
    for (const name of 'ef') await servers.wait(fleet.join(placeOf(name)))
    await servers.wait(store.admin.machines.setMemberCount(5))
    await servers.voters('a', 'b', 'c', 'e', 'f')
    expect(await servers.refusal(store.admin.machines.setMemberCount(4))).to.match(/^INVALID_ARGUMENT: .*use 3 or 5/)
    await servers.wait(store.admin.machines.setMemberCount(3))
    await servers.voters('a', 'b', 'c')
    await servers.eventually('their meta nodes stop', () => ['e', 'f'].every((name) => !servers.machine(name).meta))
  })

  it('replaces a dead member only after the maintenance has ended (server rule 9)', async () => {
    const servers = await Servers.of('abcd')
    const { machines } = servers.store.admin
    await servers.wait(machines.maintain('c', { forMs: 2 * replaceAfterMs }))
    servers.machine('c').crash()
    await servers.pass(replaceAfterMs + 60_000)
    expect(ids(servers)).to.deep.equal(['a', 'b', 'c'])
    await servers.wait(machines.activate('c'))
    await servers.voters('a', 'b', 'd')
    servers.machine('c').restart()
    await servers.healthy()
    await servers.eventually('it stops its former member', () => servers.machine('c').meta === undefined)
  })

  it('replaces nobody when the wall clocks jump ahead (server rule 9)', async () => {
    const servers = await Servers.of('abcd')
    servers.machine('c').crash()
    await servers.pass(60_000)
    for (const host of servers.fleet.machines.flatMap(({ processes }) => processes))
      host.wallOffsetMs += 4 * replaceAfterMs
    await servers.pass(120_000)
    expect(ids(servers)).to.deep.equal(['a', 'b', 'c'])
  })

  it('reports a machine whose meta node does not start, and takes another (server rule 9)', async () => {
    const servers = await Servers.of('ab')
    const { fleet, store } = servers
    const notice = async (): Promise<string | undefined> =>
      (await store.admin.status()).notices?.find(({ code }) => code === 'META_JOIN_FAILED')?.summary
    Object.assign(await servers.wait(fleet.join(placeOf('c'))), { isPortTaken: true })
    await servers.pass(40_000)
    expect(await servers.wait(notice())).to.match(/^machine c could not .* no meta node answers at 10.0.0.3:7400/)
    await servers.wait(fleet.join(placeOf('d')))
    await servers.voters('a', 'b', 'd')
    expect(await servers.wait(notice())).to.equal(undefined)
  })

  it('does not promote a learner without space, and removes it (server rule 9)', async () => {
    const servers = await Servers.of('a')
    const machine = await servers.wait(servers.fleet.join(placeOf('b')))
    await servers.eventually('it starts', () => machine.meta !== undefined, 6000)
    machine.meta!.device.fill(8 * 1024 * 1024)
    await servers.eventually('it is removed', () => servers.logs.some(({ fields }) => fields?.['cause'] === 'stalled'))
    expect(servers.logs.filter(({ event }) => event.startsWith('a learner has caught up'))).to.deep.equal([])
    await servers.put(1)
    await servers.voters('a', 'b-2')
  })

  it('gives a machine whose meta directory is gone a new id at the same address (server rule 10)', async () => {
    const servers = await Servers.of('abcd')
    servers.machine('a').loseMeta()
    await servers.voters('a-2', 'b', 'c')
    expect(servers.fleet.peers[0]?.addresses).to.deep.equal(['10.0.0.1:7400'])
    await servers.expectReadable()
  })

  it('chooses again after a manual removal, under a new id (server rule 10)', async () => {
    const servers = await Servers.of('abc')
    await servers.wait(servers.store.admin.meta.remove('b', { force: true }))
    await servers.voters('a', 'b-2', 'c')
  })

  it('recovers nothing by itself, and grows again once an operator has (server rule 10)', async () => {
    const servers = await Servers.of('abc')
    for (const name of 'bc') servers.machine(name).loseMeta()
    await servers.pass(120_000)
    expect(servers.fleet.leader).to.equal(undefined)
    const survivor = servers.machine('a').meta!
    survivor.crash()
    survivor.host.alive = true
    await servers.wait(recoverMeta(survivor.stores(servers.env(survivor.host).entropy)))
    survivor.start()
    await servers.voters('a', 'b-2', 'c-2')
    await servers.expectReadable()
  })
})
