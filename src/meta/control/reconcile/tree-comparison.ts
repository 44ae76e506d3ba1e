/**
 * Finds the id ranges in which a disk differs from the metadata, by descending through the digest trees of both.
 *
 * A span matches if the disk holds all its `current` replicas, and nothing else except `deleting` ones. So deletes make
 * no span differ, whether they wait for the disk or are under way. The two sides are read at different moments, which
 * can make a span differ needlessly. A difference only causes a listing, and decides nothing (scale rule 2).
 */

import { getU64 } from '../../../base/bytes.ts'
import { decode } from '../../../base/schema.ts'
import {
  addDigests,
  type DigestPage,
  emptyDigest,
  equalDigests,
  fanOut,
  firstIdOf,
  leafIds,
  spanOf,
  type SpanRange,
  spansEnd,
  topLevel,
} from '../../../core/chunk/digest-tree.ts'
import { emptySpan, spanKey, spanOfKey, spanRecord } from '../../../core/meta/summaries/digests.ts'
import { pendingKey } from '../../../core/meta/summaries/schema.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Orders } from '../nodes/orders.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Comparison, differences, type IdRange } from './differences.ts'

interface Verdict {
  readonly span: number
  readonly matches: boolean
  readonly hasDeleting: boolean
}

/** The spans before `until` that either side has, ascending. */
interface Verdicts {
  readonly spans: readonly Verdict[]
  readonly until: number
}

/** Like `differences`, which takes over at the cursor if either side has no valid digests. */
export async function* treeDifferences(
  context: LeaderContext,
  orders: Pick<Orders, 'send'>,
  comparison: Comparison,
  deadlineMs: number,
): AsyncGenerator<IdRange> {
  try {
    const tree = new TreeComparison(context, orders, comparison, deadlineMs)
    yield* tree.descend({ level: topLevel, from: 0, to: spansEnd(topLevel) })
  } catch (error) {
    if (!isStoreError(error) || !['CONDITION_FAILED', 'INCOMPATIBLE_VERSION'].includes(error.code)) throw error
    yield* differences(context, orders, comparison, deadlineMs)
  }
}

class TreeComparison {
  readonly #context: LeaderContext
  readonly #orders: Pick<Orders, 'send'>
  readonly #comparison: Comparison
  readonly #deadlineMs: number
  readonly #build: number

  constructor(context: LeaderContext, orders: Pick<Orders, 'send'>, comparison: Comparison, deadlineMs: number) {
    this.#context = context
    this.#orders = orders
    this.#comparison = comparison
    this.#deadlineMs = deadlineMs
    this.#build = context.points.summaries().build
    this.#checkSummaries()
  }

  /** A span that a new build has cleared would match a disk that has lost it. */
  #checkSummaries(): void {
    const { phase, build } = this.#context.points.summaries()
    if (phase !== 'ready' || build !== this.#build)
      throw new StoreError('CONDITION_FAILED', 'the summaries are not built')
  }

  async *descend(range: SpanRange): AsyncGenerator<IdRange> {
    const { level, to } = range
    let from = Math.max(range.from, spanOf(this.#comparison.cursor, level))
    while (from < to) {
      let page = await this.#compare({ level, from, to }, [])
      if (level === 0) {
        page = await this.#omitDeleting(page)
        yield* rangesOf(page.spans)
      } else {
        for (const { span, matches } of page.spans) {
          if (matches) continue
          this.#advance(span, level)
          yield* this.descend({ level: level - 1, from: span * fanOut, to: (span + 1) * fanOut })
        }
      }
      from = page.until
      this.#advance(from, level)
    }
  }

  #advance(span: number, level: number): void {
    const comparison = this.#comparison
    comparison.cursor = Math.max(comparison.cursor, firstIdOf(span, level))
    comparison.progressed('digested', comparison.cursor)
  }

  /** Compares the leaves again of which the disk may have deleted a part. The result may end earlier than `page`. */
  async #omitDeleting(page: Verdicts): Promise<Verdicts> {
    const { disk } = this.#comparison
    const unsure = new Set(page.spans.filter((one) => !one.matches && one.hasDeleting).map(({ span }) => span))
    if (unsure.size === 0) return page
    const [from, to] = [Math.min(...unsure), Math.max(...unsure) + 1]
    const keyOf = (leaf: number): Uint8Array => pendingKey('deleting', disk, firstIdOf(leaf, 0))
    const entries = await this.#context.queries.entries({ gte: keyOf(from), lt: keyOf(to), limit: leafIds + 1 })
    const deleting = entries.map(({ key }) => getU64(key, key.length - 8))
    const beyond = deleting[leafIds]
    const end = beyond === undefined ? to : spanOf(beyond, 0)
    const without = deleting.filter((id) => unsure.has(spanOf(id, 0)) && spanOf(id, 0) < end)
    const again = await this.#compare({ level: 0, from, to: end }, without)
    const matching = new Set(again.spans.filter((one) => one.matches).map(({ span }) => span))
    const until = again.until < to ? again.until : page.until
    const spans = page.spans.filter(({ span }) => span < until)
    return { spans: spans.map((one) => (matching.has(one.span) ? { ...one, matches: true } : one)), until }
  }

  async #compare(range: SpanRange, without: ChunkId[]): Promise<Verdicts> {
    const { disk } = this.#comparison
    const { level, from, to } = range
    const keys = { gte: spanKey(disk, level, from), lt: spanKey(disk, level, to), limit: fanOut + 1 }
    const entries = await this.#context.queries.entries(keys)
    this.#checkSummaries()
    const known = new Map(entries.map(({ key, value }) => [spanOfKey(key), decode(spanRecord, value)]))
    const beyond = entries[fanOut]
    const { digests, until } = await this.#held({ level, from, to: beyond ? spanOfKey(beyond.key) : to }, without)
    const numbers = [...new Set([...known.keys(), ...digests.keys()])].filter((span) => span >= from && span < until)
    const verdictOf = (span: number): Verdict => {
      const { current, deleting } = known.get(span) ?? emptySpan
      const held = digests.get(span) ?? emptyDigest
      const matches = equalDigests(held, current) || equalDigests(held, addDigests(current, deleting))
      return { span, matches, hasDeleting: deleting.count > 0 }
    }
    return { spans: numbers.sort((a, b) => a - b).map(verdictOf), until }
  }

  async #held(range: SpanRange, without: ChunkId[]): Promise<DigestPage> {
    const { disk, checkedGeneration = 0, cursor: checkedUntil } = this.#comparison
    const readDigests = { disk, without, checkedGeneration, checkedUntil, ...range }
    const { tree, digestsUntil: until } = await this.#orders.send({ readDigests }, this.#deadlineMs)
    if (until <= range.from || until > range.to) {
      throw new StoreError('INVALID_ARGUMENT', `digests of disk ${disk}: the reply ends outside the requested range`)
    }
    return { digests: new Map(tree.map((digest) => [digest.span, digest])), until }
  }
}

/** Merges differing leaves that have only empty ones between them. */
function* rangesOf(leaves: readonly Verdict[]): Generator<IdRange> {
  let from: ChunkId | undefined
  for (const [i, { span, matches }] of leaves.entries()) {
    if (matches) continue
    from ??= firstIdOf(span, 0)
    if (leaves[i + 1]?.matches === false) continue
    yield { from, to: firstIdOf(span + 1, 0) }
    from = undefined
  }
}
