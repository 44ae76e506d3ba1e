/** Incidents on the real state machine: what opens one, its timeline, and when it closes. */

import { expect } from 'chai'
import { RepairQueue } from '../../../../src/core/repair/queue.ts'
import type { MetaConfig } from '../../../../src/config/types.ts'
import type { IncidentRecord } from '../../../../src/core/meta/schema/records.ts'
import { ControlWorld } from '../world.ts'

const repair: MetaConfig['repair'] = {
  waitDegradedMs: 5000,
  waitAtRiskMs: 5000,
  stopGraceMs: 20_000,
  copiesMax: 8,
  copiesPerNode: 4,
  stormMs: 0,
}

describe('controllers: incidents', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  const make = async (zones: readonly string[], version = 2): Promise<void> => {
    world = await ControlWorld.make(zones, { repair }, version)
  }
  const store = async (count: number, on: readonly number[]): Promise<number[]> => {
    const lease = await world.lease()
    const chunks: number[] = []
    for (let i = 0; i < count; i++) chunks.push(await world.chunk(lease, i, on.length, on))
    return chunks
  }
  const incidents = async (): Promise<IncidentRecord[]> => {
    const found = await world.machine.queries.incidentsFrom(0, 1000)
    return found.map(({ record }) => record)
  }
  const closed = (count: number) => async (): Promise<boolean> => {
    const records = await incidents()
    return records.length >= count && records.every(({ closedMs }) => closedMs > 0)
  }

  it('follow a killed node from its last heartbeat to verified repair', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunks = await store(20, [1, 2, 3])
    await world.advance(2000)
    const killedMs = world.clock.wallMs()
    world.node(1).kill()
    await world.until('closed', closed(1))
    const [incident, ...others] = await incidents()
    expect(others).to.deep.equal([])
    expect(incident).to.include({ kind: 'node', subject: 's1', chunksRepaired: 20, bytesRepaired: 20_000 })
    expect(incident).to.include({ chunksVerified: 20, unverified: 0, chunksLost: 0, outageMs: 0 })
    const { lastGoodMs = 0, detectedMs = 0, decidedMs = 0, wholeMs = 0, verifiedMs = 0, closedMs = 0 } = incident ?? {}
    expect(lastGoodMs).to.be.within(killedMs - 600, killedMs)
    expect(detectedMs).to.be.within(killedMs, killedMs + 1000)
    expect(decidedMs).to.be.within(detectedMs + 4900, detectedMs + 7000)
    expect(wholeMs).to.be.within(decidedMs, decidedMs + 3000)
    expect(verifiedMs).to.be.within(wholeMs, wholeMs + 3000)
    expect(closedMs).to.be.at.least(verifiedMs)
    // Each new replica was verified on its target after it was copied.
    const { orders } = world.node(4)
    for (const chunk of chunks) {
      const read = orders.findLastIndex((order) => order.startsWith('verify ') && order.includes(String(chunk)))
      expect(read, `chunk ${chunk}`).to.be.greaterThan(orders.indexOf(`copy ${chunk}`))
    }
    expect(await world.machine.queries.unverified(0, 0, 10)).to.deep.equal([])
  })

  it('record full redundancy when the last copy finishes, not at the next poll', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(20, [1, 2, 3])
    const target = world.node(4)
    target.copyAnswerMs = 130
    // No other event reports the copies meanwhile.
    target.checkAnswerMs = 900
    world.node(1).kill()
    await world.until('closed', closed(1))
    const [incident] = await incidents()
    // Four copies at once: five times 130 ms, in steps of 50.
    expect((incident?.wholeMs ?? 0) - (incident?.decidedMs ?? 0)).to.be.within(600, 750)
  })

  it('verify no replica while copies are still pending', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(300, [1, 2, 3])
    const target = world.node(4)
    const isRead = (order: string): boolean => order.startsWith('verify ')
    target.copyAnswerMs = 1000
    world.node(1).kill()
    await world.until('closed', closed(1))
    const lastCopy = target.orders.findLastIndex((order) => order.startsWith('copy '))
    expect(target.orders.findIndex(isRead)).greaterThan(lastCopy)
  })

  it('verify replicas during a long repair', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(2000, [1, 2, 3])
    const { orders } = world.node(4)
    world.node(4).copyAnswerMs = 25_000
    world.node(1).kill()
    await world.until('read again', () => orders.some((order) => order.startsWith('verify ')), 900_000)
    expect(orders.filter((order) => order.startsWith('copy ')).length).within(300, 1999)
  })

  it('are not verified until every repaired replica is', async () => {
    await make(['a', 'b', 'a', 'b'])
    const [chunk = 0] = await store(1, [1, 2, 3])
    const target = world.node(4)
    target.mute = true
    world.node(1).kill()
    await world.until('opened', async () => (await incidents()).length === 1)
    target.chunks.set(chunk, 'good')
    const { disk, generation } = target
    await world.propose({ kind: 'replicas', changes: [{ chunk, disk, generation, change: 'repaired', finding: '' }] })
    await world.until('whole', async () => ((await incidents())[0]?.wholeMs ?? 0) > 0)
    await world.advance(5000)
    expect((await incidents())[0]).to.include({ unverified: 1, verifiedMs: 0, closedMs: 0 })
    target.mute = false
    await world.until('closed', closed(1), 120_000)
    expect((await incidents())[0]).to.include({ unverified: 0, chunksVerified: 1 })
  })

  it('wait for the replacement of a repaired replica that was replaced during its verification', async () => {
    await make(['a', 'b', 'a'])
    const [chunk = 0] = await store(1, [1, 2, 3])
    const bad = world.node(2)
    const rot = (): void => {
      bad.chunks.set(chunk, 'bad')
      bad.corrupt = [{ chunk, disk: bad.disk, finding: 'block 7 differs' }]
    }
    const reads = (): number => bad.orders.filter((order) => order === `verify ${chunk}`).length
    bad.checkAnswerMs = 3000
    rot()
    await world.until('looked up again', () => bad.orders.at(-1) === `check ${chunk}`)
    bad.chunks.set(chunk, 'bad')
    await world.until('read again', () => reads() === 1)
    rot()
    await world.until('replaced', () => world.copied.length === 2, 2500)
    await world.until('closed', closed(1))
    expect(reads()).to.equal(2)
    expect((await incidents())[0]).to.include({ chunksRepaired: 2, chunksVerified: 1, unverified: 0 })
  })

  it('continue under the next leader, with the recorded times and the unverified replicas', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(5, [1, 2, 3])
    world.node(1).kill()
    await world.until('opened', async () => (await incidents()).length === 1)
    const [before] = await incidents()
    world.resign()
    world.back()
    for (const node of world.nodes.slice(1)) node.attach()
    await world.until('closed', closed(1))
    const [after, ...others] = await incidents()
    expect(others).to.deep.equal([])
    expect(after).to.include({ lastGoodMs: before?.lastGoodMs, detectedMs: before?.detectedMs, chunksVerified: 5 })
    // The node is still down, but its incident is closed. A later leader does not reopen it.
    world.resign()
    world.back()
    await world.advance(5000)
    expect(await incidents()).to.have.length(1)
  })

  it('end without a repair when the node comes back in time', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(5, [1, 2, 3])
    world.node(1).kill()
    await world.until('opened', async () => (await incidents()).length === 1)
    await world.advance(1000)
    expect((await incidents())[0]).to.include({ wholeMs: 0, closedMs: 0 })
    world.node(1).attach()
    await world.until('closed', closed(1))
    expect((await incidents())[0]).to.include({ decidedMs: 0, chunksRepaired: 0 })
  })

  it('end when the lost replicas are rebuilt, even if more are requested than there are nodes', async () => {
    await make(['a', 'b', 'a', 'b'])
    const lease = await world.lease()
    for (let i = 0; i < 5; i++) await world.chunk(lease, i, 5, [1, 2, 3, 4])
    await world.advance(20_000)
    world.node(1).kill()
    await world.until('opened', async () => (await incidents()).length === 1)
    await world.advance(30_000)
    expect((await incidents())[0]).to.include({ wholeMs: 0, closedMs: 0 })
    world.node(1).restart()
    await world.until('closed', closed(1))
  })

  it('do not scan all under-replicated chunks after each copy', async () => {
    const { countParked } = RepairQueue.prototype
    let looks = 0
    RepairQueue.prototype.countParked = function (test) {
      looks++
      return countParked.call(this, test)
    }
    try {
      await make(['a', 'b', 'a', 'b'])
      await store(200, [1, 2])
      world.node(1).kill()
      await world.until('closed', closed(1))
      expect(looks).to.be.below(10)
    } finally {
      RepairQueue.prototype.countParked = countParked
    }
  })

  it('stay open while possibly lost chunks are still unchecked', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(1, [1])
    await world.advance(1000)
    // The leader has many other changes to check.
    const { queries } = world.machine
    const read = queries.chunks.bind(queries)
    queries.chunks = async (ids) => {
      await new Promise<void>((resolve) => world.clock.after(5000, resolve))
      return read(ids)
    }
    world.node(1).kill()
    await world.until('opened', async () => (await incidents()).length === 1)
    await world.advance(3000)
    expect((await incidents())[0]).to.include({ wholeMs: 0, verifiedMs: 0 })
    expect((await world.control.status()).canLose).to.equal(0)
    queries.chunks = read
  })

  it('begin when a node goes down, however long it was unreachable for clients before', async () => {
    await make(['a', 'b', 'a', 'b'])
    const [chunk = 0] = await store(1, [1, 2, 3])
    const node = world.node(1)
    node.unreachable = true
    await world.control.reportReplica({ chunk, disk: node.disk, code: 'UNAVAILABLE' })
    await world.until('suspected', () => world.events('node suspected').length === 1, 10_000)
    await world.advance(60_000)
    const killedMs = world.clock.wallMs()
    node.kill()
    await world.until('opened', async () => (await incidents()).length === 1)
    expect((await incidents())[0]?.lastGoodMs).to.be.within(killedMs - 600, killedMs)
  })

  it('are not opened for planned downtime', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(5, [1, 2, 3])
    world.node(1).leave()
    await world.advance(10_000)
    expect(await incidents()).to.deep.equal([])
  })

  it('cover a lost zone as one incident, and count unavailable chunks as an outage', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(5, [1])
    world.node(1).kill()
    world.node(3).kill()
    await world.until('chunks are lost', async () => (await incidents()).some(({ chunksLost }) => chunksLost === 5))
    await world.advance(5000)
    const open = await incidents()
    expect(open.filter(({ kind }) => kind === 'zone')).to.have.length(1)
    expect(open.every(({ closedMs }) => closedMs === 0)).to.equal(true)
    const reply = await world.control.incidents({ id: 0, before: 0, limit: 0, windowMs: 0 } as never)
    expect(reply.summary?.outageMs).to.be.within(4000, 10_000)
    world.node(1).attach()
    world.node(3).attach()
    await world.until('closed', closed(open.length))
    const zone = (await incidents()).find(({ kind }) => kind === 'zone')
    expect(zone).to.include({ subject: 'a', chunksLost: 0 })
    expect(zone?.outageMs).to.be.greaterThan(4000)
  })

  it('count it as an outage when too few nodes are left for new objects', async () => {
    await make(['a', 'b', 'c'])
    await store(1, [1, 2, 3])
    world.node(1).kill()
    world.node(2).kill()
    await world.advance(20_000)
    world.node(1).restart()
    world.node(2).restart()
    await world.until('closed', closed(2))
    for (const { outageMs, chunksLost } of await incidents()) {
      expect(chunksLost).to.equal(0)
      expect(outageMs).to.be.within(15_000, 22_000)
    }
  })

  it('begin for a zone when its last nodes go down, not when one went down long before', async () => {
    await make(['a', 'b', 'a', 'b', 'b'])
    await store(5, [1, 2, 4])
    world.node(1).kill()
    await world.until('closed', closed(1))
    await world.advance(60_000)
    const killedMs = world.clock.wallMs()
    world.node(3).kill()
    await world.until('recorded', async () => (await incidents()).length === 2)
    const incident = (await incidents())[1]
    expect(incident).to.include({ kind: 'zone', subject: 'a' })
    expect(incident?.lastGoodMs).to.be.within(killedMs - 600, killedMs)
  })

  it('track a corrupt replica until its replacement is verified, and a failed disk', async () => {
    await make(['a', 'b', 'a', 'b'])
    const [chunk = 0] = await store(1, [1, 2, 3])
    world.node(2).chunks.set(chunk, 'bad')
    world.node(2).corrupt = [{ chunk, disk: world.node(2).disk, finding: 'block 7 differs' }]
    await world.until('closed', closed(1))
    expect((await incidents())[0]).to.include({ kind: 'corruption', subject: 's2/2', chunksVerified: 1 })
    world.node(1).state = 'failed'
    await world.until('closed', closed(2))
    expect((await incidents())[1]).to.include({ kind: 'disk', subject: 's1/1', chunksRepaired: 1 })
  })

  it('record a disk that fails again after it returned', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(1, [1, 2, 3])
    world.node(1).state = 'failed'
    await world.until('closed', closed(1))
    world.node(1).kill()
    world.node(1).state = 'ok'
    world.node(1).restart()
    await world.until('back', async () => (await world.machine.queries.disk(1))?.reconciled === true)
    await world.advance(10_000)
    const before = (await incidents()).length
    world.node(1).state = 'failed'
    await world.until('recorded', async () => (await incidents()).length > before)
    expect((await incidents()).at(-1)).to.include({ kind: 'disk', subject: 's1/1' })
  })

  it('are verified again when more corrupt replicas are found on the disk before they close', async () => {
    await make(['a', 'b', 'a', 'b'])
    const chunks = await store(2, [1, 2, 3])
    const findings = chunks.map((chunk) => ({ chunk, disk: world.node(2).disk, finding: 'block 7 differs' }))
    for (const chunk of chunks) world.node(2).chunks.set(chunk, 'bad')
    world.node(2).corrupt = findings.slice(0, 1)
    await world.until('verified', async () => ((await incidents())[0]?.verifiedMs ?? 0) > 0)
    const [first] = await incidents()
    world.node(2).corrupt = findings.slice(1)
    await world.until('closed', closed(1))
    const [incident, ...others] = await incidents()
    expect(others).to.deep.equal([])
    expect(incident).to.include({ chunksRepaired: 2, chunksVerified: 2 })
    expect(incident?.verifiedMs).to.be.greaterThan(first?.verifiedMs ?? 0)
  })

  it('wait until client latency is back at its baseline', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(1, [1, 2, 3])
    const clients = (putUs: number): void => {
      for (const node of world.nodes) node.clients = { puts: 10, putUs, gets: 0, getUs: 0 }
    }
    clients(10_000)
    await world.advance(10_000)
    world.node(1).kill()
    clients(50_000)
    await world.until('verified', async () => ((await incidents())[0]?.verifiedMs ?? 0) > 0)
    await world.advance(20_000)
    expect((await incidents())[0]).to.include({ steadyMs: 0, closedMs: 0 })
    const steadyMs = world.clock.wallMs()
    clients(10_000)
    await world.until('closed', closed(1))
    const [incident] = await incidents()
    expect(incident?.steadyMs).to.be.within(steadyMs - 1000, steadyMs + 2000)
    expect(incident?.before[0]?.waitUs).to.be.within(9999, 10_001)
  })

  it('are not written before every member can apply them, and from then on without a new leader', async () => {
    await make(['a', 'b', 'a', 'b'], 1)
    await store(2, [1, 2, 3])
    world.node(1).kill()
    await world.advance(10_000)
    expect(await incidents()).to.deep.equal([])
    await world.propose({ kind: 'raiseVersion', version: 2 })
    await world.until('recorded', async () => (await incidents()).length === 1)
  })

  /** Becomes leader after a period without one. */
  const lead = async ({ leader, lastMs, foundMs }: { leader?: string; lastMs: number; foundMs: number }) => {
    world.resign()
    await world.advance(1000)
    world.leads = true
    const nowMs = world.clock.monotonicMs()
    world.control.becomeLeader(++world.term, { leader, lastHeardMs: nowMs - lastMs, detectedMs: nowMs - foundMs })
  }

  it('are not opened for leader changes while a new cluster starts', async () => {
    await make(['a', 'b'])
    const ofLeaders = async () => (await incidents()).filter(({ kind }) => kind === 'meta-leader')
    await lead({ leader: 'm2', lastMs: 800, foundMs: 300 })
    await world.advance(10_000)
    expect(await ofLeaders()).to.deep.equal([])
    await world.advance(30_000)
    await lead({ leader: 'm2', lastMs: 800, foundMs: 300 })
    await world.until('recorded', async () => (await ofLeaders()).length === 1)
  })

  it('record a power cut of the whole cluster, which ends when every storage node is back', async () => {
    await make(['a', 'b', 'a'])
    await store(5, [1, 2, 3])
    await world.advance(40_000)
    for (const node of world.nodes) node.kill()
    const cutMs = world.clock.wallMs()
    world.resign()
    await world.advance(20_000)
    world.leads = true
    world.control.becomeLeader(++world.term, {
      leader: undefined,
      lastHeardMs: world.clock.monotonicMs() - 20_000,
      detectedMs: world.clock.monotonicMs(),
    })
    world.node(1).restart()
    world.node(2).restart()
    await world.advance(2000)
    expect((await incidents())[0]).to.include({ kind: 'cluster', subject: 'stopped', lastGoodMs: cutMs, verifiedMs: 0 })
    world.node(3).restart()
    const backMs = world.clock.wallMs()
    await world.until('closed', closed(1))
    const [incident, ...others] = await incidents()
    expect(others).to.deep.equal([])
    expect(incident?.outageMs).to.be.within(20_000, 21_000)
    expect(incident?.verifiedMs).to.be.within(backMs, backMs + 5000)
  })

  it('record a leader that stopped responding, and the resulting outage', async () => {
    await make(['a', 'b'])
    await store(1, [1, 2])
    await world.advance(40_000)
    await lead({ leader: 'm2', lastMs: 800, foundMs: 300 })
    await world.advance(500)
    // One client whose commit waited for the new leader, and one that was only redirected.
    world.control.waited(900)
    const answeredMs = world.clock.wallMs()
    await world.advance(1000)
    world.control.waited(3)
    await world.until('closed', closed(1))
    const [incident] = await incidents()
    expect(incident?.steadyMs).to.equal(answeredMs)
    expect(incident).to.include({ kind: 'meta-leader', subject: 'm2' })
    expect((incident?.detectedMs ?? 0) - (incident?.lastGoodMs ?? 0)).to.equal(500)
    expect(incident?.outageMs).to.be.within(800, 1500)
  })

  it('begin at the last contact with the leader when a storage node died with it, and report what that node held', async () => {
    await make(['a', 'b', 'a', 'b'])
    await store(5, [1, 2, 3])
    await world.advance(40_000)
    world.node(1).kill()
    await lead({ leader: 'm2', lastMs: 1000, foundMs: 300 })
    for (const node of world.nodes.slice(1)) node.attach()
    await world.until('recorded', async () => (await incidents()).length === 2)
    const [ofLeader, ofNode] = await incidents()
    expect(ofNode).to.include({ kind: 'node', lastGoodMs: ofLeader?.lastGoodMs, chunksAtRisk: 5 })
  })

  it('use the client baseline from before a leader failure or power cut, which the next leader did not observe', async () => {
    await make(['a', 'b', 'a'])
    await store(1, [1, 2, 3])
    const clients = (putUs: number): void => {
      for (const node of world.nodes) node.clients = { puts: 10, putUs, gets: 0, getUs: 0 }
    }
    clients(20_000)
    await world.advance(60_000)
    await lead({ leader: 'm2', lastMs: 800, foundMs: 300 })
    for (const node of world.nodes) node.attach()
    clients(21_000)
    await world.until('closed', closed(1))
    const [ofLeader] = await incidents()
    expect(ofLeader?.before[0]?.waitUs).to.be.within(19_999, 20_001)
    expect(ofLeader?.after[0]?.waitUs).to.be.within(20_999, 21_001)
    expect(ofLeader?.steadyMs).to.equal((ofLeader?.lastGoodMs ?? 0) + (ofLeader?.outageMs ?? 0))

    await world.advance(60_000)
    for (const node of world.nodes) node.kill()
    await lead({ lastMs: 1000, foundMs: 0 })
    clients(60_000)
    for (const node of world.nodes) node.restart()
    await world.until('verified', async () => ((await incidents())[1]?.verifiedMs ?? 0) > 0)
    await world.advance(20_000)
    expect((await incidents())[1]).to.include({ kind: 'cluster', steadyMs: 0, closedMs: 0 })
    clients(21_000)
    await world.until('closed', closed(2))
    expect((await incidents())[1]?.before[0]?.waitUs).to.be.within(20_999, 21_001)
  })

  it('use no baseline from clients that had left long before the leader failed', async () => {
    await make(['a', 'b'])
    await store(1, [1, 2])
    for (const node of world.nodes) node.clients = { puts: 10, putUs: 20_000, gets: 0, getUs: 0 }
    await world.advance(30_000)
    for (const node of world.nodes) node.clients = { puts: 0, putUs: 0, gets: 0, getUs: 0 }
    await world.advance(180_000)
    await lead({ leader: 'm2', lastMs: 800, foundMs: 300 })
    await world.until('closed', closed(1))
    expect((await incidents())[0]).to.deep.include({ before: [], after: [], steadyMs: 0 })
  })
})
