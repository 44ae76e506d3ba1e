/**
 * Replicas found corrupt that meta has not acknowledged yet.
 *
 * A finding rides in every heartbeat until a Beat answers a heartbeat that carried it: meta holds that Beat back until the
 * finding is committed. Bounded: beyond `findingsMax` the newest is dropped and only counted, which has meta compare the
 * disk: a quarantined replica is missing from its report.
 */

import type { ChunkId, DiskNumber } from '../../model/ids.ts'
import type { DiskSlot } from '../disks.ts'

const findingsMax = 4096
/** Findings in one heartbeat. */
const perHeartbeat = 256
/** A copy that is older than this when its leader goes was committed, or was looked after. */
const copiedLatelyMs = 60_000

/** What a disk said of one of its chunks. */
export interface Finding {
  readonly chunk: ChunkId
  /** The disk; it may have no number yet (what its replay found is known before the node registers). */
  readonly slot: Pick<DiskSlot, 'number' | 'engine'>
  readonly finding: string
}

/** A finding as a heartbeat carries it. */
interface SentFinding {
  readonly chunk: ChunkId
  readonly disk: DiskNumber
  readonly finding: string
}

interface Pending {
  readonly entry: Finding
  /** First heartbeat of the present stream that carried it. */
  sentIn: number | undefined
}

export class Findings {
  readonly #pending = new Map<string, Pending>()
  /** Findings that there was no room for, by disk. */
  readonly #dropped = new Map<string, number>()
  /** What `comparisons` gave last, by disk. */
  readonly #compared = new Map<string, number>()
  /** When the last copy was made, by disk. */
  readonly #copiedMs = new Map<string, number>()
  /** Disks with copies that no leader may have come to commit, and how often that was so since the last one went. */
  #unsure = new Map<string, number>()

  add(entry: Finding): void {
    const { id } = entry.slot.engine
    const key = `${id}/${entry.chunk}`
    if (this.#pending.has(key)) return
    if (this.#pending.size >= findingsMax) this.#dropped.set(id, this.#droppedOf(id) + 1)
    else this.#pending.set(key, { entry, sentIn: undefined })
  }

  /**
   * An intact copy was made; `isLate`: when nobody waited for it any more. Where it took the place of a bad replica the finding,
   * told now, would be taken for one of the copy.
   */
  copied(disk: string, chunk: ChunkId, nowMs: number, isLate = false): void {
    this.#copiedMs.set(disk, nowMs)
    if (isLate) this.#unsure.set(disk, (this.#unsure.get(disk) ?? 0) + 1)
    this.#pending.delete(`${disk}/${chunk}`)
  }

  /** How many findings of the disk are told by nobody. */
  #droppedOf(disk: string): number {
    return this.#dropped.get(disk) ?? 0
  }

  /**
   * How often meta is to be told that the disk must be compared. A rise waits until meta knows all findings of the disk: one that it
   * heard later would be held against a chunk that is back from quarantine.
   */
  comparisons(disk: string, wanted: number): number {
    const isAwaited = [...this.#pending.values()].some(({ entry }) => entry.slot.engine.id === disk)
    const told = isAwaited ? (this.#compared.get(disk) ?? 0) : wanted
    this.#compared.set(disk, told)
    return told + this.#droppedOf(disk) + (this.#unsure.get(disk) ?? 0)
  }

  /** What the heartbeat `sequence` shall carry, oldest first. */
  take(sequence: number): SentFinding[] {
    const out: SentFinding[] = []
    for (const pending of this.#pending.values()) {
      if (out.length === perHeartbeat) break
      const { chunk, slot, finding } = pending.entry
      if (slot.number === undefined) continue
      pending.sentIn ??= sequence
      out.push({ chunk, disk: slot.number, finding })
    }
    return out
  }

  /** True while there is something that no heartbeat of the present stream carried. */
  get unsent(): boolean {
    for (const { sentIn, entry } of this.#pending.values()) {
      if (sentIn === undefined && entry.slot.number !== undefined) return true
    }
    return false
  }

  /** Meta answered heartbeat `sequence`: what it carried is known there. */
  acknowledge(sequence: number): void {
    for (const [key, pending] of this.#pending) {
      if (pending.sentIn !== undefined && pending.sentIn <= sequence) this.#pending.delete(key)
    }
  }

  /** A new stream: what was sent on the old one may not have arrived. */
  detach(nowMs: number, wasRegistered: boolean): void {
    if (wasRegistered) {
      const lately = [...this.#copiedMs].filter(([, atMs]) => nowMs - atMs < copiedLatelyMs)
      this.#unsure = new Map(lately.map(([disk]) => [disk, 1]))
    }
    for (const pending of this.#pending.values()) pending.sentIn = undefined
  }
}
