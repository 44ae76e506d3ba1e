/**
 * Flips one byte at a time in a small store on the real drivers, and checks the result.
 *
 * A flip may have no effect, be repaired by the disk, or quarantine and report a chunk.
 * It must never return a wrong byte, silently lose an acknowledged chunk, crash the process, or prevent a
 * repair.
 */

import { existsSync } from 'node:fs'
import { cp, mkdir, open, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isStoreError } from '../../../src/model/errors.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { DiskDeps, DiskOptions } from '../../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { content, get, put } from '../disk/world.ts'
import { realDeps } from '../disk/real-engine.ts'

const KiB = 1024
/** The directory for the stores: an in-memory filesystem if there is one, because fsync is not under test. */
export const corruptionDirectory: string = existsSync('/dev/shm') ? '/dev/shm' : tmpdir()

/** The smallest extents that take the chunks of the store. */
const extentBytes = 160 * KiB
const sectorBytes = 4096

/** Chunks that were acknowledged and are neither deleted nor quarantined: id and size. */
export const kept: ReadonlyMap<number, number> = new Map([
  [1, 100],
  [2, 3000],
  [3, 17_000],
  [4, 20_000],
  [7, 1],
  [8, 500],
  [9, 30_000],
])
const deletedId = 5
const quarantinedId = 6
const newId = 99

export function realOptions(directory: string): DiskOptions {
  return { path: directory, nodeId: 's1', extentBytes, reserveBytes: 0, arenaBytes: 256 * KiB }
}

/** Flips the bits of `mask` in the byte at `offset` of the file. */
export async function flip(path: string, offset: number, mask: number): Promise<void> {
  const file = await open(path, 'r+')
  try {
    const byte = Buffer.alloc(1)
    await file.read(byte, 0, 1, offset)
    byte[0] = (byte[0] ?? 0) ^ mask
    await file.write(byte, 0, 1, offset)
  } finally {
    await file.close()
  }
}

/** Where the payload of a chunk lies. */
export async function extentOf(directory: string, payload: Uint8Array): Promise<{ path: string; offset: number }> {
  for (const name of await readdir(directory)) {
    if (!name.startsWith('extent-')) continue
    const offset = (await readFile(join(directory, name))).indexOf(payload)
    if (offset >= 0) return { path: join(directory, name), offset }
  }
  throw new Error('no extent has the payload')
}

async function fill(disk: DiskEngine, from: number, to: number): Promise<void> {
  for (const [id, size] of kept) if (id >= from && id <= to) await put(disk, id, content(id, size))
}

/**
 * Creates the store in three runs, so that the index has several tables. With `crash`, the last run ends uncleanly and
 * the next start must replay the log. By default the index has the records of the last group, so rot in its header
 * hides no chunk.
 */
export async function makeStore(directory: string, stop: 'clean' | 'crash', indexBufferBytes = 0): Promise<void> {
  const live = `${directory}-live`
  await mkdir(live, { recursive: true })
  let disk = await openDisk(await realDeps(live), realOptions(live))
  await disk.adopt('a'.repeat(32), 's1')
  await fill(disk, 1, 3)
  await put(disk, deletedId, content(deletedId, 18_000))
  await put(disk, quarantinedId, content(quarantinedId, 19_000))
  await disk.close()
  const { path, offset } = await extentOf(live, content(quarantinedId, 19_000))
  await flip(path, offset + 5000, 1)
  disk = await openDisk(await realDeps(live), realOptions(live))
  await disk.verify(quarantinedId)
  await disk.delete([deletedId])
  await fill(disk, 4, 7)
  await disk.close()
  disk = await openDisk(await realDeps(live), { ...realOptions(live), indexBufferBytes })
  await fill(disk, 8, 9)
  if (stop === 'clean') await disk.close()
  await cp(live, directory, { recursive: true })
  if (stop === 'crash') await disk.close()
  await rm(live, { recursive: true, force: true })
}

/** Bytes of one kind are protected in one way. */
export type SpotKind = 'index' | 'identity' | 'header' | 'payload' | 'blank'

/** One byte to flip. */
export interface Spot {
  /** Relative to the store. */
  readonly file: string
  readonly offset: number
  readonly mask: number
  readonly kind: SpotKind
}

const masks = [0x01, 0x80, 0x10] as const

/** Spots of an extent, by sectors: a header up to its last byte that is not zero, payload, or nothing. */
function* extentSpots(bytes: Uint8Array): Generator<{ offset: number; kind: SpotKind }> {
  for (let at = 0; at < bytes.length; at += sectorBytes) {
    const sector = bytes.subarray(at, at + sectorBytes)
    const magic = Buffer.from(sector.subarray(0, 4)).toString('latin1')
    const last = sector.findLastIndex((byte) => byte !== 0)
    const payload = last >= 0 && magic !== 'HFEX' && magic !== 'HFGR'
    const used = payload ? sectorBytes : last < 0 ? 0 : last + 1
    for (let i = 0; i < used; i++) yield { offset: at + i, kind: payload ? 'payload' : 'header' }
    if (used < sectorBytes) yield { offset: at + used, kind: 'blank' }
  }
}

/** All bytes of the store; where a sector of an extent is blank, the first blank byte. */
export async function spotsOf(store: string): Promise<Spot[]> {
  const spots: Spot[] = []
  const entries = await readdir(store, { recursive: true, withFileTypes: true })
  for (const entry of entries.filter((one) => one.isFile())) {
    const path = join(entry.parentPath, entry.name)
    const file = path.slice(store.length + 1)
    const bytes = await readFile(path)
    const add = (offset: number, kind: SpotKind): void => {
      spots.push({ file, offset, mask: masks[offset % masks.length] as number, kind })
    }
    if (file.startsWith('extent')) for (const { offset, kind } of extentSpots(bytes)) add(offset, kind)
    else
      for (let offset = 0; offset < bytes.length; offset++)
        add(offset, file.startsWith('identity') ? 'identity' : 'index')
  }
  return spots
}

/** The outcome of a flip. */
export type Outcome = 'untouched' | 'repaired' | 'reported'

async function readAll(disk: DiskEngine, reported: ReadonlySet<number>): Promise<number[]> {
  const gone: number[] = []
  for (const [id, size] of kept) {
    try {
      const bytes = await get(disk, id)
      if (!Buffer.from(bytes).equals(content(id, size))) throw new Error(`chunk ${id}: a reader got wrong bytes`)
      continue
    } catch (error) {
      if (!isStoreError(error)) throw error
      if (error.code !== 'CORRUPT' && error.code !== 'NOT_FOUND')
        throw new Error(`chunk ${id}: ${error.code} ${error.message}`)
    }
    if (!reported.has(id)) throw new Error(`chunk ${id} is gone and nobody said so`)
    gone.push(id)
  }
  return gone
}

/** Bytes under an id that was deleted or quarantined: none, or the right ones. */
async function checkOthers(disk: DiskEngine): Promise<void> {
  for (const [id, size] of [
    [deletedId, 18_000],
    [quarantinedId, 19_000],
  ] as const) {
    const bytes = await get(disk, id).catch(() => undefined)
    if (bytes !== undefined && !Buffer.from(bytes).equals(content(id, size))) {
      throw new Error(`chunk ${id}: a reader got wrong bytes`)
    }
  }
}

/** Deterministic dependencies for the damaged disk. */
type World = () => Promise<DiskDeps>

async function life(
  world: World,
  reported: Set<number>,
  first: boolean,
): Promise<{ gone: number[]; rebuilt: boolean }> {
  const disk = await openDisk(await world(), realOptions('/disk'))
  try {
    disk.onCorrupt((id) => reported.add(id))
    await readAll(disk, reported)
    for (const id of kept.keys()) await disk.verify(id)
    await checkOthers(disk)
    const gone = await readAll(disk, reported)
    const listed = (await disk.list(0, 1000, 1000)).ids
    const missing = await disk.missing([...kept.keys()])
    for (const id of kept.keys()) {
      if (!gone.includes(id) && (!listed.includes(id) || missing.includes(id))) {
        throw new Error(`chunk ${id} is read and not listed`)
      }
    }
    if (first) {
      for (const id of gone) await put(disk, id, content(id, kept.get(id) ?? 0), { replace: true })
      await put(disk, newId, content(newId, 200))
    }
    return { gone, rebuilt: disk.rebuilt }
  } finally {
    await disk.close()
  }
}

/** Runs the engine twice on a damaged disk, and throws if a guarantee is broken. */
export async function outcomeOf(world: World): Promise<Outcome> {
  const reported = new Set<number>()
  const found = await life(world, reported, true)
  // Repaired and new chunks survive the restart.
  const later = await life(world, new Set(), false)
  if (later.gone.length > 0) throw new Error(`chunks ${later.gone.join(' ')} were repaired and are gone again`)
  reported.delete(quarantinedId)
  if (found.gone.length > 0 || reported.size > 0) return 'reported'
  return found.rebuilt ? 'repaired' : 'untouched'
}

/** Copies the store to `work`, flips one byte there and runs the engine. */
export async function flipAndRun(store: string, work: string, spot: Spot): Promise<Outcome> {
  await rm(work, { recursive: true, force: true })
  await cp(store, work, { recursive: true })
  await flip(join(work, spot.file), spot.offset, spot.mask)
  return outcomeOf(() => realDeps(work))
}

/** Flips each of `spots` in turn. Returns the counts by kind and outcome, and the broken guarantees. */
export async function flipAll(
  spots: readonly Spot[],
  flipOne: (spot: Spot) => Promise<Outcome>,
): Promise<{ readonly counts: ReadonlyMap<string, number>; readonly broken: readonly string[] }> {
  const counts = new Map<string, number>()
  const broken: string[] = []
  for (const spot of spots) {
    let end: string
    try {
      end = await flipOne(spot)
    } catch (error) {
      end = 'broken'
      const what = error instanceof Error ? error.message : String(error)
      broken.push(`${spot.file} byte ${spot.offset} xor ${spot.mask} (${spot.kind}): ${what}`)
    }
    const key = `${spot.kind} ${end}`
    counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  return { counts, broken }
}
