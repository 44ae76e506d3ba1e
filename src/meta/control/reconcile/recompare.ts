/**
 * Decides when to reconcile a disk again while its node stays attached:
 * - When its count of unidentified losses rises. Identified ones arrive in heartbeats.
 * - After each scrub pass, to find losses that went unnoticed. This comparison reads all records.
 * - When a new disk already holds chunks. It was forgotten, or is newer than a restored backup, and may hold last
 *   replicas or orphans.
 */

import type { DiskNumber } from '../../../model/ids.ts'
import type { HeartbeatFacts } from '../nodes/heartbeat.ts'
import type { Session } from '../nodes/sessions.ts'

/** What a disk reported last. */
interface Compared {
  readonly unnamedLosses: number
  /** When the last pass of its scrub ended, by the node's clock. */
  readonly scrubbedMs: number
}

export class Recompare {
  readonly #compare: (session: Session, disk: DiskNumber, isFull: boolean) => void
  readonly #disks = new Map<DiskNumber, Compared>()
  readonly #new = new Set<DiskNumber>()

  constructor(compare: (session: Session, disk: DiskNumber, isFull: boolean) => void) {
    this.#compare = compare
  }

  /** The disk registered for the first time. */
  isNew(disk: DiskNumber): void {
    this.#new.add(disk)
  }

  heard(session: Session, disks: HeartbeatFacts['disks']): void {
    for (const { number, chunks, scrub, unnamedLosses } of disks) {
      const scrubbedMs = scrub?.finishedMs ?? 0
      // Start losses at 0, since the previous leader may not have handled them. A missed scrub pass will recur.
      const before = this.#disks.get(number) ?? { unnamedLosses: 0, scrubbedMs }
      this.#disks.set(number, { unnamedLosses, scrubbedMs })
      const isForgotten = this.#new.delete(number) && chunks > 0
      if (isForgotten || unnamedLosses > before.unnamedLosses || scrubbedMs > before.scrubbedMs) {
        this.#compare(session, number, scrubbedMs > before.scrubbedMs)
      }
    }
  }

  /** The node's stream closed or was replaced, so its reported losses trigger a new comparison. */
  lost(session: Session): void {
    for (const { number } of session.disks) this.#disks.delete(number)
  }
}
