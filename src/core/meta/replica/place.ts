/** Stores a version at the place of its sequence among the versions of its key (../objects/versions.ts). */

import { count } from '../objects/buckets.ts'
import { release } from '../objects/current.ts'
import { checkUnlocked } from '../objects/lock.ts'
import {
  History,
  type KeySlot,
  latestSequence,
  queueForErasure,
  recordChange,
  replacedNow,
  sequenceOf,
  type Version,
} from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import { keys } from '../schema/keys.ts'
import { type HistoryRecord, historyRecord, type ObjectRecord, objectRecord } from '../schema/records.ts'
import { countWriters } from '../usage/stored.ts'
import type { Transaction } from '../view.ts'
import { keepVersion } from '../undo/queue.ts'
import { noteDisplaced } from '../mass-delete/execute.ts'

/** `apply` has only point reads. The leader names a version near the place, so that few steps remain. */
export const walkMax = 256

function entryAt(tx: Transaction, { bucket, key }: KeySlot, sequence: number): HistoryRecord | undefined {
  return sequence === 0 ? undefined : tx.get(keys.history(bucket.before.number, key, sequence), historyRecord)
}

/** The version or marker with this sequence, whether it has an id or not. */
export function versionAt(tx: Transaction, slot: KeySlot, sequence: number): Version | undefined {
  const { current } = slot
  if (current !== undefined && sequenceOf(current) === sequence)
    return { object: current, isMarker: false, replacedMs: 0 }
  return entryAt(tx, slot, sequence)
}

/** The entries of the history between which `sequence` belongs. Any value of `near` gives the same answer, or a refusal. */
function neighbours(
  tx: Transaction,
  slot: KeySlot,
  history: History,
  sequence: number,
  near: number,
): Pick<HistoryRecord, 'newer' | 'older'> {
  const { newest } = history
  if (sequence > newest) return { newer: 0, older: newest }
  let at = entryAt(tx, slot, near) === undefined ? newest : near
  for (let steps = 0; steps < walkMax; steps++) {
    const { newer = 0, older = 0 } = history.get(at) ?? {}
    if (at > sequence && older < sequence) return { newer: at, older }
    if (at < sequence && (newer > sequence || newer === 0)) return { newer, older: at }
    at = at > sequence ? older : newer
  }
  refuse('OVERLOADED', 'the versions of the key changed while the import was prepared: try again')
}

export interface Placed {
  readonly object: ObjectRecord
  readonly isMarker: boolean
  /** It must name the version with the same sequence, and for a null version the key's null version, if they exist. */
  readonly replaces: readonly ObjectRecord[]
  readonly near: number
}

/** The caller has taken the object's reference to its manifest. Returns the slot as it is afterwards. */
export function placeVersion(tx: Transaction, slot: KeySlot, { object, isMarker, replaces, near }: Placed): KeySlot {
  const history = new History(tx, slot)
  const sequence = sequenceOf(object)
  let { current } = slot
  recordChange(tx, slot, isMarker ? 'delete-marker' : 'put', { object, isMarker }, latestSequence(tx, slot))
  for (const old of replaces) {
    checkUnlocked(tx, slot.key, old, false)
    keepVersion(tx, slot, old, sequenceOf(old))
    count(slot.bucket, old, undefined)
    countWriters(tx, old, undefined)
    queueForErasure(tx, slot.bucket.before.number, slot.key, old, undefined)
    release(tx, old)
    if (old !== current) history.unlink(sequenceOf(old))
    else {
      tx.del(slot.at)
      current = undefined
    }
  }
  count(slot.bucket, undefined, object)
  countWriters(tx, undefined, object)
  queueForErasure(tx, slot.bucket.before.number, slot.key, undefined, object)
  const replacedMs = replacedNow(tx)
  if (sequence < (current === undefined ? history.newest : sequenceOf(current))) {
    history.insert({ ...neighbours(tx, slot, history, sequence, near), replacedMs, isMarker, object })
    if (current === undefined) history.promote()
  } else {
    history.retireMarker()
    if (current !== undefined) history.push(current, false, replacedMs)
    if (!isMarker) tx.put(slot.at, objectRecord, object)
    else {
      history.push(object, true, 0)
      if (current !== undefined) tx.del(slot.at)
    }
  }
  const after = { ...slot, current: tx.get(slot.at, objectRecord) }
  // A first copy replays the history from before this bucket existed.
  const isRecent = object.modifiedMs >= slot.bucket.before.createdMs
  if (isRecent && slot.current !== undefined && sequence > sequenceOf(slot.current)) noteDisplaced(tx, slot, isMarker)
  if (object.keepsAge === true) dateReplacements(tx, after, object)
  return after
}

/** As in S3, a version that keeps its age became noncurrent when the next one was written, in any order of arrival. */
function dateReplacements(tx: Transaction, slot: KeySlot, placed: ObjectRecord): void {
  const history = new History(tx, slot)
  const date = (entry: HistoryRecord | undefined, next: ObjectRecord | undefined): void => {
    if (entry?.object.keepsAge !== true || next?.keepsAge !== true) return
    const replacedMs = Math.max(1, Math.min(next.modifiedMs, entry.replacedMs))
    history.change(sequenceOf(entry.object), { replacedMs })
  }
  const own = entryAt(tx, slot, sequenceOf(placed))
  if (own !== undefined) date(own, history.get(own.newer)?.object ?? slot.current)
  date(history.get(own?.older ?? history.newest), placed)
}
