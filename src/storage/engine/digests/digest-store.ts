/**
 * A disk's digest tree: the records in the index as of the checkpoint, plus the changes since then in memory.
 *
 * Invariants: the records change only in the batch of a checkpoint, and match its position. The changes follow from log
 * records alone, so replay reproduces them. Nothing is written before `enable`.
 * A damaged record is never served: it voids the digests. The scan and a checkpoint take it for empty.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { equalBytes, getU64 } from '../../../base/bytes.ts'
import {
  addDigests,
  addToSpan,
  type DigestPage,
  DigestTree,
  emptyDigest,
  type SpanDigests,
  type SpanRange,
} from '../../../core/chunk/digest-tree.ts'
import {
  type Checkpoint,
  decodeDigest,
  decodeDigestState,
  digestChange,
  type DigestScan,
  digestStateChange,
  type IndexChange,
} from '../../../core/chunk/index-record.ts'
import { indexKeys } from '../../../core/chunk/keyspace.ts'
import { comparePositions } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Kv } from '../../../ports/kv.ts'

/** Changed leaves that make a checkpoint due. */
const changesMax = 8192
const lookupsMax = 16

type Write = (changes: readonly IndexChange[]) => Promise<void>

export class DigestStore {
  readonly #kv: Kv
  readonly #sum: Sum
  /** Keeps a checkpoint from moving changes into the records while they are read. */
  readonly #records = new Mutex()
  #changes = new DigestTree()
  /** The changes that the running checkpoint saves. */
  #saving: DigestTree | undefined
  /** Undefined while the disk keeps no digests. */
  scan: DigestScan | undefined
  /** While set, it collects the ids that change, and whether each is held afterwards. */
  touched: Map<ChunkId, boolean> | undefined
  onInvalid: (() => void) | undefined

  constructor(kv: Kv, sum: Sum) {
    this.#kv = kv
    this.#sum = sum
  }

  /** Call before replay. The digests are void if a release that does not keep them has moved the checkpoint. */
  async load(checkpoint: Checkpoint | undefined): Promise<void> {
    const value = await this.#get(indexKeys.digestState())
    const state = value && decodeDigestState(value, this.#sum)
    if (state === undefined || checkpoint === undefined) return
    if (comparePositions(state, checkpoint) !== 0 || !equalBytes(state.chain, checkpoint.chain)) this.enable()
    else this.scan = { isBuilt: state.isBuilt, nextLeaf: state.nextLeaf }
  }

  enable(): void {
    this.scan ??= { isBuilt: false, nextLeaf: 0 }
  }

  /** Voids the digests until a scan has recomputed them all. */
  invalidate(): void {
    if (this.scan === undefined) return
    this.scan = { isBuilt: false, nextLeaf: 0 }
    this.onInvalid?.()
  }

  get needsCheckpoint(): boolean {
    return this.#changes.level(0).size >= changesMax
  }

  /** Accounts for a log record that changed the disk's number of chunks by `change`. */
  apply(id: ChunkId, change: number, isHeld: boolean): void {
    if (this.scan !== undefined && change !== 0) this.#changes.add(id, change)
    this.touched?.set(id, isHeld)
  }

  /** Reads at most `limit` records. */
  read(range: SpanRange, limit: number): Promise<DigestPage> {
    return this.#records.run(async () => {
      const stored = await this.#stored(range, limit, () => this.invalidate())
      return this.#withChanges(range, stored)
    })
  }

  /**
   * Makes the range equal to `actual`, as far as `limit` records reach, and counts the spans that were wrong. `actual`
   * gets the digests of `inputs`, taken at the same moment.
   */
  correct(
    range: SpanRange,
    limit: number,
    actual: (inputs: SpanDigests) => SpanDigests,
    inputs?: SpanRange,
  ): Promise<{ until: number; wrong: number }> {
    return this.#records.run(async () => {
      const stored = await this.#stored(range, limit)
      const given = inputs && this.#withChanges(inputs, await this.#stored(inputs, Number.POSITIVE_INFINITY))
      const { digests: errors, until } = this.#withChanges(range, stored)
      for (const [span, digest] of actual(given?.digests ?? new Map()))
        if (span >= range.from && span < until) addToSpan(errors, span, digest, -1)
      for (const [span, error] of errors) addToSpan(this.#changes.level(range.level), span, error, -1)
      return { until, wrong: errors.size }
    })
  }

  async #stored({ level, from, to }: SpanRange, limit: number, onDamage?: () => void): Promise<DigestPage> {
    const digests: SpanDigests = new Map()
    let left = limit
    const range = { gte: indexKeys.digest(level, from), lt: indexKeys.digest(level, to) }
    for await (const { key, value } of this.#kv.iterate(range)) {
      const span = getU64(key, 9)
      if (left-- === 0) return { digests, until: span }
      const digest = decodeDigest(key, value, this.#sum)
      if (digest === undefined) onDamage?.()
      else addToSpan(digests, span, digest)
    }
    return { digests, until: to }
  }

  #withChanges(range: SpanRange, page: DigestPage): DigestPage {
    for (const tree of [this.#saving, this.#changes]) tree?.addTo(page.digests, { ...range, to: page.until })
    return page
  }

  /** Takes the changes up to the checkpoint's position. The result saves them through `write`, the checkpoint's batch. */
  capture(checkpoint: Checkpoint): (write: Write) => Promise<void> {
    const { scan } = this
    if (scan === undefined) return (write) => write([])
    const changes = this.#changes
    this.#saving = changes
    this.#changes = new DigestTree()
    return async (write) => {
      const records = await this.#recordsAfter(changes)
      await this.#records.run(async () => {
        await write([...records, digestStateChange(checkpoint, scan, this.#sum)])
        this.#saving = undefined
      })
    }
  }

  async #recordsAfter(changes: DigestTree): Promise<IndexChange[]> {
    const entries = changes.entries()
    const records: IndexChange[] = []
    for (let at = 0; at < entries.length; at += lookupsMax) {
      const some = entries.slice(at, at + lookupsMax).map(async ({ level, span, digest }) => {
        const key = indexKeys.digest(level, span)
        const value = await this.#get(key)
        const before = (value && decodeDigest(key, value, this.#sum)) ?? emptyDigest
        return digestChange(key, addDigests(before, digest), this.#sum)
      })
      records.push(...(await Promise.all(some)))
    }
    return records
  }

  /** A digest that cannot be read must not stop a start or a checkpoint. */
  #get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#kv.get(key).catch(() => {
      this.invalidate()
      return undefined
    })
  }
}
