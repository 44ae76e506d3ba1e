/** Stripes on real storage nodes. The test plays the leader, and computes the expected parity itself. */

import { expect } from 'chai'
import { concatBytes, equalBytes } from '../../../src/base/bytes.ts'
import { factorsFor } from '../../../src/core/erasure/matrix.ts'
import type { ErasureKernel } from '../../../src/ports/compute/erasure-kernel.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { flipByte } from '../../support/disk/damage.ts'
import { content, get, put } from '../../support/disk/world.ts'
import { simd } from '../../support/erasure/code.ts'
import { World } from '../kit.ts'

export type MemberOut = holdfast.v1.CombineMember.$Properties
export type CombineOut = holdfast.v1.Combine.$Properties

interface Node {
  readonly address: string
  readonly engine: DiskEngine
}

/** A node that holds the members of stripes, and a node that gets the commands. */
export class Bench {
  readonly world: World
  source!: Node
  target!: Node
  kernel: ErasureKernel = simd
  /** The chunks that were opened on the source. */
  reads: number[] = []
  #nextId = 100

  constructor(world: World) {
    this.world = world
  }

  static async start(): Promise<Bench> {
    const bench = new Bench(await World.start())
    const { world } = bench
    world.env = { ...world.env, erasureKernel: { addProducts: (...args) => bench.kernel.addProducts(...args) } }
    // The fake leader sends its commands to the node that attached last.
    for (const role of ['source', 'target'] as const) {
      const { address, engines } = await world.readyNode(role)
      bench[role] = { address, engine: engines[0] as DiskEngine }
    }
    const { engine } = bench.source
    const openRead = engine.openRead.bind(engine)
    engine.openRead = (id, ...rest) => {
      bench.reads.push(id)
      return openRead(id, ...rest)
    }
    return bench
  }

  /** A stripe that is not stored yet. A number stands for that many bytes of its own. */
  stripe(data: readonly (number | Uint8Array)[], m: number): TestStripe {
    const first = this.#nextId
    this.#nextId += 20
    const bytes = data.map((one, i) => (typeof one === 'number' ? content(first + i, one) : one))
    return new TestStripe(this, first, bytes, m)
  }
}

export class TestStripe {
  readonly k: number
  /** The content of each member. Roots follow it, so a test can change it to store a wrong member. */
  readonly bytes: Uint8Array[]
  readonly #bench: Bench
  readonly #first: number

  constructor(bench: Bench, first: number, data: readonly Uint8Array[], m: number) {
    this.#bench = bench
    this.#first = first
    this.k = data.length
    const trailer = data.map((one) => bench.world.sums(one).blockSums)
    const parity = Array.from({ length: m }, (_, j) => {
      const bytes = new Uint8Array(Math.max(...data.map(({ length }) => length)))
      simd.addProducts(bytes, data, factorsFor(this.k, [...data.keys()], this.k + j))
      return concatBytes([bytes, ...trailer])
    })
    this.bytes = [...data, ...parity]
  }

  id(position: number): number {
    return this.#first + position
  }

  at(position: number): Uint8Array {
    return this.bytes[position] as Uint8Array
  }

  /** Stores all members on the source, except those at `lost`. */
  async store(...lost: readonly number[]): Promise<this> {
    const kept = [...this.bytes.keys()].filter((position) => !lost.includes(position))
    await Promise.all(kept.map((position) => put(this.#bench.source.engine, this.id(position), this.at(position))))
    return this
  }

  /** Flips a bit on the source's disk. The node does not know yet. */
  async damage(position: number, offset: number): Promise<void> {
    const marker = this.at(position).subarray(offset, offset + 32)
    expect(await flipByte(this.#bench.source.engine.path, marker)).to.equal(true)
  }

  async quarantine(position: number, offset: number): Promise<void> {
    await this.damage(position, offset)
    expect(await this.#bench.source.engine.verify(this.id(position))).to.equal('corrupt')
  }

  /** All members, with the source's disk except for those at `unread`. */
  members(unread: readonly number[], changes: Readonly<Record<number, MemberOut>> = {}): MemberOut[] {
    const sources = [{ disk: 1, node: 'source', addresses: [this.#bench.source.address] }]
    return this.bytes.map((bytes, position) => ({
      chunk: this.id(position),
      length: bytes.length,
      root: this.#bench.world.sums(bytes).root,
      sources: unread.includes(position) ? [] : sources,
      ...changes[position],
    }))
  }

  combine(combine: CombineOut, deadlineMs = 10_000): Promise<holdfast.v1.OrderResult> {
    return this.#bench.world.meta.order({ deadlineMs, combine: { disk: 1, dataMembers: this.k, ...combine } })
  }

  rebuild(position: number, members: MemberOut[] = this.members([position])): Promise<holdfast.v1.OrderResult> {
    return this.combine({ purpose: 'rebuild', position, members })
  }

  prove(leftOut: readonly number[]): Promise<holdfast.v1.OrderResult> {
    return this.combine({ purpose: 'proof', members: this.members(leftOut) })
  }

  async expectStored(position: number, result: holdfast.v1.OrderResult): Promise<void> {
    expect(result.message).to.equal('')
    expect([...result.root]).to.deep.equal([...this.#bench.world.sums(this.at(position)).root])
    const stored = await get(this.#bench.target.engine, this.id(position))
    expect(equalBytes(stored, this.at(position)), `member ${position}`).to.equal(true)
  }

  async expectRefused(position: number, result: holdfast.v1.OrderResult, code: string): Promise<void> {
    expect(result.code, result.message).to.equal(code)
    expect(await this.#bench.target.engine.missing([this.id(position)])).to.deep.equal([this.id(position)])
  }
}
