/** Reconciliation through the kept digest trees: it finds every difference, and costs what changed. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { encode, type Schema } from '../../../../src/base/schema.ts'
import { leafIds, spanOf } from '../../../../src/core/chunk/digest-tree.ts'
import type { ReplicaRecord } from '../../../../src/core/meta/schema/records.ts'
import { digestReplicas } from '../../../../src/core/meta/summaries/digests.ts'
import { pendingKey, type SummaryStore } from '../../../../src/core/meta/summaries/schema.ts'
import { keyName, noValue } from '../../../../src/core/meta/view.ts'
import type { OrderDone, Orders } from '../../../../src/meta/control/nodes/orders.ts'
import type { IdRange } from '../../../../src/meta/control/reconcile/differences.ts'
import { treeDifferences } from '../../../../src/meta/control/reconcile/tree-comparison.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { limits } from '../../../../src/model/limits.ts'
import type { KvRange } from '../../../../src/ports/kv.ts'
import { treeOf } from '../../../../src/sim/cluster/agent.ts'
import { bucket, onStripes } from '../../../support/stripes.ts'
import { ControlWorld } from '../world.ts'

type State = ReplicaRecord['state'] | undefined
interface Replica {
  readonly id: number
  readonly state: State
  readonly isHeld: boolean
}
interface Options {
  readonly cursor?: number
  /** The number of orders after which the summaries are built again. */
  readonly rebuildAfter?: number
}

function summariesOf(replicas: readonly Replica[]): { name: string; key: Uint8Array; value: Uint8Array }[] {
  const records = new Map<string, { key: Uint8Array; schema: Schema<unknown>; value: unknown }>()
  const store: SummaryStore = {
    get: <T>(key: Uint8Array) => records.get(keyName(key))?.value as T | undefined,
    put: (key, schema, value) => void records.set(keyName(key), { key, schema, value }),
    del: (key) => void records.delete(keyName(key)),
  }
  const listed = (state: State): ReplicaRecord[] => (state === undefined ? [] : [{ disk: 1, generation: 1, state }])
  for (const { id, state } of replicas) {
    digestReplicas(store, id, [], listed('current'))
    digestReplicas(store, id, listed('current'), listed(state))
    if (state === 'deleting') store.put(pendingKey(state, 1, id), noValue, true)
  }
  return [...records]
    .map(([name, { key, schema, value }]) => ({ name, key, value: encode(schema, value) }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

async function compare(replicas: readonly Replica[], { cursor = 0, rebuildAfter = Infinity }: Options = {}) {
  const stored = summariesOf(replicas)
  const held = replicas.filter((one) => one.isHeld).map(({ id }) => id)
  const cost = { ranges: [] as IdRange[], orders: 0, records: 0 }
  const entries = async ({ gte, lt, limit }: Required<KvRange>) => {
    const [from, to] = [keyName(gte), keyName(lt)]
    const found = stored.filter(({ name }) => name >= from && name < to).slice(0, limit)
    cost.records += found.length
    return found
  }
  const summaries = () => ({ phase: 'ready', build: cost.orders < rebuildAfter ? 1 : 2 })
  const context = { queries: { entries }, points: { summaries } } as unknown as LeaderContext
  const send: Orders['send'] = async ({ readDigests }) => {
    if (!readDigests) throw new StoreError('INCOMPATIBLE_VERSION', 'list everything')
    cost.orders++
    expect(readDigests.without?.length).to.be.at.most(limits.reportPageMax)
    return treeOf(held, readDigests as Parameters<typeof treeOf>[1]) as unknown as OrderDone
  }
  const comparison = { disk: 1, cursor, progressed: () => undefined }
  for await (const range of treeDifferences(context, { send }, comparison, 1000)) cost.ranges.push(range)
  expect(comparison.cursor).to.equal(Number.MAX_SAFE_INTEGER)
  return cost
}

function diskOf(count: number, step: number, change: (i: number) => Partial<Replica> = () => ({})): Replica[] {
  return Array.from({ length: count }, (_, i) => ({ id: (i + 1) * step, state: 'current', isHeld: true, ...change(i) }))
}

describe('comparing digest trees', () => {
  it('lists exactly the leaves from the cursor on that lack a current replica or hold an unexpected one', async () => {
    const base = fc.constantFrom(1, 2 ** 12 - 2, 2 ** 16, 2 ** 22 - 2, 2 ** 32 - 2, 2 ** 45, 2 ** 53 - 8)
    const id = fc.tuple(base, fc.nat(4)).map(([a, b]) => a + b)
    const state = fc.constantFrom<State>('current', 'deleting', 'deleting', 'copying', 'missing', 'corrupt', undefined)
    const disk = fc.uniqueArray(fc.record({ id, state, isHeld: fc.boolean() }), {
      selector: (one) => one.id,
      maxLength: 20,
    })
    const property = fc.property(disk, fc.oneof(fc.constant(0), id), async (replicas, cursor) => {
      const { ranges } = await compare(replicas, { cursor })
      const wrong = replicas.filter((one) => one.state !== 'deleting' && one.isHeld !== (one.state === 'current'))
      const leaves = wrong.map((one) => spanOf(one.id, 0)).filter((leaf) => leaf >= spanOf(cursor, 0))
      for (const one of replicas.filter((other) => other.isHeld || other.state === 'current')) {
        const isListed = ranges.some(({ from, to }) => from <= one.id && one.id < to)
        expect(isListed).to.equal(leaves.includes(spanOf(one.id, 0)))
      }
    })
    await fc.assert(property, { seed: 69, numRuns: 300 })
  })

  it('reads one record of an unchanged disk, even if each chunk has a lease of its own', async () => {
    expect(await compare(diskOf(5000, leaseSpan))).to.deep.equal({ ranges: [], orders: 1, records: 1 })
  })

  it('descends along one path to a lost chunk', async () => {
    const { ranges, orders, records } = await compare(diskOf(5000, leaseSpan, (i) => ({ isHeld: i !== 2999 })))
    expect(ranges).to.deep.equal([{ from: 3000 * leaseSpan, to: 3000 * leaseSpan + leafIds }])
    expect(orders).to.equal(3)
    expect(records).to.be.below(150)
  })

  it('does not descend for scattered deletes that wait for the disk', async () => {
    const replicas = diskOf(5000, 100, (i) => (i % 7 === 0 ? { state: 'deleting' } : {}))
    expect(await compare(replicas)).to.deep.equal({ ranges: [], orders: 1, records: 1 })
  })

  it('lists only a loss among scattered deletes that are half done', async () => {
    const replicas = diskOf(10_000, 64, (i) =>
      i % 2 ? { isHeld: i !== 9599 } : { state: 'deleting', isHeld: i % 4 > 0 },
    )
    expect((await compare(replicas)).ranges).to.deep.equal([{ from: 9600 * 64, to: 9600 * 64 + leafIds }])
  })

  it('reads a long top level in pages', async () => {
    const { ranges } = await compare(diskOf(1100, 2 ** 32, (i) => ({ isHeld: i !== 1024 })))
    expect(ranges.map(({ from }) => from)).to.deep.equal([1025 * 2 ** 32])
  })

  it('compares the rest in full once the summaries are built again', async () => {
    const { ranges } = await compare(
      diskOf(3, 2 ** 32, (i) => ({ isHeld: i !== 1 })),
      { rebuildAfter: 1 },
    )
    expect(ranges).to.deep.equal([{ from: 2 * 2 ** 32, to: Number.MAX_SAFE_INTEGER }])
  })
})

describe('a returning disk that keeps digests', () => {
  let world: ControlWorld
  let chunk: number

  beforeEach(async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b'], {}, 5)
    for (const node of world.nodes) {
      node.kill()
      node.versionMax = 5
      node.restart()
    }
    await world.advance(1000)
    chunk = await world.chunk(await world.lease(), 0, 3, [1, 2, 3])
    await world.until('summaries', () => world.machine.points.summaries().phase === 'ready')
    world.node(1).orders.length = 0
  })
  afterEach(() => world.stopWithoutErrors())

  async function restart(): Promise<void> {
    world.node(1).kill()
    world.node(1).restart()
    await world.advance(500)
  }

  it('gets a new generation, and proves no trim until its digests are compared (scale rule 3)', async () => {
    const node = world.node(1)
    const before = node.generation
    node.reportDelayMs = 3000
    await restart()
    expect(node.generation).to.be.above(before)
    world.node(4).chunks.set(chunk, 'good')
    const copied = { chunk, disk: 4, generation: world.node(4).generation, change: 'copied', finding: '' } as const
    await world.propose({ kind: 'replicas', changes: [copied] })
    const proof = [1, 2, 3].map((disk) => ({ disk, generation: world.node(disk).generation }))
    const trim = { kind: 'trim', chunk, disk: 4, proof } as const
    expect(await world.propose(trim)).to.include({ code: 'CONDITION_FAILED' })
    expect(node.orders).to.deep.equal(['tree 2'])
    await world.until('reconciled', () => world.machine.points.disk(1)?.reconciled === true)
    expect(node.orders.filter((order) => /tree|digest|report/.test(order))).to.deep.equal(['tree 2'])
  })

  it('holds repair for no more than 30 s without an answer (scale rule 6)', async () => {
    world.node(1).reportDelayMs = 600_000
    await restart()
    await world.advance(25_000)
    expect(world.copied).to.deep.equal([])
    await world.until('repaired', () => world.copied.includes(chunk), 10_000)
  })

  it('has a lost chunk looked up and repaired', async () => {
    world.node(1).chunks.delete(chunk)
    await restart()
    const expected = ['tree 2', 'tree 1', 'tree 0', `report ${chunk}`, `check ${chunk}`]
    expect(world.node(1).orders.slice(0, 5)).to.deep.equal(expected)
    await world.until('repaired', () => world.copied.includes(chunk))
  })

  it('reports in full if it cannot give them (scale rule 4)', async () => {
    world.node(1).digests = false
    await restart()
    expect(world.node(1).orders.slice(0, 3)).to.deep.equal(['tree 2', 'digest', 'report 0'])
  })

  it('is compared by its digests after an unidentified loss, and in full after a scrub pass (scale rule 5)', async () => {
    const node = world.node(1)
    node.unnamedLosses = 1
    await world.advance(2000)
    node.scrub = { state: 'resting', pass: 1, finishedMs: 1000, direct: true }
    await world.advance(2000)
    expect(node.orders).to.deep.equal(['tree 2', 'digest'])
  })
})

describe('a node that was off during puts and scattered deletes', () => {
  it(
    'lists none of its old chunks, deletes what was deleted, and gets what it missed',
    onStripes({ nodes: 3 }, async (c) => {
      // Each client has a lease of its own.
      const clients = Array.from({ length: 6 }, (_, i) => c.client(`w${i}`))
      for (const [i, client] of clients.entries())
        for (const key of [`kept${i}`, `gone${i}`]) await client.put(bucket, key, 'text', { write: 'all' })
      const idsOn = (node: string): number[] => c.node(node).disks[0]?.intactIds() ?? []
      await c.sleep(2000)
      c.node('s1').crash()
      for (const i of clients.keys()) await c.store.delete(bucket, `gone${i}`)
      await c.store.put(bucket, 'new', 'text')
      await c.until('the other nodes have deleted', () => idsOn('s2').length === 7)
      c.logged.length = 0
      c.node('s1').start()
      await c.until('it has caught up', () => idsOn('s1').join() === idsOn('s2').join())
      const report = c.logged.find(({ event, fields }) => event === 'disk reconciled' && fields['node'] === 's1')
      expect(report?.fields).to.include({ full: false, listed: 0 })
    }),
  )
})
