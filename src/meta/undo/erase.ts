/** One page of the call Erase. A key's latest version goes last, because an older one would take its place. */

import { emptyBytes, utf8 } from '../../base/bytes.ts'
import { decode, encode, SchemaError, struct, text, type TypeOf, uint } from '../../base/schema.ts'
import { plainSizeOf, sequenceOf, versionIdOf } from '../../core/meta/objects/versions.ts'
import type { Removal } from '../../core/meta/schema/attributes.ts'
import { erase } from '../../core/meta/undo/erase.ts'
import { undoBatchMax } from '../../core/meta/undo/schema.ts'
import { StateView, Transaction } from '../../core/meta/view.ts'
import { StoreError } from '../../model/errors.ts'
import { keyBytesMax, quote } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import { onKey } from '../access/rights.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { proposeTo, unexpected } from '../rpc/propose.ts'
import type { ListImage } from '../state/list-images.ts'
import type { MetaPoints, MetaQueries } from '../state/queries.ts'
import { type ListedVersion, listVersions } from '../state/version-list.ts'

type Request = holdfast.v1.EraseRequest
type Reply = holdfast.v1.EraseReply.$Properties

/** `afterSequence` is 0 unless the key `after` has further versions. */
const cursor = struct({ number: uint, after: text, afterSequence: uint })
type Cursor = TypeOf<typeof cursor>

interface Source {
  /** Of the buckets with the name, rising. */
  readonly numbers: readonly number[]
  readonly downloads: { covers(manifest: string): boolean }
  open(): Promise<ListImage>
}

const startOf = (number: number): Cursor => ({ number, after: '', afterSequence: 0 })
const isLatest = ({ kept, replacedMs }: ListedVersion): boolean => kept === undefined && replacedMs === 0

function cursorOf({ after, prefix }: Request): Cursor {
  if (utf8(prefix).length > keyBytesMax || after.length > 2 * keyBytesMax) {
    throw new StoreError('INVALID_ARGUMENT', `field prefix or after is too long: use at most ${keyBytesMax} bytes`)
  }
  try {
    return after.length === 0 ? startOf(0) : decode(cursor, after)
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error
    throw new StoreError('INVALID_ARGUMENT', 'field after is not valid: pass the next of the previous page')
  }
}

/** The versions in the order in which they are erased. `next` is undefined at the end of the bucket. */
async function readPage(
  queries: MetaQueries,
  points: MetaPoints,
  { prefix, exact, deletedOnly }: Request,
  from: Cursor,
): Promise<{ readonly versions: ListedVersion[]; readonly next: Cursor | undefined }> {
  const { number, after, afterSequence } = from
  const isSelected = (key: string): boolean => (exact ? key === prefix : key.startsWith(prefix))
  const range = { prefix, after, afterSequence, limit: undoBatchMax, withKept: true, skipsCurrent: deletedOnly }
  const listed = (await listVersions(queries, number, range)).filter(({ key }) => isSelected(key))
  const following = listed.length === undoBatchMax ? listed.pop() : undefined
  const last = following && listed.at(-1)
  const next = last && {
    number,
    after: last.key,
    afterSequence: last.key === following.key ? sequenceOf(last.object) : 0,
  }
  const postponed = afterSequence > 0 && isSelected(after) ? points.version(number, after, '') : undefined
  if (postponed !== undefined && !listed.some((one) => one.key === after && isLatest(one))) {
    listed.unshift({ ...postponed, key: after, versionId: versionIdOf(postponed.object) })
  }
  const isDue = (one: ListedVersion): boolean =>
    deletedOnly ? one.kept !== undefined : !isLatest(one) || one.key !== following?.key
  return { versions: listed.filter(isDue).reverse(), next }
}

async function apply(
  deps: HandlerDeps,
  { bucket, dryRun }: Request,
  number: number,
  versions: readonly ListedVersion[],
  caller: Caller,
): Promise<readonly Removal[]> {
  if (versions.length === 0) return []
  for (const { key, kept } of versions) {
    for (const action of kept === undefined ? (['s3:DeleteObject', 's3:DeleteObjectVersion'] as const) : []) {
      if (caller.rights?.allows(onKey(action, bucket, key)) !== false) continue
      throw new StoreError('PERMISSION_DENIED', `to erase ${quote(`${bucket}/${key}`)}, you also need ${action}`)
    }
  }
  const { machine, env } = deps
  const targets = versions.map(({ key, versionId, object }) => ({ key, versionId, sequence: sequenceOf(object) }))
  const command = { kind: 'erase', nowMs: Math.floor(env.clock.wallMs()), bucket, number, targets } as const
  if (dryRun) {
    const view = new StateView({ getSync: (key) => machine.peek(key) }, machine.applied())
    return erase(new Transaction(view, view.applied.index + 1, view.applied.term, command.nowMs), command).removals
  }
  const reply = await proposeTo(deps, command, undefined, caller)
  if (reply.kind !== 'removed') throw unexpected(reply)
  return reply.removals
}

export async function erasePage(deps: HandlerDeps, request: Request, source: Source, caller: Caller): Promise<Reply> {
  const { points } = deps.machine
  const given = cursorOf(request)
  const [number, later] = source.numbers.filter((one) => one >= given.number)
  if (number === undefined) return {}
  const image = await source.open()
  const from = number === given.number ? given : startOf(number)
  const page = await readPage(image.queries, points, request, from).finally(() => image.done(false))
  const removals = await apply(deps, request, number, page.versions, caller)
  const totals = { live: 0, kept: 0, bytes: 0, oldestMs: 0, downloading: 0 }
  const refused: holdfast.v1.EraseRefusal.$Properties[] = []
  const shared = new Set<string>()
  for (const [at, { key, versionId, object, kept }] of page.versions.entries()) {
    const { code, reason, isMarker } = removals[at] ?? {}
    if (code !== undefined) refused.unshift({ key, versionId, reason: reason || 'changed' })
    if (code !== undefined || isMarker === true) continue
    totals[kept === undefined ? 'live' : 'kept']++
    totals.bytes += plainSizeOf(object)
    totals.oldestMs = Math.min(totals.oldestMs || object.modifiedMs, object.modifiedMs)
    if (source.downloads.covers(object.manifest)) totals.downloading++
    const isUsed = object.chunks > 0 && (points.manifest(object.manifest)?.state ?? 'dropping') !== 'dropping'
    if (isUsed && !request.dryRun) shared.add(key)
  }
  const next = page.next ?? (later === undefined ? undefined : startOf(later))
  return { ...totals, refused, shared: [...shared].reverse(), next: next ? encode(cursor, next) : emptyBytes }
}
