/** The calls for versions and attributes: ListVersions, UpdateObject and RemoveObjects. */

import { utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { checkVersionId, shownVersionId } from '../../../core/meta/objects/versions.ts'
import { readOnlyMessage } from '../../../core/meta/replica/guards.ts'
import type { Removal } from '../../../core/meta/schema/attributes.ts'
import { errorTable, isErrorCode, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { ListImage } from '../../state/list-images.ts'
import type { MetaPoints, MetaQueries } from '../../state/queries.ts'
import { listFoldedVersions, withCurrent } from '../../state/version-list.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { proposeTo, requireLeader, unexpected } from '../propose.ts'
import { committedEntry, openedEntry, s3Entry, withoutKey } from './entries.ts'
import { toRemoveObjects, toUpdateObject } from './object-requests.ts'
import { checkListing } from './reads.ts'
import { withSourceIps } from '../../feed/source-ips.ts'
import { queueOf, undoOf } from '../../../core/meta/undo/read.ts'
import { isKeptId, undoVersion } from '../../../model/objects/undo.ts'
import { safeCounter } from '../../../wire/checks.ts'
import { horizonsAt } from '../../control/undo/reach.ts'
import { lossOf, lossOfSpan } from '../../undo/loss.ts'
import { findUnreadable } from '../../undo/readable.ts'
import { watchWrite } from '../../alerts/mass-delete/calls.ts'

/** `newestImage` opens a snapshot that includes everything acknowledged before the call. */
export function createObjectCalls(
  deps: HandlerDeps,
  newestImage: (caller: Caller) => Promise<ListImage>,
): Pick<MetaCalls, 'listVersions' | 'updateObject' | 'removeObjects'> {
  const { env, machine } = deps
  return {
    listVersions: async (request, _ticket, caller) => {
      requireLeader(deps)
      const image = await newestImage(caller)
      try {
        const withKept = safeCounter(request.withKeptOf, 'with_kept_of', 0xffff_ffff) > 0
        requireVersion(withKept ? undoVersion : s3Version, machine.cluster()?.version)
        const page = await versionPage(image.queries, request, caller)
        const unreadable = withKept ? await findUnreadable(deps, request, page.entries ?? [], caller) : []
        const { index, timeMs: committedMs } = machine.applied()
        const timeMs = Math.max(committedMs, Math.floor(env.clock.wallMs()))
        return { ...page, index, timeMs, unreadable, ...(withKept && reachOf(machine.points, request, timeMs)) }
      } catch (error) {
        // This node may have stepped down and installed a snapshot, which closes this one.
        requireLeader(deps)
        throw error
      } finally {
        image.done(false)
      }
    },
    updateObject: async (request, ticket, caller) => {
      const reply = await proposeTo(deps, toUpdateObject(request, env.clock.wallMs()), ticket, caller)
      if (reply.kind !== 'committed' || reply.objects[0] === undefined) throw unexpected(reply)
      const { points } = machine
      const bucket = points.bucket(request.bucket)
      const record = bucket && points.version(bucket.number, request.key, reply.facts?.[0]?.versionId ?? '')?.object
      if (record?.version !== reply.objects[0].version) {
        return { object: committedEntry(reply.objects[0], reply.facts?.[0]) }
      }
      const versionId = shownVersionId(points.bucketSettings(request.bucket), record)
      return { object: openedEntry(request, record, versionId, withoutKey(record.attributes)) }
    },
    removeObjects: async (request, ticket, caller) => {
      const command = toRemoveObjects(request, env.clock.wallMs(), caller)
      const reply = await proposeTo(deps, withSourceIps(deps, command, [request.sourceIp], caller), ticket, caller)
      if (reply.kind !== 'removed') throw unexpected(reply)
      watchWrite(deps, reply, caller, request.signer)
      const bucket = machine.points.bucket(request.bucket)
      const pairing = bucket && machine.points.pairing(bucket.number)
      const readOnly = pairing
        ? readOnlyMessage(request.bucket, pairing)
        : 'the bucket was a read-only replica: try again'
      return {
        outcomes: reply.removals.map((removal, i) => toOutcome(removal, request.targets[i]?.key ?? '', readOnly)),
      }
    },
  }
}

/** Throws NOT_FOUND unless the number is that of a bucket with the name, because rights are checked by the name. */
function reachOf(
  points: MetaPoints,
  { bucket, prefix, withKeptOf, lossQuery }: holdfast.v1.ListVersionsRequest,
  nowMs: number,
): Pick<holdfast.v1.ListVersionsReply.$Properties, 'horizonMs' | 'loss'> {
  const queue = queueOf(points.records, withKeptOf)
  if (queue?.name !== bucket && points.bucket(bucket)?.number !== withKeptOf) {
    const message = `undo keeps nothing of this bucket ${quote(bucket)}: see "holdfast bucket undo"`
    throw new StoreError('NOT_FOUND', message, { details: { reason: 'no-bucket' } })
  }
  const { horizonMs } = horizonsAt(points, nowMs)(undoOf(points.records, bucket, withKeptOf), queue)
  if (!lossQuery) return { horizonMs }
  const selection = { atMs: safeCounter(lossQuery.atMs, 'at_ms'), prefix, exact: lossQuery.exact }
  const untilMs = safeCounter(lossQuery.untilMs, 'until_ms')
  const span = { ...selection, untilMs, pauseMs: safeCounter(lossQuery.pauseMs, 'pause_ms') }
  const loss = (untilMs === 0 ? lossOf : lossOfSpan)(points, { name: bucket, number: withKeptOf }, span, nowMs)
  return { horizonMs, loss: loss ? { ...loss, atMost: loss.atMost ?? 0, isUncounted: loss.atMost === null } : {} }
}

async function versionPage(
  queries: MetaQueries,
  request: holdfast.v1.ListVersionsRequest,
  caller: Caller,
): Promise<holdfast.v1.ListVersionsReply.$Properties> {
  const { prefix, after, afterVersionId, delimiter, skipsCurrent, onlyChanged } = request
  const withKept = request.withKeptOf > 0
  const { bucket, limit } = await checkListing(queries, request, withKept ? { number: request.withKeptOf } : undefined)
  if (!withKept || !isKeptId(afterVersionId)) checkVersionId(afterVersionId, (await queries.cluster())?.version)
  const range = { prefix, after, afterVersionId, skipsCurrent: skipsCurrent || onlyChanged, withKept, limit: limit + 1 }
  const listed = await listFoldedVersions(queries, bucket, range, delimiter, () => caller.check())
  const page = listed.slice(0, limit)
  const entries = (onlyChanged ? await withCurrent(queries, bucket, page, after) : page).map(
    (one): holdfast.v1.ObjectEntry.$Properties => {
      if ('isPrefix' in one) return one
      const { versionId, isMarker: isDeleteMarker, replacedMs } = one
      const entry = Object.assign(s3Entry(one.key, one.object), { versionId, isDeleteMarker, replacedMs })
      if (skipsCurrent) entry.overheadBytes = one.object.size - (entry.size ?? 0)
      if (onlyChanged) entry.dataId = crc32c(utf8(one.object.manifest)) >>> 0
      if (!withKept) return entry
      const { removedMs = 0, removedIndex = 0 } = one.kept ?? {}
      return Object.assign(entry, { removedMs, removedIndex, hasNoAcl: one.object.attributes?.acl === undefined })
    },
  )
  const last = listed.length > limit ? entries.at(-1) : undefined
  return { entries, next: last?.key ?? '', nextVersionId: last?.versionId ?? '' }
}

/** The state keeps no message for a refused target, so that binaries which word it differently store the same bytes. */
function toOutcome(removal: Removal, key: string, readOnly: string): holdfast.v1.RemoveOutcome.$Properties {
  const { versionId = '', isMarker = false, code, reason = '' } = removal
  if (code === undefined) return { versionId, deleteMarker: isMarker }
  const why =
    reason === 'locked'
      ? 'the version is under a retention or a legal hold'
      : reason === 'read-only'
        ? readOnly
        : errorTable[isErrorCode(code) ? code : 'INTERNAL'].meaning
  return { error: { code, reason, definite: true, message: `remove ${quote(key).toWellFormed()}: ${why}` } }
}
