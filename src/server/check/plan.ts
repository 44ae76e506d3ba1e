/** The pure decisions of the check of a member's state (docs/RULES.md, state check rules 3 to 5). */

import { majority } from '../../model/limits.ts'
import type { StatusMeta } from '../../sdk/api/admin-types.ts'
import type { BackupPosition } from '../backups/names.ts'
import type { Differences } from './compare.ts'
import type { CheckRecord } from './record.ts'

/** A backup waits for its check until its journal has this size, or this many times the size of the backup. */
const journalBytesMax = 1024 ** 3
const journalFactorMax = 4

/** Long enough for the others to see that a member has stopped. */
const turnMs = 10_000

export interface BackupFacts extends BackupPosition {
  /** The member whose state it holds. */
  readonly node?: string | undefined
  readonly digest?: number | undefined
  readonly bytes: number
}

export interface JournalFacts {
  readonly startIndex: number
  readonly end: BackupPosition & { readonly digest: number }
  readonly files: readonly { readonly startIndex: number; readonly bytes: number }[]
}

export interface CheckPlan<Backup> {
  /** The backup that is taken to be good. Pruning keeps it, and the journal after it. */
  readonly base: Backup | undefined
  /** The backup to compare with. Undefined if there is no later one. */
  readonly target: Backup | undefined
}

/** The end of the journals that continue `index` without a gap. */
function reachOf<Journal extends JournalFacts>(index: number, journals: readonly Journal[]): Journal | undefined {
  let reached: Journal | undefined
  for (const journal of journals.toSorted((a, b) => a.startIndex - b.startIndex)) {
    if (journal.startIndex > Math.max(index, reached?.end.index ?? 0)) break
    if (journal.end.index >= (reached?.end.index ?? 0)) reached = journal
  }
  return reached
}

function bytesAfter(index: number, { files }: JournalFacts): number {
  return files.reduce((sum, { bytes }, at) => ((files[at + 1]?.startIndex ?? Infinity) > index ? sum + bytes : sum), 0)
}

/** `backups` are newest first. They and `journals` belong to the leader's history. */
export function planCheck<Backup extends BackupFacts>(
  { node, clusterIncarnation, goodIndex, wrongIndex }: CheckRecord,
  backups: readonly Backup[],
  allJournals: readonly JournalFacts[],
): CheckPlan<Backup> {
  const journals = allJournals.filter(({ end }) => end.incarnation === clusterIncarnation)
  // A difference between the backups of two members would not show which one is wrong.
  const own = backups.filter(
    (one) =>
      one.node === node &&
      one.incarnation === clusterIncarnation &&
      (one.index === goodIndex || one.index > Math.max(goodIndex, wrongIndex)),
  )
  const lastIndex = Math.max(...journals.map(({ end }) => end.index))
  const base = own.findLast(
    ({ index, bytes }) =>
      reachOf(index, journals)?.end.index === lastIndex &&
      journals.every((one) => bytesAfter(index, one) <= Math.max(journalBytesMax, journalFactorMax * bytes)),
  )
  const [newest] = own
  return { base, target: base !== undefined && newest?.index !== base.index ? newest : undefined }
}

/** The journal of an idle cluster ends at its last change, which may be before the backup. */
export function isReached({ index, digest }: BackupFacts, journals: readonly JournalFacts[]): boolean {
  return journals.some(({ end }) => end.index >= index || end.digest === digest)
}

/**
 * True if this member may stop for its cure now. Every other member must count towards the quorum. Members that are wrong at
 * the same time take turns by the clock, and use only the first half of a turn.
 */
export function mayStop(
  meta: readonly Pick<StatusMeta, 'id' | 'role' | 'reachable' | 'logFault'>[],
  memberId: string,
  wallMs: number,
): boolean {
  const ids = meta.map(({ id }) => id).sort()
  const isOwnTurn = ids[Math.floor(wallMs / turnMs) % ids.length] === memberId && wallMs % turnMs < turnMs / 2
  const areAllWell = meta.every(
    ({ role, reachable, logFault }) => role !== 'learner' && reachable && logFault === undefined,
  )
  return areAllWell && (ids.length === 1 || isOwnTurn)
}

/**
 * Judges this member by how each other voter differs from it. `outvoted` needs a majority with one and the same state, so
 * at most a minority is ever replaced.
 */
export function judgeByPeers(
  peers: readonly Pick<Differences, 'count' | 'checksum'>[],
): 'confirmed' | 'outvoted' | 'undecided' {
  const needed = majority(peers.length + 1)
  if (peers.filter(({ count }) => count === 0).length + 1 >= needed) return 'confirmed'
  const agreeing = (one: (typeof peers)[number]): number =>
    peers.filter(({ count, checksum }) => count === one.count && checksum === one.checksum).length
  return peers.some((one) => agreeing(one) >= needed) ? 'outvoted' : 'undecided'
}
