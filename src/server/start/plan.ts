/** Decides what a start keeps from earlier ones, and which of its checks apply. */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { Enrollment } from '../enrollment/enrollment.ts'
import { fileNames, MachineFiles } from '../enrollment/files.ts'
import type { EnrollmentEnv } from '../enrollment/ports.ts'
import type { Action } from './action.ts'
import type { Disk } from './inspect-disks.ts'
import type { SavedState } from './saved-state.ts'

/** From cluster.json. */
interface LastRun {
  readonly machine?: string | undefined
  readonly pid?: number | undefined
}

interface Command {
  readonly start: Action | undefined
  readonly hasToken: boolean
  readonly masterKeys: readonly Uint8Array[]
}

interface StartFacts {
  readonly hasJoined: boolean
  /** The meta directory exists. */
  readonly hasMetadata: boolean
  readonly isFromArchive: boolean
}

interface StartPlan {
  /** A directory with metadata belongs to a cluster, even if this command takes it over only now. */
  readonly isNew: boolean
  readonly isFirstMember: boolean
  /** Only the restored metadata says where the machine was, so nothing may listen yet. */
  readonly isUnplaced: boolean
  /** The meta node that a machine takes over may have to answer the join, so it can still be running. */
  readonly takesOver: boolean
}

/** The children of a killed supervisor need up to this long to end. */
const orphansMs = 13_000

/** How long the ports may stay taken. Throws USAGE for a directory of `holdfast up`. */
export function portWaitMs(dir: string, state: SavedState, file: LastRun | undefined): number {
  if (file !== undefined && file.machine === undefined && !state.exists) {
    throw new StoreError('USAGE', `${dir} holds a cluster of "holdfast up": start it with that, or give another --data`)
  }
  const wasKilled = (file === undefined ? state.exists : file.pid !== 0) || state.current.unfinished !== undefined
  return wasKilled ? orphansMs : 0
}

/** Undefined if the machine has never joined, or if its files are beyond repair and this command enrolls it again. */
export async function enrollmentAtStart(
  env: EnrollmentEnv,
  state: SavedState,
  { start, hasToken, masterKeys }: Command,
): Promise<Enrollment | undefined> {
  try {
    const enrollment = await Enrollment.open(env, { masterKeys })
    const hasRun = state.exists && state.current.unfinished === undefined
    if (enrollment === undefined && hasRun) throw new MachineFiles(env).damaged(fileNames.record)
    return enrollment
  } catch (error) {
    const enrollsAgain = start === 'restore' || (start === 'join' && hasToken)
    if (enrollsAgain && asStoreError(error, 'open the enrollment').code === 'CORRUPT') return undefined
    throw error
  }
}

export function planStart(action: Action, { hasJoined, hasMetadata, isFromArchive }: StartFacts): StartPlan {
  return {
    isNew: !hasJoined && action !== 'restore' && !hasMetadata,
    isFirstMember: action === 'init' || action === 'restore',
    isUnplaced: !hasJoined && action === 'restore' && !isFromArchive,
    takesOver: action === 'join' && hasMetadata,
  }
}

/** How many storage nodes the machine has. Undefined if the cluster gives it new ones at this start. */
export function keptStorageNodes(
  action: Action,
  disks: readonly Disk[],
  assigned: readonly string[] | undefined,
): number | undefined {
  const owners = new Set(disks.flatMap((disk) => (disk.state === 'used' ? disk.nodeId : [])))
  return action !== 'restart' && owners.size === 0 ? undefined : (assigned?.length ?? owners.size)
}
