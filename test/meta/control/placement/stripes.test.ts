/** Maintenance, drain, removal and balancing count a stripe by its parity, and keep its members apart. */

import { expect } from 'chai'
import { canMoveTo } from '../../../../src/meta/control/placement/stripe-room.ts'
import { bucket, onStripes } from '../../../support/stripes.ts'
import { CodedWorld } from '../gc/coded-world.ts'
import { always } from '../world.ts'

const gib = 2 ** 30

describe('controllers: taking out nodes that hold stripes', () => {
  let coded: CodedWorld

  afterEach(() => coded.world.stopWithoutErrors())

  const listed = async (disk: number) => (await coded.world.machine.queries.diskChunks(disk, 0, 100)).length
  const isForgotten = async (disk: number) => (await coded.world.machine.queries.disk(disk)) === undefined
  const balance = async (...full: number[]): Promise<void> => {
    for (const node of coded.world.nodes) node.usedBytes = full.includes(node.disk) ? 50 * gib : 10 * gib
    await coded.world.advance(1000)
    coded.forgetOrders()
    await coded.world.propose({ kind: 'setBalance', tolerance: 5 })
  }

  it('allows maintenance while a stripe can still lose a node', async () => {
    coded = await CodedWorld.make('abcabc')
    await coded.settled()
    expect(await coded.direct('s1', 'maintenance')).to.include({ done: true, chunks: 1, members: 1, lost: 0 })
    expect(await coded.direct('s5', 'maintenance')).to.include({ done: false, lastCopy: 1, belowFloor: 1, lost: 0 })
    expect(await coded.direct('s5', 'maintenance', true)).to.include({ done: true })
    expect(await coded.direct('s3', 'maintenance')).to.include({ done: false, lost: 1 })
  })

  it('does not count the stripes of deleted objects, nor their parity', async () => {
    coded = await CodedWorld.make('abcabc')
    await coded.settled()
    await coded.direct('s1', 'maintenance')
    await coded.world.commit([{ kind: 'delete', bucket: 'pets', key: 'cat0', condition: always }])
    expect(await coded.direct('s5', 'maintenance')).to.include({ done: true, chunks: 0 })
  })

  it('keeps k + m nodes for a policy, unless forced', async () => {
    coded = await CodedWorld.make('aaaaaa')
    const erasureRefused =
      'bucket pets uses erasure coding 4+2, which needs 6 nodes, but 5 would be left: add a node, or run "holdfast erasure off pets" and wait until its data is replicated again'
    expect(await coded.direct('s1', 'drain')).to.include({ done: false, erasureRefused })
    expect(await coded.direct('s1', 'remove')).to.include({ done: false, erasureRefused })
    expect(await coded.direct('s1', 'drain', true)).to.include({ done: true })
    await coded.world.propose({ kind: 'setErasure', bucket: 'pets', policy: [] })
    expect(await coded.direct('s2', 'drain')).to.include({ done: true, erasureRefused: '' })
  })

  it('keeps k + m nodes for stripes that are wider than the policy, also if the node holds no member', async () => {
    coded = await CodedWorld.make('aaaaaaa')
    await coded.settled()
    await coded.world.propose({ kind: 'setErasure', bucket: 'pets', policy: [{ k: 2, m: 2, afterMs: 86_400_000 }] })
    await coded.world.propose({ kind: 'pauseRepair', forMs: 60_000, all: true })
    expect(await coded.direct('s1', 'drain')).to.include({ done: true, stuck: 0, moveBytes: 1000, roomBytes: 1000 })
    const { done, chunks, erasureRefused } = await coded.direct('s7', 'drain')
    expect({ done, chunks }).to.deep.equal({ done: false, chunks: 0 })
    expect(erasureRefused).to.include('4+2, which needs 6 nodes')
    expect(await coded.direct('s2', 'drain')).to.include({ done: false, stuck: 1 })
  })

  it('keeps enough nodes in each zone', async () => {
    coded = await CodedWorld.make('abcabca')
    const { done, erasureRefused } = await coded.direct('s2', 'drain')
    expect(done).to.equal(false)
    expect(erasureRefused).to.include('more than 2 members of a stripe: add a node in zone b')
    expect(await coded.direct('s1', 'drain')).to.include({ done: true })
  })

  it('drains a node by copying, and then removes it', async () => {
    coded = await CodedWorld.make('abcabcab')
    const members = [await coded.settled(), await coded.settled()]
    expect(await coded.direct('s5', 'drain')).to.include({ done: true, chunks: 2 })
    await coded.world.until('drained', async () => (await listed(5)) === 0)
    for (const stripe of members) await coded.atRest(stripe)
    expect(coded.world.node(8).orders.filter((order) => order.startsWith('copy'))).to.have.length(2)
    expect(coded.orders('combine')).to.deep.equal([])
    expect(await coded.direct('s5', 'remove')).to.include({ done: true })
  })

  it('finishes a forced drain that overfills a zone', async () => {
    coded = await CodedWorld.make('abcabca')
    const members = await coded.settled()
    await coded.direct('s2', 'drain', true)
    await coded.world.until('drained', async () => (await listed(2)) === 0)
    await coded.atRest(members)
  })

  it('replaces a dead node of exactly k + m, and forgets its disk once the members are rebuilt', async () => {
    coded = await CodedWorld.make('abcabc')
    const members = await coded.settled()
    await coded.kill(2)
    expect(await coded.direct('s2', 'remove')).to.include({ done: true, lost: 0 })
    await coded.world.advance(5000)
    expect(await listed(2)).to.equal(1)
    await coded.addNode('b')
    await coded.atRest(members)
    await coded.world.until('forgotten', () => isForgotten(2))
  })

  it('lists a member on a removed disk until its whole stripe is restored', async () => {
    coded = await CodedWorld.make('abcabcb', 3_600_000)
    const [, second = 0] = await coded.settled()
    await coded.world.propose({ kind: 'pauseRepair', forMs: 60_000, all: true })
    await coded.kill(2, 6)
    await coded.direct('s2', 'remove', true)
    await coded.copy([second, 7])
    await coded.world.propose({ kind: 'forgetReplicas', disk: 2, chunks: [second] })
    const { index } = coded.world
    await coded.world.advance(9000)
    expect(await listed(2)).to.equal(1)
    expect(coded.world.index - index, 'entries that try to forget it').to.be.below(3)
    coded.world.node(6).restart()
    await coded.world.until('forgotten', () => isForgotten(2))
  })

  it('balances a member to a node without one, in a zone that has room', async () => {
    coded = await CodedWorld.make('abcabcab')
    const members = await coded.settled()
    await balance(1)
    await coded.world.until('moved', async () => (await listed(1)) === 0)
    await coded.atRest(members)
    await coded.world.advance(6000)
    expect(coded.orders('copy')).to.have.length(1)
    expect(coded.holders(members[0] ?? 0)).to.deep.equal(['s7'])
  })

  for (const zones of ['aaaaaa', 'abcabcbd']) {
    it(`starts no move that has no good target, in zones ${zones}`, async () => {
      coded = await CodedWorld.make(zones)
      await coded.settled()
      // Zone d only lets the plan move data between zones: its node is too full to take any.
      await balance(1, 8)
      for (let i = 0; i < 12; i++) {
        await coded.world.advance(500)
        expect(await coded.world.control.balanceStatus()).to.include({ moving: 0 })
      }
    })
  }
})

describe('the target of a member that is balanced', () => {
  it('is no node of another member, also where the machines would be as full as before', () => {
    const at = (node: string, disk: number) => ({ zone: 'a', machine: node.charAt(0), node, disk })
    const copies = ['x1', 'x2', 'y1'].map((node, i) => [at(node, i + 1)])
    expect(canMoveTo('machine', { k: 4, m: 2, unit: 'node' }, copies, 0, at('y2', 4))).to.equal(true)
    expect(canMoveTo('machine', { k: 4, m: 2, unit: 'node' }, copies, 0, at('y1', 5))).to.equal(false)
    expect(canMoveTo('machine', { k: 4, m: 2, unit: 'node' }, copies, 0, at('x2', 6))).to.equal(false)
  })
})

describe('a simulated cluster with stripes', () => {
  it(
    'balances members to another disk of their own node',
    onStripes({ nodes: 6, zones: 3, disksPerNode: 2 }, async (cluster) => {
      const bytes = await cluster.put('cat', 16)
      await cluster.convert('4+2')
      const { topology, context } = cluster.leadership
      const held = async (disk: number) => (await context.queries.diskChunks(disk, 0, 100)).length
      const [first = 0, second = 0] = topology.nodes.get('s1')?.record.disks ?? []
      const [full, other] = (await held(first)) > 0 ? [first, second] : [second, first]
      const heartbeat = topology.heartbeat.bind(topology)
      topology.heartbeat = (node, inflightBytes, disks, facts) => {
        const usage = disks.map((disk) => {
          const usedBytes = (disk.number === full ? 50 : 10) * gib
          return { ...disk, capacityBytes: 100 * gib, usedBytes, freeForNewBytes: 100 * gib - usedBytes }
        })
        heartbeat(node, inflightBytes, usage, facts)
      }
      await context.propose({ kind: 'setBalance', tolerance: 5 })
      await cluster.until('the full disk is empty', async () => (await held(full)) === 0)
      expect(await held(other)).to.equal(4)
      expect(await (await cluster.store.get(bucket, 'cat')).bytes()).to.deep.equal(bytes)
    }),
  )

  it(
    'retires a running node and replaces a dead one, and keeps every byte',
    onStripes({ nodes: 6, zones: 3 }, async (cluster) => {
      const { nodes } = cluster.store.admin
      const bytes = await cluster.put('cat', 12)
      await cluster.convert('4+2')
      const isWithout = async (gone: string): Promise<boolean> =>
        (await cluster.stripes()).every(({ members, nodes: listed }) => {
          const holders = members.flatMap(({ id }) =>
            cluster.holders(id).filter((node) => node !== 's2' || gone === 's1'),
          )
          return !listed.flat().includes(gone) && holders.length === 6 && new Set(holders).size === 6
        })
      expect((await nodes.drain('s1')).impact.erasureRefused).to.include('needs 6 nodes')
      cluster.addNode('z1')
      await cluster.ready()
      expect(await nodes.drain('s1')).to.include({ done: true })
      await cluster.until('drained', () => isWithout('s1'))
      cluster.node('s2').crash()
      await cluster.until('down', () => cluster.leadership.topology.nodes.get('s2')?.health === 'down')
      expect(await nodes.remove('s2')).to.include({ done: true })
      cluster.addNode('z2')
      await cluster.until('rebuilt and forgotten', () => isWithout('s2'))
      expect(await (await cluster.store.get(bucket, 'cat')).bytes()).to.deep.equal(bytes)
    }),
  )
})
