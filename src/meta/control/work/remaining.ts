/** What each drain and first copy still has to do. It reads no chunk and no object. */

import { readJob, readJobTable } from '../../../core/meta/jobs/read.ts'
import { diskName } from '../../../model/disks/name.ts'
import { isArchiveKind } from '../../../model/replication/jobs.ts'
import type { WorkCount } from '../../../model/tasks/progress.ts'
import type { Topology } from '../nodes/topology.ts'
import type { DiskView } from '../nodes/views.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../../core/meta/refill/schema.ts'

export interface Remaining extends Pick<WorkCount, 'work' | 'subject' | 'unit'> {
  /** The same under every leader. */
  readonly id: string
  /** Those that a drain empties. */
  readonly disks?: readonly DiskView[]
  /** Set if the work has stored it. */
  readonly total?: number
  /** Undefined while it is unknown. */
  readonly left: number | undefined
}

function drainOf(id: string, subject: string, all: readonly DiskView[]): Remaining {
  // What a failed disk held is the work of repair.
  const disks = all.filter(({ record, gone }) => !record.removed && record.state !== 'failed' && !gone)
  const isKnown = disks.every(({ heard, record }) => heard && record.live)
  const left = isKnown ? disks.reduce((sum, { liveBytes }) => sum + liveBytes, 0) : undefined
  return { id, work: 'drain', subject, unit: 'bytes', left, disks }
}

/** The draining nodes of one machine are one drain. */
export function remainingDrains(topology: Topology): Remaining[] {
  const drains: Remaining[] = []
  const byMachine = new Map<string, DiskView[]>()
  for (const disk of topology.disks.values()) {
    const { number, record, machine } = disk
    if (topology.nodeOf(number)?.record.mode === 'draining')
      byMachine.set(machine, [...(byMachine.get(machine) ?? []), disk])
    else if (record.drain !== undefined) drains.push(drainOf(`disk ${number}`, diskName(disk), [disk]))
  }
  for (const disks of byMachine.values()) {
    const subject = `node ${[...new Set(disks.map(({ record }) => record.node))].sort().join(', ')}`
    drains.push(drainOf(subject, subject, disks))
  }
  return drains
}

export function remainingCopies({ points: { records } }: LeaderContext): Remaining[] {
  return readJobTable(records).jobs.flatMap(({ of, number }) => {
    const job = isArchiveKind(of) ? undefined : readJob(records, number)
    const flows = job?.progress.flows.filter(({ phase }) => phase === 'copying') ?? []
    if (job === undefined || flows.length === 0) return []
    const work = job.settings.of === 'migration' ? 'migration' : 'first copy'
    const left = flows.reduce((sum, { copyBytes }) => sum + copyBytes, 0)
    // A replicator reports 0 until it has an estimate.
    return {
      id: `job ${number}`,
      work,
      subject: job.settings.bucket,
      unit: 'bytes',
      left: Math.min(left, Number.MAX_SAFE_INTEGER) || undefined,
    }
  })
}

export function remainingSummaries({ points }: LeaderContext): Remaining[] {
  const { build, phase, done, total } = points.summaries()
  if (phase !== 'building' || total === 0) return []
  return [
    { id: `summaries ${build}`, work: 'chunk count', subject: '', unit: 'records', left: Math.max(1, total - done) },
  ]
}

export function remainingRefill({ points }: LeaderContext): Remaining[] {
  const totals = points.records.get(refillTotalsKey, refillTotalsRecord)
  if (totals === undefined) return []
  const { bytes: left, totalBytes: total } = totals
  return [{ id: 'refill', work: 'restore', subject: 'from the archive', unit: 'bytes', left, total }]
}
