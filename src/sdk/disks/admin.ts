/** Implements `store.admin.disks`. */

import type { DiskAction } from '../../model/disks/changes.ts'
import type { Env } from '../../ports/env.ts'
import type { StatusNode } from '../api/admin-types.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import { nodeOf } from '../entries.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { findDisk, findPlace, listDisks, noSuchDisk } from './list.ts'
import type { DiskDirected, DisksAdmin, ReplaceDiskOptions } from './types.ts'

/** Covers the restart of a storage node. A scan of the disk's chunks extends it. */
const attemptMs = 180_000

export function createDisksAdmin({ clock }: Env, meta: MetaCaller): DisksAdmin {
  const readNodes = async (signal: AbortSignal): Promise<StatusNode[]> =>
    (await meta.call('status', {}, { signal })).nodes.map(nodeOf)
  const direct =
    (action: DiskAction) =>
    (given: string | number, options: ReplaceDiskOptions = {}): Promise<DiskDirected> =>
      within(clock, options, `${action} a disk`, async (signal) => {
        const { force = false, sharedFilesystem = false, newPath } = options
        const name = typeof given === 'number' ? String(given) : given
        checkText(name, 'the name of the disk')
        if (newPath !== undefined) checkText(newPath, 'the new path')
        const nodes = await readNodes(signal)
        // A new machine may have the name and the paths of a removed one.
        const inUse = nodes.filter(({ mode }) => mode !== 'decommissioned')
        // The request carries the number, so that a repeated one cannot hit the successor at the same path.
        const before = action === 'add' ? null : (findDisk(listDisks(inUse), name) ?? findDisk(listDisks(nodes), name))
        if (before === undefined) throw noSuchDisk(name)
        const { node, path } = before ?? findPlace(nodes, name)
        const request = {
          action,
          node,
          path,
          disk: before?.number ?? 0,
          newPath: newPath ?? '',
          force,
          sharedFilesystem,
        }
        const { disk, draining, lostChunks, dataDirectory } = await meta.call('directDisk', request, {
          signal,
          attemptMs,
        })
        const now = disk === 0 ? [] : listDisks(await readNodes(signal))
        return { before, disk: now.find(({ number }) => number === disk) ?? null, draining, lostChunks, dataDirectory }
      })
  return {
    list: (options = {}) => within(clock, options, 'list disks', async (signal) => listDisks(await readNodes(signal))),
    add: direct('add'),
    replace: direct('replace'),
    remove: direct('remove'),
    activate: direct('activate'),
  }
}
