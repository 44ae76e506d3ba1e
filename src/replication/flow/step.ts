/** A step makes one version at the destination match the source as it is now. Repeating a step has no effect. */

import { type ErrorCode, isStoreError, type StoreError } from '../../model/errors.ts'
import type { Change } from '../../model/replication/changes.ts'
import type { Imported, ImportOptions, RemovedVersion, VersionName } from '../../sdk/api/replication/replica-types.ts'
import { copyVersion } from '../copy/copy-version.ts'
import type { Copied, Link } from '../copy/types.ts'
import type { RuleSpec } from '../rule/rule.ts'

export interface Step
  extends VersionName,
    Pick<ImportOptions, 'replace' | 'isUnversioned'>,
    Pick<RemovedVersion, 'stamps' | 'expired'> {
  /** `restore` copies the version in the opposite direction of a two-way rule. */
  readonly action: 'copy' | 'update' | 'remove' | 'restore'
  /** A removal spares a null version with a higher sequence. */
  readonly sequence: number
  /** The source has removed this very version, so its lock had been lifted or bypassed there. */
  readonly unlocks?: boolean | undefined
  /** The step was parked before. */
  readonly isRetry?: boolean | undefined
  readonly bytes: number
  /** The source's time of the change. */
  readonly timeMs: number
}

const actions = { put: 'copy', 'delete-marker': 'copy', update: 'update', delete: 'remove' } as const

/** Undefined for a change that the rule does not send. */
export function stepOfChange(
  change: Change,
  { deletes, twoWay }: Pick<RuleSpec, 'deletes' | 'twoWay'>,
): Step | undefined {
  const { key, versionId = 'null', kind, sequence, timeMs } = change
  if (change.cause === 'replication') return undefined
  if (!deletes && (kind === 'delete' || kind === 'delete-marker')) return undefined
  // In a two-way rule, the other site may have set a lock of its own.
  const unlocks = kind === 'delete' && !twoWay
  return {
    key,
    versionId,
    action: actions[kind],
    sequence,
    unlocks,
    bytes: kind === 'put' ? change.size : 0,
    timeMs,
    stamps: change.stamps,
    expired: kind === 'delete' && change.cause === 'lifecycle' ? sequence : undefined,
    isUnversioned: change.versionId === undefined,
  }
}

/** Returns the result of the copy, if the step made one. `back` is the opposite direction of a two-way rule. */
export async function runStep(link: Link, step: Step, deletes: boolean, back?: Link): Promise<Copied | undefined> {
  const { versionId, action } = step
  if (action === 'copy' || action === 'update') {
    const copied = await copy(link, step, deletes, back)
    // A null version that is gone also replaced the older one, which the destination may still have.
    if (copied.outcome !== 'gone' || versionId !== 'null' || !deletes) return copied
  }
  const refused = async (error: unknown): Promise<never> => {
    // A removal can stay parked for years, and the site that deleted the version must not have it again for that long.
    if (back !== undefined && action === 'remove' && isObjectError(error)) await removeAgain(back, step)
    throw error
  }
  const outcome = action === 'restore' ? 'superseded' : (await remove(link, step).catch(refused)).outcome
  if (back === undefined) return undefined
  // The other site has a change that the removal had not seen, so both keep the version.
  if (outcome === 'superseded') return copy(back, { ...step, action: 'copy', replace: undefined }, true, link)
  if (action !== 'remove' || (await removeAgain(back, step))?.outcome !== 'superseded') return undefined
  // The version came back and was then changed here. That change cannot be delivered without the version.
  return copy(link, { ...step, action: 'copy', replace: undefined }, true, back)
}

async function copy(link: Link, step: Step, deletes: boolean, back: Link | undefined): Promise<Copied> {
  const name = { key: step.key, versionId: step.versionId }
  const options = { replace: step.replace, skipMarkers: !deletes, isRetry: step.isRetry }
  const copied = await copyVersion(link, name, { ...options, updateOnly: step.action === 'update' })
  // A replica's own lifecycle rules may have expired the version before its new tags or lock arrived.
  if (copied.outcome === 'absent' && back === undefined) {
    const version = await link.source.store.replica.version(link.source.bucket, name, { signal: link.signal })
    // A version that a former replica kept would arrive without its delete marker.
    return version?.isLocal === true ? copied : copyVersion(link, name, options)
  }
  // The marker of a lifecycle rule would hide a newer write at the other site, so it is withdrawn.
  if (copied.outcome === 'superseded' && copied.version.expired !== undefined) {
    await back?.session.remove({ ...name, sequence: copied.version.sequence }, { signal: link.signal })
  }
  return copied
}

async function remove({ destination, session, signal }: Link, step: Step): Promise<Imported> {
  const { key, versionId, sequence, stamps, expired, unlocks, isUnversioned } = step
  const name = { key, versionId, sequence, stamps, expired }
  try {
    return await session.remove(name, { signal, isUnversioned })
  } catch (error) {
    if (unlocks !== true || !isStoreError(error) || error.details.reason !== 'locked') throw error
    // The change that lifted the lock could not be copied, because its version was already gone.
    const version = await destination.store.replica.version(destination.bucket, name, { signal })
    if (version?.sequence !== sequence) throw error
    if (version.stamps === undefined) {
      const unlocked = { version: { ...version, updated: version.updated + 1 }, contentType: '', metadata: {} }
      await session.update(unlocked, { signal })
    }
    return session.remove({ ...name, stamps: version.stamps }, { signal })
  }
}

/** Removes a deleted version at its own site again, if a synchronization or a repeated put has copied it back. */
async function removeAgain(back: Link, step: Step): Promise<Imported | undefined> {
  const { store, bucket } = back.destination
  const version = await store.replica.version(bucket, step, { signal: back.signal })
  return version?.sequence === step.sequence ? remove(back, step) : undefined
}

const objectCodes: readonly ErrorCode[] = [
  'CHANGED',
  'CONDITION_FAILED',
  'CONFLICT',
  'CORRUPT',
  'DATA_LOST',
  'INVALID_ARGUMENT',
  'NO_SPACE',
  'PERMISSION_DENIED',
  'QUOTA_EXCEEDED',
  // An encrypted object, and a destination without a master key.
  'USAGE',
]

/**
 * True if the error concerns one object and changed nothing. Any other error ends the run, because only a new import session
 * makes sure that a call with an unknown outcome cannot arrive after a later one.
 */
export function isObjectError(error: unknown): error is StoreError {
  return isStoreError(error) && error.outcome === 'definite' && objectCodes.includes(error.code)
}
