/**
 * Plans the change that returns one key to its past state.
 *
 * Invariant: the cluster applies the change only to an absent key, or on top of the version that was listed while
 * versioning or undo is on. So the change hides no concurrent write, and what it replaces can be brought back.
 */

import { toHex } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import type { CommitOperation, Store } from '../api/types.ts'
import { headOf, pageEntryOf } from '../attributes/from-wire.ts'
import { present } from '../call/required-fields.ts'
import { ifLatest } from '../call/validate.ts'
import { copyOperation } from '../copy.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { KeyHistory, Listed } from './history.ts'
import type { RewindOutcome, RewindPoint, RewindStepOptions } from './types.ts'

export interface KeyContext extends Pick<RewindStepOptions, 'dryRun' | 'deleteNewer'> {
  readonly meta: MetaCaller
  readonly store: Store
  readonly point: RewindPoint
  readonly signal: AbortSignal
}

export type Result = Omit<RewindOutcome, 'key'>

export interface Change {
  readonly key: string
  readonly result: Result
  /** Its operation in a commit with others. Undefined if it is too large for that. */
  readonly shared: CommitOperation | undefined
  /** Makes the change in a commit of its own. */
  alone(): Promise<Result>
}

/** These bound the size of a shared commit, and the chunks that the leader checks for it. */
const sharedLimits = { grantsMax: 8, chunksMax: 64 } as const

async function open({ meta, signal }: KeyContext, bucket: string, { key, versionId }: Listed): Promise<Listed> {
  const request = { bucket, key, versionId, head: true }
  return present((await meta.call('openObject', request, { signal })).object, 'object')
}

/** A copy under another customer key has the same bytes, so the wrapped data key counts too. */
function attributesOf(entry: Listed): string {
  const { contentType, metadata, headers, tags, encryption, kms } = headOf(entry, '')
  const maps = [metadata, headers, tags].map((map = {}) => Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1)))
  const wrapped = encryption === 'customer' ? entry.attributes?.encryption?.data : undefined
  return JSON.stringify([contentType, maps, wrapped && toHex(wrapped), kms])
}

/** Recognizes the copy that an earlier rewind made, so that a repeat adds nothing. */
async function isCopy(context: KeyContext, latest: Listed, past: Listed): Promise<boolean> {
  if (latest.isDeleteMarker || latest.size !== past.size) return false
  if (pageEntryOf(latest).s3Etag !== pageEntryOf(past).s3Etag) return false
  const { bucket, into = bucket } = context.point
  const [current, source] = await Promise.all([open(context, into, latest), open(context, bucket, past)])
  // Encrypting the same content again gives other stored bytes.
  if (current.etag !== source.etag && !current.attributes?.encryption) return false
  return attributesOf(current) === attributesOf(source)
}

function refusesAcl(error: unknown): boolean {
  if (!isStoreError(error) || error.outcome !== 'definite') return false
  return error.code === 'PERMISSION_DENIED' || ['acls-disabled', 'public-blocked'].includes(error.details.reason ?? '')
}

async function restore(context: KeyContext, latest: Listed | undefined, past: Listed): Promise<Change> {
  const { store, point, signal } = context
  const { bucket, into } = point
  const { key, versionId, size } = past
  const result: Result = { action: 'restore', versionId, size }
  // A removed bucket may have blocked public ACLs, and its settings do not return.
  const acl = past.hasNoAcl || into !== undefined ? undefined : headOf(await open(context, bucket, past), bucket).acl
  // A policy may demand one of the usual conditions, and they keep a copy by value out of a shared commit.
  const usual = latest === undefined || latest.isDeleteMarker ? { ifAbsent: true } : { ifMatch: latest.version }
  const options = { ...usual, [ifLatest]: latest?.version, acl, signal }
  const from = { bucket, key, versionId }
  const to = { bucket: into ?? bucket, key }
  const alone = async (): Promise<Result> => {
    try {
      await store.copy(from, to, options)
      return result
    } catch (error) {
      if (acl === undefined || !refusesAcl(error)) throw error
      await store.copy(from, to, { ...options, acl: undefined })
      return { ...result, note: 'without its ACL, which the bucket or your rights do not allow' }
    }
  }
  const isSmall = (acl?.length ?? 0) <= sharedLimits.grantsMax && past.chunks <= sharedLimits.chunksMax
  return { key, result, shared: isSmall ? copyOperation(from, to, options) : undefined, alone }
}

function remove({ store, point, signal }: KeyContext, { key, version }: Listed): Change {
  const result: Result = { action: 'delete' }
  const shared = { delete: { bucket: point.bucket, key, ifMatch: version, [ifLatest]: version } }
  return { key, result, shared, alone: () => store.commit([shared], { signal }).then(() => result) }
}

/** Undefined if the key is as it was. It changes nothing. */
export async function planKey(context: KeyContext, history: KeyHistory): Promise<Change | Result | undefined> {
  const { latest, past, unknown } = history
  if (unknown !== undefined) return { action: 'unknown', note: unknown }
  const hasChanged = history.changedIndex > context.point.skipAfter
  if (past !== undefined) {
    if (past === latest || (latest !== undefined && (await isCopy(context, latest, past)))) return undefined
    if (hasChanged) return { action: 'changed' }
    if (!history.isUnreadable) return restore(context, latest, past)
    const note = 'its kept version has a chunk without a replica: if a disk is down, repeat this when it is back'
    return { action: 'failed', code: 'DATA_LOST', note }
  }
  if (latest === undefined || latest.isDeleteMarker) return undefined
  if (context.deleteNewer !== true) return { action: 'newer' }
  return hasChanged ? { action: 'changed' } : remove(context, latest)
}
