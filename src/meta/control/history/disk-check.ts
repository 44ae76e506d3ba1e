/** Judges the marks and the chunk ids of disks before they are registered (docs/RULES.md, history rules 2 and 3). */

import type { HistoryEvidence } from '../../../model/history/evidence.ts'
import type { DatedMark } from '../../../model/history/mark.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import { safeCounter } from '../../../wire/checks.ts'
import { markOf } from '../../../wire/marks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { disksPerNodeMax, oneLine } from '../nodes/heartbeat.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Hold } from './hold.ts'

/** From this cluster version on, every storage node rejects ids that its leader has not reported as leased. */
const checkedIdsVersion = 4

export class DiskCheck {
  readonly #context: LeaderContext
  readonly #hold: Hold
  /** The disks that may have received chunks of this term's leases. */
  readonly #admitted = new Set<string>()
  /** The first id that this term can lease. Undefined once deletes were held, which skips the ids of other histories. */
  #firstOwnId: ChunkId | undefined

  constructor(context: LeaderContext, hold: Hold) {
    this.#context = context
    this.#hold = hold
    if (context.version >= checkedIdsVersion) this.#firstOwnId = context.points.cluster()?.nextChunk
    this.clusterChanged()
  }

  clusterChanged(): void {
    if (this.#context.deletesHeld) this.#firstOwnId = undefined
  }

  /** Resolves once the evidence is committed. Only then may the disks be sent another mark. */
  async checkMarks(request: holdfast.v1.Register): Promise<void> {
    for (const disk of request.disks.slice(0, disksPerNodeMax)) {
      const mark = markOf(disk.mark)
      if (mark !== undefined) await this.#hold.judge(mark, evidenceOf(request, disk, mark))
    }
  }

  /**
   * A disk with a chunk id that was never leased is newer than this metadata (docs/RULES.md, rule 2). A client may have
   * been given that id again before the disk registered, so the leases of this term do not count for a disk that is new to it.
   */
  async checkIds(request: holdfast.v1.Register): Promise<void> {
    for (const disk of request.disks) {
      const highest = safeCounter(disk.chunkIdMax, 'chunk_id_max')
      const leasedEnd = this.#context.points.cluster()?.nextChunk ?? 0
      const end = this.#admitted.has(disk.id) ? leasedEnd : (this.#firstOwnId ?? leasedEnd)
      if (highest >= end && this.#hold.isPossible) {
        const chunk = formatChunkId(highest)
        this.#context.log.warn('a disk holds chunks newer than the metadata', { node: request.node, chunk })
        await this.#hold.raise(`chunk/${chunk}`, evidenceOf(request, disk), highest + 1)
      }
      this.#admitted.add(disk.id)
    }
  }
}

function evidenceOf(request: holdfast.v1.Register, disk: holdfast.v1.DiskReport, mark?: DatedMark): HistoryEvidence {
  return {
    kind: 'disk',
    machine: oneLine(request.machine?.name || request.node),
    place: oneLine(disk.path || disk.id),
    timeMs: mark?.timeMs ?? 0,
    index: mark?.index ?? 0,
    dataDirectory: '',
  }
}
