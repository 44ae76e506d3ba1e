/** The verdict of the drill lose-everything. */

import { nameOf, type Reading } from '../site/judge.ts'
import type { Write } from '../site/write-load.ts'
import type { DrillReport, TotalLoss } from '../types.ts'

export interface Observations {
  readonly writes: readonly Write[]
  /** This many of the writes were acknowledged before the point was requested. */
  readonly archived: number
  readonly killedMs: number
  restoreMs?: number
  outageMs?: number
  reading?: Pick<Reading, 'absent' | 'damaged'>
  isVolumeIntact?: boolean
  stopped?: string | undefined
}

export function judge(seen: Observations): Pick<DrillReport, 'failures' | 'verified'> & { totalLoss: TotalLoss } {
  const { writes, killedMs, reading } = seen
  const [absent, damaged] = [new Set(reading?.absent), new Set(reading?.damaged)]
  // A point is one instant. So it also has each write that was acknowledged before one of its writes began.
  const pointMs = writes.reduce(
    (ms, write) => (write.site === 'A' && !absent.has(write) ? Math.max(ms, write.startedMs) : ms),
    0,
  )
  const later = writes
    .slice(seen.archived)
    .filter(({ site, acknowledgedMs }) => site === 'A' && acknowledgedMs >= pointMs)
  const excused = new Set(later.filter((write) => absent.has(write)))
  const lost = [...absent, ...damaged].filter((write) => !excused.has(write)).map(nameOf)
  if (seen.isVolumeIntact === false) lost.push('the volume')
  const intact = reading === undefined ? [] : writes.filter((write) => !absent.has(write) && !damaged.has(write))
  const objects = intact.filter(({ kind }) => kind === 'put').length
  const lostWrites = [...excused].map(({ key, kind, bytes, acknowledgedMs }) => ({
    key,
    kind,
    bytes,
    atMs: Math.round(acknowledgedMs - killedMs),
  }))
  return {
    failures: [
      ...(lost.length > 0 ? [`acknowledged writes are missing or differ: ${lost.length}`] : []),
      ...(seen.stopped === undefined ? [] : [`the drill did not finish: ${seen.stopped}`]),
    ],
    verified: {
      objects,
      bytes: intact.reduce((sum, { bytes }) => sum + bytes, 0),
      deleted: intact.length - objects,
      lost,
    },
    totalLoss: {
      restoreMs: seen.restoreMs ?? null,
      outageMs: seen.outageMs ?? null,
      lostMs: reading === undefined ? null : Math.max(0, -(lostWrites[0]?.atMs ?? 0)),
      lostWrites,
    },
  }
}
