/** What the leader reports about addresses, shared filesystems, replica counts and dead nodes. */

import { expect } from 'chai'
import type { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'

describe('controllers: findings of the status', () => {
  let world: ControlWorld

  beforeEach(async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 2)
    await world.advance(1000)
  })

  afterEach(() => world.stopWithoutErrors())

  async function summaryOf(wanted: string): Promise<string | undefined> {
    return (await world.control.status()).codes.find(({ code }) => code === wanted)?.summary ?? undefined
  }

  async function reattach(number: number, change: Partial<Pick<FakeNode, 'addresses' | 'machine'>>): Promise<void> {
    const node = Object.assign(world.node(number), { machine: 'one' }, change)
    node.cut()
    node.attach()
    await world.advance(2500)
  }

  it('gives the cause and the next step as fields, also if a reason reads like advice', async () => {
    Object.assign(world.node(1), { state: 'failed', reason: 'probing: remove me' })
    await world.advance(1000)
    const found = (await world.control.status()).codes.find(({ code }) => code === 'DISK_FAILED')
    expect(found?.cause).to.equal('a disk has failed: disk 1 of s1: probing: remove me')
    expect(found?.next).to.match(/^fix the cause and restart the node/)
    expect(found?.summary).to.equal(`failed: disk 1 of s1: probing: remove me; ${found?.next}`)
  })

  it('gives full disks the advice for what holds the space, even if a reason has the words of the usual advice', async () => {
    const reason = 'add disks or remove objects'
    for (const node of world.nodes) Object.assign(node, { reason, usedBytes: node.capacityBytes, freeForNewBytes: 0 })
    world.resign()
    world.incarnation = 2
    await world.propose({ kind: 'recovered', incarnation: 2 })
    world.back()
    for (const node of world.nodes) node.attach()
    await world.advance(5000)
    const found = (await world.control.status()).codes.find(({ code }) => code === 'PUTS_REFUSED')
    expect(found?.cause).to.include(reason)
    expect(found?.next).to.match(/^deletes are held/)
    expect(found?.summary).to.equal(`${found?.cause}; ${found?.next}`)
  })

  it('names an address that several nodes advertise, also for older nodes, until it is corrected', async () => {
    for (const number of [2, 3]) await reattach(number, { addresses: ['s1:1'], machine: '' })
    expect((await world.control.status()).verdict).to.equal('degraded')
    expect(await summaryOf('NODE_ADDRESS')).to.equal('s1, s2, s3 advertise the same address s1:1')
    expect(world.control.diskAddresses([world.node(2).disk])[0]?.addressProblem).to.include('s1:1')
    for (const number of [2, 3]) await reattach(number, { addresses: undefined })
    expect(await summaryOf('NODE_ADDRESS')).to.equal(undefined)
  })

  it('names an address at which nothing or another node answers, and accepts one working address of several', async () => {
    await reattach(1, { addresses: ['nowhere:1'] })
    expect(await summaryOf('NODE_ADDRESS')).to.match(/^s1 advertises nowhere:1, where no storage node answers/)
    await reattach(1, { addresses: ['s1:1', 's2:9'] })
    expect(await summaryOf('NODE_ADDRESS')).to.equal('s1 advertises s2:9, where node s2 answers')
    await reattach(1, { addresses: ['nowhere:1', 's1:1'] })
    expect(await summaryOf('NODE_ADDRESS')).to.equal(undefined)
  })

  it('notices an address that stops working and works again while the node stays attached', async () => {
    await reattach(1, {})
    for (const deaf of [true, false]) {
      world.node(1).unreachable = deaf
      await world.until('the finding follows', async () => ((await summaryOf('NODE_ADDRESS')) !== undefined) === deaf)
    }
  })

  it('names a loopback address on another machine, unless a routable one stands beside it', async () => {
    await reattach(1, { addresses: ['s1:1', '127.0.0.1:7'] })
    await reattach(2, { addresses: ['s2:1', '127.0.0.1:7'], machine: 'two' })
    expect(await summaryOf('NODE_ADDRESS')).to.equal(undefined)
    await reattach(2, { addresses: ['127.0.0.1:7'], machine: 'two' })
    expect(await summaryOf('NODE_ADDRESS')).to.equal(
      's2 advertises only 127.0.0.1:7, which other machines cannot reach',
    )
  })

  it('reports a shared filesystem as a notice, and keeps copies off it while there is a choice', async () => {
    const sharers = [world.node(1), world.node(2)]
    for (const node of sharers) node.filesystem = 'one'
    await world.advance(1000)
    const { verdict, codes, notices, nodes } = await world.control.status()
    expect([verdict, codes]).to.deep.equal(['healthy', []])
    expect(notices[0]?.summary).to.match(/^2 disks of s1, s2 share one filesystem/)
    expect(nodes.map(({ disks }) => disks?.[0]?.sharedWith)).to.deep.equal([1, 1, 0, 0])
    const place = (copies: number): number[][] =>
      (world.control.place({ chunks: 100, copies }).placements ?? []).map(({ disks }) => disks ?? [])
    for (const disks of [...place(2), ...place(3)]) {
      expect(sharers.filter(({ disk }) => disks.includes(disk)).length).to.be.below(2)
      expect(new Set(world.nodes.filter(({ disk }) => disks.includes(disk)).map(({ zone }) => zone)).size).to.equal(2)
    }
    for (const disks of place(4)) expect(disks).to.have.length(4)
  })

  it('counts partitions of one drive as one disk, and keeps copies on different drives', async () => {
    await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await world.settle()
    expect((await world.control.status()).tolerance?.data?.disks).to.equal(2)
    const sharers = [world.node(1), world.node(2)]
    for (const [at, node] of sharers.entries()) Object.assign(node, { filesystem: `part${at}`, driveId: 'one' })
    await world.advance(1000)
    const { notices, nodes, tolerance } = await world.control.status()
    expect(notices.map(({ code }) => code))
      .to.include('DRIVE_SHARED')
      .and.not.include('FILESYSTEM_SHARED')
    expect(tolerance?.data?.disks).to.equal(1)
    expect(nodes.map(({ disks }) => disks?.[0]?.sharedWith)).to.deep.equal([0, 0, 0, 0])
    for (const { disks } of world.control.place({ chunks: 100, copies: 3 }).placements ?? [])
      expect(sharers.filter(({ disk }) => disks?.includes(disk)).length).to.be.below(2)
  })

  it('says why a replica count above the number of nodes is not met', async () => {
    const lease = await world.lease()
    await world.chunk(lease, 0, 4, [1, 2])
    await world.settle()
    expect(await summaryOf('REPLICAS_UNMET')).to.equal(undefined)
    await world.chunk(lease, 1, 8, [1, 2, 3, 4])
    await world.advance(1000)
    expect(await summaryOf('REPLICAS_UNMET')).to.match(/8 replicas.*4 disks/)
  })

  it('keeps the silent time of a dead node when the leader changes', async () => {
    const silentMs = async (): Promise<number> => (await world.control.status()).nodes[0]?.silentMs ?? 0
    world.node(1).kill()
    await world.advance(30_000)
    const beforeMs = await silentMs()
    world.resign()
    world.back()
    await world.settle()
    for (const node of world.nodes.slice(1)) node.attach()
    await world.advance(2000)
    expect(await silentMs()).to.be.closeTo(beforeMs + 2000, 10)
  })
})
