/**
 * One cluster writes to a prefix, because each would prune the other's files. Not every store has conditional writes, so
 * each cluster writes its own owner file, and the oldest wins. Reading it needs no master key.
 */

import { utf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'

const note = 'This prefix holds a Holdfast archive. Restore it with `holdfast server --restore --from URL`.\n'

export function ownerFileName(clusterId: string): string {
  return `owners/${clusterId}.owner`
}

/** Resolves to false if the prefix has no owner. Rejects with WRONG_CLUSTER if it has another. */
export async function checkOwner(files: ArchiveFiles, clusterId: string): Promise<boolean> {
  let owner: { id: string; storedMs: number } | undefined
  for await (const { name, storedMs } of files.list('owners/')) {
    const id = /^owners\/([\w-]{1,64})\.owner$/.exec(name)?.[1]
    if (id !== undefined && storedMs < (owner?.storedMs ?? Infinity)) owner = { id, storedMs }
  }
  if (owner === undefined) return false
  if (owner.id === clusterId) return true
  throw new StoreError(
    'WRONG_CLUSTER',
    `this prefix holds the archive of another cluster (${owner.id}): choose another prefix`,
  )
}

/** Call it before each run that writes or removes files. */
export async function claimArchive(files: ArchiveFiles, clusterId: string): Promise<void> {
  if (await checkOwner(files, clusterId)) return
  await files.put(ownerFileName(clusterId), [utf8(note)], 0)
  if (!(await checkOwner(files, clusterId))) {
    throw new StoreError('UNAVAILABLE', "the archive's store does not list a file that it has accepted")
  }
}
