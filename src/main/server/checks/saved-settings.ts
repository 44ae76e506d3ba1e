/** Finds the settings of a machine that has joined, also if its data directory is damaged or older than its disks. */

import type { ConfigValues } from '../../../config/values.ts'
import { currentDisks } from '../../../server/disks/disk-list.ts'
import type { Owner } from '../../../server/start/assign-disks.ts'
import type { DisksEnv } from '../../../server/start/inspect-disks.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { isSameList, recallState } from '../../../server/start/state-on-disks.ts'
import { type ClusterFile, readClusterFile } from '../../local/cluster-file.ts'
import { type ServerSettings, serverSettings } from '../settings.ts'

/** The file is not synced, so a power failure can damage it. It is written again. */
export function lastClusterFile(dir: string): ClusterFile | undefined {
  try {
    return readClusterFile(dir)
  } catch {
    return undefined
  }
}

/** The storage node of each disk of the last run, by its path. */
export function disksOfLastRun(dir: string): Record<string, string> {
  const nodes = lastClusterFile(dir)?.storage ?? []
  return Object.fromEntries(nodes.flatMap(({ id, disks }) => disks.map((path) => [path, id])))
}

async function recallOptions(
  env: DisksEnv,
  values: ConfigValues,
  state: SavedState,
  owner: Owner,
  hasToken: boolean,
): Promise<ServerSettings> {
  const { dir, disks } = serverSettings(values, state.current.options, hasToken)
  const paths = state.exists ? disks : [...disks, ...Object.keys(disksOfLastRun(dir))]
  await recallState(env, state, owner, { dir, paths })
  const { options, outdatedDisks } = state.current
  const { disk: given, ...places } = values.places
  if (isSameList(disks, outdatedDisks)) return serverSettings({ ...values, places }, options, hasToken)
  if (given !== undefined && outdatedDisks !== undefined) state.assume({ outdatedDisks: undefined })
  return serverSettings(values, options, hasToken)
}

export async function recallSettings(
  env: DisksEnv,
  values: ConfigValues,
  state: SavedState,
  owner: Owner & { readonly name: string },
  hasToken: boolean,
): Promise<ServerSettings> {
  const settings = await recallOptions(env, values, state, owner, hasToken)
  const disks = currentDisks(state, owner.name, settings.disks, values.places['disk'] !== undefined)
  if (isSameList(disks, settings.disks)) return settings
  return { ...settings, disks, saved: disks.length === 0 ? settings.saved : { ...settings.saved, disk: disks } }
}
