/** Counts the flushes of the block device for small puts, one at a time, on a new disk. Nothing else may use the device. */

import { readFileSync, statSync } from 'node:fs'
import { openBenchDisk, putChunk } from './engine.ts'

const puts = 2000
/** The position of "flush I/Os" in the kernel's statistics of a block device. */
const flushField = 15

function flushesOf(directory: string): number {
  const { dev } = statSync(directory)
  const [major, minor] = [(dev >> 8) & 0xfff, (dev & 0xff) | ((dev >> 12) & 0xfff00)]
  return Number(readFileSync(`/sys/dev/block/${major}:${minor}/stat`, 'utf8').trim().split(/\s+/)[flushField])
}

export async function flushesForEachPut(directory: string): Promise<number> {
  const { disk } = await openBenchDisk(directory, { extentBytes: 128 << 20, reserveBytes: 64 << 20 })
  try {
    const before = flushesOf(directory)
    for (let id = 1; id <= puts; id++) await putChunk(disk, id, new Uint8Array(4096).fill(id))
    return (flushesOf(directory) - before) / puts
  } finally {
    await disk.close()
  }
}
