/**
 * Runs repair copies and rebuilds: sends the command to the target node, commits the result, and records failures.
 *
 * Invariant: a new replica is valid only after `copied` or `repaired` commits with the acknowledged disk generation.
 */

import { assert } from '../../../base/assert.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { readStripe } from '../../../core/meta/stripes/read.ts'
import type { RepairItem } from '../../../core/repair/queue.ts'
import { isStoreError } from '../../../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId, type NodeId } from '../../../model/ids.ts'
import type { ReplicaChanges } from '../runtime/replica-changes.ts'
import { type ChunkFacts, factsOf } from './chunk-facts.ts'
import { change, type ReplicaVerifier } from '../verify/replica-verifier.ts'
import type { RepairBudget } from './budget.ts'
import type { Plan } from './plan.ts'
import { coarse } from './planner.ts'
import type { Session, Sessions } from '../nodes/sessions.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { redundancyOf } from './redundancy.ts'
import { rebuildOf } from './stripes/rebuild.ts'

/** A chunk's failed copies since it became under-replicated. */
export interface CopyFailures {
  readonly attempts: number
  readonly lastError: string
  /** Target nodes that timed out, most recent last. */
  readonly late: readonly NodeId[]
}

type CopyItem = Pick<RepairItem<ChunkFacts>, 'chunk' | 'class' | 'attempts'>

/** The target's answer to a copy or a rebuild. */
type Done = Awaited<ReturnType<Session['orders']['send']>>

interface Sending {
  readonly chunk: ChunkId
  readonly record: ChunkRecord
  readonly replace: boolean
  readonly deadlineMs: number
}

/** `ended`: the leader term ended, so the result is irrelevant. */
export type CopyOutcome =
  | { readonly kind: 'made'; readonly bytes: number }
  | { readonly kind: 'unneeded' }
  | { readonly kind: 'failed'; readonly retryMs: number }
  | { readonly kind: 'over' }

/** Called when the replica is on its target, but not yet committed. */
type Landed = (bytes: number) => void

export interface CopyParts {
  readonly topology: Topology
  readonly sessions: Sessions
  readonly changes: ReplicaChanges
  readonly verifier: ReplicaVerifier
  /** The disk that the balancer is moving the chunk off. */
  moving(chunk: ChunkId): DiskNumber | undefined
  /** A copy replaced one or all of the corrupt replicas on `disks`. `source` is 0 if unknown. */
  repaired(chunk: ChunkId, disks: readonly DiskNumber[], source: DiskNumber): void
  /** A copy to the disk was abandoned without a reply, so the replica may exist. */
  doubt(disk: DiskNumber, chunk: ChunkId): void
}

const copyDeadlineMs = 30_000
/**
 * The timeout doubles per attempt up to this: the time for 8 MiB when eight copies share a 128 KB/s link. A node that
 * does not respond at all delays a copy by the first timeout only.
 */
const copyDeadlineMaxMs = 600_000
/** Error codes that guarantee that the copy wrote no replica. */
const copyNotMade: readonly string[] = ['CORRUPT', 'CONFLICT', 'NOT_FOUND', 'NO_SPACE', 'DISK_FAILED']
/** Error codes that put the sources in doubt. */
const sourceBad: readonly string[] = ['CORRUPT', 'NOT_FOUND', 'DATA_LOST']
const replaceMax = 4096
const failuresMax = 4096
const timedOutMax = 3
const backoffMs = 1000
const backoffMaxMs = 30_000
const lastCopyBackoffMaxMs = 5000

export class RepairCopies {
  readonly #context: LeaderContext
  readonly #parts: CopyParts
  readonly #budget: RepairBudget
  readonly #running = new Set<string>()
  readonly #targets = new Map<ChunkId, DiskNumber>()
  readonly #replaceNext = new Set<string>()
  /** Recent failures, oldest first. */
  readonly #failures = new Map<ChunkId, CopyFailures>()

  constructor(context: LeaderContext, parts: CopyParts, budget: RepairBudget) {
    this.#context = context
    this.#parts = parts
    this.#budget = budget
  }

  /** True while a copy of the chunk to the disk is in flight. */
  has(disk: DiskNumber, chunk: ChunkId): boolean {
    return this.#running.has(`${disk}/${chunk}`)
  }

  /** The target of the chunk's copy in flight. */
  targetOf(chunk: ChunkId): DiskNumber | undefined {
    return this.#targets.get(chunk)
  }

  failuresOf(chunk: ChunkId): CopyFailures | undefined {
    return this.#failures.get(chunk)
  }

  /** `expectedBytes`: the amount already charged to the budget. */
  async make(item: CopyItem, plan: Plan, expectedBytes: number, landed?: Landed): Promise<CopyOutcome> {
    const { chunk } = item
    const key = `${plan.targetDisk}/${chunk}`
    this.#running.add(key)
    this.#targets.set(chunk, plan.targetDisk)
    try {
      const bytes = await this.#order(item, plan, expectedBytes, landed)
      this.#failures.delete(chunk)
      this.#replaceNext.delete(key)
      return bytes === undefined ? { kind: 'unneeded' } : { kind: 'made', bytes }
    } catch (error) {
      return this.#context.ended ? { kind: 'over' } : { kind: 'failed', retryMs: this.#failed(item, plan, error) }
    } finally {
      this.#running.delete(key)
      if (this.#targets.get(chunk) === plan.targetDisk) this.#targets.delete(chunk)
    }
  }

  /** Returns the bytes copied, or undefined if the copy is no longer needed. */
  async #order(
    item: CopyItem,
    plan: Plan,
    expectedBytes: number,
    landed: Landed | undefined,
  ): Promise<number | undefined> {
    const { chunk, attempts } = item
    const { topology, sessions, changes } = this.#parts
    const record = await this.#context.queries.chunk(chunk)
    if (record === undefined || !isReferenced(record)) return undefined
    const stored = record.replicas.find((replica) => replica.disk === plan.targetDisk)?.state
    // The plan may be stale. Never overwrite a valid replica or one pending deletion.
    if (stored === 'current' || stored === 'deleting') return undefined
    // The chunk may have become healthy meanwhile.
    const facts = { moving: this.#parts.moving(chunk), ...factsOf(this.#context.points, chunk, record) }
    const { need, counted } = redundancyOf(topology, facts)
    if (need === 'none' || need === 'surplus' || need === 'checking') return undefined
    if (plan.rebuild !== undefined && (facts.stripe === undefined || counted.length > 0)) return undefined
    // Other copies of the same round may have been larger than estimated.
    const leavesRoom = item.class === 'misplaced' && plan.mayFill !== true
    if (leavesRoom && topology.disks.get(plan.targetDisk)?.takesMoves === false) return undefined
    const session = sessions.ofDisk(plan.targetDisk)
    if (session === undefined) return undefined
    const { length } = record
    this.#budget.charge(plan, length, expectedBytes)
    // Other content under this id may be the last replica of another history, so replacing it counts as a delete.
    const replacesOther = !this.#context.deletesHeld && this.#replaceNext.has(`${plan.targetDisk}/${chunk}`)
    const replace = stored === 'corrupt' || replacesOther
    const deadlineMs = Math.min(copyDeadlineMaxMs, copyDeadlineMs * 2 ** attempts)
    topology.copying(plan.targetDisk, length)
    const sending = { chunk, record, replace, deadlineMs }
    const sent = plan.rebuild === undefined ? this.#copy(session, plan, sending) : this.#rebuild(session, plan, sending)
    const done = await sent.finally(() => topology.copied(plan.targetDisk, length))
    if (plan.rebuild === undefined) {
      for (const disk of done.ids) if (plan.sourceDisks.includes(disk)) this.#parts.verifier.report(chunk, disk)
    }
    // Cluster version 1 has no `repaired`.
    const news = this.#context.version >= 2 ? 'repaired' : 'copied'
    const counts = changes.gather([change(chunk, plan.targetDisk, done.generation, news, '')])
    // Commit at once: the chunk is at risk, or its next copy is planned only after this commit.
    if (item.class === 'last-copy' || item.class === 'at-risk') changes.flush()
    landed?.(length)
    await counts
    // The node registered again meanwhile. The commit was ignored, and reconciliation skipped this in-flight copy.
    if (topology.disks.get(plan.targetDisk)?.record.generation !== done.generation)
      this.#parts.doubt(plan.targetDisk, chunk)
    const corrupt = record.replicas.flatMap(({ disk, state }) => (state === 'corrupt' ? [disk] : []))
    this.#parts.repaired(chunk, stored === 'corrupt' ? [plan.targetDisk] : corrupt, done.source)
    const from = topology.nodeOf(done.source)?.id
    const fields = { chunk: formatChunkId(chunk), disk: plan.targetDisk, node: plan.target, from }
    if (replace) this.#context.log.info('corrupt replica replaced', fields)
    else this.#context.log.debug(plan.rebuild === undefined ? 'chunk copied' : 'member rebuilt', fields)
    return length
  }

  #copy(
    session: Session,
    plan: Plan,
    { chunk, record: { length, root }, replace, deadlineMs }: Sending,
  ): Promise<Done> {
    const sources = plan.sourceDisks.flatMap((disk) => this.#parts.topology.addresses([disk]))
    return session.orders.send({ copy: { disk: plan.targetDisk, chunk, length, root, sources, replace } }, deadlineMs)
  }

  /** Has the members verified that the target could not read. A failure does not say which those are. */
  async #rebuild(session: Session, plan: Plan, { chunk, record, replace, deadlineMs }: Sending): Promise<Done> {
    const stripe = readStripe(this.#context.points.records, record.stripe)
    assert(stripe !== undefined, 'a member is rebuilt in the turn in which its stripe was read')
    const target = { chunk, disk: plan.targetDisk, replace }
    const { combine, reads } = rebuildOf(this.#parts, stripe, target, plan.rebuild?.members ?? [])
    try {
      const done = await session.orders.send({ combine }, deadlineMs)
      for (const read of reads) if (done.ids.includes(read.chunk)) this.#parts.verifier.report(read.chunk, read.disk)
      return done
    } catch (error) {
      if (isStoreError(error) && sourceBad.includes(error.code)) {
        for (const read of reads) this.#parts.verifier.report(read.chunk, read.disk)
      }
      throw error
    }
  }

  /** Records the failure and returns the retry time. */
  #failed(item: CopyItem, plan: Plan, error: unknown): number {
    const { chunk } = item
    const code = isStoreError(error) ? error.code : 'INTERNAL'
    const reason = error instanceof Error ? error.message : String(error)
    this.#context.env.metrics.count('holdfast_repair_failures_total')
    this.#context.orderFailed('repair a chunk', error)
    this.#context.log.warn('repair copy failed', {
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
    if (plan.rebuild === undefined && sourceBad.includes(code)) {
      for (const disk of plan.sourceDisks) this.#parts.verifier.report(chunk, disk)
    }
    this.#noteFailure(chunk, `${code}: ${reason}`, code === 'TIMEOUT' ? [plan.target] : [])
    const capMs = item.class === 'last-copy' ? lastCopyBackoffMaxMs : backoffMaxMs
    return coarse(this.#context.nowMs()) + Math.min(capMs, backoffMs * 2 ** Math.min(item.attempts, 10)) + backoffMs
  }

  #noteFailure(chunk: ChunkId, lastError: string, timedOut: readonly NodeId[]): void {
    const known = this.#failures.get(chunk)
    const attempts = (known?.attempts ?? 0) + 1
    const late = [...(known?.late ?? []), ...timedOut].slice(-timedOutMax)
    this.#failures.delete(chunk)
    this.#failures.set(chunk, { attempts, lastError, late })
    const oldest = this.#failures.keys().next().value
    if (this.#failures.size > failuresMax && oldest !== undefined) this.#failures.delete(oldest)
  }
}
