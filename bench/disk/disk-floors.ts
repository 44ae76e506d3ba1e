/**
 * Disk baselines: what a small Node program achieves with plain files, using the engine's write grouping.
 *
 * `recycled` space is overwritten, as the engine does, because a growing file costs a journal commit per sync. Writes
 * use O_DIRECT if the filesystem supports it.
 */

import { constants } from 'node:fs'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { openExtentFiles } from '../../src/drivers/fs/extents.ts'

/** One measured span of work. */
export interface Work {
  readonly seconds: number
  readonly cpuSeconds: number
}

/** Time and CPU of this process, its thread pool included. */
export async function timed(work: () => Promise<void>): Promise<Work> {
  const cpu = process.cpuUsage()
  const start = performance.now()
  await work()
  const seconds = (performance.now() - start) / 1000
  const { user, system } = process.cpuUsage(cpu)
  return { seconds, cpuSeconds: (user + system) / 1e6 }
}

/** A fully written file that `append` overwrites from the beginning. */
export class BareFile {
  readonly #file: FileHandle
  readonly #path: string
  readonly #size: number
  #at = 0

  private constructor(file: FileHandle, path: string, size: number) {
    this.#file = file
    this.#path = path
    this.#size = size
  }

  /** `filler` is aligned memory; the file is `size` bytes, all of them written. */
  static async make(directory: string, name: string, size: number, filler: Uint8Array, direct: boolean) {
    const path = join(directory, name)
    const file = await open(path, constants.O_RDWR | constants.O_CREAT | (direct ? constants.O_DIRECT : 0))
    const whole = Math.floor(size / filler.length) * filler.length
    for (let at = 0; at < whole; at += filler.length) await file.write(filler, 0, filler.length, at)
    await file.sync()
    return new BareFile(file, path, whole)
  }

  /** Writes the pieces one after another in one go, then fdatasync. */
  async append(pieces: readonly Uint8Array[]): Promise<void> {
    const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0)
    if (this.#at + bytes > this.#size) this.#at = 0
    if (pieces.length === 1) await this.#file.write(pieces[0] as Uint8Array, 0, bytes, this.#at)
    else await this.#file.writev([...pieces], this.#at)
    this.#at += bytes
    await this.#file.datasync()
  }

  async close(): Promise<void> {
    await this.#file.close()
    await rm(this.#path, { force: true })
  }
}

/**
 * Reads `length` bytes at each of `places`, with `width` readers that each reuse one buffer. Passes the data to `look`.
 */
export async function bareReads(
  places: readonly { readonly path: string; readonly at: number }[],
  length: number,
  width: number,
  look?: (bytes: Uint8Array) => void,
): Promise<Work> {
  const files = new Map<string, FileHandle>()
  for (const { path } of places) if (!files.has(path)) files.set(path, await open(path, 'r'))
  try {
    let next = 0
    const lane = async (): Promise<void> => {
      const into = Buffer.allocUnsafeSlow(length)
      while (next < places.length) {
        const { path, at } = places[next++] as (typeof places)[number]
        await files.get(path)?.read(into, 0, length, at)
        look?.(into)
      }
    }
    return await timed(async () => {
      await Promise.all(Array.from({ length: width }, lane))
    })
  } finally {
    for (const file of files.values()) await file.close()
  }
}

/**
 * Plain copies within one disk. Each of `lanes` workers reads blocks of `blockBytes` from its own file, bypassing the
 * page cache, and writes and syncs them to another. `fresh` is MB/s into preallocated files, and `recycled` is MB/s
 * when overwriting them.
 */
export async function bareCopies(directory: string, bytes: number, blockBytes: number, lanes: number) {
  const files = await openExtentFiles(directory)
  const blocks = Math.floor(bytes / lanes / blockBytes)
  const pairs = await Promise.all(
    Array.from({ length: lanes }, async (_, i) => {
      const from = await files.create(2 * i + 1, blocks * blockBytes)
      const into = files.arena(blockBytes).fill(i + 1)
      for (let block = 0; block < blocks; block++) await from.write(into, block * blockBytes)
      await from.sync()
      return { from, to: await files.create(2 * i + 2, blocks * blockBytes), into }
    }),
  )
  const copy = async ({ from, to, into }: (typeof pairs)[number]): Promise<void> => {
    for (let at = 0; at < blocks * blockBytes; at += blockBytes) {
      await (from.readDirect?.(into, at) ?? from.read(into, at))
      await to.write(into, at)
      await to.sync()
    }
  }
  const rate = async (): Promise<number> => {
    const { seconds } = await timed(async () => void (await Promise.all(pairs.map(copy))))
    return (lanes * blocks * blockBytes) / 1e6 / seconds
  }
  try {
    return { fresh: await rate(), recycled: await rate() }
  } finally {
    for (const { from, to } of pairs) for (const file of [from, to]) await file.close()
    for (const number of await files.list()) await files.remove(number)
  }
}
