/** Tells the directory of an archive from an empty mount point, and from another disk at the same path. */

import { utf8 } from '../../../base/bytes.ts'
import { copiesOf, folders, markerName } from '../../../core/archive/names.ts'
import type { DirectoryPlace } from '../../../model/archive/place.ts'
import { asStoreError, isStoreError, StoreError } from '../../../model/errors.ts'
import type { Directories, Directory } from '../../../ports/archive/directory.ts'
import type { ArchiveFiles } from '../../../ports/archive/files.ts'
import { throwIfAborted } from '../../../sdk/call/scope.ts'

const markerRange = { offset: 0, length: 128 }
const note = 'Do not delete this file. Restore the archive with `holdfast server --restore --from DIR`.'

export function markerOf(id: string): Uint8Array {
  return utf8(`holdfast-archive ${id}\n${note}\n`)
}

function idIn(marker: Uint8Array | string | undefined): string | undefined {
  const text = typeof marker === 'string' ? marker : new TextDecoder().decode(marker)
  return /^holdfast-archive ([\da-f]{32})\r?\n/.exec(text)?.[1]
}

/** Undefined without an intact marker. A bucket has one if it is a copy of a directory. */
export function markerIdOf(files: ArchiveFiles): Promise<string | undefined> {
  return files.get(markerName, markerRange).then(idIn, (error: unknown) => {
    if (isStoreError(error) && (error.code === 'NOT_FOUND' || error.code === 'CORRUPT')) return undefined
    throw error
  })
}

/** Callers take NOT_FOUND and CORRUPT as facts about one file, so an absence has neither code. */
export function absence(message: string): StoreError {
  return new StoreError('UNAVAILABLE', message, { details: { reason: 'directory-absent' } })
}

/** `read` gives the start of a file, or undefined if it is missing. */
async function requireKnown(
  { path, id, knownFile }: DirectoryPlace,
  read: (name: string) => Promise<Uint8Array | string | undefined>,
): Promise<void> {
  let cause = `${path} does not have the archive's file ${knownFile ?? markerName}: mount its disk or share`
  for (const name of knownFile === undefined ? [markerName] : copiesOf(knownFile)) {
    const start = await read(name).catch((error: unknown) => {
      const { code, message } = asStoreError(error, 'read the directory')
      if (code === 'CANCELLED') throw error
      if (code !== 'NOT_FOUND') cause = message
    })
    if (start === undefined) continue
    if (knownFile !== undefined || (id !== undefined && idIn(start) === id)) return
    cause = idIn(start) ? `${path} holds another archive` : `the file ${markerName} in ${path} is damaged`
  }
  throw absence(cause)
}

/** It reads the medium, because the page cache still has the file after a disk was pulled. */
export function requireMarker(directory: Directory, place: DirectoryPlace): Promise<void> {
  return requireKnown(place, (name) => directory.read(name, markerRange, true))
}

/** Resolves to why this machine does not see the archive, or to undefined if it does. */
export function absenceOf(directories: Directories, place: DirectoryPlace): Promise<string | undefined> {
  return requireKnown(place, (name) => directories.peek(place.path, name)).then(
    () => undefined,
    (error: unknown) => asStoreError(error, 'read the directory').message,
  )
}

/** As `absenceOf`, but it also notices a disk that was pulled while it was mounted. It wakes a disk that sleeps. */
export async function absenceOnMedium(
  directories: Directories,
  place: DirectoryPlace,
  signal: AbortSignal,
): Promise<string | undefined> {
  let directory: Directory | undefined
  try {
    await requireMarker((directory = await directories.open(place.path, signal)), place)
    return undefined
  } catch (error) {
    throwIfAborted(signal)
    return asStoreError(error, 'read the directory').message
  } finally {
    directory?.close()
  }
}

/** Finds what identifies the archive in a directory. Undefined if it holds none. */
export async function identify(directory: Directory, path: string): Promise<DirectoryPlace | undefined> {
  const marker = await directory.read(markerName, markerRange, true).catch((error: unknown) => {
    if (asStoreError(error, 'read the directory').code === 'CORRUPT') return undefined
    throw error
  })
  const id = idIn(marker)
  if (id !== undefined) return { path, id }
  // An owner file comes first, because pruning removes points.
  for (const folder of ['owners/', folders.points]) {
    const file = (await directory.entries(folder)).find(({ name }) => /^[\w-]+\.(owner|point(\.copy)?)$/.test(name))
    if (file !== undefined) return { path, knownFile: folder + file.name }
  }
  return undefined
}

export function noArchiveIn(path: string): StoreError {
  return new StoreError('NOT_FOUND', `${path} holds no archive: check the path, and that its disk or share is mounted`)
}
