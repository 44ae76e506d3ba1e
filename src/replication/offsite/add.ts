/** Adds a rule to an S3 store. It checks both sides first, and a refusal leaves both as they were. */

import { toHex } from '../../base/bytes.ts'
import { childOf, textOf } from '../../core/s3/client/document.ts'
import type { Credentials } from '../../model/access/security.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { unconfirmedRule, undoPairing } from '../admin/add.ts'
import type { Site } from '../copy/types.ts'
import { feedEnd } from '../rule/cursors.ts'
import { newFlow, newState, noRequests, ruleName, type RuleSpec, type S3Destination, specOf } from '../rule/rule.ts'
import type { S3Env } from '../s3/connection.ts'
import { Destination, secretOf } from './destination.ts'
import { createPairedJob, UnconfirmedJob } from '../jobs/create.ts'

/** The cluster version that a rule to an S3 store needs. */
const offsiteVersion = 4
/** An operator is waiting, so a store that is away is reported soon. */
const attempts = 4
/** Release 0.3 takes every rule for one between clusters. It stops at this CA, before it connects to anything. */
const noCluster = { meta: [], ca: 'this rule copies to an S3 store, which needs Holdfast 0.4' }

export interface NewOffsiteRule extends Pick<RuleSpec, 'prefix' | 'deletes' | 'bytesPerSecond'> {
  readonly source: Site
  readonly s3: S3Destination
  readonly credentials: Credentials
  readonly allowsExisting: boolean
  onWarning(message: string): void
}

function targetOf({ origin, bucket, prefix }: S3Destination): string {
  return `${origin}/${bucket}${prefix && `/${prefix}`}`
}

function refuse(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

/** Such rules would overwrite and delete each other's copies, even if each found its destination empty. */
async function refuseOverlap({ source, s3, prefix }: NewOffsiteRule, signal: AbortSignal): Promise<void> {
  const own = `${s3.origin}/${s3.bucket}/${s3.prefix}${prefix}`
  for (const job of (await source.store.admin.jobs.list({ signal })).jobs) {
    const spec = job.kind === 'replication' ? specOf(job) : undefined
    if (spec?.s3 === undefined) continue
    const other = `${spec.s3.origin}/${spec.s3.bucket}/${spec.s3.prefix}${spec.prefix}`
    if (own.startsWith(other) || other.startsWith(own)) {
      refuse(
        `the rule of ${job.bucket} copies to ${job.target}: give each rule a prefix that is not inside the other's`,
      )
    }
  }
}

/** Only older versions at the store survive a program that overwrites the source. */
async function warnOfVersioning(rule: NewOffsiteRule, { reader }: Destination, signal: AbortSignal): Promise<void> {
  const found = await reader.setting(rule.s3.bucket, 'versioning', { signal }).catch(() => undefined)
  const document = found?.state === 'set' ? found.value : undefined
  const target = targetOf(rule.s3)
  const risk = `an object that is overwritten${rule.deletes ? ' or deleted' : ''} here is lost there too`
  if (found === undefined || found.state === 'denied') {
    rule.onWarning(
      `cannot tell whether ${target} keeps versions (s3:GetBucketVersioning): check that it has versioning, or ${risk}`,
    )
  } else if (textOf(document, 'Status') !== 'Enabled') {
    rule.onWarning(`${target} keeps no versions, so ${risk}: turn on versioning there, if the store has it`)
  } else if (childOf(document, 'ExcludedPrefixes') !== undefined) {
    rule.onWarning(`${target} excludes some prefixes from versioning: under those, ${risk}`)
  }
}

/** Tries the key's rights to list and to write. Returns a key that the destination has, if there is one. */
async function checkDestination(rule: NewOffsiteRule, env: S3Env, signal: AbortSignal): Promise<string | undefined> {
  const { source, s3, prefix, credentials } = rule
  if (credentials.sessionToken !== undefined) {
    refuse(
      "the destination's key is temporary, so copying would stop when it expires: give a key without a session token",
    )
  }
  const { config } = await source.store.buckets.get(source.bucket, { signal })
  const destination = new Destination(env, s3, prefix, { credentials, attempts })
  const checkOther = async (key: string): Promise<void> => {
    const { entries } = await source.store.uploads.list(source.bucket, { prefix: key, signal })
    if (entries.length > 0)
      refuse(`${targetOf(s3)} is the bucket ${source.bucket} itself: name a bucket of another store`)
  }
  try {
    const existing = await destination.firstKey({ signal })
    await destination.tryUpload(false, { signal }, checkOther).catch((error: unknown) => {
      if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw error
      return destination.tryUpload(true, { signal }, checkOther).catch(() => Promise.reject(error))
    })
    if (
      config.encryption !== undefined &&
      !s3.allowsUnencrypted &&
      (await destination.encryption({ signal })) === 'none'
    ) {
      refuse(
        `${source.bucket} is encrypted, and ${targetOf(s3)} does not encrypt: enable it there, or add --allow-unencrypted`,
      )
    }
    if (config.objectLock !== undefined)
      rule.onWarning('locks are not copied: give the destination a default retention of its own')
    await warnOfVersioning(rule, destination, signal)
    return existing
  } finally {
    destination.close()
  }
}

export async function addOffsiteRule(rule: NewOffsiteRule, env: S3Env, signal: AbortSignal): Promise<Job> {
  const { source, s3, prefix, deletes, bytesPerSecond } = rule
  const { store, bucket } = source
  const target = targetOf(s3)
  if ((await store.admin.status({ signal })).clusterVersion < offsiteVersion) {
    const advice = 'update all nodes and replicators, then run "holdfast upgrade"'
    throw new StoreError(
      'INCOMPATIBLE_VERSION',
      `a rule to an S3 store needs cluster version ${offsiteVersion}: ${advice}`,
    )
  }
  const paired = await store.replica.pairing(bucket, { signal })
  if (paired !== undefined) {
    throw new StoreError(
      'ALREADY_EXISTS',
      `${bucket} is already paired with ${paired.peer} (a bucket has at most one rule)`,
    )
  }
  await refuseOverlap(rule, signal)
  const existing = await checkDestination(rule, env, signal)
  if (existing !== undefined && !rule.allowsExisting) {
    const advice = 'choose another prefix, or add --allow-existing'
    throw new StoreError('CONDITION_FAILED', `${target} is not empty: it has ${quote(existing)}; ${advice}`)
  }
  const { config } = await store.buckets.get(bucket, { signal })
  const id = toHex(env.entropy.bytes(16))
  const settings = { prefix, twoWay: false, deletes, bytesPerSecond, remote: noCluster, remoteBucket: s3.bucket, s3 }
  const spec: RuleSpec = { pairId: id, ...settings, requests: noRequests, repairDeletes: false }
  const texts = { spec: JSON.stringify(spec), state: JSON.stringify(newState(existing === undefined, '')) }
  try {
    // The pairing keeps the feed on, and makes expiry wait for the copy.
    const peer = `${s3.origin}/${s3.bucket}`
    await store.replica.pair(bucket, { id, prefix, twoWay: false, side: 0, role: 'primary', peer }, { signal })
    const flows = [newFlow('out', await feedEnd(source, signal), 0)]
    const job = { ...ruleName(bucket), bucket, target, flows, ...texts, secret: secretOf(rule.credentials) }
    return await createPairedJob(store, job, signal, unconfirmedRule(bucket))
  } catch (error) {
    if (error instanceof UnconfirmedJob) throw error
    await undoPairing(source, id, config).catch(() => undefined)
    throw error
  }
}

/** Gives an existing rule another key, CA, rate or other options of the store. It keeps its place in the feed. */
export async function replaceOffsiteRule(rule: NewOffsiteRule, env: S3Env, signal: AbortSignal): Promise<Job> {
  const { source, s3, prefix, deletes, bytesPerSecond } = rule
  const { jobs } = source.store.admin
  const job = await jobs.get(ruleName(source.bucket), { signal })
  const before = specOf(job)
  if (before.s3 === undefined || job.target !== targetOf(s3)) {
    refuse(`${targetOf(s3)} is not the destination of this rule: remove the rule to choose another one`)
  }
  if (prefix !== before.prefix || deletes !== before.deletes) {
    refuse('--replace keeps --prefix and --deletes: repeat them as they are, or remove the rule first')
  }
  await checkDestination(rule, env, signal)
  const spec = JSON.stringify({ ...before, s3, bytesPerSecond } satisfies RuleSpec)
  return jobs.change(job, { ifRevision: job.revision, spec, secret: secretOf(rule.credentials) }, { signal })
}
