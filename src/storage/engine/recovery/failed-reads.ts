/**
 * Tracks log reads that fail while a disk opens.
 *
 * A disk with bad sectors must open, so replay treats them as damage, or as the end of the log, which is overwritten.
 * But a read error may be transient (a cable, a multipath failover) and hide acknowledged data. So each failed read is
 * retried before anything depends on it, and a success restarts the opening (engine/open.ts).
 */

import type { Clock } from '../../../ports/clock.ts'
import type { ExtentFile } from '../../../ports/extents.ts'
import type { ExtentTable, HeldExtent } from '../log/extent-table.ts'
import { isUnreadable, TransientReadError } from './read-errors.ts'

/** Nearly all transient errors end within this time. A bad sector delays opening by as much. */
const againMs = 3000
/** Limit on retried reads: with more the disk is dying, and each may take seconds. */
const placesMax = 256

interface Place {
  readonly extent: number
  readonly offset: number
  readonly length: number
}

export class FailedReads {
  readonly #places = new Map<string, Place>()

  get any(): boolean {
    return this.#places.size > 0
  }

  /** Wraps the extent so that its failed reads are recorded. */
  follow(held: HeldExtent): HeldExtent {
    const { file, sequence: extent } = held
    const read: ExtentFile['read'] = async (into, offset, spot) => {
      const key = `${extent}:${offset}`
      try {
        const bytes = await file.read(into, offset, spot)
        // A shorter read succeeded, so the error was only in the readahead.
        if (into.length < (this.#places.get(key)?.length ?? 0)) this.#places.delete(key)
        return bytes
      } catch (error) {
        const isNoted = isUnreadable(error) && this.#places.size < placesMax
        if (isNoted) this.#places.set(key, { extent, offset, length: into.length })
        throw error
      }
    }
    const { number, size } = file
    const followed: ExtentFile = {
      number,
      size,
      read,
      write: (bytes, offset) => file.write(bytes, offset),
      sync: () => file.sync(),
      close: () => file.close(),
    }
    return { ...held, file: followed }
  }

  /** Waits, then throws TransientReadError if a failed read now succeeds. */
  async retry(table: ExtentTable, clock: Clock): Promise<void> {
    if (this.any) await new Promise<void>((resolve) => clock.after(againMs, resolve))
    for (const { extent, offset, length } of this.#places.values()) {
      const held = await table.hold(extent)
      try {
        await held?.file.read(new Uint8Array(length), offset)
      } catch (error) {
        if (isUnreadable(error)) continue
        throw error
      } finally {
        held?.release()
      }
      throw new TransientReadError(`extent ${extent} has intermittent read errors at offset ${offset}`)
    }
  }
}
