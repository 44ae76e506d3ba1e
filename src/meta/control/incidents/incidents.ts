/**
 * Opens an incident for each failure and commits its timeline (core/meta/replicas/incidents.ts), so that the next
 * leader can continue it. progress.ts decides when it closes.
 *
 * T0 is the last sign of health, T1 the detection, T2 the first scheduled copy. Maintenance and graceful shutdowns are
 * not incidents. Invariant: a failure reported twice, even to different leaders, is one incident.
 */

import type { Histogram } from '../../../base/histogram.ts'
import { serviceLevel } from '../../../core/health/service.ts'
import { concerns } from '../../../core/meta/replicas/incidents.ts'
import type { GatewayRecord } from '../../../core/meta/schema/gateway-records.ts'
import type {
  DiskRecord,
  IncidentRecord,
  IncidentsRecord,
  NodeRecord,
  ReplicaRecord,
} from '../../../core/meta/schema/records.ts'
import { diskName } from '../../../model/disks/name.ts'
import type { DiskNumber, MachineId, NodeId } from '../../../model/ids.ts'
import type { Sample } from '../../../ports/metrics.ts'
import { type IncidentKind, incidentKinds, isOfJob, type RepairClass } from '../../../model/states.ts'
import { beforeMs } from './client-traffic.ts'
import type { Absence } from '../nodes/health-control.ts'
import type { LeaderLoss } from '../../common/types.ts'
import type { JobFailure } from '../../jobs/watch.ts'
import { MachineIncidents, type MachineParts } from './machine-incidents.ts'
import { IncidentProgress, type Note, type ProgressParts } from './progress.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { DiskView, NodeView } from '../nodes/views.ts'

export interface IncidentParts extends ProgressParts, MachineParts {
  absence(node: NodeId): Absence | undefined
  hasStripes(): boolean
}

interface IncidentTimes {
  readonly detect: Histogram
  readonly recover: Histogram
}

const pollMs = 1000
/** In an empty cluster younger than this, leader changes are part of startup and not incidents. */
const startingMs = 30_000
const pageEntries = 4096
/** The failure of a single-node zone is a node incident. */
const zoneNodesMin = 2
/** These leave half of the open incidents to failures that endanger data. */
const gatewaysOpenMax = 16
const jobsOpenMax = 16

export class Incidents {
  readonly #context: LeaderContext
  readonly #parts: IncidentParts
  readonly #open = new Map<number, IncidentRecord>()
  /** When the latest incident of a kind and subject was closed; wall clock. */
  readonly #closed = new Map<string, number>()
  /** The latest incident of each node and zone, by kind and subject. */
  readonly #latest = new Map<string, Pick<IncidentRecord, 'lastGoodMs' | 'detectedMs'>>()
  readonly #progress: IncidentProgress
  readonly #machines: MachineIncidents
  /** Incidents whose first repair has been scheduled. */
  readonly #decided = new Set<number>()
  /** Incidents being proposed, by kind and subject, with the first repair scheduled meanwhile. */
  readonly #opening = new Map<string, Pick<IncidentRecord, 'kind' | 'disks'> & { decision: Note | undefined }>()
  readonly #stale = new Set<number>()
  readonly #reload: Worker
  readonly #poll: Worker
  readonly #alarm: Alarm
  /** Created up front, so that the first incident shows in a rate. */
  readonly #times: Readonly<Record<IncidentKind, IncidentTimes>>
  #loaded = false

  constructor(context: LeaderContext, parts: IncidentParts) {
    this.#context = context
    this.#parts = parts
    this.#progress = new IncidentProgress(context, parts)
    this.#machines = new MachineIncidents(context, parts, this.#progress)
    this.#reload = new Worker(context, 'read incidents', () => this.#read())
    this.#poll = new Worker(context, 'follow incidents', () => this.#follow())
    this.#alarm = new Alarm(context, () => this.#poll.kick())
    const { metrics } = context.env
    for (const kind of incidentKinds) metrics.count('holdfast_incidents_opened_total', 0, { kind })
    const timesOf = (kind: IncidentKind): IncidentTimes => ({
      detect: metrics.histogram('holdfast_incident_detect_seconds', { kind }),
      recover: metrics.histogram('holdfast_incident_recover_seconds', { kind }),
    })
    this.#times = {
      node: timesOf('node'),
      disk: timesOf('disk'),
      zone: timesOf('zone'),
      'meta-leader': timesOf('meta-leader'),
      corruption: timesOf('corruption'),
      cluster: timesOf('cluster'),
      gateway: timesOf('gateway'),
      replication: timesOf('replication'),
      webhook: timesOf('webhook'),
      machine: timesOf('machine'),
    }
  }

  samples(): Sample[] {
    return incidentKinds.map((kind) => {
      const value = [...this.#open.values()].filter((incident) => incident.kind === kind).length
      return { name: 'holdfast_incidents_open', value, labels: { kind } }
    })
  }

  /** Loads open incidents and records failures that happened without a leader. Needs cluster version 2. */
  async load(loss: LeaderLoss | undefined): Promise<void> {
    if (this.#loaded || this.#context.version < 2) return
    const head = await this.#context.queries.incidents()
    if (head === undefined) await this.#context.propose({ kind: 'trackIncidents' })
    else {
      for (const { id, record } of await this.#context.queries.incidentsFrom(0, head.next)) this.#track(id, record)
    }
    this.#loaded = true
    if (loss !== undefined && !(await this.#isStarting(head))) await this.#leaderLost(loss)
    for (const disk of this.#parts.topology.disks.values()) this.diskChanged(disk)
    for (const node of this.#parts.topology.nodes.values()) this.nodeChanged(node)
    for (const gateway of this.#parts.gateways.list()) if (gateway.state === 'down') this.gatewayDown(gateway)
    this.#poll.kick()
  }

  async #isStarting(head: IncidentsRecord | undefined): Promise<boolean> {
    if (head !== undefined && this.#context.env.clock.wallMs() - head.sinceMs > startingMs) return false
    const { queries } = this.#context
    return (await queries.applied())?.chunks === 0 && (await queries.buckets('', 1)).length === 0
  }

  /** A client was answered after it had spent `waitedMs` looking for the leader. */
  waited(waitedMs: number): void {
    this.#progress.waited(waitedMs)
  }

  /** Repair became idle, so an incident may have reached full redundancy. */
  repairIdle(): void {
    this.#poll.kick()
  }

  changed(id: number): void {
    this.#stale.add(id)
    this.#reload.kick()
  }

  nodeChanged(node: NodeView, before?: NodeRecord): void {
    this.#poll.kick()
    // A reactivated node is down until it registers, which is not a failure.
    if (before?.mode === 'decommissioned') return
    const { id, record } = node
    if (!this.#loaded || !isGone(node) || this.#wasClosed('node', id, record.sinceMs)) return
    const dark = this.#downZone(record.zone)
    if (dark !== undefined) this.#zoneGone(record.zone, dark)
    else {
      const decision = 'fenced: its acknowledgements are invalid until it registers again and reports its replicas'
      this.#opens('node', id, record.disks, this.#wentAt(id, record.sinceMs), decision)
    }
  }

  /** `before`: the disk's previous record in this term. */
  diskChanged(disk: DiskView, before?: DiskRecord): void {
    this.#poll.kick()
    const { number, record, reason } = disk
    const subject = `${record.node}/${number}`
    if (!this.#loaded || record.state !== 'failed' || record.removed) return
    // Records have no failure time, so a failure that this term did not observe may already be recorded.
    if ((before === undefined || before.state === 'failed') && this.#wasClosed('disk', subject, 0)) return
    const nowMs = this.#context.nowMs()
    const went = {
      lastGoodMs: disk.lastSuccessMs ?? nowMs,
      detectedMs: nowMs,
      reason: `${diskName(disk)}: ${reason || 'it failed'}`,
    }
    this.#opens(
      'disk',
      subject,
      [number],
      went,
      'its replicas are treated as lost; the other disks of the node stay in service',
    )
  }

  gatewayDown({ id, sinceMs, lastSeenMs, reason }: GatewayRecord): void {
    if (!this.#loaded || this.#wasClosed('gateway', id, sinceMs)) return
    const open = [...this.#open.values(), ...this.#opening.values()].filter(({ kind }) => kind === 'gateway')
    if (open.length >= gatewaysOpenMax) return
    const [lastGoodMs, detectedMs] = [this.#context.fromWallMs(lastSeenMs), this.#context.fromWallMs(sinceMs)]
    this.#opens('gateway', id, [], { lastGoodMs, detectedMs, reason }, 'marked down: its requests in progress are lost')
  }

  jobFailed({ kind, name, lastGoodMs, reason }: JobFailure): void {
    const open = [...this.#open.values(), ...this.#opening.values()].filter((one) => isOfJob(one.kind))
    if (!this.#loaded || open.length >= jobsOpenMax || this.#opening.has(`${kind} ${name}`)) return
    const went = { lastGoodMs: this.#context.fromWallMs(lastGoodMs), detectedMs: this.#context.nowMs(), reason }
    this.#opens(kind, name, [], went, 'its changes wait in the change feed')
  }

  corrupt(disk: DiskNumber, finding: string): void {
    const node = this.#parts.topology.nodeOf(disk)?.id
    if (!this.#loaded || node === undefined) return
    const nowMs = this.#context.nowMs()
    for (const [id, record] of this.#open) {
      if (record.kind === 'corruption' && record.verifiedMs > 0 && record.disks.includes(disk))
        this.#progress.foundMore(id)
    }
    const went = { lastGoodMs: nowMs, detectedMs: nowMs, reason: finding }
    this.#opens(
      'corruption',
      `${node}/${disk}`,
      [disk],
      went,
      'quarantined: the replica is rebuilt from a verified one',
    )
  }

  /** A copy was scheduled for a chunk with these replicas. */
  ordered(replicas: readonly ReplicaRecord[], need: RepairClass, from: NodeId, to: NodeId): void {
    const decision = (): Note => ({
      decidedMs: this.#context.env.clock.wallMs(),
      decisions: [`repair started with ${need} chunks; first copy from ${from} to ${to}`],
    })
    for (const [id, record] of this.#open) {
      if (record.decidedMs > 0 || this.#decided.has(id) || !concerns(record, replicas)) continue
      this.#decided.add(id)
      this.#note(id, decision())
    }
    for (const opening of this.#opening.values()) {
      if (opening.decision === undefined && concerns(opening, replicas)) opening.decision = decision()
    }
  }

  /**
   * Wall time at which a down node was last heard from, according to its incident. Without one, the time at which it
   * was declared down.
   */
  lastSignMs({ id, record: { zone, sinceMs } }: NodeView): number {
    const earliestMs = sinceMs - 2 * this.#context.config.health.downMs
    const incident = [this.#latest.get(`node ${id}`), this.#latest.get(`zone ${zone}`)].find(
      (one) => one !== undefined && one.detectedMs >= earliestMs,
    )
    return Math.min(sinceMs, incident?.lastGoodMs ?? sinceMs)
  }

  /** T0 of the machine's open incident. */
  machineSinceMs(machine: MachineId): number | undefined {
    return [...this.#open.values()].find(({ kind, subject }) => kind === 'machine' && subject === machine)?.lastGoodMs
  }

  /** When and why the node went down. Falls back on its record if that was before this term. */
  #wentAt(node: NodeId, sinceMs: number): Absence {
    const known = this.#parts.absence(node)
    if (known !== undefined) return known
    const atMs = this.#context.fromWallMs(sinceMs)
    return { lastGoodMs: atMs, detectedMs: atMs, reason: 'it was already down when this leader was elected' }
  }

  #wasClosed(kind: IncidentKind, subject: string, sinceMs: number): boolean {
    const closedMs = this.#closed.get(`${kind} ${subject}`)
    return closedMs !== undefined && closedMs >= sinceMs
  }

  /** The zone's nodes, if there are at least two and all are down. */
  #downZone(zone: string): readonly NodeView[] | undefined {
    const nodes = [...this.#parts.topology.nodes.values()].filter(
      ({ record }) => record.zone === zone && record.mode !== 'decommissioned',
    )
    return nodes.length >= zoneNodesMin && nodes.every(isGone) ? nodes : undefined
  }

  #zoneGone(zone: string, nodes: readonly NodeView[]): void {
    const sinceMs = Math.max(...nodes.map(({ record }) => record.sinceMs))
    if (this.#wasClosed('zone', zone, sinceMs)) return
    // Exclude nodes whose own, earlier incident is already closed.
    const together = nodes.filter(({ id, record }) => !this.#wasClosed('node', id, record.sinceMs))
    const went = (together.length > 0 ? together : nodes).map(({ id, record }) => this.#wentAt(id, record.sinceMs))
    const names = nodes.map(({ id }) => id).join(', ')
    this.#opens(
      'zone',
      zone,
      nodes.flatMap(({ record }) => record.disks),
      {
        lastGoodMs: Math.min(...went.map(({ lastGoodMs }) => lastGoodMs)),
        detectedMs: Math.min(...went.map(({ detectedMs }) => detectedMs)),
        reason: `all ${nodes.length} nodes of the zone are down: ${names}`,
      },
      'fenced: their acknowledgements are invalid until they register again and report their replicas',
    )
  }

  #opens(of: IncidentKind, subject: string, disks: readonly DiskNumber[], went: Absence, decision: string): void {
    for (const { kind, subject: known } of this.#open.values()) if (kind === of && known === subject) return
    this.#opening.set(`${of} ${subject}`, { kind: of, disks, decision: undefined })
    this.#context.run('open an incident', async () => {
      const applied = await this.#context.queries.applied()
      const ofObjects = applied === undefined || applied.chunks === 0 ? 0 : applied.bytes / applied.chunks
      // Parity counts as chunks but not as bytes of objects, so with stripes that mean is too low.
      const meanBytes = (this.#parts.hasStripes() ? this.#meanBytesOn(disks) : undefined) ?? ofObjects
      const chunksAtRisk = of === 'corruption' ? 1 : await this.#chunksOn(disks)
      const level = serviceLevel(this.#parts.traffic.meter, went.lastGoodMs - beforeMs, went.lastGoodMs)
      const reply = await this.#context.propose({
        kind: 'openIncident',
        of,
        subject,
        cause: went.reason,
        disks,
        lastGoodMs: this.#context.toWallMs(went.lastGoodMs),
        detectedMs: this.#context.toWallMs(went.detectedMs),
        chunksAtRisk,
        bytesAtRisk: Math.round(chunksAtRisk * meanBytes),
        before: level === undefined ? [] : [level],
        decisions: [decision],
      })
      if (reply.ok) return
      this.#opening.delete(`${of} ${subject}`)
      this.#context.log.warn('incident not recorded', { of, subject, reason: reply.message })
    })
  }

  /** By the last heartbeat. Undefined if the disks have reported no chunks in this term. */
  #meanBytesOn(disks: readonly DiskNumber[]): number | undefined {
    const views = disks.flatMap((disk) => this.#parts.topology.disks.get(disk) ?? [])
    const chunks = views.reduce((sum, view) => sum + view.chunks, 0)
    return chunks === 0 ? undefined : views.reduce((sum, view) => sum + view.liveBytes, 0) / chunks
  }

  /** Uses the last heartbeat, or the metadata if the node has not reported in this term. */
  async #chunksOn(disks: readonly DiskNumber[]): Promise<number> {
    let chunks = 0
    for (const disk of disks) {
      const told = this.#parts.topology.disks.get(disk)?.chunks ?? 0
      chunks += told > 0 ? told : await this.#listedOn(disk)
    }
    return chunks
  }

  async #listedOn(disk: DiskNumber): Promise<number> {
    const totals = await this.#parts.diskTotals()
    if (totals !== undefined) return totals.get(disk)?.count ?? 0
    let listed = 0
    for (let from = 0, pages = 0; listed === pages * pageEntries; pages++) {
      this.#context.task('open an incident').progressed()
      for await (const { chunk } of this.#context.queries.scanDisk(disk, from, pageEntries)) {
        listed++
        from = chunk + 1
      }
    }
    return listed
  }

  /** Records the leaderless period before this term. */
  async #leaderLost({ leader, lastHeardMs, detectedMs }: LeaderLoss): Promise<void> {
    const own = this.#context.config.id
    const what =
      leader === undefined
        ? {
            of: 'cluster' as const,
            subject: 'stopped',
            cause: 'a majority of meta nodes stopped without a clean shutdown: a power failure, or they were killed',
            disks: [...this.#parts.topology.disks.keys()],
          }
        : {
            of: 'meta-leader' as const,
            subject: leader,
            cause: leader === own ? `leader ${leader} lost its quorum` : `leader ${leader} stopped responding`,
            disks: [],
          }
    const lastGoodMs = this.#context.toWallMs(lastHeardMs)
    // A previous leader may already have recorded it.
    if (this.#wasClosed(what.of, what.subject, lastGoodMs)) return
    const level = await this.#parts.traffic.noted(lastGoodMs)
    await this.#context.propose({
      kind: 'openIncident',
      ...what,
      lastGoodMs,
      detectedMs: this.#context.toWallMs(detectedMs),
      chunksAtRisk: 0,
      bytesAtRisk: 0,
      before: level === undefined ? [] : [level],
      decisions: [`${own} was elected in term ${this.#context.term}`],
    })
  }

  #track(id: number, record: IncidentRecord): void {
    const { kind, subject, closedMs, lastGoodMs, detectedMs } = record
    const isLatest = detectedMs >= (this.#latest.get(`${kind} ${subject}`)?.detectedMs ?? 0)
    if (isLatest && (kind === 'node' || kind === 'zone'))
      this.#latest.set(`${kind} ${subject}`, { lastGoodMs, detectedMs })
    if (closedMs === 0) {
      if (!this.#open.has(id)) this.#progress.begin(id, record)
      this.#open.set(id, record)
      return
    }
    this.#open.delete(id)
    this.#decided.delete(id)
    this.#progress.forget(id)
    this.#closed.set(`${kind} ${subject}`, closedMs)
  }

  async #read(): Promise<void> {
    for (const id of this.#stale) {
      this.#stale.delete(id)
      const record = await this.#context.queries.incident(id)
      if (record === undefined) continue
      const { kind, subject, cause, closedMs } = record
      // Two changes can be read together, and the record then read again.
      if (closedMs > 0 && this.#closed.get(`${kind} ${subject}`) === closedMs) continue
      const isNew = !this.#open.has(id)
      this.#track(id, record)
      if (isNew) {
        this.#context.log.warn('incident opened', { incident: id, kind, subject, cause })
        this.#opened(id, `${kind} ${subject}`)
      }
      if (closedMs > 0) this.#context.log.info('incident closed', { incident: id, kind, subject })
      this.#measure(record, isNew)
    }
    this.#poll.kick()
  }

  /** The current leader counts each opening and closing. Sum over all meta nodes for the total. */
  #measure({ kind, lastGoodMs, detectedMs, verifiedMs, closedMs }: IncidentRecord, isNew: boolean): void {
    if (isNew) {
      this.#context.env.metrics.count('holdfast_incidents_opened_total', 1, { kind })
      this.#times[kind].detect.observe((detectedMs - lastGoodMs) / 1000)
    }
    if (closedMs > 0 && verifiedMs > 0) this.#times[kind].recover.observe((verifiedMs - lastGoodMs) / 1000)
  }

  /** Records a repair that started before the incident was committed. */
  #opened(id: number, name: string): void {
    const decision = this.#opening.get(name)?.decision
    this.#opening.delete(name)
    if (decision === undefined) return
    this.#decided.add(id)
    this.#note(id, decision)
  }

  #note(id: number, note: Note): void {
    this.#context.run('note an incident', () => this.#propose(id, note))
  }

  async #propose(id: number, note: Note): Promise<void> {
    await this.#context.propose({
      kind: 'noteIncident',
      id,
      decidedMs: 0,
      wholeMs: 0,
      verifiedMs: 0,
      steadyMs: 0,
      outageMs: 0,
      chunksLost: [],
      after: [],
      decisions: [],
      close: false,
      ...note,
    })
  }

  /** Checks all open incidents, and repeats every second while there are any. */
  async #follow(): Promise<void> {
    await this.#machines.group([...this.#open.values()])
    for (const [id, record] of this.#open) {
      this.#poll.progressed()
      const note = await (record.kind === 'machine' ? this.#machines.next(record) : this.#progress.next(id, record))
      if (note !== undefined) await this.#propose(id, note)
    }
    if (this.#open.size > 0) this.#alarm.setEarlier(this.#context.nowMs() + pollMs)
  }
}

/** True when the node is down unexpectedly. */
function isGone({ record }: NodeView): boolean {
  return record.health === 'down' && (record.mode === 'active' || record.mode === 'draining')
}
