/**
 * Finds the id ranges in which a disk differs from the metadata, by comparing a digest per span of ids.
 *
 * An unchanged disk costs a few kilobytes, whatever it holds. A span with an entry that is not `current` always
 * differs, because its outcome depends on what the disk has. An older node without digests is listed in full.
 */

import { type SpanDigest, SpanDigester } from '../../../core/chunk/span-digest.ts'
import { isStoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, leaseSpan } from '../../../model/ids.ts'
import type { Orders } from '../nodes/orders.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export interface IdRange {
  readonly from: ChunkId
  readonly to: ChunkId
}

/** The metadata's digest of one span. */
interface KnownSpan extends SpanDigest {
  readonly allCurrent: boolean
}

const entriesPage = 1024
const everything: IdRange = { from: 0, to: Number.MAX_SAFE_INTEGER }

/** `deadlineMs` applies to each command. `progress` is called after each step. */
export async function* differences(
  context: LeaderContext,
  orders: Pick<Orders, 'send'>,
  disk: DiskNumber,
  deadlineMs: number,
  progress: () => void,
): AsyncGenerator<IdRange> {
  let digests: readonly SpanDigest[]
  try {
    digests = await heldSpans(orders, disk, deadlineMs, progress)
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'INCOMPATIBLE_VERSION') throw error
    yield everything
    return
  }
  let at = 0
  /** Adjacent differing spans are merged. The gaps between them are empty. */
  let open: IdRange | undefined
  for await (const known of knownSpans(context, disk, progress)) {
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

/** The disk's digests. At 16 bytes per 65,536 leased ids, a few thousand spans fit in memory easily. */
async function heldSpans(
  orders: Pick<Orders, 'send'>,
  disk: DiskNumber,
  deadlineMs: number,
  progress: () => void,
): Promise<SpanDigest[]> {
  const spans: SpanDigest[] = []
  for (let from = 0; ; ) {
    const { digests, digestsUntil } = await orders.send({ digestIds: { disk, from } }, deadlineMs)
    progress()
    for (const digest of digests) if (digest.from >= from) spans.push(digest)
    if (!(digestsUntil > from)) return spans
    from = digestsUntil
  }
}

async function* knownSpans(context: LeaderContext, disk: DiskNumber, progress: () => void): AsyncGenerator<KnownSpan> {
  const digester = new SpanDigester()
  let allCurrent = true
  let from = 0
  for (;;) {
    const page = await context.queries.diskChunks(disk, from, entriesPage)
    progress()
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
