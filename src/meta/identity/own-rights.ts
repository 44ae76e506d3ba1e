/**
 * Tells a caller which requests its key would be allowed, and in which folders it may work.
 *
 * Invariant: an answer shows only what the caller could learn by making the requests, and the places that were given to
 * it. It shows no name that a bucket's policy opens to everyone.
 */

import { createsObject } from '../../core/auth/decide.ts'
import { isObjectAction } from '../../core/auth/request.ts'
import type { S3Action } from '../../model/access/actions.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { checkBucketOrVolumes, keyBytesMax, quote } from '../../model/names.ts'
import { isVersionId } from '../../model/objects/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import { onBucket, onKey, onListing, onObject, type Rights, toListBuckets } from '../access/rights.ts'
import type { Caller } from '../rpc/callers.ts'
import { listBuckets } from '../rpc/data/reads.ts'
import { boundedCount } from '../rpc/requests.ts'
import type { MetaQueries } from '../state/queries.ts'

type Request = holdfast.v1.PossibleRequest

/** Stands for any name in a folder. */
const someName = '~'
/** Bounds the decisions of one call, because the node answers no other client meanwhile. */
const prefixesMax = 4 * limits.ownRightsMax

function checkRequest({ action, bucket, key, versionId, delimiter }: Request): void {
  if (!/^s3:\w{1,64}$/.test(action)) throw new StoreError('INVALID_ARGUMENT', `${quote(action)} is not an s3: action`)
  if (bucket !== '' || action !== 's3:CreateBucket') checkBucketOrVolumes(bucket)
  if (Math.max(key.length, delimiter.length) > keyBytesMax || (versionId !== '' && !isVersionId(versionId))) {
    throw new StoreError('INVALID_ARGUMENT', 'a key is too long, or a version id is malformed')
  }
}

function mayList(rights: Rights, action: S3Action, bucket: string, prefix: string, delimiter: string): boolean {
  return rights.allows({ ...onListing(bucket, prefix, delimiter), action, effect: { listsKeys: true } })
}

function mayPut(rights: Rights, bucket: string, key: string): boolean {
  return rights.allows({ ...onKey('s3:PutObject', bucket, key), context: createsObject })
}

function allows(rights: Rights, request: Request): boolean {
  const { bucket, key, versionId } = request
  const action = request.action as S3Action
  if (bucket === '') return rights.mayCreateBucket()
  if (action.startsWith('s3:ListBucket')) return mayList(rights, action, bucket, key, request.delimiter)
  if (!isObjectAction(action)) return rights.allows(onBucket(action, bucket))
  if (request.isPrefix) {
    return rights.mayActUnder(action, bucket, key) || rights.allows(onKey(action, bucket, key + someName))
  }
  if (action === 's3:PutObject') return mayPut(rights, bucket, key)
  const need = onObject(action, bucket, key, versionId)
  if (action !== 's3:DeleteObject' && action !== 's3:DeleteObjectVersion') return rights.allows(need)
  const effect = { removesOldVersion: rights.shared.isOldVersion(bucket, key, versionId) }
  return rights.allows({ ...need, object: undefined, effect })
}

/** `prefixes` is sorted. */
function outermost(prefixes: readonly string[], isWanted: (prefix: string) => boolean): string[] {
  const found: string[] = []
  for (const prefix of prefixes) {
    const last = found.at(-1)
    if ((last === undefined || !prefix.startsWith(last)) && isWanted(prefix)) found.push(prefix)
  }
  return found
}

/** A policy often lets a user list the way to its folder, so folders that it can only list are the last resort. */
function foldersIn(rights: Rights, bucket: string, prefixes: readonly string[]): string[] {
  const lists = (prefix: string): boolean => mayList(rights, 's3:ListBucket', bucket, prefix, '/')
  const usable = outermost(
    prefixes,
    (prefix) =>
      mayPut(rights, bucket, prefix + someName) ||
      (lists(prefix) && rights.allows(onKey('s3:GetObject', bucket, prefix + someName))),
  )
  return usable.length > 0 ? usable : outermost(prefixes, lists)
}

function foldersOf(rights: Rights | undefined, buckets: readonly string[]): holdfast.v1.UsableFolder.$Properties[] {
  if (rights === undefined) return buckets.map((bucket) => ({ bucket, prefix: '' }))
  const seesList = rights.allows(toListBuckets)
  let left: number = prefixesMax
  return buckets.flatMap((bucket) => {
    if (left <= 0 || !rights.seesFolders(bucket) || !(seesList || rights.namesBucket(bucket))) return []
    const prefixes = ['', ...rights.namedPrefixes(bucket).filter((prefix) => prefix !== '')].slice(0, left)
    left -= prefixes.length
    return foldersIn(rights, bucket, prefixes).map((prefix) => ({ bucket, prefix }))
  })
}

export async function checkOwnRights(
  queries: MetaQueries,
  { requests, listsFolders }: holdfast.v1.OwnRightsQuery,
  { rights }: Caller,
): Promise<holdfast.v1.CheckPolicyReply.$Properties> {
  boundedCount(requests, 'requests', 0, limits.ownRightsMax)
  requests.forEach(checkRequest)
  const allowed = requests.map((request) => rights === undefined || allows(rights, request))
  if (!listsFolders) return { allowed }
  const names = ((await listBuckets(queries)).buckets ?? []).map(({ name }) => name ?? '')
  return { allowed, folders: foldersOf(rights, names).slice(0, limits.ownRightsMax) }
}
