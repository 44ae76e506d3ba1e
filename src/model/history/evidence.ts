/** Evidence that the metadata is stale (docs/RULES.md, history rule 1), and its wording in `status` and `deletes`. */

import { shellWord } from '../../base/shell-word.ts'
import type { Mark } from './mark.ts'

export const reportKinds = ['backup', 'journal', 'rollback'] as const
/** Stored by position, so kinds may only be appended. */
export const evidenceKinds = ['disk', 'member', ...reportKinds, 'clone', 'abandoned'] as const

export const standings = ['contained', 'later', 'given-up'] as const
/** `later` is ahead of the leader's history, or has diverged from it. An operator has abandoned what is `given-up`. */
export type HistoryStanding = (typeof standings)[number]

/** Something that shows changes which the metadata lacks. */
export interface HistoryEvidence {
  /** `clone`: a meta node that was copied while it was the only member, and has led by itself since. */
  readonly kind: (typeof evidenceKinds)[number]
  readonly machine: string
  /** The path of the disk or file, or the id of the meta node. */
  readonly place: string
  /** The time of the last change that it shows, or 0. */
  readonly timeMs: number
  /** The Raft index of that change, or 0. */
  readonly index: number
  /** The command that makes the cluster continue from this file, or that makes an abandoned one readable. It may be empty. */
  readonly command: string
}

/** The point of history that a file of a machine has reached. */
export interface HistoryReport {
  /** `rollback`: the machine's metadata was stale, and has caught up from this journal. That always holds deletes. */
  readonly kind: (typeof reportKinds)[number]
  readonly machine: string
  readonly path: string
  readonly timeMs: number
  readonly incarnation: number
  readonly index: number
  /** Absent below cluster version 5. */
  readonly mark?: Mark | undefined
  /** Without a mark: the committed time in the file. It can reveal a later history whose index the leader has passed. */
  readonly committedMs?: number | undefined
  /** For the command that the status advises. */
  readonly dataDirectory?: string | undefined
}

export interface HistoryVerdict {
  readonly standing: HistoryStanding
  /** Also true until a new leader has checked the disks. No backup may be pruned meanwhile. */
  readonly deletesHeld: boolean
}

/** The year 10000. */
const shownTimeEndMs = 253_402_300_800_000

function isFile({ kind }: HistoryEvidence): boolean {
  return kind === 'backup' || kind === 'journal'
}

/** A clone comes first, because it explains the rest. Then comes what the cluster can continue from, newest first. */
export function byUsefulness(a: HistoryEvidence, b: HistoryEvidence): number {
  const rank = (one: HistoryEvidence): number =>
    one.kind === 'clone' ? -1 : isFile(one) ? 0 : ['member', 'abandoned'].includes(one.kind) ? 1 : 2
  return rank(a) - rank(b) || b.index - a.index
}

export function showEvidence(
  { kind, machine, place, timeMs }: HistoryEvidence,
  showUtc: (timeMs: number) => string,
): string {
  const until = timeMs > 0 && timeMs < shownTimeEndMs ? ` up to ${showUtc(timeMs)} UTC` : ''
  if (kind === 'clone')
    return `meta node ${place} of machine ${machine} started from an old copy, and has led by itself`
  if (kind === 'abandoned')
    return `${place} of machine ${machine} has changes${until} of a history that the last restore did not choose`
  if (kind === 'rollback') {
    return `the metadata of machine ${machine} was rolled back, and has caught up from ${place}${until}, which may lack the last second`
  }
  return `${kind === 'member' ? 'meta node' : kind} ${place} of machine ${machine} shows changes${until} that the metadata lacks`
}

/** How to keep the changes that the evidence shows. It names no command that deletes. */
export function adviceOnEvidence(evidence: readonly HistoryEvidence[]): string {
  const [best] = evidence.filter(({ kind }) => kind !== 'rollback').sort(byUsefulness)
  if (best === undefined) return 'check the objects that were written last'
  // The files of a clone lack everything since the copy was made.
  if (best.kind === 'clone')
    return 'this metadata lacks only what was written to that copy, so resume deletes unless you need that'
  if (best.kind === 'abandoned') {
    const reading = `To read its objects first, run "${best.command}" on machine ${best.machine}`
    return `resume deletes unless you need that history. ${reading} (docs/operating/backup.md, Two histories)`
  }
  if (isFile(best)) {
    const command = best.command || `holdfast server --restore --backup ${shellWord(best.place)}`
    return `to continue from that ${best.kind}, and set aside what only the present metadata has, run "${command}" on machine ${best.machine}; if clients have written since, first see docs/operating/backup.md, Two histories`
  }
  if (best.kind === 'member') {
    return `keep the directory of meta node ${best.place}, and choose the history to continue (docs/operating/metadata.md, Stale metadata)`
  }
  return 'start every machine, and put back the newest metadata directory or restore a newer backup if there is one'
}
