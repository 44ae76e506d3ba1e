/**
 * Injects corruption by flipping bits in live extent files. All locations are found first and then damaged together.
 * They are found by content, so only the drill's own data can be hit.
 */

import { type FileHandle, open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isMissingFile } from '../../config/small-file.ts'
import { extentNumberOf } from '../../drivers/fs/extent-names.ts'
import type { Damage } from '../../ports/fault-injector.ts'

const windowBytes = 4 * 1024 * 1024

interface Place {
  readonly path: string
  readonly offset: number
  readonly piece: Uint8Array
}

/** Undefined if the node has recycled the extent, which renames or removes its file. */
function openExtent(path: string, flags: 'r' | 'r+'): Promise<FileHandle | undefined> {
  return open(path, flags).catch((error: unknown) => {
    if (isMissingFile(error)) return undefined
    throw error
  })
}

async function find(path: string, pieces: readonly Uint8Array[]): Promise<Place[]> {
  const overlap = Math.max(...pieces.map((piece) => piece.length))
  const places: Place[] = []
  const window = Buffer.alloc(windowBytes + overlap)
  const file = await openExtent(path, 'r')
  if (file === undefined) return []
  try {
    const { size } = await file.stat()
    for (let at = 0; at < size; at += windowBytes) {
      const { bytesRead } = await file.read(window, 0, window.length, at)
      for (const piece of pieces) {
        const found = window.subarray(0, bytesRead).indexOf(piece)
        // A match that starts in the overlap is found again in the next window.
        if (found >= 0 && found < windowBytes) places.push({ path, offset: at + found, piece })
      }
    }
  } finally {
    await file.close()
  }
  return places
}

/** Flips a bit of each piece that is found in the extent files of `directories`. */
export async function flipPieces(directories: readonly string[], pieces: readonly Uint8Array[]): Promise<Damage> {
  if (pieces.length === 0) return { count: 0, atMs: Date.now() }
  const places: Place[] = []
  for (const directory of directories) {
    const names = (await readdir(directory)).filter((name) => extentNumberOf(name) !== undefined)
    for (const name of names) places.push(...(await find(join(directory, name), pieces)))
  }
  const atMs = Date.now()
  let count = 0
  for (const place of places) if (await flip(place)) count++
  return { count, atMs }
}

/** False if the content has changed: the search can take minutes, and extents are reused. */
async function flip({ path, offset, piece }: Place): Promise<boolean> {
  const file = await openExtent(path, 'r+')
  if (file === undefined) return false
  try {
    const { buffer } = await file.read(Buffer.alloc(piece.length), 0, piece.length, offset)
    if (!buffer.equals(piece)) return false
    await file.write(Uint8Array.of((piece[0] ?? 0) ^ 1), 0, 1, offset)
    return true
  } finally {
    await file.close()
  }
}
