/**
 * Where a scenario is played: it does things to nodes by their hands, waits for what the cluster makes of it, and keeps the
 * timeline.
 *
 * T1 to T3 are those of the incident that the cluster records. Where none belongs to the failure, T1 is the first sign of
 * trouble in the status and T3 the first status without any. Whatever was done to a node is remembered until it is undone, so
 * that `restore` leaves no node behind, however the drill ends.
 */

import { isStoreError, StoreError } from '../model/errors.ts'
import type { IncidentKind } from '../model/states.ts'
import type { Clock } from '../ports/clock.ts'
import type { HandAction, Hands } from '../ports/fault-injector.ts'
import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import type { Incident } from '../sdk/api/incident-types.ts'
import { sleep } from '../sdk/call/scope.ts'
import type { Store } from '../sdk/api/types.ts'
import type { Load } from './load.ts'
import { troubleOf } from './state.ts'
import type { DrillEvent, TimelineName, TimelinePoint } from './types.ts'

const askEveryMs = 100
/** A status that takes longer is no answer. */
const askMs = 1000
/** A cluster that is not whole after so long has not recovered. */
const recoverMaxMs = 300_000

type Act = Exclude<HandAction, 'corrupt'>

/** What undoes what was done to a node. */
const remedies: Partial<Readonly<Record<Act, Act>>> = {
  kill: 'start',
  stop: 'start',
  pause: 'resume',
  cut: 'heal',
  fill: 'empty',
  slow: 'quicken',
}

const words: Readonly<Record<Act, string>> = {
  kill: 'killed',
  stop: 'stopped in order:',
  start: 'started again:',
  pause: 'paused',
  resume: 'let go on:',
  cut: 'cut off from everybody:',
  heal: 'reachable again:',
  fill: 'made the disks full of',
  empty: 'room again on the disks of',
  slow: 'made the disks slow of',
  quicken: 'as quick as before: the disks of',
}

export interface StageParts {
  readonly clock: Clock
  readonly store: Store
  readonly hands: Hands
  readonly load: Load
  readonly emit: (event: DrillEvent) => void
  readonly signal: AbortSignal
  /** The cluster records an incident for this failure. */
  readonly recorded: boolean
  /** Meta nodes are hit: a status that gets no answer is a sign of it. Otherwise it says that the machine is busy. */
  readonly silenceTells: boolean
}

export class Stage {
  readonly #parts: StageParts
  readonly #points = new Map<TimelineName, TimelinePoint>()
  readonly #left = new Map<string, Act>()
  readonly #hit = new Set<string>()
  /** The newest incident before the failure. */
  incidentsBefore = 0
  readonly steps: { readonly atMs: number; readonly text: string }[] = []
  /** Of the failure: wall clock and monotonic. */
  t0Ms = 0
  t0MonotonicMs = 0
  #over = false

  constructor(parts: StageParts) {
    this.#parts = parts
  }

  get load(): Load {
    return this.#parts.load
  }

  get store(): Store {
    return this.#parts.store
  }

  get signal(): AbortSignal {
    return this.#parts.signal
  }

  step(text: string): void {
    const atMs = this.#parts.clock.wallMs()
    this.steps.push({ atMs, text })
    this.#parts.emit({ kind: 'step', atMs, text })
  }

  point(name: TimelineName, atMs: number | null, what: string): void {
    if (this.#points.has(name)) return
    const point = { name, atMs: atMs === null ? null : Math.max(0, Math.round(atMs)), what }
    this.#points.set(name, point)
    this.#parts.emit({ kind: 'point', atMs: this.#parts.clock.wallMs(), point })
  }

  pointOf(name: TimelineName): TimelinePoint | undefined {
    return this.#points.get(name)
  }

  /** This is T0. */
  #fail(what: string, atMs: number): void {
    const { clock } = this.#parts
    this.t0Ms = atMs
    this.t0MonotonicMs = clock.monotonicMs() - (clock.wallMs() - atMs)
    this.point('T0', 0, what)
    if (!this.#parts.recorded) this.#watchSigns().catch(() => undefined)
  }

  /** Looks for the first sign of trouble, whatever else is waited for meanwhile. */
  async #watchSigns(): Promise<void> {
    const { clock, signal, silenceTells } = this.#parts
    while (!this.#points.has('T1') && !this.#over) {
      const askedMs = clock.wallMs()
      const status = await this.#ask()
      const trouble = status === undefined ? undefined : troubleOf(status)
      if (trouble !== undefined) this.point('T1', askedMs - this.t0Ms, `in the status: ${trouble}`)
      else if (status === undefined && silenceTells) {
        this.point('T1', askedMs - this.t0Ms, 'the status got no answer')
      }
      await sleep(clock, askEveryMs, signal)
    }
  }

  /** Undefined: no meta node answers in time. */
  async #ask(): Promise<ClusterStatus | undefined> {
    const { store, signal } = this.#parts
    return store.admin.status({ signal, timeoutMs: askMs }).catch((error: unknown) => {
      if (!isStoreError(error) || signal.aborted) throw error
      return undefined
    })
  }

  /** The scenario has been played. */
  end(): void {
    this.#over = true
  }

  async act(action: Act, nodes: readonly string[]): Promise<void> {
    const text = `${words[action]} ${nodes.join(', ')}`
    if (this.t0Ms === 0) this.#fail(text, this.#parts.clock.wallMs())
    for (const node of nodes) this.#hit.add(node)
    const remedy = remedies[action]
    for (const node of nodes) if (remedy !== undefined) this.#left.set(node, remedy)
    await this.#parts.hands.act(action, nodes)
    for (const node of nodes) if (remedy === undefined) this.#left.delete(node)
    this.step(text)
  }

  /** Damages what the disks of the node hold of these pieces; resolves to how many there were. */
  async corrupt(node: string, pieces: readonly Uint8Array[]): Promise<number> {
    this.#hit.add(node)
    const { count, atMs } = await this.#parts.hands.corrupt(node, pieces)
    const text = `flipped a bit in ${count} replicas on the disks of ${node}`
    this.#fail(text, atMs)
    this.step(text)
    return count
  }

  /** Nodes that are not as they were. */
  get left(): readonly string[] {
    return [...this.#left.keys()]
  }

  /** Undoes what was done to nodes. */
  async restore(): Promise<void> {
    for (const remedy of new Set(this.#left.values())) {
      const nodes = [...this.#left].flatMap(([node, its]) => (its === remedy ? [node] : []))
      await this.act(remedy, nodes)
    }
  }

  async hold(ms: number): Promise<void> {
    await sleep(this.#parts.clock, ms, this.#parts.signal)
  }

  /** Resolves with the first status that passes. Rejects with TIMEOUT when none does for minutes. */
  async until(what: string, passes: (status: ClusterStatus) => boolean): Promise<ClusterStatus> {
    const { clock, signal } = this.#parts
    const endMs = clock.monotonicMs() + recoverMaxMs
    for (;;) {
      const status = await this.#ask()
      if (status !== undefined && passes(status)) return status
      if (clock.monotonicMs() > endMs) {
        const trouble = status === undefined ? 'no meta node leads' : troubleOf(status)
        throw new StoreError('TIMEOUT', `${what}: not within ${recoverMaxMs / 1000} s${trouble ? `; ${trouble}` : ''}`)
      }
      await sleep(clock, askEveryMs, signal)
    }
  }

  /** Those that were recorded since the failure. */
  incidents(status: ClusterStatus): Incident[] {
    return status.incidents.filter(({ id }) => id > this.incidentsBefore)
  }

  /** Resolves when the cluster has noticed. */
  async noticed(kind: IncidentKind): Promise<void> {
    await this.until(`an incident "${kind}" is recorded`, (status) => this.#follow(status, kind).length > 0)
  }

  /** Resolves when what the failure made necessary is done and verified, by the cluster's own record. */
  async healed(kind: IncidentKind): Promise<void> {
    await this.until('everything is repaired and verified', (status) => {
      const incidents = this.#follow(status, kind)
      return incidents.length > 0 && incidents.every(isVerified)
    })
  }

  /** Other things may fail meanwhile. */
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
      if (decided.length === 0) this.point('T2', null, 'no copy had to be made')
      this.point('T3', Math.max(...verified) - this.t0Ms, verifiedWords(kind, repaired))
    }
    return incidents
  }

  /** Resolves when the status has nothing to say against the cluster. */
  async back(): Promise<void> {
    await this.until('everything is whole again', (status) => troubleOf(status) === undefined)
  }

  /** The same, and that is T3. */
  async whole(): Promise<void> {
    await this.back()
    this.point('T3', this.#parts.clock.wallMs() - this.t0Ms, 'every node is up and every chunk has all its copies')
  }
}

/** Copies that were repaired after it was verified are read again too. */
function isVerified({ verifiedMs, chunksUnverified }: Incident): boolean {
  return verifiedMs !== null && chunksUnverified === 0
}

const decidedWords: Readonly<Record<IncidentKind, string>> = {
  node: 'the first repair copy was ordered',
  disk: 'the first repair copy was ordered',
  zone: 'the first repair copy was ordered',
  corruption: 'the first repair copy was ordered',
  'meta-leader': 'another meta node was elected',
  cluster: 'the first repair copy was ordered',
}

function verifiedWords(kind: IncidentKind, repaired: number): string {
  if (kind === 'meta-leader') return 'metadata is written again'
  const copies = repaired === 1 ? '1 repaired copy was' : `${repaired} repaired copies were`
  return `every chunk has all its copies, ${copies} read again`
}
