/** A step makes one version at the destination match the source as it is now. Repeating a step has no effect. */

import { type ErrorCode, isStoreError, type StoreError } from '../../model/errors.ts'
import type { Change } from '../../model/replication/changes.ts'
import type { VersionName } from '../../sdk/api/replication/replica-types.ts'
import { copyVersion } from '../copy/copy-version.ts'
import type { Copied, CopyOptions, Link } from '../copy/types.ts'
import type { RuleSpec } from '../rule/rule.ts'

export interface Step extends VersionName, Pick<CopyOptions, 'replace'> {
  readonly action: 'copy' | 'update' | 'remove'
  /** A removal spares a null version with a higher sequence. */
  readonly sequence: number
  /** The source has removed this very version, so its lock had been lifted or bypassed there. */
  readonly unlocks?: boolean | undefined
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
  return { key, versionId, action: actions[kind], sequence, unlocks, bytes: kind === 'put' ? change.size : 0, timeMs }
}

/** Returns the result of the copy, if the step made one. */
export async function runStep(link: Link, step: Step, deletes: boolean): Promise<Copied | undefined> {
  const { key, versionId, action, replace } = step
  if (action !== 'remove') {
    const options = { replace, updateOnly: action === 'update', skipMarkers: !deletes }
    const copied = await copyVersion(link, { key, versionId }, options)
    // A null version that is gone also replaced the older one, which the destination may still have.
    if (copied.outcome !== 'gone' || versionId !== 'null' || !deletes) return copied
  }
  await remove(link, step)
  return undefined
}

async function remove(
  { destination, session, signal }: Link,
  { key, versionId, sequence, unlocks }: Step,
): Promise<void> {
  const name = { key, versionId, sequence }
  try {
    await session.remove(name, { signal })
  } catch (error) {
    if (unlocks !== true || !isStoreError(error) || error.details.reason !== 'locked') throw error
    // The change that lifted the lock could not be copied, because its version was already gone.
    const version = await destination.store.replica.version(destination.bucket, name, { signal })
    if (version?.sequence !== sequence) throw error
    const unlocked = { version: { ...version, updated: version.updated + 1 }, contentType: '', metadata: {} }
    await session.update(unlocked, { signal })
    await session.remove(name, { signal })
  }
}

/** Removes a deleted version at its own site again, if a synchronization or a repeated put has copied it back. */
export async function removeAgain(back: Link, step: Step): Promise<void> {
  const { store, bucket } = back.destination
  const version = await store.replica.version(bucket, step, { signal: back.signal })
  if (version?.sequence === step.sequence) await remove(back, step)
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
