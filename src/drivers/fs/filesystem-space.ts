/**
 * The size and free space of a filesystem, in bytes. Every caller of statfs(2) goes through here.
 *
 * Linux counts blocks in units of `frsize`. `bsize` is only the preferred transfer size, which is 256 times larger on virtiofs.
 * Where Node's `statfs` has no `frsize`, `stat -f` is asked for it once for each filesystem. Without that tool, and on other
 * systems, the unit is `bsize`.
 */

import { stat, statfs } from 'node:fs/promises'
import { runTool } from '../system/spawner.ts'

export interface FilesystemSpace {
  /** Bytes that an unprivileged process can still write. */
  readonly free: number
  /** Used plus free bytes. As in the percentage of `df`, the blocks reserved for root count as neither. */
  readonly total: number
}

/** The fields of statfs(2) that are used here. */
export interface BlockCounts {
  readonly bsize: number
  readonly frsize?: number
  readonly blocks: number
  readonly bfree: number
  readonly bavail: number
}

/** By device and `bsize`: a later mount may reuse a device number. */
const units = new Map<string, Promise<number>>()

async function unitOf(directory: string, bsize: number): Promise<number> {
  if (process.platform !== 'linux') return bsize
  const key = `${(await stat(directory)).dev} ${bsize}`
  const ask = async (): Promise<number> => {
    const { exitCode, output } = await runTool('stat', ['-f', '-c', '%S', '--', directory])
    const frsize = /^[1-9]\d*$/m.exec(output)?.[0]
    if (exitCode === 0 && frsize !== undefined) return Number(frsize)
    // A tool that could not start may start next time, unless it is not installed.
    if (exitCode === undefined && !output.includes('ENOENT')) units.delete(key)
    return bsize
  }
  const unit = units.get(key) ?? ask()
  units.set(key, unit)
  return await unit
}

/** The space of the filesystem that holds `directory`. Throws the system's error. */
export async function filesystemSpace(
  directory: string,
  readCounts: (path: string) => Promise<BlockCounts> = statfs,
): Promise<FilesystemSpace> {
  const { bsize, frsize = 0, blocks, bfree, bavail } = await readCounts(directory)
  const unit = frsize > 0 ? frsize : await unitOf(directory, bsize)
  return { free: unit * bavail, total: unit * (blocks - bfree + bavail) }
}
