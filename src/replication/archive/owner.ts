/**
 * One cluster writes to a prefix, because each would prune the other's files. Not every store has conditional writes, so
 * each cluster writes its own files. The highest takeover wins, and without one the oldest owner file. Reading them needs
 * no master key.
 */

import { utf8 } from '../../base/bytes.ts'
import { folders, pointIdOf } from '../../core/archive/names.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import type { Store } from '../../sdk/api/types.ts'

const note = 'This prefix holds a Holdfast archive. Restore it with `holdfast server --restore --from URL`.\n'

/** A restore of the metadata keeps the cluster's id, and raises its incarnation. */
export interface Writer {
  readonly clusterId: string
  readonly incarnation: number
}

interface Ownership {
  readonly owner: string | undefined
  /** The owner's incarnation at the last takeover, or 0. Its earlier ones are replaced. */
  readonly incarnation: number
  /** The number of the last takeover, or 0. */
  readonly takeover: number
  /** The clusters that have an owner file. */
  readonly claimants: readonly string[]
}

export async function writerOf({ admin }: Store, signal: AbortSignal): Promise<Writer> {
  const [{ clusterId }, { incarnation }] = await Promise.all([
    admin.status({ signal }),
    admin.deletes.status({ signal }),
  ])
  return { clusterId, incarnation }
}

export function ownerFileName(clusterId: string): string {
  return `owners/${clusterId}.owner`
}

async function readOwnership(files: ArchiveFiles): Promise<Ownership> {
  let oldest: { id: string; storedMs: number } | undefined
  let last: { id: string; number: number; incarnation: number } | undefined
  const claimants: string[] = []
  for await (const { name, storedMs } of files.list('owners/')) {
    const [, id, number, incarnation] =
      /^owners\/([\w-]{1,64})\.(?:owner|(\d{1,9})\.(\d{1,15})\.takeover)$/.exec(name) ?? []
    if (id === undefined) continue
    if (number === undefined) {
      claimants.push(id)
      if (storedMs < (oldest?.storedMs ?? Infinity)) oldest = { id, storedMs }
    } else if (Number(number) > (last?.number ?? 0))
      last = { id, number: Number(number), incarnation: Number(incarnation) }
  }
  return { owner: (last ?? oldest)?.id, incarnation: last?.incarnation ?? 0, takeover: last?.number ?? 0, claimants }
}

function refuseOther({ owner, incarnation, takeover }: Ownership, writer: Writer): void {
  if (owner === undefined || (owner === writer.clusterId && incarnation <= writer.incarnation)) return
  throw new StoreError(
    'WRONG_CLUSTER',
    takeover === 0
      ? `this prefix holds the archive of another cluster (${owner}): choose another prefix or directory, or run "holdfast takeover" if this cluster replaces that one`
      : `another cluster (${owner}) has taken over this archive after a restore, and only that one writes to it: stop this cluster if it was replaced, or else choose another prefix`,
  )
}

/** Resolves to false if the prefix has no owner. Rejects with WRONG_CLUSTER if it has another. */
export async function checkOwner(files: ArchiveFiles, writer: Writer): Promise<boolean> {
  const found = await readOwnership(files)
  refuseOther(found, writer)
  return found.owner !== undefined
}

/** Resolves to true if another cluster owns the prefix. */
async function isForeign(files: ArchiveFiles, writer: Writer): Promise<boolean> {
  try {
    await checkOwner(files, writer)
    return false
  } catch (error) {
    if (asStoreError(error, 'read the owner').code !== 'WRONG_CLUSTER') throw error
    return true
  }
}

/** What shows whether another cluster still uses the archive. */
export async function signsOfUse(
  files: ArchiveFiles,
  writer: Writer,
): Promise<{ readonly isForeign: boolean; readonly newestPointMs: number }> {
  // The earlier of its two copies dates a point.
  const storedMsOf = new Map<string, number>()
  for await (const { name, storedMs } of files.list(folders.points)) {
    const id = pointIdOf(name)
    if (id !== undefined) storedMsOf.set(id, Math.min(storedMs, storedMsOf.get(id) ?? Infinity))
  }
  const newestPointMs = [...storedMsOf.values()].reduce((most, storedMs) => Math.max(most, storedMs), 0)
  return { isForeign: await isForeign(files, writer), newestPointMs }
}

async function writeOwnerFile(files: ArchiveFiles, name: string, writer: Writer): Promise<Ownership> {
  await files.put(name, [utf8(note)], 0)
  const found = await readOwnership(files)
  refuseOther(found, writer)
  if (found.owner !== undefined) return found
  throw new StoreError('UNAVAILABLE', "the archive's store does not list a file that it has accepted")
}

/**
 * Release 0.5.0 knows only the oldest owner file, and claims a prefix without one. So the new owner's file comes first.
 * Resolves to false if a lock keeps a former owner's file.
 */
async function replaceOwnerFiles(files: ArchiveFiles, { claimants }: Ownership, clusterId: string): Promise<boolean> {
  if (!claimants.includes(clusterId)) await files.put(ownerFileName(clusterId), [utf8(note)], 0)
  let isAlone = true
  for (const id of claimants) if (id !== clusterId && !(await files.remove(ownerFileName(id)))) isAlone = false
  return isAlone
}

/**
 * Call it before each run that writes or removes files. The returned function rejects if another cluster has owned the
 * prefix since then.
 */
export async function claimArchive(files: ArchiveFiles, writer: Writer): Promise<() => Promise<void>> {
  const found = await readOwnership(files)
  refuseOther(found, writer)
  if (found.owner === undefined) await writeOwnerFile(files, ownerFileName(writer.clusterId), writer)
  else if (found.takeover > 0) await replaceOwnerFiles(files, found, writer.clusterId)
  return async () => {
    const now = await readOwnership(files)
    refuseOther(now, writer)
    if (now.takeover !== found.takeover)
      throw new StoreError('FENCED', 'the archive had another owner during this task')
  }
}

/** Makes the cluster the owner. Resolves to false if a former owner with release 0.5.0 cannot notice that yet. */
export async function takeOverPrefix(files: ArchiveFiles, writer: Writer): Promise<boolean> {
  const before = await readOwnership(files)
  const { clusterId, incarnation } = writer
  const name = `owners/${clusterId}.${before.takeover + 1}.${incarnation}.takeover`
  const isDone = before.owner === clusterId && before.incarnation === incarnation
  return replaceOwnerFiles(files, isDone ? before : await writeOwnerFile(files, name, writer), clusterId)
}
