/**
 * Seeded failures in any order: nodes, disks and zones go down, some permanently, replicas are silently corrupted or
 * vanish, and leaders change. As long as one intact replica of each chunk remains, nothing is lost and everything ends
 * up fully replicated.
 */

import { expect } from 'chai'
import { Seeded } from '../../../../src/sim/world/seed.ts'
import type { FakeNode } from '../fake-node.ts'
import { ControlWorld } from '../world.ts'
import { turn } from '../../../support/turns.ts'

const zones = ['a', 'b', 'c', 'a', 'b', 'c', 'a', 'b', 'c']
const chunkCount = 30
const copies = 3
const losses = 10
const lookMs = 500
const repair = { waitDegradedMs: 2000, waitAtRiskMs: 1000, copiesMax: 8, copiesPerNode: 2, stormMs: 0, stopGraceMs: 0 }

/** One run: its chunks, and the faults that can be injected into their replicas. */
class Run {
  readonly random: Seeded
  readonly world: ControlWorld
  readonly chunks: number[] = []
  readonly done: string[] = []

  constructor(seed: number, world: ControlWorld) {
    this.random = new Seeded(seed)
    this.world = world
  }

  async fill(): Promise<void> {
    const lease = await this.world.lease()
    for (let i = 0; i < chunkCount; i++) {
      const on = ['a', 'b', 'c'].map((zone) => 1 + this.random.pick([0, 3, 6]) + zones.indexOf(zone))
      this.chunks.push(await this.world.chunk(lease, i, copies, on))
    }
  }

  /** Intact replicas on nodes that are up or will return. */
  #good(chunk: number, without?: FakeNode): number {
    return this.world.nodes.filter((node) => node !== without && node.chunks.get(chunk) === 'good').length
  }

  /** True when every chunk has an intact replica on another node. */
  #canSpare(node: FakeNode): boolean {
    return this.chunks.every((chunk) => this.#good(chunk, node) > 0)
  }

  /**
   * Advances time, and asserts that no chunk loses its last intact replica and no reader is sent to a node without it.
   */
  async pass(byMs: number): Promise<void> {
    for (let passed = 0; passed < byMs; passed += lookMs) {
      await this.world.advance(lookMs)
      for (const chunk of this.chunks) {
        expect(this.#good(chunk), `good copies of ${chunk} after ${this.done.join(', ')}`).to.be.greaterThan(0)
        for (const id of await this.world.copiesOf(chunk)) {
          const node = this.world.nodes.find((one) => one.id === id)
          const isTrue = node?.attached !== true || node.chunks.has(chunk)
          expect(isTrue, `${id} is named for ${chunk}, which it has not, after ${this.done.join(', ')}`).equal(true)
        }
      }
    }
  }

  /** Scrubs all nodes, which find their corrupt replicas. */
  #tellRot(): void {
    for (const node of this.world.nodes) {
      const bad = [...node.chunks].filter(([, bytes]) => bytes === 'bad')
      node.corrupt = bad.map(([chunk]) => ({ chunk, disk: node.disk, finding: 'flipped' }))
    }
  }

  /** One failure, and the recovery from it after a while. */
  async lose(): Promise<void> {
    const { random, world } = this
    const node = random.pick(world.nodes)
    const kind = random.pick(['node', 'disk', 'zone', 'rot', 'some', 'leader', 'drain'])
    this.done.push(`${kind} ${node.id}`)
    if (kind === 'leader') {
      world.resign()
      await world.settle()
      world.back()
      for (const one of world.nodes) if (one.alive) one.attach()
    } else if (kind === 'drain') await this.#drain(node)
    else if (kind === 'rot') {
      const chunk = [...node.chunks.keys()].find((id) => this.#good(id, node) > 0)
      if (chunk === undefined) return
      node.chunks.set(chunk, 'bad')
      if (random.chance(0.5)) this.#tellRot()
    } else {
      const gone = kind === 'zone' ? world.nodes.filter(({ zone }) => zone === node.zone) : [node]
      for (const one of gone) one.kill()
      await this.pass(random.between(500, 8000))
      if (kind === 'disk' && this.#canSpare(node)) node.swapDisk()
      if (kind === 'some') {
        for (const chunk of node.chunks.keys()) {
          if (random.chance(0.3) && this.#good(chunk, node) > 0) node.chunks.delete(chunk)
        }
      }
      for (const one of gone) one.restart()
    }
    await this.pass(random.between(0, 4000))
  }

  /** Kills a node before it deletes replicas that were copied elsewhere. They may then be the last intact ones. */
  async #drain(node: FakeNode): Promise<void> {
    const { random, world } = this
    const direct = (action: 'drain' | 'activate') =>
      world.control.directNode({ node: node.id, action, forMs: 0, disk: 0, force: true })
    node.deleteMs = 60_000
    await direct('drain')
    await this.pass(random.between(2000, 8000))
    node.kill()
    node.deleteMs = 0
    for (const [chunk, bytes] of node.chunks) {
      if (bytes !== 'good' || random.chance(0.7)) continue
      for (const other of world.nodes) if (other !== node && other.chunks.has(chunk)) other.chunks.set(chunk, 'bad')
    }
    if (random.chance(0.5)) this.#tellRot()
    await this.pass(1000)
    node.restart()
    await this.pass(random.between(0, 4000))
    await direct('activate')
  }

  /** True when every chunk has exactly its replicas. Corruption is found gradually. */
  async isWhole(): Promise<boolean> {
    this.#tellRot()
    for (const chunk of this.chunks) {
      const named = await this.world.copiesOf(chunk)
      if (named.length !== copies) return false
      const held = named.filter((id) => this.world.nodes.find((node) => node.id === id)?.chunks.get(chunk) === 'good')
      if (held.length < copies) return false
    }
    return true
  }
}

describe('controllers: any failures that leave one replica', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  for (const seed of [1, 2, 3, 4]) {
    it(`seed ${seed}: everything ends up fully replicated, and nothing is lost or listed where it is not`, async () => {
      world = await ControlWorld.make(zones, { repair }, 2)
      const run = new Run(seed, world)
      await run.fill()
      for (let loss = 0; loss < losses; loss++) await run.lose()
      await world.until(`whole after ${run.done.join(', ')}`, () => run.isWhole(), 120_000)
      expect((await world.control.repairStatus()).lost).to.equal(0)
    })
  }

  it('restores the second replica of a chunk even when the queue of changes overflowed', async () => {
    world = await ControlWorld.make(['a', 'b', 'a', 'b', 'a'])
    const lease = await world.lease()
    const chunk = await world.chunk(lease, 0, 3, [1, 2, 3])
    for (const node of world.nodes) node.copyAnswerMs = 15_000
    const { queries } = world.machine
    const read = queries.chunks.bind(queries)
    let changed = lease
    const change = (count: number): void => {
      const effects = Array.from({ length: count }, () => ({ kind: 'chunk' as const, chunk: ++changed }))
      world.control.onApplied(world.index, [{ reply: { ok: true, kind: 'done' }, effects }])
    }
    const bad = world.node(2)
    bad.chunks.set(chunk, 'bad')
    bad.corrupt = [{ chunk, disk: bad.disk, finding: 'bad sums' }]
    world.node(1).kill()
    await world.until('the first copy is there', () => world.copied.length === 1)
    await world.advance(12_000)
    change(70_000)
    // New changes arrive as fast as they are checked.
    queries.chunks = async (chunks) => {
      change(chunks.length)
      await turn()
      return read(chunks)
    }
    await world.until('it counts', async () => (await world.copiesOf(chunk)).length === 2, 5000)
    await world.settle()
    queries.chunks = read
    await world.until('whole', async () => (await world.copiesOf(chunk)).length === 3)
  })
})
