/** Reads the settings and the records of undo, for `apply` and for the leader. */

import { quote, volumesBucket } from '../../../model/names.ts'
import { parseKeptId, type UndoLimit } from '../../../model/objects/undo.ts'
import { shiftOf } from '../../time/backdating.ts'
import { defaultsKey, type DefaultsRecord, defaultsRecord, noDefaults } from '../defaults/schema.ts'
import { refuse } from '../refuse.ts'
import { isPostdated } from '../time/hold.ts'
import type { TimeRecord } from '../time/schema.ts'
import type { Transaction } from '../view.ts'
import {
  type ClusterUndo,
  clusterUndoRecord,
  type EntryRecord,
  entryRecord,
  type KeptRecord,
  keptRecord,
  noClusterUndo,
  noPeriod,
  type PeriodRecord,
  periodRecord,
  type QueueRecord,
  queueRecord,
  undoKeys,
} from './schema.ts'

type State = Pick<Transaction, 'get'> & Partial<Pick<Transaction, 'getOr'>>

export interface UndoSetting {
  /** 0: off. */
  readonly periodMs: number
  readonly sinceMs: number
  readonly isDefault: boolean
}

export interface Horizon {
  readonly horizonMs: number
  readonly limitedBy: UndoLimit
}

/** The layers of volumes and the load of drills and benchmarks would displace what users have deleted. */
export function takesDefault(name: string): boolean {
  return name !== volumesBucket && !/^holdfast-(drill|bench|roll-probe)(-|$)/.test(name)
}

export function settingOf({ undo }: DefaultsRecord, name: string, own: PeriodRecord): UndoSetting {
  if (own.periodMs !== undefined) return { periodMs: own.periodMs, sinceMs: own.sinceMs, isDefault: false }
  if (undo === undefined || !takesDefault(name)) return { periodMs: 0, sinceMs: 0, isDefault: true }
  return { periodMs: undo.periodMs, sinceMs: Math.max(own.sinceMs, undo.sinceMs), isDefault: true }
}

export function undoOf(state: State, name: string, bucket: number): UndoSetting {
  const at = undoKeys.period(bucket)
  // In `apply`, the absence of these records is cached too.
  const defaults = state.getOr?.(defaultsKey, defaultsRecord, noDefaults) ?? state.get(defaultsKey, defaultsRecord)
  const own = state.getOr?.(at, periodRecord, noPeriod) ?? state.get(at, periodRecord)
  return settingOf(defaults ?? noDefaults, name, own ?? noPeriod)
}

export function clusterUndoOf(state: State): ClusterUndo {
  return state.get(undoKeys.cluster, clusterUndoRecord) ?? noClusterUndo
}

export function queueOf(state: State, bucket: number): QueueRecord | undefined {
  return state.get(undoKeys.queue(bucket), queueRecord)
}

/** The position of the first entry whose chunks are not marked. */
export function unmarkedFrom({ first, marked = 0 }: QueueRecord): number {
  return Math.max(first, marked)
}

export function entryAt(state: State, bucket: number, position: number): EntryRecord | undefined {
  return state.get(undoKeys.entry(bucket, position), entryRecord)
}

/** Undefined if the entry was erased. */
export function keptOf(state: State, bucket: number, entry: EntryRecord | undefined): KeptRecord | undefined {
  if (entry === undefined || entry.key === '') return undefined
  return state.get(undoKeys.version({ bucket, sequence: entry.sequence }, entry.key), keptRecord)
}

/** The id must be of a bucket with this name, because rights are checked by the name. */
export function findKept(state: State, name: string, key: string, versionId: string): KeptRecord | undefined {
  const id = parseKeptId(versionId)
  if (id === undefined || queueOf(state, id.bucket)?.name !== name) return undefined
  return state.get(undoKeys.version(id, key), keptRecord)
}

/** Throws NOT_FOUND unless it is a version with content. */
export function mustKept(state: State, name: string, key: string, versionId: string): KeptRecord {
  const kept = findKept(state, name, key, versionId)
  if (kept?.isMarker === false) return kept
  const advice = 'see "holdfast bucket undo", or get it from an archive'
  refuse('NOT_FOUND', `undo no longer keeps this version of ${quote(`${name}/${key}`)}: ${advice}`, 'no-version')
}

/** A date from before cluster time was set back counts as the time of that step. */
export function pastMs(time: TimeRecord, dateMs: number, nowMs: number): number {
  return isPostdated(dateMs, nowMs) ? Math.min(time.steppedMs || nowMs, nowMs) : dateMs
}

/** The confirmed time from which a version is no longer kept (docs/RULES.md, rule 26). */
export function expiryMs(time: TimeRecord, removedMs: number, periodMs: number, nowMs: number): number {
  return periodMs === 0 ? 0 : pastMs(time, removedMs, nowMs) + shiftOf(time.backdated, removedMs) + periodMs
}

/** Of equal ones, the first. */
export function latestHorizon(time: TimeRecord, nowMs: number, horizons: readonly Horizon[]): Horizon {
  return horizons
    .map(({ horizonMs, limitedBy }) => ({ horizonMs: pastMs(time, horizonMs, nowMs), limitedBy }))
    .reduce((latest, one) => (one.horizonMs > latest.horizonMs ? one : latest), { horizonMs: 0, limitedBy: 'start' })
}
