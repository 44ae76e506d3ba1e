/** The file operations of the child. Names are relative to its working directory, which no later mount can replace. */

import { constants } from 'node:fs'
import { chown, type FileHandle, lstat, mkdir, open, opendir, realpath, rename, stat, unlink } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { DirectoryEntry, PathLocation } from '../../../ports/archive/directory.ts'
import type { ByteRange } from '../../../ports/archive/files.ts'
import { mediumOf } from '../../drives/block-devices.ts'

const sectorBytes = 4096
const entriesMax = 500_000
const statsAtOnce = 64

/** For `catch`: these codes give undefined. */
function ignoring(...codes: string[]): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (codes.includes(error.code ?? '')) return undefined
    throw error
  }
}

const ifMissing = ignoring('ENOENT')

async function withFile<T>(name: string, flags: number | string, use: (file: FileHandle) => Promise<T>): Promise<T> {
  const file = await open(name, flags)
  try {
    return await use(file)
  } finally {
    // NFS reports some failed writes only here.
    await file.close()
  }
}

/** Some network filesystems cannot sync a folder. */
function syncFolder(folder: string): Promise<void> {
  return withFile(folder, 'r', (file) => file.sync().catch(ignoring('EINVAL', 'ENOTSUP', 'ENOSYS')))
}

async function makeFolder(folder: string): Promise<void> {
  if (await stat(folder).catch(ifMissing)) return
  const parent = dirname(folder)
  await makeFolder(parent)
  await mkdir(folder).catch(ignoring('EEXIST'))
  // A folder that a restore makes as root must stay writable for the archiver.
  if (process.geteuid?.() === 0)
    await stat(parent)
      .then(({ uid, gid }) => chown(folder, uid, gid))
      .catch(() => undefined)
  await syncFolder(parent)
}

/** `allocate` returns page-aligned memory. */
export function readRange(
  name: string,
  { offset, length }: ByteRange,
  isUncached: boolean,
  allocate: (bytes: number) => Uint8Array,
): Promise<Uint8Array | undefined> {
  const read = async (file: FileHandle): Promise<Uint8Array> => {
    const start = offset - (offset % sectorBytes)
    const wanted = Math.min((await file.stat()).size, offset + length) - start
    const memory = allocate(Math.max(0, Math.ceil(wanted / sectorBytes) * sectorBytes))
    let filled = 0
    while (filled < wanted) {
      const { bytesRead } = await file.read(memory, filled, memory.length - filled, start + filled)
      if (bytesRead === 0) break
      filled += bytesRead
    }
    return memory.subarray(offset - start, Math.max(0, Math.min(filled, wanted)))
  }
  const cached = (): Promise<Uint8Array> => withFile(name, constants.O_RDONLY, read)
  const uncached = async (): Promise<Uint8Array> =>
    (await withFile(name, constants.O_RDONLY | constants.O_DIRECT, read).catch(ignoring('EINVAL'))) ?? cached()
  return (isUncached ? uncached() : cached()).catch(ifMissing)
}

export async function writeSynced(name: string, body: Uint8Array): Promise<number> {
  await makeFolder(dirname(name))
  await withFile(name, 'wx', async (file) => {
    for (let at = 0; at < body.length;) at += (await file.write(body, at)).bytesWritten
    await file.sync()
  })
  return Math.floor((await stat(name)).mtimeMs)
}

/** The old folder is synced too, because after a power failure FAT could show the file under both names. */
export async function renameSynced(from: string, to: string): Promise<void> {
  await makeFolder(dirname(to))
  await rename(from, to)
  await Promise.all([to, from].map((name) => syncFolder(dirname(name))))
}

export async function removeFile(name: string): Promise<boolean> {
  return (await unlink(name).then(() => true, ifMissing)) ?? false
}

export async function entriesOf(folder: string): Promise<DirectoryEntry[]> {
  const names: string[] = []
  for await (const { name } of (await opendir(folder || '.', { bufferSize: 1024 }).catch(ifMissing)) ?? []) {
    if (names.push(name) > entriesMax) throw new Error(`${folder} has more than ${entriesMax} files`)
  }
  const describe = async (name: string): Promise<DirectoryEntry[]> => {
    const found = await lstat(folder + name).catch(ifMissing)
    if (found === undefined) return []
    return [{ name, isFolder: found.isDirectory(), bytes: found.size, modifiedMs: Math.floor(found.mtimeMs) }]
  }
  const entries: DirectoryEntry[] = []
  while (names.length > 0) entries.push(...(await Promise.all(names.splice(-statsAtOnce).map(describe))).flat())
  return entries
}

/** A failed data disk must not keep an operator from adding an archive. */
export function locate(path: string): Promise<PathLocation | undefined> {
  return Promise.all([realpath(path), stat(path, { bigint: true })]).then(
    async ([real, { dev }]) => ({ path: real, filesystem: String(dev), medium: await mediumOf('/', real) }),
    () => undefined,
  )
}
