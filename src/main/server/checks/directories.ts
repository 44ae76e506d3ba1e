/**
 * Checks the data directory of a machine before anything is started.
 *
 * Invariant: nothing here writes, so a refused start changes nothing.
 */

import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { checkOnlyOwnEntries } from '../../../server/start/init.ts'
import { firstWriteProblem, refusal } from '../../../server/start/inspect-disks.ts'
import { serviceUser } from '../../discovery/candidates.ts'
import { diskPaths } from '../../node/disks/disk-paths.ts'
import type { ServerSettings } from '../settings.ts'
import { type SavedState, stateFileNames } from '../../../server/start/saved-state.ts'

/** Throws USAGE unless this user can make `path` a directory on a mounted filesystem, and write to it. */
export async function checkUsable(what: string, path: string): Promise<void> {
  const problem = await firstWriteProblem(diskPaths, path)
  if (problem !== undefined) throw refusal(`${what} ${path} ${problem}`)
}

/** True if root would leave files that the unit cannot open. It is false for a server that root has always run. */
export function isRootInUnit(dir: string): boolean {
  const uid = process.geteuid?.() === 0 ? serviceUser('/etc') : undefined
  const state = join(dir, 'server.json')
  return Boolean(uid) && existsSync(state) && statSync(state).uid === uid
}

/** Throws USAGE for a volume of MinIO. The other checks would advise changing its owner. */
export function checkNotMinio(dir: string): void {
  if (!existsSync(join(dir, '.minio.sys')) || stateFileNames.some((name) => existsSync(join(dir, name)))) return
  const advice = 'give Holdfast an empty volume, run MinIO on this one, and copy the buckets with "holdfast migrate"'
  throw refusal(`${dir} holds MinIO's data, which Holdfast cannot read and has not changed: ${advice}`)
}

/** Throws USAGE unless the data directory is empty, or holds an interrupted attempt of this kind. */
export function checkUnusedDirectory(state: SavedState, settings: ServerSettings, kind: 'init' | 'archive'): void {
  const { dir } = settings
  checkOnlyOwnEntries(settings, existsSync(dir) ? readdirSync(dir) : [], state.current.unfinished === kind)
}
