/** Makes the bucket match the source for one version. */

import { contradiction, type SourceEntry, type VersionFacts } from '../../../core/migration/versions.ts'
import { StoreError } from '../../../model/errors.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import type { Pass, Tally } from '../../../model/replication/migration.ts'
import { nextSequence } from '../../../model/replication/sequence.ts'
import { allFields, stampChange, stampsOf } from '../../../model/replication/stamps.ts'
import { applyFirst } from '../settings.ts'
import { attempt, type AttemptParts } from './attempts.ts'
import type { Missing, Present, Step, Unlisted } from './compare.ts'
import { type CopyParts, copyVersion, removeCopy } from './copy.ts'
import { inspect, type InspectParts, isLocked } from './inspect.ts'
import type { ParkedNotes } from './parked.ts'

export interface StepParts extends CopyParts, InspectParts, AttemptParts {
  readonly pass: Pick<Pass, 'kind' | 'number'>
  readonly parked: ParkedNotes
  readonly crossChecks: boolean
  /** Resolves when the bucket can hold version ids and delete markers. */
  readonly needVersioning: (versioning: 'Enabled' | 'Suspended') => Promise<void>
}

type Result = Partial<Tally>

const emptySource =
  'the source lists nothing at all, so nothing is deleted here: check that it has all its disks, or cancel the migration'

const hiddenVersion =
  'the source still has it, but no longer lists it, so its copy here stays unchecked: see "holdfast help migrate/hidden-keys"'

async function copy(parts: StepParts, step: Missing): Promise<Result> {
  const { entry } = step
  // A restored bucket whose original had no versioning keeps the older copies, and makes no further versions.
  if (entry.isDeleteMarker || entry.versionId !== nullVersionId)
    await parts.needVersioning(entry.hasNewId ? 'Suspended' : 'Enabled')
  const wasReread = await copyVersion(parts, step)
  return { copied: 1, copiedBytes: entry.size, reread: Number(wasReread) }
}

async function remove(parts: StepParts, { copy: unlisted, mayHaveMoved }: Unlisted): Promise<Result> {
  const { key, versionId, modifiedMs, isDeleteMarker } = unlisted
  const lists = (isWanted: (entry: SourceEntry) => boolean): Promise<boolean> =>
    parts.source.lists(key, (entry) => entry.versionId === versionId && isWanted(entry))
  // Ceph RGW answers a HEAD of a delete marker like one of a version that does not exist.
  const exists = async (): Promise<boolean> =>
    (await parts.source.has(unlisted)) || (isDeleteMarker && lists(() => true))
  if (!(await exists())) {
    await removeCopy(parts, unlisted)
    return { removed: 1 }
  }
  if (!parts.crossChecks) return { unsettled: 1, recovered: 1 }
  const hasChanged = (await lists((entry) => mayHaveMoved || entry.modifiedMs !== modifiedMs)) || !(await exists())
  if (hasChanged) return { unsettled: 1 }
  throw new StoreError('CONDITION_FAILED', hiddenVersion)
}

async function update({ session, env, signal }: StepParts, { copy: version }: Present, facts: VersionFacts) {
  const updated = nextSequence(version.updated, env.clock.wallMs(), 1)
  const stamps = stampChange(stampsOf(version), allFields, updated)
  await session.update({ ...facts, version: { ...version, updated, stamps } }, { signal, replace: 'always' })
}

/** A lock may be final, so only a version that has just proved equal gets one. */
async function prove(parts: StepParts, step: Present): Promise<Result> {
  const { facts, aspects } = await inspect(parts, step)
  if (aspects.includes('metadata') || aspects.includes('encryption')) {
    return copy(parts, { kind: 'missing', entry: step.entry, sequence: step.copy.sequence, outdated: step.copy })
  }
  if (aspects.includes('lock') && isLocked(facts) && parts.source.restore !== undefined)
    await applyFirst(parts.destination, { objectLock: {} }, parts.signal)
  if (aspects.length > 0) await update(parts, step, facts)
  return { updated: Number(aspects.length > 0), locked: Number(isLocked(facts)) }
}

export function needsWork(step: Step, { kind }: Pick<Pass, 'kind'>): boolean {
  return (
    step.kind !== 'present' || step.entry.isContradicted === true || (kind === 'proof' && !step.entry.isDeleteMarker)
  )
}

/** Resolves when the result is durable or parked. */
export async function runStep(parts: StepParts, step: Step): Promise<Result> {
  const entry = step.kind === 'unlisted' ? undefined : step.entry
  const version = step.kind === 'unlisted' ? step.copy : step.entry
  const park = (reason: string): Result => {
    parts.parked.park(version, reason, parts.pass.number)
    return { parked: 1 }
  }
  if (step.kind === 'unlisted' && step.isSourceEmpty) return park(emptySource)
  if (step.kind === 'present' && step.entry.isContradicted) return park(contradiction)
  const attempted = await attempt(parts, entry, () => {
    if (step.kind === 'missing') return copy(parts, step)
    return step.kind === 'present' ? prove(parts, step) : remove(parts, step)
  })
  if (attempted.kind === 'failed') return park(attempted.reason)
  if (attempted.kind === 'changed') return { unsettled: 1 }
  if (entry?.isContradicted) return { ...attempted.value, ...park(contradiction) }
  if (entry !== undefined) parts.parked.clear(entry)
  return attempted.value
}
