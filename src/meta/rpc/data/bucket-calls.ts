/** The calls that create buckets, and read and change their settings. */

import { everyone, parseBucketPolicy, writersOf } from '../../../core/auth/bucket-policy.ts'
import { refuseIneffective } from '../../../core/auth/deny/ineffective.ts'
import { needsVersionFour } from '../../../core/auth/policy.ts'
import { noSettings, type SettingsChange, type StoredPolicy } from '../../../core/meta/schema/bucket-settings.ts'
import type { Command } from '../../../core/meta/schema/commands.ts'
import { minioAccessVersion } from '../../../model/access/rules.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { checkBucketName } from '../../../model/names.ts'
import { type Owner, s3Version } from '../../../model/objects/attributes.ts'
import {
  type BucketChange,
  bucketDefaultsVersion,
  bucketKeyVersion,
  documentNames,
  settingNames,
  minioCompatibleVersion,
} from '../../../model/objects/bucket-config.ts'
import { checkOwner, parseBucketChange } from '../../../model/objects/check-settings.ts'
import { minioWebhooksVersion } from '../../../model/replication/webhooks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { userOf } from '../../access/principal.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps, MetaCalls, Ticket } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { proposeTo, requireLeader } from '../propose.ts'
import { toCreateBucket } from '../requests.ts'
import { bucketNotFound } from './suggest.ts'
import { masterKeyCheck } from '../../../model/access/key-ring.ts'
import { utf8 } from '../../../base/bytes.ts'
import { kmsVersion } from '../../../model/objects/kms.ts'
import { listVersions } from '../../state/version-list.ts'

/** A policy that names more writers is counted as open to all, which bounds the records that one change writes. */
const writersMax = 256

type Creation = Extract<Command, { kind: 'createBucket' | 'createOwnedBucket' }>
type BucketCalls = Pick<MetaCalls, 'createBucket' | 'createConfiguredBucket' | 'getBucket' | 'configureBucket'>

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createBucketCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): BucketCalls {
  const now = (): number => deps.env.clock.wallMs()
  const checked = async (name: string, change: BucketChange, caller: Caller): Promise<SettingsChange> => {
    // A policy may name a user who was just added, and `refuseLeadingSlashes` must see every acknowledged key.
    if (typeof change.policy === 'string' || change.minioCompatible) await barrier(caller)
    return toChange(deps, name, change)
  }
  const hasDefaults = (): boolean => (deps.machine.cluster()?.version ?? 0) >= bucketDefaultsVersion
  const create = async (command: Creation, ticket: Ticket | undefined, caller: Caller) => {
    const { name, nowMs } = command
    if (command.kind === 'createOwnedBucket' && command.change.set.encryption) await recordMasterKey(deps)
    const reply = await proposeTo(deps, command, ticket, caller)
    const createdMs = reply.kind === 'bucket' ? reply.createdMs : (deps.machine.points.bucket(name)?.createdMs ?? nowMs)
    const owner = command.kind === 'createOwnedBucket' ? command.owner : undefined
    return { bucket: { name, createdMs, objects: 0, bytes: 0, ...(owner && { owner }) } }
  }
  return {
    createBucket: async (request, ticket, caller) => {
      const plain = toCreateBucket(request, now())
      const owner = (deps.machine.cluster()?.version ?? 0) < s3Version ? undefined : creatorOf(caller, plain.name)
      if (owner === undefined) return create(plain, ticket, caller)
      return create(
        { ...plain, kind: 'createOwnedBucket', owner, change: toChange(deps, plain.name, {}) },
        ticket,
        caller,
      )
    },
    createConfiguredBucket: async (request, ticket, caller) => {
      const plain = toCreateBucket(request, now())
      const owner = request.owner ? toOwner(request.owner) : creatorOf(caller, plain.name)
      const { minioCompatible, acl, ...given } = parseBucketChange(request.config)
      const isFromS3 = request.owner || caller.principal?.kind === 'node'
      const config = {
        ...given,
        // An earlier cluster version has no such default to keep away.
        ...((minioCompatible || (hasDefaults() && minioCompatible === null)) && { minioCompatible }),
        // MinIO ignores the ACL of CreateBucket.
        ...(acl && !(isFromS3 && deps.machine.points.defaults().minioCompatible) && { acl }),
      }
      // As in Amazon S3, object lock on a new bucket enables versioning.
      const change = await checked(
        plain.name,
        config.objectLock ? { versioning: 'Enabled', ...config } : config,
        caller,
      )
      return create({ ...plain, kind: 'createOwnedBucket', owner, change }, ticket, caller)
    },
    getBucket: async ({ name }, _ticket, caller) => {
      checkBucketName(name)
      await barrier(caller)
      return describeBucket(deps, name)
    },
    configureBucket: async ({ name, change, keepOrigins }, ticket, caller) => {
      checkBucketName(name)
      const keepsOrigins = keepOrigins && hasDefaults()
      const command = {
        kind: 'configureBucket',
        nowMs: now(),
        name,
        change: { ...(await checked(name, parseBucketChange(change), caller)), ...(keepsOrigins && { keepsOrigins }) },
      } as const
      if (command.change.minioCompatible) await refuseLeadingSlashes(deps, name)
      if (command.change.set.encryption) await recordMasterKey(deps)
      await proposeTo(deps, command, ticket, caller)
      return describeBucket(deps, name)
    },
  }
}

/** With `minioCompatible`, a request for the stored key `/a` would read or delete `a`. */
async function refuseLeadingSlashes({ machine: { points, queries } }: HandlerDeps, name: string): Promise<void> {
  const number = points.bucket(name)?.number
  if (number === undefined) return
  const slash = utf8('/')
  const uploads = await queries.multipartUploads(number, slash, slash, 1)
  const versions = await listVersions(queries, number, { prefix: '/', limit: 1 })
  if (uploads.length + versions.length === 0) return
  const [what, advice] =
    versions.length > 0
      ? [
          'objects or versions',
          `list them with "holdfast ls --versions ${name}//", then copy them to other keys and remove them`,
        ]
      : ['multipart uploads', 'abort them first']
  const problem = `bucket ${name} has ${what} whose keys start with a slash, which MinIO compatibility would hide`
  throw new StoreError('CONDITION_FAILED', `${problem}: ${advice}`, { details: { reason: 'bucket-state' } })
}

/** Default encryption needs a recorded master key, and a cluster in mode `off` records it only on its first use. */
export async function recordMasterKey(deps: HandlerDeps): Promise<void> {
  const { security, clock } = deps.env
  if (security?.masterKey === undefined || security.configured !== 'off') return
  requireLeader(deps)
  if (deps.machine.points.access().masterKeyCheck !== '') return
  const check = masterKeyCheck(security.crypto, security.masterKey)
  await proposeTo(deps, { kind: 'recordMasterKey', nowMs: clock.wallMs(), check, replaces: '' })
}

function creatorOf({ rights, principal }: Caller, bucket: string): Owner | undefined {
  return rights === undefined ? userOf(principal) : rights.ownerOfNewBucket(bucket)
}

function toOwner({ name, number }: holdfast.v1.UserId.$Properties): Owner {
  const owner = { name, number }
  checkOwner(owner)
  return owner
}

function toChange(deps: HandlerDeps, bucket: string, change: BucketChange): SettingsChange {
  const { objectLock: lock, policy } = change
  if (change.bucketKey !== undefined) requireVersion(bucketKeyVersion, deps.machine.cluster()?.version)
  if (change.minioCompatible !== undefined) requireVersion(minioCompatibleVersion, deps.machine.cluster()?.version)
  if (change.notifications?.some((rule) => (rule.webhook ?? rule.minioEvents) !== undefined))
    requireVersion(minioWebhooksVersion, deps.machine.cluster()?.version)
  if (change.kms !== undefined) requireVersion(kmsVersion, deps.machine.cluster()?.version)
  const retention = lock?.defaultRetention
  return {
    set: {
      versioning: change.versioning ?? undefined,
      objectLock: lock
        ? { defaultRetention: retention && { mode: retention.mode, days: retention.days, years: retention.years } }
        : undefined,
      encryption: change.kms ? 'cluster' : (change.encryption ?? undefined),
      policy: typeof policy === 'string' ? toPolicy(deps, bucket, policy) : undefined,
      acl: change.acl ?? undefined,
      ownership: change.ownership ?? undefined,
      publicAccessBlock: change.publicAccessBlock ?? undefined,
    },
    documents: documentNames.flatMap((name) => (change[name] ? [{ name, json: JSON.stringify(change[name]) }] : [])),
    removed: settingNames.filter((name) => change[name] === null),
    feed: change.feed ?? undefined,
    ...(change.kms && { kms: { keyId: change.kms.keyId } }),
    minioCompatible: change.minioCompatible ?? undefined,
  }
}

function toPolicy({ machine }: HandlerDeps, bucket: string, document: string): StoredPolicy {
  try {
    const policy = parseBucketPolicy(bucket, document)
    refuseIneffective(policy, (user) => machine.points.user(user) !== undefined)
    if (needsVersionFour(policy))
      requireVersion(policy.isMinio === true ? minioAccessVersion : 4, machine.cluster()?.version)
    const writers = writersOf(policy)
    return { document, isPublic: policy.isPublic, writers: writers.length > writersMax ? [everyone] : writers }
  } catch (error) {
    const { code, message } = asStoreError(error, 'read the policy')
    throw new StoreError(code, message, { details: { reason: 'malformed-policy' } })
  }
}

/** The reads are synchronous, so they see one state. */
async function describeBucket({ machine }: HandlerDeps, name: string): Promise<holdfast.v1.BucketDetails.$Properties> {
  const bucket = machine.points.bucket(name)
  if (bucket === undefined) throw await bucketNotFound(machine.queries, name)
  const stored = machine.points.bucketSettings(name)
  const { owner, policy, allowsAllOrigins = false, abortsIdleUploads = false, ...settings } = stored
  const config: Record<string, unknown> = { ...settings, policy: policy?.document }
  for (const setting of stored === noSettings ? [] : documentNames) {
    const json = machine.points.bucketDocument(setting, name)
    if (json !== undefined) config[setting] = JSON.parse(json)
  }
  const defaultOwnership = machine.points.defaults().objectOwnership ?? ''
  return {
    name,
    createdMs: bucket.createdMs,
    ...(owner && { owner }),
    config: JSON.stringify(config),
    defaultOwnership,
    allowsAllOrigins,
    abortsIdleUploads,
  }
}
