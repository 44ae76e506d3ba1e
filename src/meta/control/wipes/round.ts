/**
 * One wipe of one disk. A wipe removes only what the disk has deleted, so the round first waits for the deletes: those
 * of listed replicas, and those of strays, which a comparison finds. It ends with its node's stream.
 */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Deletes } from '../gc/deletes.ts'
import type { Session } from '../nodes/sessions.ts'
import type { Reconcile } from '../reconcile/reconcile.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { hasCounts, pendingReplicas } from '../summaries/read.ts'

const pageEntries = 512
const deadlineMs = 10_000

export interface RoundParts {
  readonly reconcile: Pick<Reconcile, 'again' | 'isComparing'>
  readonly deletes: Pick<Deletes, 'hasOrphans'>
}

/** Without counts, the cluster is small. */
async function* deletingOn({ queries, points }: LeaderContext, disk: DiskNumber): AsyncGenerator<readonly ChunkId[]> {
  if (hasCounts(points)) return yield* pendingReplicas(queries, 'deleting', disk)
  for (let from: ChunkId = 0; ;) {
    const page = await queries.diskChunks(disk, from, pageEntries)
    const last = page.at(-1)
    if (last === undefined) return
    const deleting = page.filter(({ record }) =>
      record.replicas.some((one) => one.disk === disk && one.state === 'deleting'),
    )
    yield deleting.map(({ chunk }) => chunk)
    from = last.chunk + 1
  }
}

export class Round {
  readonly session: Session
  /** The latest request at its start, which it serves together with all earlier ones. */
  readonly request: number
  /** Wall time. */
  readonly startedMs: number
  isWiping = false
  readonly #context: LeaderContext
  readonly #parts: RoundParts
  readonly #disk: DiskNumber

  constructor(context: LeaderContext, parts: RoundParts, session: Session, disk: DiskNumber, request: number) {
    this.#context = context
    this.#parts = parts
    this.#disk = disk
    this.session = session
    this.request = request
    this.startedMs = Math.max(context.committedMs, Math.floor(context.env.clock.wallMs()))
    parts.reconcile.again(session, disk)
  }

  /** True once the disk has ended its wipe. Rejects with the disk's error. */
  async advance(): Promise<boolean> {
    this.isWiping ||= await this.#areDeletesDone()
    if (!this.isWiping) return false
    // A restore makes Raft indexes repeat.
    const wipe = { disk: this.#disk, request: `${this.#context.incarnation}/${this.request}` }
    return (await this.session.orders.send({ wipe }, deadlineMs)).bytes === 0
  }

  async #areDeletesDone(): Promise<boolean> {
    const context = this.#context
    const { reconcile, deletes } = this.#parts
    if (reconcile.isComparing(this.session, this.#disk) || deletes.hasOrphans(this.#disk)) return false
    for await (const page of deletingOn(context, this.#disk)) {
      const records = await context.queries.chunks(page)
      if (records.some((one) => one !== undefined && one.garbageMs > 0 && one.garbageMs <= this.startedMs)) return false
      await context.turn()
    }
    return !context.deletesHeld
  }
}
