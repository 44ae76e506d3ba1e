/**
 * Tracks which extents hold tombstones (delete and quarantine records) that shadow data in other extents.
 *
 * An index rebuild reads the whole log. If the extent with a delete were recycled before the extent with the deleted
 * chunk, the chunk would reappear. Likewise, a rebuild must neither serve nor free quarantined bytes. So an extent that
 * shadows data in a used extent is scanned before recycling, and its tombstones are appended again. An extent that
 * shadows too many others, or predates this start, is "unknown" and is always scanned.
 *
 * The size of needed tombstones is tracked too. If they counted as waste, even an idle disk would rewrite them forever.
 */

import type { Freed, LogRecord } from './record.ts'

/** Shadowed extents tracked per extent. With more, the extent becomes unknown. */
const shadowedMax = 64
/** Shadowed locations that one record carries forward. */
const shadowsMax = 16
/** Rewritten tombstones whose new extent is remembered. */
const writtenMax = 65_536

type Place = Pick<Freed, 'extent' | 'payload'>

/** An extent whose shadowed extents are not known. */
interface UnknownShadows {
  /** Bytes of the tombstones seen so far. */
  readonly bytes: number
  /** Count of recycled extents when it became unknown. */
  readonly since: number
}

const unseen: UnknownShadows = { bytes: 0, since: 0 }

export class Tombstones {
  /** Per extent: tombstone bytes by shadowed extent. */
  readonly #shadowed = new Map<number, Map<number, number>>()
  readonly #unknown = new Map<number, UnknownShadows>()
  #gone = 0

  /** Marks the extent as unknown. */
  unknown(extent: number): void {
    const bytes = this.tombstoneBytes(extent)
    this.#unknown.set(extent, bytes === 0 ? unseen : { bytes, since: this.#gone })
    this.#shadowed.delete(extent)
  }

  /** Accounts for an applied record of `bytes` in `extent`. */
  note(extent: number, record: LogRecord, bytes: number): void {
    const places = record.kind === 'quarantine' ? [record.location] : record.frees
    // A record that shadows several extents counts once.
    let left = record.kind === 'put' ? 0 : bytes
    for (const { extent: other } of places) {
      if (other === 0 || other === extent) continue
      this.#add(extent, other, left)
      left = 0
    }
  }

  #add(extent: number, other: number, bytes: number): void {
    const vague = this.#unknown.get(extent)
    if (vague !== undefined) {
      if (bytes > 0) this.#unknown.set(extent, { ...vague, bytes: vague.bytes + bytes })
      return
    }
    const about = this.#shadowed.get(extent) ?? new Map<number, number>()
    about.set(other, (about.get(other) ?? 0) + bytes)
    this.#shadowed.set(extent, about)
    if (about.size > shadowedMax) this.unknown(extent)
  }

  /** Bytes of the extent's tombstones that are still needed. */
  tombstoneBytes(extent: number): number {
    let bytes = this.#unknown.get(extent)?.bytes ?? 0
    for (const some of this.#shadowed.get(extent)?.values() ?? []) bytes += some
    return bytes
  }

  /**
   * Records that `other` was recycled and `inUse` extents remain. Returns the extents whose tombstones became obsolete.
   * For an unknown extent that is assumed after `inUse` recyclings. Rewritten tombstones reduce further recycling, so
   * the process ends on an idle disk.
   */
  gone(other: number, inUse: number): number[] {
    this.#gone++
    const changed: number[] = []
    for (const [extent, about] of this.#shadowed) if (about.delete(other)) changed.push(extent)
    for (const [extent, { bytes, since }] of this.#unknown) {
      if (bytes === 0 || this.#gone - since < inUse) continue
      this.#unknown.set(extent, unseen)
      changed.push(extent)
    }
    return changed
  }

  /** True if the extent can be recycled without a scan. */
  settled(extent: number, inUse: (other: number) => boolean): boolean {
    if (this.#unknown.has(extent)) return false
    for (const other of this.#shadowed.get(extent)?.keys() ?? []) if (inUse(other)) return false
    return true
  }

  /** Call when the extent was scanned or is gone. */
  forget(extent: number): void {
    this.#shadowed.delete(extent)
    this.#unknown.delete(extent)
  }
}

export function tombstoneKey(kind: 'delete' | 'quarantine', id: number, { extent, payload }: Place): string {
  return `${kind} ${id} ${extent} ${payload}`
}

/** Where tombstones were rewritten since the start. A crash leaves duplicates in several extents; one is enough. */
export class RewrittenTombstones {
  readonly #extents = new Map<string, number>()

  extentOf(note: string): number | undefined {
    return this.#extents.get(note)
  }

  add(note: string, extent: number): void {
    this.#extents.delete(note)
    this.#extents.set(note, extent)
    if (this.#extents.size <= writtenMax) return
    for (const oldest of this.#extents.keys()) {
      this.#extents.delete(oldest)
      return
    }
  }
}

/** The locations in `frees` that a rewritten record must keep shadowing. Their span is 0, so nothing is freed twice. */
export function shadowsOf(frees: readonly Freed[], from: number, inUse: (extent: number) => boolean): Freed[] {
  return frees
    .filter(({ extent }) => extent !== 0 && extent !== from && inUse(extent))
    .slice(0, shadowsMax)
    .map(({ extent, payload }) => ({ extent, payload, span: 0, held: false }))
}
