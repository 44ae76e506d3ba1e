/**
 * Reads a range of one or more data members of a stripe, window by window. A member that cannot be read is computed
 * from the same blocks of k others.
 *
 * Invariants: a decoded block is delivered only if it matches its checksum from a parity trailer, and those checksums
 * are used only if they match the manifest's root. Each member's bytes are delivered once and in order. The sources of
 * all windows in progress fit the budget.
 */

import { LightSignal } from '../../../base/async/light-signal.ts'
import { firstBadBlock, type Sum, sumsMatchRoot } from '../../../core/chunk/sums.ts'
import { plainKernel } from '../../../core/erasure/field.ts'
import { factorsFor } from '../../../core/erasure/matrix.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { pieceMemory } from '../../../wire/byte-pool.ts'
import type { ByteBudget } from '../../call/byte-budget.ts'
import { Scope, throwIfAborted } from '../../call/scope.ts'
import type { ReadDeps } from '../chunk-read.ts'
import type { LocatedChunk } from '../read-failures.ts'
import { probeAway } from '../replica-read.ts'
import { gather, type Gathered, type GatherPlan, joined } from './gather.ts'
import { isAway, type LocatedStripe } from './lookup.ts'
import { shortageOf } from './shortage.ts'

/** One frame, so that a source arrives in one piece and needs no copy. */
const windowBytes = limits.frameBytes
const windowsAtOnce = 4
const { blockBytes } = limits

type Failures = Gathered['failures']

/** A data member to deliver. */
export interface Output {
  /** As the manifest names it. Its root is the one that decoded bytes must match. */
  readonly chunk: LocatedChunk
  readonly give: (bytes: Uint8Array) => void
}

export interface DecodeRequest {
  readonly stripe: LocatedStripe
  readonly outputs: readonly Output[]
  /** The range in each output. A shorter one gets what it has. */
  readonly from: number
  readonly to: number
  /** Disks that have just failed the caller or kept it waiting. */
  readonly avoided: readonly number[]
}

/** Rejects with a StripeShortage, a refusal by a node or by meta, or the signal's reason. */
export async function decode(
  deps: ReadDeps,
  budget: ByteBudget,
  request: DecodeRequest,
  signal: AbortSignal,
): Promise<void> {
  const scope = new Scope(deps.env.clock, { signal }, 'get', new LightSignal())
  try {
    await new Decoding(deps, budget, request, scope.signal).run()
  } finally {
    scope.abort(ended)
    scope.close()
  }
}

const ended = new StoreError('CANCELLED', 'the read of the stripe has ended')

class Decoding {
  readonly #deps: ReadDeps
  readonly #budget: ByteBudget
  readonly #request: DecodeRequest
  readonly #signal: AbortSignal
  readonly #sumInto: Sum
  readonly #all: readonly number[]
  /** The position of each output. */
  readonly #wanted: readonly number[]
  /** Reads of block checksums, by output. The windows share them. */
  readonly #sums = new Map<number, Promise<Uint8Array | Failures>>()

  constructor(deps: ReadDeps, budget: ByteBudget, request: DecodeRequest, signal: AbortSignal) {
    const { members } = request.stripe
    this.#deps = deps
    this.#budget = budget
    this.#request = request
    this.#signal = signal
    this.#sumInto = deps.env.hasher.sumInto.bind(deps.env.hasher)
    this.#all = members.map((_, position) => position)
    this.#wanted = request.outputs.map(({ chunk }) => members.findIndex(({ id }) => id === chunk.id))
  }

  async run(): Promise<void> {
    const { stripe, outputs, from, to, avoided } = this.#request
    for (const member of stripe.members) probeAway(this.#deps, member)
    for (const [i, position] of this.#wanted.entries()) {
      if (!isAway(this.#deps.streams.readPolicy.choice, stripe.members[position] as LocatedChunk)) continue
      this.#sumsOf(i).catch(() => undefined) // thrown where it is awaited
    }
    const end = Math.ceil(to / blockBytes) * blockBytes
    const pending: Promise<Uint8Array[]>[] = []
    let next = Math.floor(from / blockBytes) * blockBytes
    // A hedge that loses its first window should not have cost more than that.
    let atOnce = avoided.length > 0 ? 1 : windowsAtOnce
    for (let at = next; at < end; at += windowBytes) {
      for (; next < end && pending.length < atOnce; next += windowBytes) {
        const window = this.#budgeted(next, Math.min(end, next + windowBytes))
        window.catch(() => undefined) // thrown where it is awaited
        pending.push(window)
      }
      const pieces = (await pending.shift()) ?? []
      for (const [i, piece] of pieces.entries()) {
        throwIfAborted(this.#signal)
        const part = piece.subarray(Math.max(0, from - at), to - at)
        if (part.length > 0) outputs[i]?.give(part)
      }
      atOnce = windowsAtOnce
    }
  }

  /** The budget is held only while nodes are awaited, so a stalled consumer blocks no other read. */
  async #budgeted(from: number, to: number): Promise<Uint8Array[]> {
    const bytes = this.#all.length * (to - from)
    if (!this.#budget.tryTake(bytes)) await this.#budget.take(bytes, this.#signal)
    try {
      return await this.#window(from, to, false)
    } finally {
      this.#budget.release(bytes)
    }
  }

  /** The bytes of each output in a range of whole blocks. */
  async #window(from: number, to: number, damaged: boolean): Promise<Uint8Array[]> {
    const { stripe, avoided } = this.#request
    const plan = { stripe, from, to, needed: stripe.k, wanted: this.#wanted, avoided, damaged }
    const gathered = await gather(this.#deps, { ...plan, among: this.#all }, this.#signal)
    const { found, failures } = gathered
    if (!gathered.isEnough) {
      const hasBadBlocks = [...failures.values()].some(({ code }) => code === 'CORRUPT')
      if (hasBadBlocks && !damaged) return this.#blockByBlock(from, to)
      const problem = `only ${found.size} of the ${this.#all.length} members of its stripe can be read, and ${stripe.k} are needed`
      throw shortageOf(stripe, {
        position: this.#firstMissing(found),
        problem,
        lacking: stripe.k - found.size,
        failures,
      })
    }
    for (const [i, position] of this.#wanted.entries()) {
      const sums = found.has(position) ? undefined : await this.#sumsOf(i)
      if (sums === undefined || sums instanceof Uint8Array) continue
      return this.#readDirectly(plan, 'no parity member of its stripe supplies its checksums', sums)
    }
    const pieces = await this.#complete(gathered, from, to)
    if (pieces !== undefined) return pieces
    // Every source matched its own root, so a parity member was computed wrongly.
    for (const doubted of [...found.keys()].filter((position) => position >= stripe.k)) {
      const among = this.#all.filter((position) => position !== doubted)
      const others = await gather(this.#deps, { ...plan, among }, this.#signal)
      const second = others.isEnough ? await this.#complete(others, from, to) : undefined
      if (second === undefined) continue
      stripe.suspects.add(doubted)
      return second
    }
    return this.#readDirectly(plan, 'the bytes decoded from its stripe do not match their checksums', new Map())
  }

  /** The last resort if decoded bytes cannot be verified. An output that seemed to be away was not asked so far. */
  async #readDirectly(plan: Omit<GatherPlan, 'among'>, problem: string, earlier: Failures): Promise<Uint8Array[]> {
    const { isEnough, found, failures } = await gather(this.#deps, { ...plan, among: this.#wanted }, this.#signal)
    if (isEnough) return this.#wanted.map((position) => found.get(position) as Uint8Array)
    const position = this.#firstMissing(found)
    throw shortageOf(plan.stripe, { position, problem, lacking: 1, failures: new Map([...earlier, ...failures]) })
  }

  #firstMissing(found: Gathered['found']): number {
    return this.#wanted.find((position) => !found.has(position)) as number
  }

  /** More than m members may have a bad block, as long as no more than m have the same one. */
  async #blockByBlock(from: number, to: number): Promise<Uint8Array[]> {
    const blocks: Uint8Array[][] = []
    for (let at = from; at < to; at += blockBytes) blocks.push(await this.#window(at, at + blockBytes, true))
    return this.#wanted.map((_, i) => joined(blocks.map((pieces) => pieces[i] as Uint8Array)))
  }

  /** Decodes the outputs that were not read. Undefined if one does not match its checksums. */
  async #complete({ found }: Gathered, from: number, to: number): Promise<Uint8Array[] | undefined> {
    const { stripe, outputs } = this.#request
    const kernel = this.#deps.env.erasureKernel ?? plainKernel
    const positions = [...found.keys()].slice(0, stripe.k)
    const sources = [...found.values()].slice(0, stripe.k)
    const pieces: Uint8Array[] = []
    for (const [i, position] of this.#wanted.entries()) {
      const read = found.get(position)
      if (read !== undefined) {
        pieces.push(read)
        continue
      }
      const sums = await this.#sumsOf(i)
      if (!(sums instanceof Uint8Array)) return undefined
      const decoded = pieceMemory.take(Math.min(to, (outputs[i] as Output).chunk.length) - from).fill(0)
      kernel.addProducts(decoded, sources, factorsFor(stripe.k, positions, position))
      if (firstBadBlock(this.#sumInto, decoded, from / blockBytes, sums) !== undefined) return undefined
      pieces.push(decoded)
    }
    for (const [position, bytes] of found) if (!this.#wanted.includes(position)) pieceMemory.giveBack(bytes)
    return pieces
  }

  #sumsOf(output: number): Promise<Uint8Array | Failures> {
    const sums = this.#sums.get(output) ?? this.#readSums(output)
    this.#sums.set(output, sums)
    return sums
  }

  /** An output's block checksums from the first trailer that matches the manifest's root, or why there is none. */
  async #readSums(output: number): Promise<Uint8Array | Failures> {
    const { stripe, outputs, avoided } = this.#request
    const position = this.#wanted[output] as number
    const known = stripe.sums.get(position)
    if (known !== undefined) return known
    const { chunk } = outputs[output] as Output
    const { offset, length } = stripe.layout.sums[position] as { offset: number; length: number }
    const plan = { stripe, from: offset, to: offset + length, needed: 1, wanted: [], avoided, damaged: true }
    const wrong = new Map<number, StoreError>()
    for (;;) {
      const among = this.#all.slice(stripe.k).filter((parity) => !wrong.has(parity))
      const gathered = await gather(this.#deps, { ...plan, among }, this.#signal)
      if (!gathered.isEnough) return new Map([...gathered.failures, ...wrong])
      for (const [parity, bytes] of gathered.found) {
        const sums = new Uint8Array(bytes)
        pieceMemory.giveBack(bytes)
        if (sumsMatchRoot(this.#sumInto, chunk.length, sums, chunk.root)) {
          stripe.sums.set(position, sums)
          return sums
        }
        wrong.set(parity, new StoreError('CORRUPT', 'the checksums in its trailer do not match the root'))
      }
    }
  }
}
