/**
 * One extent file as it lies on a disk that can lose power. The simulator and the unit tests' fakes share it.
 *
 * A crash keeps, loses or tears each unsynced sector on its own. A sync covers what was written before it began. A failed
 * sync drops its sectors: reads still see them, as in the page cache, but no later sync writes them.
 */

import { copyBytes, viewOf } from '../../base/bytes.ts'

export const sectorBytes = 4096
const partBytes = 512

/** What a crash does to one unsynced sector. A function tears it: it says of each 512 bytes in turn whether they are lost. */
export type SectorFate = 'kept' | 'lost' | (() => boolean)

interface Dirty {
  /** The durable content. */
  readonly durable: Uint8Array
  /** The content that the running sync will make durable, if the sector was rewritten since. */
  covered: Uint8Array | undefined
  /** A sync failed for it: no later one writes it. */
  dropped: boolean
}

export class StoredExtent {
  /** What reads see. A change from outside to a synced sector is damage on the disk. */
  current: Uint8Array
  readonly dirty = new Map<number, Dirty>()
  /** Sectors freed by hole punching. */
  readonly holes = new Set<number>()
  /** The content of the page cache, if it differs from the disk. */
  cached: Uint8Array | undefined

  constructor(size: number) {
    this.current = new Uint8Array(size)
  }

  get usedBytes(): number {
    return this.current.length - this.holes.size * sectorBytes
  }

  /** Takes whole sectors. */
  write(bytes: Uint8Array, offset: number): void {
    const before = copyBytes(this.current.subarray(offset, offset + bytes.length))
    this.current.set(bytes, offset)
    for (let at = 0; at < bytes.length; at += sectorBytes) {
      const index = (offset + at) / sectorBytes
      const old = viewOf(before, at, sectorBytes)
      const dirty = this.dirty.get(index)
      if (dirty === undefined) this.dirty.set(index, { durable: old, covered: undefined, dropped: false })
      else {
        dirty.covered ??= old
        dirty.dropped = false
      }
    }
  }

  /** Captures the sectors that a sync of these bytes covers, if it starts now. */
  cover(from = 0, to: number = this.current.length): number[] {
    const out: number[] = []
    for (const [index, dirty] of this.dirty) {
      if (dirty.dropped || index * sectorBytes < from || index * sectorBytes >= to) continue
      dirty.covered = undefined
      out.push(index)
    }
    return out
  }

  /** Completes a sync. Writes made since it began remain unsynced. */
  harden(sectors: readonly number[]): void {
    for (const index of sectors) {
      const dirty = this.dirty.get(index)
      if (dirty === undefined) continue
      if (dirty.covered === undefined) this.dirty.delete(index)
      else this.dirty.set(index, { durable: dirty.covered, covered: undefined, dropped: false })
    }
  }

  /** The sync failed. */
  drop(sectors: readonly number[]): void {
    for (const index of sectors) {
      const dirty = this.dirty.get(index)
      if (dirty !== undefined) dirty.dropped = true
    }
  }

  /** Asks for the fate of each unsynced sector, in the order of their first writes. A dropped one is never kept. */
  crash(fateOfNext: () => SectorFate): void {
    for (const [index, { durable, dropped }] of this.dirty) {
      const fate = fateOfNext()
      if (fate === 'kept' && !dropped) continue
      for (let at = 0; at < sectorBytes; at += partBytes) {
        if (typeof fate !== 'string' && !fate()) continue
        this.current.set(durable.subarray(at, at + partBytes), index * sectorBytes + at)
      }
    }
    this.dirty.clear()
  }

  /** Frees whole sectors, durably. */
  punch(offset: number, length: number): void {
    for (const bytes of [this.current, this.cached]) bytes?.fill(0, offset, offset + length)
    for (let at = offset; at < offset + length; at += sectorBytes) {
      this.holes.add(at / sectorBytes)
      this.dirty.delete(at / sectorBytes)
    }
  }

  truncate(size: number): void {
    this.current = this.current.slice(0, size)
    for (const index of this.dirty.keys()) if ((index + 1) * sectorBytes > size) this.dirty.delete(index)
  }

  /** Flips a bit in every version of its sector that a crash can leave. */
  flip(offset: number): void {
    const dirty = this.dirty.get(Math.floor(offset / sectorBytes))
    const flipIn = (bytes: Uint8Array | undefined, at: number): void => {
      if (bytes !== undefined) bytes[at] = (bytes[at] as number) ^ 0x40
    }
    flipIn(this.current, offset)
    for (const sector of [dirty?.durable, dirty?.covered]) flipIn(sector, offset % sectorBytes)
  }
}
