/**
 * The context in which a scenario runs. It injects faults, waits for the cluster to react, and records the timeline.
 *
 * T1 to T3 come from the cluster's incident. If the failure causes no incident, T1 is the first unhealthy status and T3
 * the first healthy one. Every fault is tracked until it is undone, so `restore` always covers all nodes.
 */

import { isStoreError, StoreError } from '../model/errors.ts'
import type { IncidentKind } from '../model/states.ts'
import type { Clock } from '../ports/clock.ts'
import type { FaultAction, FaultInjector } from '../ports/fault-injector.ts'
import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import type { Incident } from '../sdk/api/incident-types.ts'
import { sleep } from '../sdk/call/scope.ts'
import type { Store } from '../sdk/api/types.ts'
import type { Load } from './load.ts'
import type { DiskBackups } from './metadata/disk-backups.ts'
import type { Recorder } from './recorder.ts'
import { firstProblem } from '../core/drills/state.ts'
import type { ConversionLoss, MetadataLoss, TimelineName, VolumeUse } from './types.ts'

const pollMs = 100
/** The timeout of a status call. */
const statusTimeoutMs = 1000
/** A cluster that is not healthy after this long has failed to recover. */
const recoverMaxMs = 300_000

type Act = Exclude<FaultAction, 'corrupt'>

/** The action that undoes each fault. */
const undoActions: Partial<Readonly<Record<Act, Act>>> = {
  kill: 'start',
  stop: 'start',
  pause: 'resume',
  cut: 'heal',
  fill: 'empty',
  slow: 'quicken',
}

const words: Readonly<Record<Act, string>> = {
  kill: 'killed',
  stop: 'gracefully stopped',
  start: 'restarted',
  pause: 'paused',
  resume: 'resumed',
  cut: 'partitioned',
  heal: 'reconnected',
  fill: 'filled the disks of',
  empty: 'freed the disks of',
  slow: 'slowed the disks of',
  quicken: 'restored the disk speed of',
}

export interface StageParts {
  readonly clock: Clock
  readonly store: Store
  readonly hands: FaultInjector
  readonly backups?: DiskBackups | undefined
  readonly load: Load
  readonly record: Recorder
  readonly signal: AbortSignal
  /** True if the cluster records an incident for this failure. */
  readonly recorded: boolean
  /** True if meta nodes are targeted, so a status timeout indicates the failure. Otherwise it means a busy machine. */
  readonly timeoutIsSymptom: boolean
}

export class Stage {
  readonly #parts: StageParts
  readonly #left = new Map<string, Act>()
  readonly #hit = new Set<string>()
  /** The id of the newest incident before the failure. */
  incidentsBefore = 0
  /** Reasons why the drill fails. */
  readonly failures: string[] = []
  conversion: ConversionLoss | undefined
  metadataLoss: MetadataLoss | undefined
  volume: VolumeUse | undefined
  /** They run on a live cluster after the faults are undone. */
  readonly cleanUps: (() => Promise<void>)[] = []
  #over = false

  constructor(parts: StageParts) {
    this.#parts = parts
  }

  get load(): Load {
    return this.#parts.load
  }

  get clock(): Clock {
    return this.#parts.clock
  }

  get backups(): DiskBackups | undefined {
    return this.#parts.backups
  }

  get store(): Store {
    return this.#parts.store
  }

  get signal(): AbortSignal {
    return this.#parts.signal
  }

  /** The time of the failure on the wall clock. */
  get t0Ms(): number {
    return this.#parts.record.t0Ms
  }

  get t0MonotonicMs(): number {
    return this.t0Ms - this.#parts.record.offsetMs
  }

  step(text: string): void {
    this.#parts.record.step(text)
  }

  point(name: TimelineName, sinceT0Ms: number | null, what: string): void {
    this.#parts.record.pointOnce(name, sinceT0Ms, what)
  }

  /** Records a point now, for a failure that no status shows. */
  reach(name: TimelineName, what: string): void {
    this.#parts.record.point(name, what)
  }

  /** Records T0. */
  #fail(what: string, atMs?: number): void {
    this.#parts.record.point('T0', what, atMs)
    if (!this.#parts.recorded) this.#watchSigns().catch(() => undefined)
  }

  /** Polls in the background for the first unhealthy status, which is T1. */
  async #watchSigns(): Promise<void> {
    const { clock, record, signal, timeoutIsSymptom: silenceTells } = this.#parts
    while (record.pointOf('T1') === undefined && !this.#over) {
      const askedMs = record.nowMs()
      const status = await this.#pollStatus()
      const trouble = status === undefined ? undefined : firstProblem(status)
      if (trouble !== undefined) this.point('T1', askedMs - this.t0Ms, `status reports: ${trouble}`)
      else if (status === undefined && silenceTells) {
        this.point('T1', askedMs - this.t0Ms, 'the status request timed out')
      }
      await sleep(clock, pollMs, signal)
    }
  }

  /** Returns undefined if no meta node answers in time. */
  async #pollStatus(): Promise<ClusterStatus | undefined> {
    const { store, signal } = this.#parts
    return store.admin.status({ signal, timeoutMs: statusTimeoutMs, adaptiveTimeout: true }).catch((error: unknown) => {
      if (!isStoreError(error) || signal.aborted) throw error
      return undefined
    })
  }

  /** Marks the scenario as finished. */
  end(): void {
    this.#over = true
  }

  async act(action: Act, nodes: readonly string[]): Promise<void> {
    const text = `${words[action]} ${nodes.join(', ')}`
    const { hands, record } = this.#parts
    const askedMs = record.nowMs()
    if (this.t0Ms === 0 && hands.injectedMs === undefined) this.#fail(text)
    for (const node of nodes) this.#hit.add(node)
    const remedy = undoActions[action]
    for (const node of nodes) if (remedy !== undefined) this.#left.set(node, remedy)
    await hands.act(action, nodes)
    // The bounds limit the error from a wrong clock on that machine.
    if (this.t0Ms === 0 && remedy !== undefined)
      this.#fail(text, Math.min(Math.max(askedMs, hands.injectedMs ?? 0), record.nowMs()))
    for (const node of nodes) if (remedy === undefined) this.#left.delete(node)
    this.step(text)
  }

  /** Corrupts the replicas on `node` that contain `pieces`. Returns how many were found. */
  async corrupt(node: string, pieces: readonly Uint8Array[]): Promise<number> {
    this.#hit.add(node)
    const { count, atMs } = await this.#parts.hands.corrupt(node, pieces)
    const text = `flipped a bit in ${count} replicas on the disks of ${node}`
    this.#fail(text, atMs)
    this.step(text)
    return count
  }

  /** Nodes with a fault that is not yet undone. */
  get left(): readonly string[] {
    return [...this.#left.keys()]
  }

  async restore(): Promise<void> {
    for (const remedy of new Set(this.#left.values())) {
      const nodes = [...this.#left].flatMap(([node, its]) => (its === remedy ? [node] : []))
      await this.act(remedy, nodes)
    }
  }

  async hold(ms: number): Promise<void> {
    await sleep(this.#parts.clock, ms, this.#parts.signal)
  }

  /** Polls until a status satisfies `passes`. Rejects with TIMEOUT after `recoverMaxMs`. */
  until(what: string, passes: (status: ClusterStatus) => boolean): Promise<ClusterStatus> {
    return this.poll(what, async () => {
      const status = await this.#pollStatus()
      if (status === undefined) return 'there is no meta leader'
      return passes(status) ? status : (firstProblem(status) ?? '')
    })
  }

  /** Polls until `ask` returns an object. A text describes what is in the way. Rejects like `until`. */
  async poll<T extends object>(what: string, ask: () => Promise<T | string>): Promise<T> {
    const { clock, signal } = this.#parts
    const endMs = clock.monotonicMs() + recoverMaxMs
    for (;;) {
      const answer = await ask()
      if (typeof answer !== 'string') return answer
      if (clock.monotonicMs() > endMs) {
        throw new StoreError('TIMEOUT', `${what}: not within ${recoverMaxMs / 1000} s${answer ? `; ${answer}` : ''}`)
      }
      await sleep(clock, pollMs, signal)
    }
  }

  /**
   * The incidents recorded since the failure. That of a machine is replaced by its parts, which have the times of each process
   * and do not wait for the machine to return.
   */
  incidents(status: ClusterStatus): Incident[] {
    return status.incidents.flatMap((one) => one.parts ?? one).filter(({ id }) => id > this.incidentsBefore)
  }

  /** Waits until the cluster opens an incident. */
  async noticed(kind: IncidentKind): Promise<void> {
    await this.until(`an incident "${kind}" is recorded`, (status) => this.#follow(status, kind).length > 0)
  }

  /** Waits until the cluster's incidents show that all repairs are done and verified. */
  async healed(kind: IncidentKind): Promise<void> {
    await this.until('everything is repaired and verified', (status) => {
      const incidents = this.#follow(status, kind)
      return incidents.length > 0 && incidents.every(isVerified)
    })
  }

  /** Excludes the incidents of unrelated failures. */
  #isOurs({ kind, subject }: Incident): boolean {
    return kind === 'zone' || kind === 'cluster' || this.#hit.has(subject.replace(/\/.*$/, ''))
  }

  #follow(status: ClusterStatus, kind: IncidentKind): Incident[] {
    const incidents = this.incidents(status).filter((incident) => incident.kind === kind && this.#isOurs(incident))
    const [first] = incidents.toSorted((a, b) => a.detectedMs - b.detectedMs)
    if (first === undefined) return incidents
    this.point('T1', first.detectedMs - this.t0Ms, `incident ${first.id}: ${first.cause}`)
    const decided = incidents.flatMap(({ decidedMs }) => decidedMs ?? [])
    if (decided.length > 0) this.point('T2', Math.min(...decided) - this.t0Ms, decidedWords[kind])
    if (incidents.every(isVerified)) {
      const verified = incidents.map(({ verifiedMs }) => verifiedMs ?? 0)
      const repaired = incidents.reduce((sum, { chunksRepaired }) => sum + chunksRepaired, 0)
      if (decided.length === 0) this.point('T2', null, 'no repair was needed')
      this.point('T3', Math.max(...verified) - this.t0Ms, verifiedWords(kind, repaired))
    }
    return incidents
  }

  /** Waits until the cluster is healthy. */
  async untilHealthy(): Promise<void> {
    await this.until('the cluster is healthy again', (status) => firstProblem(status) === undefined)
  }

  /** Waits until the cluster is healthy, and records T3. */
  async recordHealthy(): Promise<void> {
    await this.untilHealthy()
    this.point('T3', this.#parts.record.nowMs() - this.t0Ms, 'every node is up and every chunk is fully replicated')
  }
}

/** Replicas repaired after `verifiedMs` must be verified too. */
function isVerified({ verifiedMs, chunksUnverified }: Incident): boolean {
  return verifiedMs !== null && chunksUnverified === 0
}

const decidedWords: Readonly<Record<IncidentKind, string>> = {
  node: 'first repair started',
  disk: 'first repair started',
  machine: 'first repair started',
  zone: 'first repair started',
  corruption: 'first repair started',
  'meta-leader': 'another meta node was elected',
  replication: 'the rule works again',
  webhook: 'the webhook works again',
  cluster: 'first repair started',
  gateway: 'the remaining gateways were counted',
}

function verifiedWords(kind: IncidentKind, repaired: number): string {
  if (kind === 'meta-leader') return 'metadata writes resumed'
  if (kind === 'gateway') return 'another gateway confirmed that it serves'
  const copies = repaired === 1 ? '1 repaired replica was' : `${repaired} repaired replicas were`
  return `every chunk is fully replicated, ${copies} verified`
}
