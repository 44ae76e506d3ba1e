/**
 * Runs the Raft core's tasks: appends, applies, reads of old entries, compaction and the idle watermark. One append
 * runs at a time, and later entries accumulate for the next (group commit). One task at a time uses the state machine.
 *
 * Invariants: the hard-state slot is synced before the log write. Slot and entries are synced before `appendDone`.
 * Entries are applied in order, each once. A failed write is fatal, and nothing is written after it.
 */

import { emptyBytes } from '../../base/bytes.ts'
import type { Histogram } from '../../base/histogram.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { AppendTask, ApplyTask, FetchTask, Ready } from '../../core/raft/ready.ts'
import type { Entry, RaftLimits } from '../../core/raft/types.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { HardStateSlots } from '../wal/hard-state.ts'
import type { RaftLog } from '../wal/types.ts'
import { checkpointEnd, checkpointEntries } from './digests.ts'
import type { Transport } from '../peers/transport.ts'
import type { AppliedEntry, AppliedReply, StateMachine } from '../common/types.ts'

/** Ticks without an append after which the closing watermark is written. */
const idleTicks = 10
/** From this cluster version on, the names of log segments do not end in `.log`. */
const segmentNamesVersion = 5

/**
 * Factors by which the log may exceed its compaction limits during a snapshot transfer: 4 million entries and 4 GiB.
 * Beyond that the snapshot is outdated on arrival, and is resent for as long as the load lasts.
 */
const snapshotEntries = 200
const snapshotBytes = 64

export interface PipelineHost {
  readonly env: Env
  readonly machine: StateMachine
  readonly core: Raft
  readonly store: RaftLog
  readonly slots: HardStateSlots
  readonly transport: Transport
  readonly limits: RaftLimits
  readonly tickMs: number
  /** True while a snapshot is being installed, which suspends compaction. */
  installing(): boolean
  /** Free space is below the reserve. */
  lowSpace(): boolean
  /** Lowest index among members that are catching up from a snapshot. They still need the later entries. */
  snapshotsReached(): number
  /** The later entries stay for absent members and for the journal. */
  retainedAfter(): number
  /** Reports the state's digest at checkpoint `index`. */
  checkpoint(index: number, digest: number): void
  /** Called after every applied group, in order. */
  applied(entries: readonly Entry[], results: readonly AppliedReply[]): void
  /** Runs `step` on the core and schedules the resulting work. */
  use(step: (core: Raft) => void): void
  /** Runs the core's pending work now. */
  pump(): void
  /** True after a fatal error. */
  failed(): boolean
  fatal(error: unknown): void
}

export class Pipelines {
  /** The sequence number of the append that is being written. */
  appending: number | undefined
  /** When the log last got an entry, in monotonic time. Undefined if that was before the start. */
  lastEntryMs: number | undefined
  readonly #host: PipelineHost
  readonly #appendSeconds: Histogram
  /** Tasks in flight. A stop waits for them. */
  readonly #tasks = new Set<Promise<void>>()
  #machineQueue: Promise<void> = Promise.resolve()
  #compacting = false
  #appendedMs = Number.NEGATIVE_INFINITY
  #hasUpgradedNames = false

  constructor(host: PipelineHost) {
    this.#host = host
    this.#appendSeconds = host.env.metrics.histogram('holdfast_raft_append_seconds')
  }

  /** Starts the append, apply and fetch tasks of `ready`. */
  carryOut({ append, apply, fetches }: Ready): void {
    if (append !== undefined) this.#append(append)
    if (apply !== undefined) this.run(() => this.onMachine(() => this.#apply(apply)))
    for (const fetch of fetches) this.run(() => this.#fetch(fetch))
  }

  /** Starts a task whose failure is fatal, and remembers it for stop. */
  run(task: () => Promise<void>): void {
    const ended = (): void => void this.#tasks.delete(run)
    const run: Promise<void> = task().then(ended, (error: unknown) => {
      this.#host.fatal(error)
      ended()
    })
    this.#tasks.add(run)
  }

  /** Renames the log's files once the cluster version allows it. */
  setVersion(version: number): void {
    if (version < segmentNamesVersion || this.#hasUpgradedNames) return
    this.#hasUpgradedNames = true
    this.run(async () => this.#host.store.upgradeNames?.())
  }

  /** Runs `task` with exclusive use of the state machine. */
  onMachine(task: () => Promise<void>): Promise<void> {
    const run = this.#machineQueue.then(task)
    this.#machineQueue = run.catch(() => undefined)
    return run
  }

  /** Resolves when any task ends, or after a tick. For polling loops. */
  progress(): Promise<void> {
    const tick = new Promise<void>((resolve) => {
      this.#host.env.clock.after(this.#host.tickMs, resolve)
    })
    return Promise.race([...this.#tasks, tick])
  }

  /** Resolves when all tasks have ended and the watermark covers the whole log. */
  async drain(): Promise<void> {
    await Promise.all(this.#tasks)
    await this.#machineQueue
    if (!this.#host.failed() && this.#host.store.watermarkBehind) await this.#closeWatermark()
  }

  #append(task: AppendTask): void {
    this.#appendedMs = this.#host.env.clock.monotonicMs()
    if (task.entries.length > 0) this.lastEntryMs = this.#appendedMs
    if (!task.mustSync) {
      this.#appended(task)
      return
    }
    this.appending = task.seq
    this.run(async () => {
      const { slots, store, env } = this.#host
      const startMs = env.clock.monotonicMs()
      const { hardState, entries, truncateFrom, commit } = task
      // Write the slot first. If the two copies differ after a crash, the slot must hold the newer vote.
      if (hardState !== undefined) await slots.save(hardState)
      const voteAlone = entries.length === 0 && truncateFrom === undefined && hardState !== undefined
      // The slot alone makes a vote durable: an election need not wait for the second copy.
      const written = voteAlone ? store.note(hardState, commit) : store.append(truncateFrom, entries, hardState, commit)
      if (!voteAlone) {
        await written
        this.#appendSeconds.observe((env.clock.monotonicMs() - startMs) / 1000)
      }
      if (!this.#host.failed()) {
        this.#appended(task)
        this.#host.pump()
      }
      await written
    })
  }

  #appended(task: AppendTask): void {
    this.appending = undefined
    this.#host.core.appendDone(task.seq)
    this.#host.transport.queue(task.sendAfter)
  }

  async #apply(task: ApplyTask): Promise<void> {
    const { core, store, machine, limits } = this.#host
    // A snapshot that was installed meanwhile covers these entries.
    if (core.view.applied >= task.last || this.#host.failed()) return
    let next = task.first
    while (next <= task.last) {
      // Groups end at checkpoints, where the state digest is taken.
      const end = checkpointEnd(next, task.last)
      const group = task.entries?.slice(next - task.first, end + 1 - task.first)
      const entries = group ?? (await store.read(next, end, limits.applyBytes))
      const last = entries.at(-1)?.index
      if (last === undefined) throw new StoreError('DATA_LOST', `apply: entry ${next} is not in the raft log`)
      const results = await machine.apply(entries.map(toApplied))
      next = last + 1
      if (this.#host.failed()) return
      if (last % checkpointEntries === 0) this.#host.checkpoint(last, machine.digest())
      if (next > task.last) core.applyDone(task.last)
      this.#host.applied(entries, results)
    }
    this.#compactIfLarge()
    this.#host.pump()
  }

  async #fetch(task: FetchTask): Promise<void> {
    const { store } = this.#host
    let entries: Entry[] = []
    try {
      entries = await store.read(task.first, task.last, task.bytes)
    } catch (error) {
      // Compacted away meanwhile: the core will send a snapshot instead.
      if (task.first > store.baseIndex) throw error
    }
    if (task.first <= store.baseIndex) entries = []
    this.#host.use((raft) => raft.fetched(task.to, entries))
  }

  /** Compacts the applied prefix of a large log. Keeps a margin, and the entries that slow followers need. */
  #compactIfLarge(): void {
    const { core, store, limits, machine } = this.#host
    const { compactEntries, compactBytes, trailingEntries } = limits
    // Keep the entries that the state would replay after a crash.
    const applied = Math.min(core.view.applied, machine.durableIndex())
    const kept = applied - core.log.baseIndex
    const over = Math.max(kept / compactEntries, store.bytes / compactBytes)
    if (this.#compacting || this.#host.installing() || over <= 1) return
    let target = applied - Math.min(trailingEntries, Math.floor(kept / 4))
    // A follower that is merely slow is spared the snapshot, up to four times the size.
    if (over <= 4) target = Math.min(target, core.slowestMatch())
    // A member that receives a snapshot needs the entries after it, or never catches up. Keep them if space allows.
    const withinLimits = kept <= compactEntries * snapshotEntries && store.bytes <= compactBytes * snapshotBytes
    if (withinLimits && !this.#host.lowSpace()) target = Math.min(target, this.#host.snapshotsReached())
    const retained = this.#host.retainedAfter()
    // Each compaction flushes the state, so the log follows a slow reader in large steps.
    if (retained - core.log.baseIndex < kept / 4) return
    target = Math.min(target, retained)
    const term = core.log.term(target)
    if (target <= core.log.baseIndex || term === undefined) return
    this.#compacting = true
    const config = core.log.configAt(target)
    core.compacted(target)
    this.run(async () => {
      if (await this.#flushState()) await store.compact(target, term, config)
      this.#compacting = false
    })
  }

  /** The Raft log must be able to replace the log of the state's store. False if it has to keep its entries for that. */
  async #flushState(): Promise<boolean> {
    const { env, machine } = this.#host
    // A flush needs space, and the compaction frees some.
    if (this.#host.lowSpace()) return true
    try {
      await taskOf(env, 'compact the Raft log').run(async () => machine.flush?.())
      return true
    } catch (error) {
      env.log.warn('the raft log was not compacted', { reason: asStoreError(error, 'flush the state').message })
      return false
    }
  }

  /** Advances the watermark to the end of an idle log. */
  tick(): void {
    // The state may have become durable since the last group.
    this.#compactIfLarge()
    const { store, env, tickMs } = this.#host
    const nowMs = env.clock.monotonicMs()
    if (!store.watermarkBehind || nowMs - this.#appendedMs < idleTicks * tickMs) return
    this.#appendedMs = nowMs
    this.run(() => this.#closeWatermark())
  }

  /** Caps commit at the durable index. Beyond it, the stored log may still hold entries that are being replaced. */
  #closeWatermark(): Promise<void> {
    const { core, store } = this.#host
    return store.closeWatermark(Math.min(core.view.commit, core.log.durable))
  }
}

export function toApplied(entry: Entry): AppliedEntry {
  const { index, term } = entry
  return { index, term, payload: entry.type === 'command' ? entry.payload : emptyBytes }
}
