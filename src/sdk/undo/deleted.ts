/** One page of the keys that undo can bring back. */

import type { MetaCaller } from '../meta/calls.ts'
import type { Call } from '../meta/cluster-version.ts'
import { readChanges } from './read.ts'
import type { DeletedEntry, DeletedOptions, DeletedPage, UndoScope } from './restore-types.ts'

/** The page sizes of the search for one entry in a folder. A folder that outlasts them is listed. */
const probeLimits = [8, 1000, 1000]
const probesAtOnce = 16

async function readPage(meta: MetaCaller, scope: UndoScope, options: DeletedOptions, call: Call): Promise<DeletedPage> {
  const { after, limit, delimiter } = options
  const entries: DeletedEntry[] = []
  let decided: string | undefined
  const { next } = await readChanges(
    meta,
    scope,
    { after, limit, delimiter },
    {
      folder: (key) => entries.push({ kind: 'prefix', key }),
      change: (change, history) => {
        const { key, versionId, size, modifiedMs, etag, removedMs, replacedMs } = change.version
        if (key === decided || !history.isNotable(change)) return
        decided = key
        // Versioning has its own list of old versions.
        if (history.isPresent && (history.latest?.etag === etag || removedMs === 0 || replacedMs !== 0)) return
        const kind = history.isPresent ? 'overwritten' : 'deleted'
        entries.push({ kind, key, versionId, size, modifiedMs, changedMs: change.timeMs })
      },
    },
    call,
  )
  return { entries, next }
}

async function hasAny(meta: MetaCaller, scope: UndoScope, call: Call): Promise<boolean> {
  let after: string | undefined
  for (const limit of probeLimits) {
    const { entries, next } = await readPage(meta, scope, { after, limit }, call)
    if (entries.length > 0 || next === undefined) return entries.length > 0
    after = next
  }
  return true
}

export async function listDeleted(
  meta: MetaCaller,
  scope: UndoScope,
  options: DeletedOptions,
  call: Call,
): Promise<DeletedPage> {
  const { entries, next } = await readPage(meta, scope, options, call)
  const empty = new Set<string>()
  const folders = entries.filter(({ kind }) => kind === 'prefix').values()
  const probe = async (): Promise<void> => {
    for (const { key } of folders) if (!(await hasAny(meta, { ...scope, prefix: key }, call))) empty.add(key)
  }
  await Promise.all(Array.from({ length: probesAtOnce }, probe))
  return { entries: entries.filter(({ kind, key }) => kind !== 'prefix' || !empty.has(key)), next }
}
