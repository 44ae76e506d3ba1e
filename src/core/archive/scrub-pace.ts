/**
 * The pace at which an archive in a directory is read whole (docs/RULES.md, archive rule 21). Names are random, so the
 * name of the last file that was read gives the share that is done.
 */

import { isDirectory } from '../../model/archive/place.ts'
import type { ArchiveSpec } from '../../model/archive/spec.ts'
import type { ArchiveState, ScrubPass } from '../../model/archive/state.ts'
import type { FullRead } from '../../model/archive/status.ts'
import { rehearsalTraffic, scrubPassMs } from '../../model/archive/traffic.ts'
import { isPostdated } from '../meta/time/hold.ts'
import { folders } from './names.ts'

type Paced = Omit<ArchiveSpec, 'place' | 'requests'> & Partial<Pick<ArchiveSpec, 'place'>>

const dayMs = 86_400_000
/** A pass may take this much longer than planned. */
const graceMs = 5 * dayMs
/** A third of what a gigabit link or a small USB disk delivers. */
const gentleRate = 32 * 2 ** 20
/** A disk in rotation has to catch up while it is here. */
const awayFactor = 4
/** A large archive is read faster, so that reading takes at most this part of a pass. */
const busyMsMax = 10 * dayMs

/** A limit that the operator has set stays in force. A mounted object store has the default limit of a bucket. */
export function isScrubbed({ place, readOnly, rehearsalBytes }: Paced, { location }: ArchiveState): boolean {
  if (readOnly || place === undefined || !isDirectory(place)) return false
  return rehearsalBytes === undefined ? location?.isMetered !== true : rehearsalBytes === 0
}

/** Bytes for each second, while it reads. */
export function scrubRate({ rate, awayMs }: Paced, { newest }: ArchiveState): number {
  const wanted = Math.max(gentleRate * (awayMs ? awayFactor : 1), (1000 * (newest?.bytes ?? 0)) / busyMsMax)
  return Math.min(wanted, rate || Infinity)
}

function shareOf({ cursor, endedMs }: ScrubPass): number {
  if (endedMs !== undefined) return 1
  // The table files come last, in the same step as the last packs.
  if (!cursor.startsWith(folders.packs)) return cursor === '' ? 0 : 0.999
  return Number.parseInt(cursor.slice(folders.packs.length).replace('/', '').slice(0, 8), 16) / 2 ** 32
}

/** The time after the start of the pass at which its next files, or the next pass, are due. */
export function scrubDueAfterMs(pass: ScrubPass): number {
  return Math.floor(shareOf(pass) * scrubPassMs)
}

export function fullReadOf(spec: Paced, state: ArchiveState, nowMs: number): FullRead | undefined {
  const { newest, scrub, scrubbed } = state
  if (spec.readOnly || newest === undefined) return undefined
  if (!isScrubbed(spec, state)) return { everyMs: Math.round(rehearsalTraffic(spec, newest.bytes || 1).passMs) }
  const plannedMs = Math.round(Math.max(scrubPassMs, (1000 * newest.bytes) / scrubRate(spec, state)))
  const last = scrubbed && {
    ageMs: Math.max(0, Math.round(nowMs - scrubbed.endedMs)),
    tookMs: Math.round(scrubbed.endedMs - scrubbed.startedMs),
  }
  const limitMs = plannedMs + graceMs + (spec.awayMs ?? 0)
  const late = scrub !== undefined && (nowMs - scrub.startedMs > limitMs || isPostdated(scrub.startedMs, nowMs))
  // A slow disk, or one that is mostly away, takes longer than the plan.
  const everyMs = Math.max(plannedMs, last?.tookMs ?? 0)
  return { everyMs, scrub: { share: scrub ? shareOf(scrub) : 0, last: last ?? null, late } }
}
