/**
 * The environment that all controllers share during one leader term.
 *
 * Controllers hold only derived state and are recreated each term, so nothing carries over. After the term ends, timers
 * made here do not fire, and proposals and reads reject with NOT_LEADER, which ends their task.
 */

import { AssertionError, brokenAssertionIn } from '../../../base/assert.ts'
import { onAbort } from '../../../base/async/on-abort.ts'
import { withTimeout } from '../../../base/async/timeout.ts'
import { type Command, encodeCommand, type Reply } from '../../../core/meta/schema/commands.ts'
import type { MachineRecord } from '../../../core/meta/machines/schema.ts'
import type { MetaConfig } from '../../../config/types.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { Env } from '../../../ports/env.ts'
import type { Log } from '../../../ports/log.ts'
import { fenceOf } from '../../../model/fence.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { MetaMachine } from '../../state/machine.ts'
import { checkProposal } from '../../rpc/proposals.ts'
import type { MetaPoints, MetaQueries, MetaSnapshot } from '../../state/queries.ts'
import type { Replicator } from '../../common/types.ts'
import { underHold, isPostdated } from '../../../core/meta/time/hold.ts'
import { noHold, type TimeRecord } from '../../../core/meta/time/schema.ts'
import type { MachineRequests } from '../../enrollment/requests.ts'
import { BrokenAssertions } from './broken-assertions.ts'
import { ScanSteps } from './scan-steps.ts'

type WithoutNow<C> = C extends unknown ? Omit<C, 'nowMs'> : never
/** A command without its timestamp, which `propose` adds. */
export type Proposal = WithoutNow<Command>

export interface ControlDeps {
  readonly replicator: Replicator
  readonly machine: Pick<MetaMachine, 'queries' | 'points' | 'cluster' | 'applied' | 'snapshotQueries'>
  /** Absent where the controllers run without a node. */
  readonly time?: { readonly record: TimeRecord }
  readonly machineRequests?: () => Pick<MachineRequests, 'ask'>
  /** True while the machine's supervisor checks in with this leader. */
  readonly isMachinePresent?: (machine: MachineRecord) => boolean
  readonly archiveChanges?: { findings(wallMs: number): HealthFinding[] }
}

interface RunOptions {
  /** The leader cannot serve without the task, so broken assertions never stop it. */
  readonly isEssential?: boolean
}

const retryMs = 100
const passRetryMs = 1000

export class LeaderContext {
  readonly term: number
  /** Monotonic. */
  readonly startedMs: number
  readonly env: Env
  readonly log: Log
  readonly config: MetaConfig
  readonly queries: MetaQueries
  readonly points: MetaPoints
  readonly replicator: Replicator
  readonly machineRequests: ControlDeps['machineRequests']
  readonly isMachinePresent: ControlDeps['isMachinePresent']
  readonly archiveChanges: ControlDeps['archiveChanges']
  readonly scans: ScanSteps = new ScanSteps(() => this.nowMs())
  readonly #machine: ControlDeps['machine']
  readonly #time: ControlDeps['time']
  readonly #abort = new AbortController()
  readonly #timers = new Set<Timer>()
  readonly #tasks = new Map<string, Task>()
  readonly #assertions: BrokenAssertions
  /** An assertion has failed in this term. */
  #isDistrusted = false
  #marksPending: Promise<void> | undefined

  constructor(
    number: number,
    env: Env,
    deps: ControlDeps,
    config: MetaConfig,
    assertions: BrokenAssertions = new BrokenAssertions(env),
  ) {
    this.#assertions = assertions
    this.term = number
    this.startedMs = env.clock.monotonicMs()
    this.env = env
    this.log = env.log.with({ term: number })
    this.config = config
    this.queries = deps.machine.queries
    this.points = deps.machine.points
    this.replicator = deps.replicator
    this.machineRequests = deps.machineRequests
    this.isMachinePresent = deps.isMachinePresent
    this.archiveChanges = deps.archiveChanges
    this.#machine = deps.machine
    this.#time = deps.time
  }

  /** The active cluster version. */
  get version(): number {
    return this.#machine.cluster()?.version ?? 0
  }

  /** The number of chunk records. */
  get chunks(): number {
    return this.#machine.applied().chunks
  }

  snapshot(): Promise<MetaSnapshot> {
    return this.#machine.snapshotQueries()
  }

  get appliedIndex(): number {
    return this.#machine.applied().index
  }

  get appliedDigest(): number {
    return this.#machine.applied().digest
  }

  get appliedTerm(): number {
    return this.#machine.applied().term
  }

  /** The time of the last applied entry. */
  get committedMs(): number {
    return this.#machine.applied().timeMs
  }

  /** The cluster incarnation as recorded in the state machine. */
  get appliedIncarnation(): number {
    return this.#machine.cluster()?.incarnation ?? 1
  }

  /** Increases with every metadata recovery, even before the state machine has recorded it. */
  get incarnation(): number {
    return Math.max(this.appliedIncarnation, this.replicator.clusterIncarnation())
  }

  /** The fencing token sent with every command. Storage nodes reject tokens lower than one they have seen. */
  get fence(): number {
    return fenceOf(this.term, this.incarnation)
  }

  /** While true, no replica is deleted or marked for deletion (docs/RULES.md, rule 2). */
  get deletesHeld(): boolean {
    if (this.#isDistrusted) return true
    const cluster = this.#machine.cluster()
    return cluster === undefined || cluster.deletesHeld || this.incarnation > cluster.incarnation
  }

  /**
   * Set until the marks of the disks are checked in this term (docs/RULES.md, history rule 2). Whatever deletes awaits
   * it before it reads `deletesHeld`.
   */
  get marksPending(): Promise<void> | undefined {
    return this.#marksPending
  }

  /** Sets `marksPending` until the returned function is called. */
  deferDeletes(): () => void {
    let allow = (): void => {}
    this.#marksPending = new Promise((resolve) => {
      allow = resolve
    })
    return () => {
      this.#marksPending = undefined
      allow()
    }
  }

  get ended(): boolean {
    return this.#abort.signal.aborted
  }

  /** Ends the term and cancels its timers; idempotent. */
  end(): void {
    this.#abort.abort()
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
    for (const task of this.#tasks.values()) task.close()
  }

  /** Monotonic time, for deadlines and delays. */
  nowMs(): number {
    return this.env.clock.monotonicMs()
  }

  get time(): TimeRecord {
    return this.#time?.record ?? noHold
  }

  /** The wall time by which data may expire (docs/RULES.md, rule 26). */
  confirmedMs(): number {
    return underHold(this.time, this.env.clock.wallMs())
  }

  /** The wall time from which a timeout counts. One that began before cluster time was set back restarts then. */
  startOf(stampMs: number): number {
    return isPostdated(stampMs, this.env.clock.wallMs()) ? this.time.steppedMs || stampMs : stampMs
  }

  /** Converts wall time to monotonic time. A past wall time never maps to the future. */
  fromWallMs(wallMs: number): number {
    return this.nowMs() + (wallMs - this.env.clock.wallMs())
  }

  /** Converts monotonic time to wall time, using the current offset between the clocks. */
  toWallMs(monotonicMs: number): number {
    return Math.round(this.env.clock.wallMs() - (this.nowMs() - monotonicMs))
  }

  /**
   * Replicates a command and resolves with its reply. Retries while the outcome is unknown or the log is full, which is
   * safe because controller commands are idempotent. Rejects with NOT_LEADER when the term ends.
   */
  async propose(proposal: Proposal): Promise<Reply> {
    for (;;) {
      this.check()
      try {
        // The cast is needed because the spread loses the union's discriminant.
        const command = { ...proposal, nowMs: this.env.clock.wallMs() } as Command
        const own = this.replicator.clusterIncarnation()
        checkProposal(command, { version: this.version, lowSpace: false, told: this.appliedIncarnation, own })
        return await this.replicator.propose(encodeCommand(command))
      } catch (error) {
        if (!isStoreError(error) || (error.code !== 'UNAVAILABLE' && error.code !== 'OVERLOADED')) throw error
        await this.sleep(error.details.retryAfterMs ?? retryMs)
      }
    }
  }

  /** Resolves when everything committed before the call has been applied locally. */
  async barrier(): Promise<void> {
    for (;;) {
      this.check()
      try {
        await this.replicator.barrier()
        this.check()
        return
      } catch (error) {
        if (!isStoreError(error) || (error.code !== 'UNAVAILABLE' && error.code !== 'OVERLOADED')) throw error
        await this.sleep(retryMs)
      }
    }
  }

  /** Throws NOT_LEADER when the term is over. */
  check(): void {
    if (this.ended) throw notLeader(this.replicator)
  }

  /** The record of a background task, which ends with the term. */
  task(what: string): Task {
    const task = this.#tasks.get(what) ?? taskOf(this.ended ? {} : this.env, what)
    this.#tasks.set(what, task)
    return task
  }

  /** True if broken assertions have stopped the task on this node. */
  isStopped(what: string, { isEssential = false }: RunOptions = {}): boolean {
    return !isEssential && this.#assertions.isStopped(what)
  }

  /** Runs and records one pass of a task. Resolves to false if it failed. Never rejects. */
  async attempt(what: string, pass: () => Promise<unknown>): Promise<boolean> {
    try {
      await this.task(what).run(pass)
      return true
    } catch (error) {
      this.#failed(what, error)
      return false
    }
  }

  /** Repeats a step that the term cannot do without until it succeeds. Rejects only with NOT_LEADER. */
  async insist(what: string, step: () => Promise<unknown>): Promise<void> {
    while (!(await this.attempt(what, step))) await this.sleep(passRetryMs)
  }

  /** Runs a background task once. */
  run(what: string, work: () => Promise<void>, options?: RunOptions): void {
    if (!this.ended && !this.isStopped(what, options)) this.attempt(what, work).catch(() => undefined)
  }

  /** Runs synchronous work, whose error would otherwise end the process of each leader in turn. */
  guard(what: string, work: () => void): void {
    try {
      work()
      this.task(what).succeeded()
    } catch (error) {
      // Nothing retries the rest of the work, so any error leaves the state incomplete.
      this.report(what, brokenAssertionIn(error) ?? new AssertionError(String(error), { cause: error }))
    }
  }

  /** Records and logs an error that a task has caught. */
  report(what: string, error: unknown): void {
    this.task(what).failed(error)
    this.#failed(what, error)
  }

  /** For the failure of an order, which its task logs and retries. Only a bug counts against the task. */
  orderFailed(what: string, error: unknown): void {
    if (!isStoreError(error) || error.code === 'INTERNAL') this.report(what, error)
    else this.task(what).failed(new StoreError('UNAVAILABLE', error.message))
  }

  #assertionBroke(what: string, error: Error): void {
    const action = this.#assertions.record(what, error)
    if (action === 'resign' || !this.#isDistrusted) {
      this.log.error('an assertion failed on the leader', { what, action, reason: error.message, stack: error.stack })
    }
    this.#isDistrusted = true
    this.task(what).close()
    this.#tasks.delete(what)
    if (action === 'hold-deletes') return
    this.end()
    // The caller may be inside a step of Raft.
    this.env.clock.after(0, () => this.replicator.resign?.(this.term))
  }

  #failed(what: string, error: unknown): void {
    if (this.ended || (isStoreError(error) && error.code === 'NOT_LEADER')) return
    const broken = brokenAssertionIn(error)
    if (broken !== undefined) return this.#assertionBroke(what, broken)
    const reason = error instanceof Error ? error.message : String(error)
    if (!isStoreError(error)) this.log.error('control activity failed', { what, reason })
    // Nodes may go down at any time. That is logged elsewhere, and the task resumes when the node returns.
    else if (error.code === 'UNAVAILABLE') this.log.info('control activity put off', { what, reason })
    else this.log.warn('control activity failed', { what, code: error.code, reason })
  }

  /** A timer that does not fire after the end of the term. */
  after(delayMs: number, handler: () => void): Timer {
    if (this.ended) return { cancel: () => undefined }
    const inner = this.env.clock.after(Math.max(0, delayMs), () => {
      this.#timers.delete(timer)
      if (!this.ended) this.guard('run the timers of the leader', handler)
    })
    const timer: Timer = {
      cancel: () => {
        this.#timers.delete(timer)
        inner.cancel()
      },
    }
    this.#timers.add(timer)
    return timer
  }

  /** Waits for `work`, which continues after `limitMs`. False if it has not ended by then. */
  within(limitMs: number, work: Promise<unknown>): Promise<boolean> {
    const ended = work.then(() => true)
    return withTimeout(this, limitMs, ended, () => false)
  }

  /** Yields for one event-loop iteration. Rejects with NOT_LEADER if the term has ended by then. */
  async turn(): Promise<void> {
    const { clock } = this.env
    await new Promise<void>((resolve) => (clock.turn === undefined ? resolve() : clock.turn(resolve)))
    this.check()
  }

  /** Rejects with NOT_LEADER when the term ends meanwhile. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const ended = (): void => {
        timer.cancel()
        reject(notLeader(this.replicator))
      }
      const timer = this.env.clock.after(delayMs, () => {
        unlisten()
        if (this.ended) reject(notLeader(this.replicator))
        else resolve()
      })
      const unlisten = onAbort(this.#abort.signal, ended)
      if (this.ended) ended()
    })
  }
}

/** NOT_LEADER with the leader's addresses, if known. */
export function notLeader(replicator: Pick<Replicator, 'status'>): StoreError {
  const leader = replicator.status().leaderAddresses
  return new StoreError('NOT_LEADER', 'this meta node is not the leader: send the request to the leader', {
    details: { leader },
  })
}

/** Runs one pass at a time. Kicks during a pass cause exactly one more. A failed pass is retried after a second. */
export class Worker {
  readonly #context: LeaderContext
  readonly #what: string
  readonly #pass: () => Promise<void>
  readonly #options: RunOptions
  #retry: Timer | undefined
  #running = false
  #again = false

  constructor(context: LeaderContext, what: string, pass: () => Promise<void>, options: RunOptions = {}) {
    this.#context = context
    this.#options = options
    this.#what = what
    this.#pass = pass
    // The task is listed before its first pass.
    if (!context.isStopped(what, options)) context.task(what)
  }

  /** A long pass calls this after each step, so that it does not count as stalled. */
  progressed(): void {
    this.#context.task(this.#what).progressed()
  }

  kick(): void {
    if (this.#running) {
      this.#again = true
      return
    }
    if (this.#context.ended || this.#context.isStopped(this.#what, this.#options)) return
    this.#running = true
    this.#loop().catch((error: unknown) => this.#context.report(this.#what, error))
  }

  async #loop(): Promise<void> {
    let isDone: boolean
    do {
      this.#again = false
      isDone = await this.#context.attempt(this.#what, this.#pass)
    } while (isDone && this.#again && !this.#context.ended)
    this.#running = false
    if (isDone) return
    this.#retry?.cancel()
    this.#retry = this.#context.after(passRetryMs, () => this.kick())
  }
}

/** A single timer that can be rescheduled. */
export class Alarm {
  readonly #context: LeaderContext
  readonly #fire: () => void
  #timer: Timer | undefined
  #atMs = Number.POSITIVE_INFINITY

  constructor(context: LeaderContext, fire: () => void) {
    this.#context = context
    this.#fire = fire
  }

  /** Replaces the deadline with `atMs` (monotonic). Undefined cancels it. */
  set(atMs: number | undefined): void {
    const wanted = atMs ?? Number.POSITIVE_INFINITY
    if (wanted === this.#atMs) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#atMs = wanted
    if (!Number.isFinite(wanted)) return
    this.#timer = this.#context.after(wanted - this.#context.nowMs(), () => {
      this.#timer = undefined
      this.#atMs = Number.POSITIVE_INFINITY
      this.#fire()
    })
  }

  /** Rings at `atMs` if that is before the time already set. */
  setEarlier(atMs: number): void {
    if (atMs < this.#atMs) this.set(atMs)
  }
}
