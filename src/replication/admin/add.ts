/** Adds a replication rule. It checks both sides first, and a refusal leaves both as they were. */

import { toHex } from '../../base/bytes.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { BucketConfig } from '../../model/objects/bucket-config.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Site } from '../copy/types.ts'
import type { Remote } from '../jobs/types.ts'
import { feedEnd, isEmpty } from '../rule/cursors.ts'
import { newFlow, newState, noRequests, ruleName, type RuleSpec, specOf } from '../rule/rule.ts'
import { alignSettings } from '../rule/settings.ts'
import { createPairedJob, UnconfirmedJob } from '../jobs/create.ts'

export interface NewRule extends Pick<RuleSpec, 'prefix' | 'twoWay' | 'deletes' | 'bytesPerSecond'> {
  readonly source: Site
  readonly destination: Site
  /** How a replicator reaches the destination's cluster. */
  readonly remote: Remote
  /** Names the destination in messages. */
  readonly target: string
}

/** Says which side an error came from. */
export async function atRemote<T>(target: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    const { code, message, details } = asStoreError(error, 'call')
    throw new StoreError(code, `remote ${target}: ${message}`, { cause: error, details })
  }
}

function refuse(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function checkSettings({ source, target, twoWay, deletes }: NewRule, here: BucketConfig, there: BucketConfig): void {
  if (twoWay && !deletes)
    refuse('a two-way rule needs deletes, or the sites would not converge: leave out --no-deletes')
  const unversioned = here.versioning === 'Enabled' ? (there.versioning === 'Enabled' ? '' : target) : source.bucket
  if (twoWay && unversioned !== '') {
    refuse(
      `a two-way rule needs versioning on both buckets, and ${unversioned} has none: enable it with "holdfast bucket versioning BUCKET on"`,
    )
  }
  const [lockedHere, lockedThere] = [here.objectLock !== undefined, there.objectLock !== undefined]
  if (lockedHere ? !lockedThere : twoWay && lockedThere) {
    const [locked, other] = lockedHere ? [source.bucket, target] : [target, source.bucket]
    refuse(
      `${locked} has object lock and ${other} has none, so locked versions could not be copied: enable it there too`,
    )
  }
}

function checkRemoteKey({ credentials }: Remote): void {
  if (!credentials?.sessionToken) return
  refuse(
    "the remote's key is temporary, so copying would stop when it expires: give a stored key with --remote-access-key",
  )
}

/** Returns the settings of both buckets, and the source's name for messages at the destination. */
async function checkRule(
  rule: NewRule,
  signal: AbortSignal,
): Promise<{ here: BucketConfig; there: BucketConfig; peer: string }> {
  const { source, destination, target } = rule
  const { config: here } = await source.store.buckets.get(source.bucket, { signal })
  const cluster = await source.store.admin.clusterId({ signal })
  const { config: there } = await atRemote(target, () => destination.store.buckets.get(destination.bucket, { signal }))
  const otherCluster = await atRemote(target, () => destination.store.admin.clusterId({ signal }))
  if (source.bucket === destination.bucket && cluster === otherCluster) {
    refuse(`${target} is the bucket ${source.bucket} itself: name a bucket of another cluster`)
  }
  checkSettings(rule, here, there)
  return { here, there, peer: `${source.bucket} of cluster ${cluster.slice(0, 8)}` }
}

/** Tries an import of each kind on a version that cannot exist, so that a missing right is found now. */
async function checkImportRights(
  { destination, prefix, deletes }: NewRule,
  id: string,
  signal: AbortSignal,
): Promise<void> {
  const session = await destination.store.replica.open(destination.bucket, { id, generation: 0, signal })
  const name = { key: `${prefix}${id}`, versionId: 'null', sequence: 1 }
  const content = { isDeleteMarker: false, size: 0, etag: '', s3Etag: '', isEncrypted: false, modifiedMs: 1 }
  await session.update({ version: { ...name, ...content, updated: 1 }, contentType: '', metadata: {} }, { signal })
  if (deletes) await session.remove(name, { signal })
}

async function createJob(rule: NewRule, pairId: string, signal: AbortSignal): Promise<Job> {
  const { source, destination, target, prefix, twoWay, deletes, bytesPerSecond } = rule
  const { credentials, ...remote } = rule.remote
  const destinationCursor = await atRemote(target, () => feedEnd(destination, signal))
  const isMirror = !twoWay && (await atRemote(target, () => isEmpty(destination, prefix, signal)))
  const settings = { prefix, twoWay, deletes, bytesPerSecond, remote, remoteBucket: destination.bucket }
  const spec: RuleSpec = { pairId, ...settings, requests: noRequests, repairDeletes: false }
  const state = newState(isMirror, destinationCursor)
  const flows = [newFlow('out', await feedEnd(source, signal), 0)]
  if (twoWay) flows.push(newFlow('in', destinationCursor, 0))
  const texts = {
    spec: JSON.stringify(spec),
    state: JSON.stringify(state),
    secret: credentials && JSON.stringify(credentials),
  }
  const job = { ...ruleName(source.bucket), bucket: source.bucket, target, flows, ...texts }
  const advice = `${unconfirmedRule(source.bucket)}, and "holdfast replication rm ${destination.bucket}" at the other site`
  return createPairedJob(source.store, job, signal, advice)
}

export function unconfirmedRule(bucket: string): string {
  return `the rule may have been added: if "holdfast replication ls" does not show it, run "holdfast replication rm ${bucket}"`
}

/** Runs without the caller's signal, so that it also cleans up after Ctrl-C. */
export async function undoPairing({ store, bucket }: Site, id: string, before: BucketConfig): Promise<void> {
  const limits = { timeoutMs: 5_000 }
  if ((await store.replica.pairing(bucket, limits))?.id !== id) return
  await store.replica.unpair(bucket, { ...limits, id })
  if (before.feed === undefined) await store.buckets.configure(bucket, { feed: null }, limits)
}

export async function addRule(rule: NewRule, entropy: Pick<Entropy, 'bytes'>, signal: AbortSignal): Promise<Job> {
  checkRemoteKey(rule.remote)
  const { source, destination, target, prefix, twoWay } = rule
  const { here, there, peer } = await checkRule(rule, signal)
  const id = toHex(entropy.bytes(16))
  const terms = { id, prefix, twoWay }
  try {
    await source.store.replica.pair(source.bucket, { ...terms, side: 0, role: 'primary', peer: target }, { signal })
    await atRemote(target, async () => {
      const role = twoWay ? 'primary' : 'replica'
      await destination.store.replica.pair(destination.bucket, { ...terms, side: 1, role, peer }, { signal })
      await checkImportRights(rule, id, signal)
      await alignSettings(source, destination, 'new', signal)
    })
    return await createJob(rule, id, signal)
  } catch (error) {
    if (error instanceof UnconfirmedJob) throw error
    await Promise.allSettled([undoPairing(source, id, here), undoPairing(destination, id, there)])
    if (!isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
    throw new StoreError(error.code, `${error.message} (a bucket has at most one rule)`, { cause: error })
  }
}

/** Gives an existing rule another address, CA, key or rate. It keeps its place in the feed. */
export async function replaceRule(rule: NewRule, signal: AbortSignal): Promise<Job> {
  checkRemoteKey(rule.remote)
  const { source, destination, target, prefix, twoWay, deletes, bytesPerSecond } = rule
  const { jobs } = source.store.admin
  const job = await jobs.get(ruleName(source.bucket), { signal })
  const before = specOf(job)
  if (before.s3 !== undefined)
    refuse(`${target} is not the destination of this rule: remove the rule to choose another one`)
  if (prefix !== before.prefix || twoWay !== before.twoWay || deletes !== before.deletes) {
    refuse('--replace keeps --prefix, --two-way and --no-deletes: repeat them as they are, or remove the rule first')
  }
  const pairing = await atRemote(target, () => destination.store.replica.pairing(destination.bucket, { signal }))
  if (pairing?.id !== before.pairId || pairing.side !== 1) {
    refuse(`${target} is not the destination of this rule: remove the rule to choose another one`)
  }
  const { credentials, ...remote } = rule.remote
  const spec = JSON.stringify({ ...before, remote, bytesPerSecond } satisfies RuleSpec)
  return jobs.change(
    job,
    { ifRevision: job.revision, spec, secret: credentials && JSON.stringify(credentials) },
    { signal },
  )
}
