/**
 * Keeps the changes of `holdfast disk` across restarts. A unit or a container goes on giving the old `--disk` list, which
 * would leave an added disk out, and make the bare mount point of a removed one into a new disk.
 */

import { diskCommand } from '../../model/disks/name.ts'
import type { SavedState } from '../start/saved-state.ts'

/** The disks of this start. `isGiven`: `listed` comes from the command and not from the saved options. */
export function currentDisks(
  state: SavedState,
  machine: string,
  listed: readonly string[],
  isGiven: boolean,
): string[] {
  const { disks, addedDisks = [], removedDisks = {} } = state.current
  const removed = listed.filter((path) => path in removedDisks && !(path in disks))
  const added = addedDisks.filter((path) => !listed.includes(path))
  // Once --disk has named a disk, leaving it out is deliberate.
  if (isGiven && added.length < addedDisks.length) state.assume({ addedDisks: added })
  for (const path of isGiven ? removed : []) {
    const add = diskCommand('add', { machine, path })
    state.warnings.push(`the disk ${path} was removed and is not used: take it out of --disk, or run ${add}`)
  }
  return [...listed.filter((path) => !removed.includes(path)), ...added]
}

/** A node whose last disk was removed or left out keeps running, so that it is not reported as down and can be given a disk. */
export function withEmptyNodes(
  nodes: ReadonlyMap<string, readonly string[]>,
  storageIds: readonly string[],
): Map<string, readonly string[]> {
  return new Map(storageIds.map((id) => [id, nodes.get(id) ?? []]))
}
