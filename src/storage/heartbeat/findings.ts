/**
 * Corrupt replicas that meta has not acknowledged yet.
 *
 * A finding is repeated in heartbeats until a Beat answers one of them; meta sends that Beat only after committing the
 * finding. Findings beyond `findingsMax` are only counted. That makes meta reconcile the disk and notice the missing
 * replicas.
 */

import type { ChunkId, DiskNumber } from '../../model/ids.ts'
import type { DiskSlot } from '../disks.ts'

const findingsMax = 4096
/** Findings in one heartbeat. */
const perHeartbeat = 256
/** When a leader is lost, repair copies older than this are assumed committed or otherwise handled. */
const copiedLatelyMs = 60_000

export interface Finding {
  readonly chunk: ChunkId
  /** The disk may have no number yet, because replay reports findings before registration. */
  readonly slot: Pick<DiskSlot, 'number' | 'engine'>
  readonly finding: string
}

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
  /** Findings dropped over the limit, by disk. */
  readonly #dropped = new Map<string, number>()
  /** What `comparisons` gave last, by disk. */
  readonly #compared = new Map<string, number>()
  /** When the last copy was made, by disk. */
  readonly #copiedMs = new Map<string, number>()
  /** By disk: how often, since the last leader was lost, a repair copy may have gone uncommitted. */
  #unsure = new Map<string, number>()

  add(entry: Finding): void {
    const { id } = entry.slot.engine
    const key = `${id}/${entry.chunk}`
    if (this.#pending.has(key)) return
    if (this.#pending.size >= findingsMax) this.#dropped.set(id, this.#droppedOf(id) + 1)
    else this.#pending.set(key, { entry, sentIn: undefined })
  }

  /**
   * Records an intact repair copy; `isLate` if its command had ended. Drops any pending finding for the chunk, which
   * meta would apply to the new replica.
   */
  copied(disk: string, chunk: ChunkId, nowMs: number, isLate = false): void {
    this.#copiedMs.set(disk, nowMs)
    if (isLate) this.#unsure.set(disk, (this.#unsure.get(disk) ?? 0) + 1)
    this.#pending.delete(`${disk}/${chunk}`)
  }

  #droppedOf(disk: string): number {
    return this.#dropped.get(disk) ?? 0
  }

  /**
   * The counter whose increase makes meta reconcile the disk. An increase waits until meta has all of the disk's
   * findings, because a later one would condemn a chunk restored from quarantine.
   */
  comparisons(disk: string, wanted: number): number {
    const isAwaited = [...this.#pending.values()].some(({ entry }) => entry.slot.engine.id === disk)
    const told = isAwaited ? (this.#compared.get(disk) ?? 0) : wanted
    this.#compared.set(disk, told)
    return told + this.#droppedOf(disk) + (this.#unsure.get(disk) ?? 0)
  }

  /** The findings for heartbeat `sequence`, oldest first. */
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

  /** True while some findings have not been sent on the current stream. */
  get unsent(): boolean {
    for (const { sentIn, entry } of this.#pending.values()) {
      if (sentIn === undefined && entry.slot.number !== undefined) return true
    }
    return false
  }

  /** Drops the findings that the answered heartbeat carried. */
  acknowledge(sequence: number): void {
    for (const [key, pending] of this.#pending) {
      if (pending.sentIn !== undefined && pending.sentIn <= sequence) this.#pending.delete(key)
    }
  }

  /** The stream ended, so unacknowledged findings must be sent again. */
  detach(nowMs: number, wasRegistered: boolean): void {
    if (wasRegistered) {
      const lately = [...this.#copiedMs].filter(([, atMs]) => nowMs - atMs < copiedLatelyMs)
      this.#unsure = new Map(lately.map(([disk]) => [disk, 1]))
    }
    for (const pending of this.#pending.values()) pending.sentIn = undefined
  }
}
