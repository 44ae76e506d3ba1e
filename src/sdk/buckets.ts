/** Bucket operations. */

import { isErrorCode, isStoreError, StoreError } from '../model/errors.ts'
import { toHex } from '../base/bytes.ts'
import type { Owner } from '../model/objects/attributes.ts'
import { checkBucketChange, checkOwner } from '../model/objects/check-settings.ts'
import type { Env } from '../ports/env.ts'
import { type holdfast, v1 } from '../wire/messages.ts'
import { withVersionErrors } from './admin/admin.ts'
import type {
  BucketChange,
  BucketConfig,
  BucketDetails,
  ExpiryGroup,
  ExpiryPreview,
  SettingName,
} from './api/bucket-types.ts'
import type { BucketEntry, Buckets } from './api/types.ts'
import { present } from './call/required-fields.ts'
import { within } from './call/scope.ts'
import type { Traces } from './call/trace.ts'
import { checkBucket } from './call/validate.ts'
import { bucketOf } from './entries.ts'
import type { MetaCaller } from './meta/calls.ts'
import { type Call, ClusterVersion } from './meta/cluster-version.ts'
import { objectOwnerships } from '../model/objects/bucket-config.ts'

const encodedFiltersVersion = 4
/** The scan of a preview takes seconds. */
const dryRunMs = 15_000

export function createBuckets({ clock, entropy }: Env, traces: Traces, meta: MetaCaller): Buckets {
  const newer = withVersionErrors(meta)
  return {
    create: (name, options = {}) =>
      traces.within(clock, options, 'make bucket', { bucket: name }, async (call) => {
        checkBucket(name)
        const { owner, config = {} } = options
        if (owner !== undefined) checkOwner(owner)
        const request = { name, commitId: toHex(entropy.bytes(16)) }
        const json = await changeJson(meta, config, call)
        try {
          // A call of its own, because an older meta node would ignore new fields.
          const reply = await (owner === undefined && json === '{}'
            ? meta.call('createBucket', request, call)
            : newer.call('createConfiguredBucket', { ...request, ...(owner && { owner }), config: json }, call))
          return bucketEntryOf(present(reply.bucket, 'bucket'))
        } catch (error) {
          if (options.ignoreExisting !== true || !isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
          const existing = (await meta.call('listBuckets', {}, call)).buckets.find((bucket) => bucket.name === name)
          if (existing === undefined) throw error
          return bucketEntryOf(existing)
        }
      }),
    get: (name, options = {}) =>
      traces.within(clock, options, 'get bucket', { bucket: name }, async (call) => {
        checkBucket(name)
        return detailsOf(await newer.call('getBucket', { name }, call))
      }),
    configure: (name, change, options = {}) =>
      traces.within(clock, options, 'configure bucket', { bucket: name }, async (call) => {
        checkBucket(name)
        const json = await changeJson(meta, change, call)
        return detailsOf(
          await newer.call('configureBucket', { name, change: json, keepOrigins: options.keepOrigins === true }, call),
        )
      }),
    check: (name, change, options = {}) =>
      within(clock, options, 'check the bucket settings', async (signal) => {
        await dryRun(newer, name, change, '', signal)
      }),
    previewLifecycle: (name, lifecycle, options = {}) =>
      within(clock, options, 'preview the lifecycle rules', async (signal) =>
        expiryOf(await dryRun(newer, name, { lifecycle }, name, signal)),
      ),
    delete: (name, options = {}) =>
      traces.within(clock, options, 'remove bucket', { bucket: name }, async (call) => {
        checkBucket(name)
        await meta.call(
          'deleteBucket',
          { name },
          // An earlier attempt or another client already removed the bucket.
          { ...call, afterUnknown: (error) => (error.code === 'NOT_FOUND' ? new v1.Empty() : undefined) },
        )
      }),
    list: (options = {}) =>
      traces.within(clock, options, 'list buckets', {}, async (call) => {
        const reply = await meta.call('listBuckets', {}, call)
        return reply.buckets.map(bucketEntryOf)
      }),
  }
}

/** Release 0.3 rejects a rule with the encoded form of a filter. The rule selects the same keys without it. */
async function changeJson(meta: MetaCaller, change: BucketChange, call: Call): Promise<string> {
  checkBucketChange(change)
  const rules = change.notifications ?? []
  const isPlain = rules.every((rule) => (rule.encodedPrefix ?? rule.encodedSuffix) === undefined)
  if (isPlain || (await new ClusterVersion(meta).reaches(encodedFiltersVersion, call))) return JSON.stringify(change)
  const notifications = rules.map(({ encodedPrefix: _prefix, encodedSuffix: _suffix, ...rule }) => rule)
  return JSON.stringify({ ...change, notifications })
}

/** Tries the change on a draft of the state. Throws the error that `configure` would throw. */
async function dryRun(
  meta: MetaCaller,
  name: string,
  change: BucketChange,
  previewBucket: string,
  signal: AbortSignal,
): Promise<holdfast.v1.BatchReply> {
  checkBucket(name)
  const calls = [{ configureBucket: { name, change: await changeJson(meta, change, { signal }) } }]
  const { revision } = await meta.call('batch', {}, { signal })
  const request = { calls, revision, dryRun: true, previewBucket }
  const reply = await meta.call('batch', request, { signal, attemptMs: dryRunMs })
  if (!reply.refusal) return reply
  const { code, message } = reply.refusal
  throw new StoreError(isErrorCode(code) ? code : 'INTERNAL', message, { outcome: 'definite' })
}

function expiryOf({ expiry }: holdfast.v1.BatchReply): ExpiryPreview {
  if (!expiry) {
    throw new StoreError('INCOMPATIBLE_VERSION', 'the leader cannot preview lifecycle rules: upgrade every meta node')
  }
  const { atMs, locked, waiting, isPartial, deletesHeld } = expiry
  const groups = expiry.groups.map(({ kind, count, bytes, keys }) => ({
    kind: kind as ExpiryGroup['kind'],
    count,
    bytes,
    keys,
  }))
  return { atMs, groups, locked, waiting, isPartial, deletesHeld }
}

export function userIdOf({ name, number }: holdfast.v1.UserId.$Properties): Owner {
  return { name: name ?? '', number: number ?? 0 }
}

export function bucketEntryOf(entry: holdfast.v1.BucketEntry): BucketEntry {
  return {
    ...bucketOf(entry),
    ...(entry.owner && { owner: userIdOf(entry.owner) }),
    ...(entry.totalsHidden && { totalsHidden: true }),
  }
}

function detailsOf(details: holdfast.v1.BucketDetails): BucketDetails {
  const { name, createdMs, owner, config, hidden, allowsAllOrigins, abortsIdleUploads } = details
  const defaultOwnership = objectOwnerships.find((one) => one === details.defaultOwnership)
  return {
    name,
    createdMs,
    ...(owner && { owner: userIdOf(owner) }),
    config: JSON.parse(config) as BucketConfig,
    ...(hidden.length > 0 && { hidden: hidden as SettingName[] }),
    ...(defaultOwnership && { defaultOwnership }),
    ...(allowsAllOrigins && { allowsAllOrigins }),
    ...(abortsIdleUploads && { abortsIdleUploads }),
  }
}

/** For a caller that can do without the list, which a Deny on `s3:ListAllMyBuckets` refuses. */
export function noneIfDenied(error: unknown): BucketEntry[] {
  if (isStoreError(error) && error.code === 'PERMISSION_DENIED') return []
  throw error
}
