/**
 * Reads of the log that fail while a disk opens.
 *
 * A disk with some sectors that cannot be read has to start: replay takes them for damage, or for the end of the log, which is written over.
 * But an error of reading may pass (a cable, a path that is switched over), and then all that was acknowledged is there. So before
 * anything rests on such a place it is read again, and what can be read now is a reason to begin anew (storage/engine/open.ts).
 */

import type { Clock } from '../../../ports/clock.ts'
import type { ExtentFile } from '../../../ports/extents.ts'
import type { ExtentTable, HeldExtent } from '../log/extent-table.ts'
import { isUnreadable, PassingError } from './read-errors.ts'

/** Nearly all errors of reading that pass have passed by then; a disk with a bad sector opens so much later. */
const againMs = 3000
/** Places that are read again: with more of them the disk is dying, and each may take seconds. */
const placesMax = 256

interface Place {
  readonly extent: number
  readonly offset: number
  readonly length: number
}

export class FailedReads {
  readonly #places = new Map<string, Place>()

  /** True when there is a place that could not be read. */
  get any(): boolean {
    return this.#places.size > 0
  }

  /** The extent, with what cannot be read of it noted. */
  follow(held: HeldExtent): HeldExtent {
    const { file, sequence: extent } = held
    const read: ExtentFile['read'] = async (into, offset, spot) => {
      const key = `${extent}:${offset}`
      try {
        const bytes = await file.read(into, offset, spot)
        // More was read ahead than is asked for, and what cannot be read lies behind it.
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

  /** A while later: throws PassingError when one of these places can be read now. */
  async lookAgain(table: ExtentTable, clock: Clock): Promise<void> {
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
      throw new PassingError(`extent ${extent} can be read now and then only, at ${offset}`)
    }
  }
}
