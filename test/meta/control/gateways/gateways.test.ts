/** The table of gateways and their incidents, on the real state machine with a manual clock. */

import { expect } from 'chai'
import type { IncidentRecord } from '../../../../src/core/meta/schema/records.ts'
import type { Gateways } from '../../../../src/meta/control/gateways/gateways.ts'
import { Callers } from '../../../../src/meta/rpc/callers.ts'
import { type GatewayIdentity, gatewaysMax, gatewayTimes } from '../../../../src/model/gateways/gateways.ts'
import { v1 } from '../../../../src/wire/messages.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: gateways', () => {
  let world: ControlWorld
  const table = (): Gateways => world.control.leader().gateways
  const identity = (id: string, startedMs = 1): GatewayIdentity => ({
    id,
    address: `http://${id}:7480`,
    version: '1.0.0',
    startedMs,
  })
  /** Sends a heartbeat on a new stream. */
  const connect = (id: string, startedMs = 1): Callers => {
    const stream = new Callers(world.clock)
    table().heartbeat(identity(id, startedMs), stream)
    return stream
  }
  /** Lets time pass while these gateways send heartbeats. */
  const run = async (forMs: number, ...ids: string[]): Promise<void> => {
    for (let passedMs = 0; passedMs < forMs; passedMs += 1000) {
      await world.advance(1000)
      for (const id of ids) table().heartbeat(identity(id), undefined)
    }
    await world.settle()
  }
  const stored = async (): Promise<string[]> =>
    ((await world.machine.queries.gateways())?.gateways ?? []).map(({ id, state }) => `${id} ${state}`)
  const incidents = async (): Promise<IncidentRecord[]> =>
    (await world.machine.queries.incidentsFrom(0, 1000)).map(({ record }) => record)
  const changeLeader = async (): Promise<void> => {
    await world.settle()
    world.resign()
    world.back()
    await world.control.ready()
  }

  beforeEach(async () => {
    world = await ControlWorld.make([], {}, 3)
    await world.control.ready()
  })
  afterEach(() => world.stopWithoutErrors())

  it('writes nothing for a heartbeat, and removes a gateway that leaves without an incident', async () => {
    const stream = connect('a')
    await run(2000, 'a')
    const { index } = world
    await run(20_000, 'a')
    expect([world.index, await stored()]).to.deep.equal([index, ['a up']])
    await table().leave(identity('a'))
    stream.close()
    await run(20_000)
    expect([await stored(), await incidents()]).to.deep.equal([[], []])
  })

  it('follows a killed gateway until another one confirms, without an outage', async () => {
    const stream = connect('a')
    connect('b')
    await run(1000)
    const killedMs = world.clock.wallMs()
    stream.close()
    await run(10_000, 'b')
    expect(await stored()).to.deep.equal(['a down', 'b up'])
    const [incident, ...others] = await incidents()
    expect(others).to.deep.equal([])
    expect(incident).to.include({ kind: 'gateway', subject: 'a', lastGoodMs: killedMs, outageMs: 0 })
    const { detectedMs, decidedMs, verifiedMs } = incident!
    expect(detectedMs).to.equal(killedMs + gatewayTimes.reconnectMs)
    expect(decidedMs).to.be.within(detectedMs, verifiedMs)
    expect(verifiedMs).to.be.within(killedMs + 1000, killedMs + 10_000)
    expect(table().findings()).to.deep.equal([
      { code: 'GATEWAY_DOWN', severity: 'warning', summary: 'gateway a is down, 1 of 2 up' },
    ])
    const listed = await world.control.incidents(new v1.IncidentsRequest())
    expect(listed.incidents?.[0]).to.include({ kind: 'node', newerKind: 'gateway' })
  })

  for (const [ending, end] of [
    ['is back', () => connect('a', 2)],
    ['is forgotten', () => table().forget('a')],
  ] as const) {
    it(`keeps the incident of a gateway open while it is down, also under a new leader, until it ${ending}`, async () => {
      const areOpen = async (): Promise<boolean[]> => (await incidents()).map(({ closedMs }) => closedMs === 0)
      connect('b')
      connect('a').close()
      await run(20_000, 'b')
      expect([await stored(), await areOpen()]).to.deep.equal([['a down', 'b up'], [true]])
      await changeLeader()
      await run(3000, 'b')
      const { index } = world
      await run(20_000, 'b')
      expect([world.index, await areOpen()]).to.deep.equal([index, [true]])
      await end()
      await run(2000, 'b')
      expect(await areOpen()).to.deep.equal([false])
    })
  }

  it('counts the time without any gateway as an outage', async () => {
    connect('a')
    await run(20_000)
    expect(table().findings()[0]).to.include({ severity: 'critical' })
    const [open] = await incidents()
    expect(open).to.include({ cause: 'it stopped sending heartbeats', verifiedMs: 0 })
    expect(open!.detectedMs - open!.lastGoodMs).to.equal(gatewayTimes.silenceMs)
    connect('a')
    await run(8000, 'a')
    const [incident] = await incidents()
    expect(incident).to.include({ outageMs: 20_000 })
    expect(incident!.closedMs).to.be.above(0)
    expect(await stored()).to.deep.equal(['a up'])
  })

  it('sees no failure in the end of one worker, a reconnection, or a client that gave up on the leader', async () => {
    const [first, second] = [connect('a'), connect('a')]
    first.close()
    await world.advance(1000)
    second.close()
    await world.advance(100)
    const third = connect('a')
    await world.advance(1000)
    third.mayLeave()
    third.close()
    await world.advance(3000)
    await run(8000, 'a')
    expect([await stored(), await incidents()]).to.deep.equal([['a up'], []])
  })

  it('records a crash although the gateway was restarted at once, and no outage while another one is up', async () => {
    connect('b')
    connect('a').close()
    await world.advance(200)
    connect('a', 2)
    await run(3000, 'b')
    expect(await stored()).to.deep.equal(['a up', 'b up'])
    const found = (await incidents()).map(({ subject, outageMs, verifiedMs }) => [subject, outageMs, verifiedMs > 0])
    expect(found).to.deep.equal([['a', 0, true]])
  })

  it('keeps its gateways through a leader change, and reports only one that stays away, once', async () => {
    for (const id of ['a', 'b']) connect(id)
    const [before] = table().list()
    await changeLeader()
    await world.advance(gatewayTimes.newLeaderMs - 2000)
    expect([await stored(), await incidents()]).to.deep.equal([['a up', 'b up'], []])
    await run(15_000, 'a')
    await changeLeader()
    await run(15_000, 'a')
    expect(table().list()[0]).to.deep.equal(before)
    expect((await incidents()).map(({ subject, cause }) => [subject, cause])).to.deep.equal([
      ['b', 'it did not report to the new meta leader'],
    ])
  })

  it('refuses a second gateway with the id of a running one, which cannot remove it either', async () => {
    connect('a')
    expect(() => connect('a', 2)).to.throw('give this one another --id')
    await table().leave(identity('a', 2))
    expect(await stored()).to.deep.equal(['a up'])
  })

  it('forgets a dead gateway on request or after an hour, and closes its incident', async () => {
    for (const id of ['a', 'b']) connect(id)
    const refusal = (id: string): Promise<unknown> =>
      table()
        .forget(id)
        .catch((error: unknown) => error)
    expect(await refusal('a')).to.include({ code: 'CONDITION_FAILED' })
    expect(await refusal('c')).to.include({ code: 'NOT_FOUND' })
    await run(7000)
    await table().forget('a')
    expect(await stored()).to.deep.equal(['b down'])
    world.resign()
    world.clock.advance(gatewayTimes.forgetMs - 10_000)
    await changeLeader()
    await run(5000)
    expect(await stored()).to.deep.equal(['b down'])
    await run(8000)
    expect(await stored()).to.deep.equal([])
    expect((await incidents()).map(({ closedMs }) => closedMs > 0)).to.deep.equal([true, true])
  })

  it('bounds the table and the open incidents', async () => {
    for (let at = 0; at < gatewaysMax; at++) connect(`g${at}`)
    expect(() => connect('more')).to.throw('the most that are tracked')
    await run(7000)
    expect(await incidents()).to.have.length(16)
    connect('more')
    await world.settle()
    expect(await stored())
      .to.have.length(gatewaysMax)
      .and.include('more up')
  })
})
