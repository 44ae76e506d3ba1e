/**
 * Knows what each sector of a volume may hold, and checks reads against it. Pure.
 *
 * Writes are numbered from 1, and 0 stands for a sector that was never written. The content of a sector derives from its
 * address and the number of the write, so no data is kept. Writes and reads of one sector must not overlap in time.
 */

import { equalBytes } from '../../base/bytes.ts'
import { contentOf } from '../content.ts'

export const sectorBytes = 512
/** A drill with more findings has failed anyway. */
const listedMax = 1000

/** The first eight bytes name the write and the sector, so that a finding can say what was there. */
function sectorOf(sector: number, write: number): Uint8Array {
  if (write === 0) return new Uint8Array(sectorBytes)
  const bytes = contentOf(Math.imul(write, 1_000_003) + sector, sectorBytes)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, write)
  view.setUint32(4, sector)
  return bytes
}

/** Undefined if no write gave this sector these bytes. */
function writeIn(sector: number, bytes: Uint8Array): number | undefined {
  const write = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)
  return equalBytes(bytes, sectorOf(sector, write)) ? write : undefined
}

function show(write: number | undefined): string {
  if (write === undefined) return 'damaged or misplaced data'
  return write === 0 ? 'zeros' : `write ${write}`
}

export class Ledger {
  /** For each sector, the flushed write and then all later ones. */
  readonly #writes = new Map<number, readonly number[]>()
  /** For each sector, the last acknowledged write if no flush has covered it. */
  readonly #unflushed = new Map<number, number>()
  /** The sectors that had unflushed writes at the crash and were not read since. */
  readonly #unsure = new Set<number>()
  readonly #lost = new Map<number, string>()
  /** The sectors whose last write has no reply yet. */
  readonly #unanswered = new Set<number>()
  #count = 0

  /** One line for each sector that had a wrong content. */
  get lost(): string[] {
    return [...this.#lost.values()]
  }

  /** Call it before the request is sent, and `acknowledged` after a successful reply. */
  write(first: number, count: number): { readonly bytes: Uint8Array; acknowledged(): void } {
    const write = ++this.#count
    const bytes = new Uint8Array(count * sectorBytes)
    for (let sector = first; sector < first + count; sector++) {
      bytes.set(sectorOf(sector, write), (sector - first) * sectorBytes)
      this.#writes.set(sector, [...this.#writesOf(sector), write])
      this.#unsure.delete(sector)
      this.#unanswered.add(sector)
    }
    return {
      bytes,
      acknowledged: () => {
        for (let sector = first; sector < first + count; sector++) {
          this.#unflushed.set(sector, write)
          this.#unanswered.delete(sector)
        }
      },
    }
  }

  /** Like `write`. A flush covers only the writes that were acknowledged before it was sent. */
  flush(): { acknowledged(): void } {
    const covered = [...this.#unflushed]
    return {
      acknowledged: () => {
        for (const [sector, write] of covered) {
          const kept = this.#writesOf(sector).filter((other) => other >= write)
          if (kept.length > 0) this.#writes.set(sector, kept)
          if (this.#unflushed.get(sector) === write) this.#unflushed.delete(sector)
        }
      },
    }
  }

  /** Only the writes without a reply may be gone now. Returns the number of sectors with an answered, unflushed write. */
  disconnected(): number {
    for (const sector of this.#unanswered) {
      this.#writes.set(sector, this.#writesOf(sector).slice(-2))
      this.#unsure.add(sector)
    }
    this.#unanswered.clear()
    return this.#unflushed.size
  }

  /** Unflushed writes may be gone now, and no later flush covers them. Returns the number of their sectors. */
  crashed(): number {
    this.#unflushed.clear()
    this.#unanswered.clear()
    for (const [sector, writes] of this.#writes) if (writes.length > 1) this.#unsure.add(sector)
    return this.#unsure.size
  }

  /** A sector must hold its last write. At its first read after a crash, it may hold any from the flushed one on. */
  check(first: number, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; at += sectorBytes) {
      const sector = first + at / sectorBytes
      const wasUnsure = this.#unsure.delete(sector)
      const allowed = this.#writesOf(sector).slice(wasUnsure ? 0 : -1)
      const found = writeIn(sector, bytes.subarray(at, at + sectorBytes))
      if (found !== undefined && allowed.includes(found)) {
        if (wasUnsure) this.#writes.set(sector, [found])
      } else if (this.#lost.size < listedMax && !this.#lost.has(sector)) {
        const expected = `${show(allowed[0])}${allowed.length > 1 ? ' or a later write' : ''}`
        this.#lost.set(sector, `sector ${sector} holds ${show(found)} instead of ${expected}`)
      }
    }
  }

  #writesOf(sector: number): readonly number[] {
    return this.#writes.get(sector) ?? [0]
  }
}
