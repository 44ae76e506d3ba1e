/** What import and export share: finding the data between zeros, and the size of a block device. */

import { open } from 'node:fs/promises'
import { encodeName } from '../data/local/names.ts'

/** The usual block size of filesystems, and so the smallest hole. */
const zeroBlock = Buffer.alloc(4096)
const sectorBytes = 512

/** The runs of blocks that are not all zeros, in order. */
export function* dataRuns(bytes: Uint8Array): Generator<readonly [start: number, end: number]> {
  let start: number | undefined
  for (let at = 0; at < bytes.length; at += zeroBlock.length) {
    const length = Math.min(zeroBlock.length, bytes.length - at)
    if (bytes[at] !== 0 || zeroBlock.compare(bytes, at, at + length, 0, length) !== 0) start ??= at
    else if (start !== undefined) {
      yield [start, at]
      start = undefined
    }
  }
  if (start !== undefined) yield [start, bytes.length]
}

/** `stat` reports 0 for a device, and Node has no lseek. So this bisects for the first sector that cannot be read. */
export async function deviceSize(path: string): Promise<number> {
  const handle = await open(encodeName(path), 'r')
  try {
    const sector = Buffer.alloc(sectorBytes)
    const hasSectors = async (count: number): Promise<boolean> =>
      (await handle.read(sector, 0, sectorBytes, (count - 1) * sectorBytes)).bytesRead > 0
    let present = 0
    let absent = 1
    for (; await hasSectors(absent); absent *= 2) present = absent
    while (absent - present > 1) {
      const middle = Math.floor((present + absent) / 2)
      if (await hasSectors(middle)) present = middle
      else absent = middle
    }
    return present * sectorBytes
  } finally {
    await handle.close()
  }
}
