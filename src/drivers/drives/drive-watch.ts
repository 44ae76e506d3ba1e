/** Knows the drives of a node's disks, and reads the SMART results that deploy/holdfast-smart writes for them. */

import { readFile } from 'node:fs/promises'
import { uptime } from 'node:os'
import { join } from 'node:path'
import { type DriveReport, smartStates } from '../../model/drives/drive.ts'
import { judgeSmart } from '../../model/drives/smart.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import { driveId, machineId } from '../system/machine-id.ts'
import { type Backing, backingOf, type Drive, failureDomainsOf } from './block-devices.ts'

const resultsFolder = 'run/holdfast-smart-drives'
const readEveryMs = 5000
const staleSeconds = 600

function without(smart: DriveReport['smart'], smartReason: string): DriveReport {
  return { serial: '', smart, smartReason }
}

async function smartOf(root: string, { name, sequence }: Drive): Promise<DriveReport> {
  const read = (file: string): Promise<string | undefined> =>
    readFile(join(root, resultsFolder, file), 'utf8').catch(() => undefined)
  const ranAt = await read('uptime')
  if (ranAt === undefined) return without('unknown', 'the service holdfast-smart does not run')
  const [answer, attempt] = [await read(`${name}.${sequence}.json`), await read(`${name}.${sequence}.error`)]
  const last = answer === undefined ? undefined : judgeSmart(answer)
  // A failing drive that no longer answers has not recovered.
  if (last?.smart === 'failing') return last
  // Uptime, because the wall clock may step.
  if (uptime() - Number.parseFloat(ranAt) > staleSeconds)
    return without('stale', 'the service holdfast-smart has stopped')
  if (attempt === undefined) return last ?? without('unknown', `holdfast-smart has no result for ${name}`)
  const now = judgeSmart(attempt)
  return last !== undefined && now.smart === 'unknown' ? { ...now, smart: 'stale' } : now
}

/** The worst result among the drives of one disk. */
export async function reportDrives(root: string, drives: readonly Drive[]): Promise<DriveReport> {
  const reports: DriveReport[] = []
  for (const drive of drives) {
    const report = await smartOf(root, drive)
    const serial = drive.serial || report.serial
    const which = drives.length > 1 && report.smartReason !== '' ? `drive ${serial || drive.name}: ` : ''
    reports.push({ ...report, serial, smartReason: `${which}${report.smartReason}` })
  }
  const serial = [...new Set(reports.flatMap((report) => report.serial || []))].join('+')
  const [worst] = reports.sort((a, b) => smartStates.indexOf(a.smart) - smartStates.indexOf(b.smart))
  return { ...(worst ?? without('unknown', 'no drive was found for its filesystem')), serial }
}

interface Watched {
  /** Looked up once, because the path leads to another drive after an unmount. */
  readonly backing: Promise<Backing>
  report?: DriveReport
  dueMs: number
}

/** The returned function answers from memory, and refreshes an old answer in the background. */
export function watchDrives(
  env: Pick<Env, 'clock' | 'tasks'>,
  root: string,
): (disk: { readonly id: string; readonly path: string }) => DriveReport | undefined {
  const disks = new Map<string, Watched>()
  const machine = machineId()
  const refresh = async (disk: Watched): Promise<void> => {
    disk.dueMs = Number.POSITIVE_INFINITY
    try {
      const backing = await disk.backing
      const id = driveId(machine, failureDomainsOf(backing))
      disk.report = { ...(await reportDrives(root, backing.drives)), driveId: id }
    } finally {
      disk.dueMs = env.clock.monotonicMs() + readEveryMs
    }
  }
  return ({ id, path }) => {
    const disk = disks.get(id) ?? { backing: backingOf(root, path), dueMs: 0 }
    disks.set(id, disk)
    if (disk.dueMs <= env.clock.monotonicMs()) {
      const task = taskOf(env, 'read SMART results', { instance: path, coveredBy: ['DISK_FAILED'] })
      task.run(() => refresh(disk)).catch(() => undefined)
    }
    return disk.report
  }
}
