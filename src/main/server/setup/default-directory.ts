/**
 * Chooses the data directory of a command without --data. Where the unit is installed, a restore belongs into its directory.
 *
 * Invariants: an existing ./.holdfast comes first. A restore from other disks or from an archive never goes into a
 * directory that holds a cluster, because it may be a trial.
 */

import { existsSync, realpathSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { type ConfigValues, listOf, switchOf, textOf } from '../../../config/values.ts'
import { containerProgram } from '../../../drivers/process/container.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { installedDirectory, serviceUser } from '../../discovery/candidates.ts'
import { clusterDirDefault } from '../../local/cluster-file.ts'
import { optional } from '../settings.ts'
import { openSavedState } from '../state-files.ts'

function mayEnter(path: string, uid: number): boolean {
  const { uid: owner, mode } = statSync(path)
  return (owner === uid || (mode & 0o001) !== 0) && (path === dirname(path) || mayEnter(dirname(path), uid))
}

/** Why the restore cannot go into `dir`. It runs as the owner of that directory. */
function obstacleOf(values: ConfigValues, dir: string, { exists, current }: SavedState): string | undefined {
  const from = optional(values, 'from', textOf)
  const held = `${dir} holds a cluster`
  if (from === undefined) {
    const disks = optional(values, 'disk', listOf)
    const isOwn = disks?.some((path) => resolve(path) in current.disks) ?? !('backup' in values.places)
    return !exists || isOwn || current.unfinished === 'restore' ? undefined : held
  }
  if (exists && current.unfinished !== 'archive' && current.restoredPoint === undefined) return held
  const { uid } = statSync(dir)
  const isHidden = uid !== 0 && existsSync(from) && !mayEnter(realpathSync(from), uid)
  return isHidden ? `the owner of ${dir} may not read ${from}` : undefined
}

export async function withDefaultDirectory(values: ConfigValues, warn: (line: string) => void): Promise<ConfigValues> {
  const within = (data: string): ConfigValues => ({ ...values, byName: { ...values.byName, data } })
  if ('data' in values.places || 'join' in values.places || switchOf(values, 'init')) return values
  const isRestore = switchOf(values, 'restore')
  // The image links it to /data, and its own command finds the default disk under that name.
  if (existsSync(clusterDirDefault))
    return isRestore && containerProgram() !== undefined ? within(realpathSync(clusterDirDefault)) : values
  const [dir, uid] = [installedDirectory('/etc'), serviceUser('/etc')]
  if (uid === undefined || ![0, uid].includes(process.geteuid?.() ?? -1) || !existsSync(dir)) return values
  const state = await openSavedState(dir)
  // A script that restores without --data also starts without it.
  if (!isRestore) return state.exists && !('disk' in values.places) ? within(dir) : values
  const obstacle = obstacleOf(values, dir, state)
  if (obstacle === undefined) return within(dir)
  warn(`${obstacle}, so this restore goes into ${resolve(clusterDirDefault)}, which the unit does not use`)
  return values
}
