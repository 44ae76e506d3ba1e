/**
 * The copies that repair has ordered: gives the order to the target's node, commits what it made, and remembers what went wrong.
 *
 * Invariant: a copy counts only by a committed `copied` or `repaired` with the generation that its node acknowledged under.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { RepairItem } from '../../../core/repair/queue.ts'
import { isStoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId, type NodeId } from '../../../model/ids.ts'
import type { Changes } from '../runtime/replica-changes.ts'
import type { ChunkFacts } from './chunk-facts.ts'
import { change, type Evidence } from '../verify/replica-verifier.ts'
import type { RepairBudget } from './budget.ts'
import { coarse, type Plan } from './planner.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { worthOf } from './redundancy.ts'

/** What went wrong with the copies of a chunk since it became short. */
export interface CopyFailures {
  readonly attempts: number
  readonly lastError: string
  /** Nodes that did not make a copy in time, the latest last. */
  readonly late: readonly NodeId[]
}

/** What is to be copied. */
type CopyItem = Pick<RepairItem<ChunkFacts>, 'chunk' | 'class' | 'attempts'>

/** How an ordered copy ended. `over`: with the leadership, so nobody waits for it. */
export type CopyOutcome =
  | { readonly kind: 'made'; readonly bytes: number }
  | { readonly kind: 'unneeded' }
  | { readonly kind: 'failed'; readonly retryMs: number }
  | { readonly kind: 'over' }

/** A copy of so many bytes is on its target, and has yet to count. */
type Landed = (bytes: number) => void

export interface CopyParts {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly changes: Changes
  readonly evidence: Evidence
  /** Disk that a copy of the chunk is to leave, for balance. */
  moving(chunk: ChunkId): DiskNumber | undefined
  /** A copy took the place of the corrupt replicas on `disks`, or of one of them. It came from the disk `source`; 0: not known. */
  repaired(chunk: ChunkId, disks: readonly DiskNumber[], source: DiskNumber): void
  /** A copy to the disk was given up without an answer: it may have arrived. */
  doubt(disk: DiskNumber, chunk: ChunkId): void
}

const copyDeadlineMs = 30_000
/**
 * Each try has twice the time of the one before, up to this: as long as 8 MiB take when eight copies share a line of 128 KB/s. A node that
 * answers nothing holds a copy up for no longer than the first.
 */
const copyDeadlineMaxMs = 600_000
/** After these the chunk is not on the target, or was there before. */
const copyNotMade: readonly string[] = ['CORRUPT', 'CONFLICT', 'NOT_FOUND', 'NO_SPACE', 'DISK_FAILED']
const replaceMax = 4096
const failuresMax = 4096
const lateMax = 3
const backoffMs = 1000
const backoffMaxMs = 30_000
const lastCopyBackoffMaxMs = 5000

export class RepairCopies {
  readonly #term: Term
  readonly #parts: CopyParts
  readonly #budget: RepairBudget
  readonly #running = new Set<string>()
  readonly #replaceNext = new Set<string>()
  /** The latest of them, oldest first. */
  readonly #failures = new Map<ChunkId, CopyFailures>()

  constructor(term: Term, parts: CopyParts, budget: RepairBudget) {
    this.#term = term
    this.#parts = parts
    this.#budget = budget
  }

  /** True while a copy of the chunk to the disk is ordered. */
  has(disk: DiskNumber, chunk: ChunkId): boolean {
    return this.#running.has(`${disk}/${chunk}`)
  }

  failuresOf(chunk: ChunkId): CopyFailures | undefined {
    return this.#failures.get(chunk)
  }

  /** `expectedBytes`: what the budget was charged for it. */
  async make(item: CopyItem, plan: Plan, expectedBytes: number, landed?: Landed): Promise<CopyOutcome> {
    const { chunk } = item
    const key = `${plan.targetDisk}/${chunk}`
    this.#running.add(key)
    try {
      const bytes = await this.#order(item, plan, expectedBytes, landed)
      this.#failures.delete(chunk)
      this.#replaceNext.delete(key)
      return bytes === undefined ? { kind: 'unneeded' } : { kind: 'made', bytes }
    } catch (error) {
      return this.#term.over ? { kind: 'over' } : { kind: 'failed', retryMs: this.#failed(item, plan, error) }
    } finally {
      this.#running.delete(key)
    }
  }

  /** Bytes of the copy; undefined when the chunk is not needed any more. */
  async #order(
    item: CopyItem,
    plan: Plan,
    expectedBytes: number,
    landed: Landed | undefined,
  ): Promise<number | undefined> {
    const { chunk, attempts } = item
    const { topology, sessions, changes } = this.#parts
    const record = await this.#term.queries.chunk(chunk)
    if (record === undefined || !isHeld(record)) return undefined
    const stored = record.replicas.find((replica) => replica.disk === plan.targetDisk)?.state
    // The plan was made from what was known then: a copy that counts, or that is to go, is no target.
    if (stored === 'current' || stored === 'deleting') return undefined
    // And the chunk may have become whole meanwhile.
    const facts = { wanted: record.copies, replicas: record.replicas, moving: this.#parts.moving(chunk) }
    const { need } = worthOf(topology, facts)
    if (need === 'none' || need === 'surplus') return undefined
    // Copies that were planned with this one may have been larger than they were taken for.
    if (item.class === 'misplaced' && topology.disks.get(plan.targetDisk)?.takesMoves === false) return undefined
    const session = sessions.ofDisk(plan.targetDisk)
    if (session === undefined) return undefined
    const sources = plan.sourceDisks.flatMap((disk) => topology.addresses([disk]))
    const { length, root } = record
    this.#budget.charge(plan, length, expectedBytes)
    const replace = stored === 'corrupt' || this.#replaceNext.has(`${plan.targetDisk}/${chunk}`)
    const copy = { disk: plan.targetDisk, chunk, length, root, sources, replace }
    const deadlineMs = Math.min(copyDeadlineMaxMs, copyDeadlineMs * 2 ** attempts)
    topology.copying(plan.targetDisk, length)
    const done = await session.orders.give({ copy }, deadlineMs).finally(() => topology.copied(plan.targetDisk, length))
    for (const disk of done.ids) if (plan.sourceDisks.includes(disk)) this.#parts.evidence.report(chunk, disk)
    // Members of cluster version 1 know no `repaired`.
    const news = this.#term.version >= 2 ? 'repaired' : 'copied'
    const counts = changes.gather([change(chunk, plan.targetDisk, done.generation, news, '')])
    // Its chunk is in danger, or lacks another copy, which is planned when this one counts.
    if (item.class === 'last-copy' || item.class === 'at-risk') changes.flush()
    landed?.(length)
    await counts
    // Its node has registered anew meanwhile: the copy does not count then, and the report passed it over as one under way.
    if (topology.disks.get(plan.targetDisk)?.record.generation !== done.generation)
      this.#parts.doubt(plan.targetDisk, chunk)
    const corrupt = record.replicas.flatMap(({ disk, state }) => (state === 'corrupt' ? [disk] : []))
    this.#parts.repaired(chunk, stored === 'corrupt' ? [plan.targetDisk] : corrupt, done.source)
    const from = topology.nodeOf(done.source)?.id
    const fields = { chunk: formatChunkId(chunk), disk: plan.targetDisk, node: plan.target, from }
    if (replace) this.#term.log.info('corrupt replica replaced', fields)
    else this.#term.log.debug('chunk copied', fields)
    return length
  }

  /** When to try again. */
  #failed(item: CopyItem, plan: Plan, error: unknown): number {
    const { chunk } = item
    const code = isStoreError(error) ? error.code : 'INTERNAL'
    const reason = error instanceof Error ? error.message : String(error)
    this.#term.env.metrics.count('holdfast_repair_failures_total')
    this.#term.log.warn('repair copy failed', {
      chunk: formatChunkId(chunk),
      disk: plan.targetDisk,
      from: plan.source,
      attempts: item.attempts + 1,
      code,
      reason,
    })
    if (code === 'CONFLICT' && this.#replaceNext.size < replaceMax) this.#replaceNext.add(`${plan.targetDisk}/${chunk}`)
    if (!copyNotMade.includes(code)) this.#parts.doubt(plan.targetDisk, chunk)
    if (code === 'NO_SPACE') this.#parts.topology.refused(plan.targetDisk)
    if (code === 'CORRUPT' || code === 'NOT_FOUND' || code === 'DATA_LOST') {
      for (const disk of plan.sourceDisks) this.#parts.evidence.report(chunk, disk)
    }
    this.#noteFailure(chunk, `${code}: ${reason}`, code === 'TIMEOUT' ? [plan.target] : [])
    const capMs = item.class === 'last-copy' ? lastCopyBackoffMaxMs : backoffMaxMs
    return coarse(this.#term.nowMs()) + Math.min(capMs, backoffMs * 2 ** Math.min(item.attempts, 10)) + backoffMs
  }

  #noteFailure(chunk: ChunkId, lastError: string, tooLate: readonly NodeId[]): void {
    const known = this.#failures.get(chunk)
    const attempts = (known?.attempts ?? 0) + 1
    const late = [...(known?.late ?? []), ...tooLate].slice(-lateMax)
    this.#failures.delete(chunk)
    this.#failures.set(chunk, { attempts, lastError, late })
    const oldest = this.#failures.keys().next().value
    if (this.#failures.size > failuresMax && oldest !== undefined) this.#failures.delete(oldest)
  }
}
