/**
 * Returns one key to its past state.
 *
 * Invariant: the cluster applies the change only on top of the version that was listed, and only while versioning is
 * enabled. So the change hides no concurrent write, and removes no version.
 */

import { toHex } from '../../base/bytes.ts'
import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { CopyOptions, Store } from '../api/types.ts'
import { headOf, pageEntryOf } from '../attributes/from-wire.ts'
import { present } from '../call/required-fields.ts'
import { ifLatest } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { KeyHistory, Listed } from './history.ts'
import type { RewindOutcome, RewindPoint, RewindStepOptions } from './types.ts'

export interface KeyContext extends Pick<RewindStepOptions, 'dryRun' | 'deleteNewer'> {
  readonly meta: MetaCaller
  readonly store: Store
  readonly point: RewindPoint
  readonly signal: AbortSignal
}

type Result = Omit<RewindOutcome, 'key'>

/** Any other error would hit the next key too, and ends the step. */
const keyErrors: readonly ErrorCode[] = [
  'CONDITION_FAILED',
  'NOT_FOUND',
  'CHANGED',
  'PERMISSION_DENIED',
  'INVALID_ARGUMENT',
  'CORRUPT',
  'DATA_LOST',
]

async function open({ meta, point, signal }: KeyContext, { key, versionId }: Listed): Promise<Listed> {
  const request = { bucket: point.bucket, key, versionId, head: true }
  return present((await meta.call('openObject', request, { signal })).object, 'object')
}

/** A copy under another customer key has the same bytes, so the wrapped data key counts too. */
function attributesOf(entry: Listed): string {
  const { contentType, metadata, headers, tags, encryption } = headOf(entry, '')
  const maps = [metadata, headers, tags].map((map = {}) => Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1)))
  const wrapped = encryption === 'customer' ? entry.attributes?.encryption?.data : undefined
  return JSON.stringify([contentType, maps, wrapped && toHex(wrapped)])
}

/** Recognizes the copy that an earlier rewind made, so that a repeat adds nothing. */
async function isCopy(context: KeyContext, latest: Listed, source: Listed): Promise<boolean> {
  if (latest.isDeleteMarker || latest.size !== source.size) return false
  if (pageEntryOf(latest).s3Etag !== pageEntryOf(source).s3Etag) return false
  const current = await open(context, latest)
  // Encrypting the same content again gives other stored bytes.
  if (current.etag !== source.etag && !current.attributes?.encryption) return false
  return attributesOf(current) === attributesOf(source)
}

function refusesAcl(error: unknown): boolean {
  if (!isStoreError(error) || error.outcome !== 'definite') return false
  return error.code === 'PERMISSION_DENIED' || ['acls-disabled', 'public-blocked'].includes(error.details.reason ?? '')
}

async function restore(context: KeyContext, latest: Listed, past: Listed): Promise<Result | undefined> {
  const { store, point, signal } = context
  const source = await open(context, past)
  if (await isCopy(context, latest, source)) return undefined
  if (latest.version > point.skipAfter) return { action: 'changed' }
  const { key, versionId, size } = past
  const result: Result = { action: 'restore', versionId, size }
  if (context.dryRun) return result
  const name = { bucket: point.bucket, key }
  // A policy may demand one of the usual conditions, and they keep a copy by value out of a shared commit.
  const usual = latest.isDeleteMarker ? { ifAbsent: true } : { ifMatch: latest.version }
  const options = { ...usual, [ifLatest]: latest.version, signal }
  const copy = (more: CopyOptions): Promise<unknown> =>
    store.copy({ ...name, versionId }, name, { ...options, ...more })
  const { acl } = headOf(source, point.bucket)
  try {
    await copy({ acl })
    return result
  } catch (error) {
    if (acl === undefined || !refusesAcl(error)) throw error
    await copy({})
    return { ...result, note: 'without its ACL, which the bucket or your rights do not allow' }
  }
}

async function settle(context: KeyContext, { latest, past, unknown }: KeyHistory): Promise<Result | undefined> {
  const { store, point, signal } = context
  if (unknown !== undefined) return { action: 'unknown', note: unknown }
  if (past !== undefined) return past === latest ? undefined : restore(context, latest, past)
  if (latest.isDeleteMarker) return undefined
  if (context.deleteNewer !== true) return { action: 'newer' }
  const { key, version } = latest
  if (version > point.skipAfter) return { action: 'changed' }
  const target = { bucket: point.bucket, key, ifMatch: version, [ifLatest]: version }
  if (!context.dryRun) await store.commit([{ delete: target }], { signal })
  return { action: 'delete' }
}

/** Undefined if the key is as it was. */
export async function rewindKey(context: KeyContext, history: KeyHistory): Promise<RewindOutcome | undefined> {
  const { key } = history.latest
  try {
    const result = await settle(context, history)
    return result && { key, ...result }
  } catch (error) {
    if (!isStoreError(error) || error.outcome !== 'definite' || !keyErrors.includes(error.code)) throw error
    const { code, message, details } = error
    if (details.reason === 'bucket-state' || details.reason === 'no-bucket') throw error
    if (code === 'CONDITION_FAILED' && details.reason === undefined) return { key, action: 'changed' }
    return { key, action: 'failed', code, note: message }
  }
}
