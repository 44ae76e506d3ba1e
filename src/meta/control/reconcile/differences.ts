/**
 * Finds the id ranges in which a disk differs from the metadata, by comparing a digest per span of ids.
 *
 * Both sides read all their records for this. tree-comparison.ts avoids that where digests are kept.
 * An unchanged disk sends a few kilobytes, whatever it holds. A span with an entry that is not `current` always
 * differs, because its outcome depends on what the disk has. An older node without digests is listed in full.
 * The disk is compared one reply of digests at a time, so an interrupted comparison loses little.
 */

import { type SpanDigest, SpanDigester } from '../../../core/repair/span-digest.ts'
import { isStoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, leaseSpan } from '../../../model/ids.ts'
import type { Orders } from '../nodes/orders.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { ReportStep } from './disk-checks.ts'

export interface IdRange {
  readonly from: ChunkId
  readonly to: ChunkId
}

/** The metadata's digest of one span. */
interface KnownSpan extends SpanDigest {
  readonly allCurrent: boolean
}

const entriesPage = 1024
const idsEnd = Number.MAX_SAFE_INTEGER

/** A comparison of one disk, which may take several attempts. */
export interface Comparison {
  readonly disk: DiskNumber
  /** Set if the node is to remember the cursor for the next leader. */
  readonly checkedGeneration?: number
  /** All ids below it are compared, and the findings are committed. */
  cursor: ChunkId
  /** Set once a part is compared without kept digests. */
  hasScanned?: boolean
  progressed(step: ReportStep, until: ChunkId): void
}

/** Continues at the cursor. The caller settles each range before it takes the next. `deadlineMs` applies to each command. */
export async function* differences(
  context: LeaderContext,
  orders: Pick<Orders, 'send'>,
  comparison: Comparison,
  deadlineMs: number,
): AsyncGenerator<IdRange> {
  const { disk, cursor, checkedGeneration = 0 } = comparison
  comparison.hasScanned = true
  let from = Math.min(idsEnd, Math.ceil(cursor / leaseSpan) * leaseSpan)
  if (cursor < from) yield { from: cursor, to: from }
  while (from < idsEnd) {
    const reply = await orders.send({ digestIds: { disk, from, checkedGeneration } }, deadlineMs).catch(unlessOlderNode)
    const range = { from, to: reply !== undefined && reply.digestsUntil > from ? reply.digestsUntil : idsEnd }
    if (reply === undefined) yield range
    else {
      comparison.progressed('digested', range.to)
      const digests = reply.digests.filter((digest) => digest.from >= range.from)
      yield* differingSpans(digests, knownSpans(context, comparison, range))
    }
    from = range.to
    comparison.cursor = from
  }
}

function unlessOlderNode(error: unknown): undefined {
  if (!isStoreError(error) || error.code !== 'INCOMPATIBLE_VERSION') throw error
}

async function* differingSpans(
  digests: readonly SpanDigest[],
  spans: AsyncIterable<KnownSpan>,
): AsyncGenerator<IdRange> {
  let at = 0
  /** Adjacent differing spans are merged. The gaps between them are empty. */
  let open: IdRange | undefined
  for await (const known of spans) {
    for (let held = digests[at]; held !== undefined && held.from < known.from; held = digests[++at]) {
      open = joined(open, held)
    }
    const held = digests[at]?.from === known.from ? digests[at++] : undefined
    if (known.allCurrent && held?.ids === known.ids && held.crc === known.crc) {
      if (open !== undefined) yield open
      open = undefined
    } else open = joined(open, known)
  }
  for (const held of digests.slice(at)) open = joined(open, held)
  if (open !== undefined) yield open
}

function joined(open: IdRange | undefined, { from }: SpanDigest): IdRange {
  return { from: open?.from ?? from, to: from + leaseSpan }
}

async function* knownSpans(context: LeaderContext, comparison: Comparison, range: IdRange): AsyncGenerator<KnownSpan> {
  const { disk } = comparison
  const digester = new SpanDigester()
  let allCurrent = true
  let { from } = range
  for (;;) {
    const page = await context.queries.diskChunks(disk, from, entriesPage, range.to)
    comparison.progressed('read', page.at(-1)?.chunk ?? 0)
    for (const { chunk, record } of page) {
      const ended = digester.add(chunk)
      if (ended !== undefined) {
        yield { ...ended, allCurrent }
        allCurrent = true
      }
      if (record.replicas.find((replica) => replica.disk === disk)?.state !== 'current') allCurrent = false
    }
    const last = page.at(-1)
    if (last === undefined || page.length < entriesPage) break
    from = last.chunk + 1
  }
  const last = digester.end()
  if (last !== undefined) yield { ...last, allCurrent }
}
