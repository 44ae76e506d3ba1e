/**
 * When a disk that counts is compared with the metadata again, though its node never went away.
 *
 * What a node finds bad comes with its next heartbeat, chunk by chunk; what a disk lost and cannot name comes as a count that
 * rises, and the disk is compared at once. What nobody noticed at all is found by the comparison after each pass of its scrub.
 *
 * A disk that is new to the metadata counts at once, for nothing is listed on it. If it holds chunks all the same it was here before and
 * was forgotten (or came after the backup that was restored): they may be the last copies, or nobody's.
 */

import type { DiskNumber } from '../../../model/ids.ts'
import type { HeartbeatFacts } from '../nodes/heartbeat.ts'
import type { Session } from '../nodes/sessions.ts'

/** What a disk said when it was compared last. */
interface Compared {
  readonly unnamedLosses: number
  /** When the last pass of its scrub ended, by the node's clock. */
  readonly scrubbedMs: number
}

export class Recompare {
  readonly #compare: (session: Session, disk: DiskNumber) => void
  readonly #disks = new Map<DiskNumber, Compared>()
  readonly #new = new Set<DiskNumber>()

  constructor(compare: (session: Session, disk: DiskNumber) => void) {
    this.#compare = compare
  }

  /** The disk registered for the first time. */
  isNew(disk: DiskNumber): void {
    this.#new.add(disk)
  }

  heard(session: Session, disks: HeartbeatFacts['disks']): void {
    for (const { number, chunks, scrub, unnamedLosses } of disks) {
      const scrubbedMs = scrub?.finishedMs ?? 0
      // A leader before this one may not have come to compare what was lost; passes of the scrub come again.
      const before = this.#disks.get(number) ?? { unnamedLosses: 0, scrubbedMs }
      this.#disks.set(number, { unnamedLosses, scrubbedMs })
      const isForgotten = this.#new.delete(number) && chunks > 0
      if (isForgotten || unnamedLosses > before.unnamedLosses || scrubbedMs > before.scrubbedMs) {
        this.#compare(session, number)
      }
    }
  }

  /** The stream of the node is another one, or none: what a disk of it has lost is compared anew. */
  lost(session: Session): void {
    for (const { number } of session.disks) this.#disks.delete(number)
  }
}
