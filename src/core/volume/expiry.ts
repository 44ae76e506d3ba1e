/** Decides which expiring snapshots are due, and which may yield to a need for space (docs/RULES.md, snapshot rules). */

import { undoPeriods } from '../../model/objects/undo.ts'
import type { ExpiringName } from '../../model/volumes.ts'
import type { Head } from './records.ts'

export interface StoredSnapshot extends Pick<ExpiringName, 'volume' | 'kind'> {
  readonly name: string
  /** Undefined if it is missing or cannot be read. */
  readonly head: Head | undefined
  /** The Raft index of its head, which orders snapshots whatever the clock did. 0 without a head. */
  readonly version: number
  /** The cluster's time of its last commit. */
  readonly changedMs: number
}

export interface Inventory {
  /** Oldest first. */
  readonly snapshots: readonly StoredSnapshot[]
  /** The head of a volume is undefined if it cannot be read. */
  readonly volumes: ReadonlyMap<string, Head | undefined>
}

/** A copy or a deletion that has not committed for this long was interrupted. */
const abandonedMs = 3_600_000

/** The complete scheduled snapshots of each volume, oldest first. */
export function scheduledOf({ snapshots }: Inventory): Map<string, StoredSnapshot[]> {
  const found = new Map<string, StoredSnapshot[]>()
  for (const snapshot of snapshots) {
    if (snapshot.kind !== 'auto' || snapshot.head?.state !== 'ready') continue
    const own = found.get(snapshot.volume) ?? []
    own.push(snapshot)
    found.set(snapshot.volume, own)
  }
  return found
}

/** During a rollback, the volume has its data only in these two. */
function isOfRollback({ volumes }: Inventory, { name, volume }: StoredSnapshot): boolean {
  const rollback = volumes.get(volume)?.rollback
  return name === rollback?.to || name === rollback?.saved
}

/**
 * `isOver` says whether a period that began at a date has ended by confirmed time. A schedule also keeps its number of
 * snapshots, so that a time without new ones does not cost the old ones.
 */
export function expiredOf(
  inventory: Inventory,
  isOver: (dateMs: number, periodMs: number) => boolean,
): StoredSnapshot[] {
  const { snapshots, volumes } = inventory
  const counted = new Set(
    [...scheduledOf(inventory)].flatMap(([volume, own]) => {
      if (!volumes.has(volume)) return []
      const head = volumes.get(volume)
      if (head === undefined) return own
      return head.schedule ? own.slice(-Math.ceil(head.schedule.keepMs / head.schedule.everyMs)) : []
    }),
  )
  return snapshots.filter((snapshot) => {
    const { head, version, changedMs } = snapshot
    if (version === 0) return true
    if (counted.has(snapshot) || isOfRollback(inventory, snapshot)) return false
    if (head !== undefined && head.state !== 'ready') return isOver(changedMs, abandonedMs)
    return isOver(changedMs, head?.keepMs ?? undoPeriods.maxMs)
  })
}

/** Each stage includes the earlier ones. */
export type YieldStage = 'old' | 'scheduled' | 'all'

/** Oldest first. The newest scheduled snapshot of a volume goes only in the last stage, however old it is. */
export function yieldingOf(
  inventory: Inventory,
  stage: YieldStage,
  isOld: (dateMs: number) => boolean,
): StoredSnapshot[] {
  const newest = new Set([...scheduledOf(inventory).values()].map((own) => own.at(-1)))
  return inventory.snapshots.filter((snapshot) => {
    if (snapshot.head?.state !== 'ready' || isOfRollback(inventory, snapshot)) return false
    if (stage === 'all') return true
    return !newest.has(snapshot) && (isOld(snapshot.changedMs) || (stage === 'scheduled' && snapshot.kind === 'auto'))
  })
}
