/** Evidence that the metadata is stale (docs/RULES.md, history rule 1), and its wording in `status` and `deletes`. */

import type { Mark } from './mark.ts'
import { copyCommand, restoreCommand } from './restore-commands.ts'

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
  /** For a file or a member: the data directory of its machine. It may be empty. */
  readonly dataDirectory: string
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

/** The first command never hides an object that clients can read now. */
function adviceOnFile({ kind, machine, place, timeMs, dataDirectory }: HistoryEvidence, lastWriteMs: number): string {
  const dir = dataDirectory || 'DIR'
  // A running member has locked its directory.
  const when = kind === 'member' ? ' while its server is stopped,' : ''
  const copy = `run "${copyCommand(dir, place)}" on machine ${machine}${when} and copy them back (docs/operating/backup.md, Two histories)`
  const move = `run "${restoreCommand(dir, place)}" on machine ${machine}`
  if (kind === 'abandoned') return `if you need its objects, ${copy}. Then resume deletes`
  if (lastWriteMs <= timeMs)
    return `to continue from that ${kind === 'member' ? 'meta node' : kind}, and set aside what only the present metadata has, ${move}`
  return `clients have written since. If older objects are missing, ${copy}. Then resume deletes. Only to set aside all that was written since, ${move}`
}

/** How to keep the changes that the evidence shows. It names no command that deletes. */
export function adviceOnEvidence(evidence: readonly HistoryEvidence[], lastWriteMs = 0): string {
  const [best] = evidence.filter(({ kind }) => kind !== 'rollback').sort(byUsefulness)
  if (best === undefined) return 'check the objects that were written last'
  // The files of a clone lack everything since the copy was made.
  if (best.kind === 'clone')
    return 'this metadata lacks only what was written to that copy, so resume deletes unless you need that'
  if (isFile(best) || best.kind === 'abandoned') return adviceOnFile(best, lastWriteMs)
  if (best.kind === 'member') {
    if (best.dataDirectory !== '') return adviceOnFile({ ...best, place: `${best.dataDirectory}/meta` }, lastWriteMs)
    return `keep the directory of meta node ${best.place}, and choose the history to continue (docs/operating/metadata.md, Stale metadata)`
  }
  return 'start every machine, and put back the newest metadata directory or restore a newer backup if there is one'
}
