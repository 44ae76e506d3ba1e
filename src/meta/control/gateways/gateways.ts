/**
 * Tracks the S3 gateways by their heartbeats. Only a change of the table is replicated, so a heartbeat costs no write.
 *
 * A gateway is down when its last connection has closed and it does not reconnect, or when it is silent. Each of its
 * workers sends heartbeats on its own connection, so the death of one worker is no failure.
 */

import { extensionMs } from '../../../base/async/peer-timeout.ts'
import { allowanceMs } from '../../../base/delay/observed-delay.ts'
import { Coalescer } from '../../../base/async/coalescer.ts'
import type { MachineProcess } from '../../../core/machines/down.ts'
import { isRemovedGateway } from '../../../core/meta/members/execute.ts'
import type { GatewayRecord } from '../../../core/meta/schema/gateway-records.ts'
import type { MachineReport } from '../../../model/disks/machine.ts'
import { StoreError } from '../../../model/errors.ts'
import {
  type GatewayIdentity,
  type GatewaySecurity,
  gatewaysMax,
  gatewayTimes,
} from '../../../model/gateways/gateways.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { Sample } from '../../../ports/metrics.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'

/** The stream on which a heartbeat arrived. */
export interface HeartbeatStream {
  /** Replaces the handler. `isAbrupt` is false if the client gave up on this node, which shows that it was running. */
  onClose(handler: (isAbrupt: boolean) => void): void
}

export interface GatewayEvents {
  /** Also called, once in each term, for a gateway that went down in an earlier term. */
  down(record: GatewayRecord): void
  /** A gateway has reported its machine for the first time in this term. */
  located(): void
}

/** Times are monotonic. */
interface Known {
  record: GatewayRecord
  readonly streams: Set<HeartbeatStream>
  /** Its last heartbeat in this term. */
  heardMs: number | undefined
  /** When its last stream closed abruptly. */
  closedMs: number | undefined
  /** When it goes down or, if it is down, when it is forgotten. */
  dueMs: number
  /** True once its heartbeat is overdue. */
  isSuspected?: boolean
  /** From its last heartbeat. It stays while the gateway is down, because an expired certificate may be the cause. */
  security?: GatewaySecurity | undefined
  /** Kept apart, because each worker sends heartbeats and only some may have seen the proxy. */
  proxy?: { readonly address: string; readonly heardMs: number }
  /** Undefined until it reports in this term, and for an older gateway. */
  report?: MachineReport | undefined
}

interface GatewaySign extends Pick<MachineProcess, 'id' | 'state'> {
  readonly report: MachineReport | undefined
}

/** Twice the most workers of a gateway. */
const streamsMax = 128
/** The end of the silence is timed separately: after a pause of this process, a heartbeat may wait to be read. */
const confirmMs = 1000
const namedMax = 8
/** Beside other silent processes, two missed heartbeats suffice. */
const overdueMs = 2 * gatewayTimes.heartbeatMs

export class Gateways {
  readonly #context: LeaderContext
  readonly #events: GatewayEvents
  readonly #known = new Map<string, Known>()
  readonly #alarm: Alarm
  readonly #saving = new Coalescer(() => this.#save())
  #loadedMs = 0

  constructor(context: LeaderContext, events: GatewayEvents) {
    this.#context = context
    this.#events = events
    this.#alarm = new Alarm(context, () => this.#expire())
  }

  async load(): Promise<void> {
    const stored = await this.#context.queries.gateways()
    this.#loadedMs = this.#context.nowMs()
    for (const record of stored?.gateways ?? []) {
      const dueMs =
        record.state === 'up'
          ? this.#loadedMs + gatewayTimes.newLeaderMs - confirmMs
          : Math.max(this.#loadedMs, this.#context.fromWallMs(record.sinceMs) + gatewayTimes.forgetMs)
      this.#known.set(record.id, { record, streams: new Set(), heardMs: undefined, closedMs: undefined, dueMs })
      this.#alarm.setEarlier(dueMs)
    }
    this.dropRemoved()
  }

  /** Forgets the gateways of removed machines, also those that still run. */
  dropRemoved(): void {
    const removed = [...this.#known.keys()].filter((id) => isRemovedGateway(this.#context.points.records, id))
    for (const id of removed) this.#known.delete(id)
    if (removed.length > 0) this.#saveSoon()
  }

  /** Sorted by id. */
  list(): GatewayRecord[] {
    return [...this.#known.values()].map(({ record }) => record).sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** The wall time of the gateway's last heartbeat in this term, or 0. */
  heardMs(id: string): number {
    const heardMs = this.#known.get(id)?.heardMs
    return heardMs === undefined ? 0 : this.#context.toWallMs(heardMs)
  }

  /** What each gateway shows about its machine. Sorted by id. */
  signs(): GatewaySign[] {
    const nowMs = this.#context.nowMs()
    const signs = [...this.#known].map(([id, { record, heardMs, report }]): GatewaySign => {
      if (
        record.state === 'down' ||
        nowMs - (heardMs ?? this.#loadedMs) > overdueMs + allowanceMs(this.#context.env.clock)
      )
        return { id, report, state: 'silent' }
      return { id, report, state: heardMs === undefined ? 'unknown' : 'running' }
    })
    return signs.sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** Throws CONDITION_FAILED if a running gateway has the same id, or if the table is full. */
  heartbeat(
    { machine, ...identity }: GatewayIdentity,
    stream: HeartbeatStream | undefined,
    security?: GatewaySecurity,
  ): void {
    const before = this.#known.get(identity.id)
    const known = before?.record.state === 'up' && isSame(before.record, identity) ? before : this.#admit(identity)
    known.heardMs = this.#context.nowMs()
    known.closedMs = undefined
    known.isSuspected = false
    known.security = security
    if (security?.untrustedProxy) known.proxy = { address: security.untrustedProxy, heardMs: known.heardMs }
    this.#setDue(known, known.heardMs + gatewayTimes.silenceMs - confirmMs)
    if (known.report === undefined && machine !== undefined) {
      known.report = machine
      this.#events.located()
    }
    if (stream === undefined) return
    if (known.streams.size < streamsMax) known.streams.add(stream)
    stream.onClose((isAbrupt) => this.#closed(known, stream, isAbrupt))
  }

  /** Removes a gateway that stops cleanly. It does not remove a successor with the same id. */
  async leave(identity: GatewayIdentity): Promise<void> {
    const known = this.#known.get(identity.id)
    if (known !== undefined && isSame(known.record, identity)) {
      this.#known.delete(identity.id)
      this.#context.log.info('gateway left', { gateway: identity.id })
    }
    await this.#saving.run()
  }

  /** Throws NOT_FOUND, or CONDITION_FAILED for a gateway that is up. */
  async forget(id: string): Promise<void> {
    const state = this.#known.get(id)?.record.state
    if (state === undefined) throw new StoreError('NOT_FOUND', `there is no gateway ${id}: see "holdfast gateway ls"`)
    if (state === 'up') throw new StoreError('CONDITION_FAILED', `gateway ${id} is up: stop it, which removes it`)
    this.#known.delete(id)
    await this.#saving.run()
  }

  findings(): HealthFinding[] {
    const down = this.list().flatMap(({ id, state }) => (state === 'down' ? [id] : []))
    if (down.length === 0) return []
    const up = this.#known.size - down.length
    const names =
      down.slice(0, namedMax).join(', ') + (down.length > namedMax ? ` and ${down.length - namedMax} more` : '')
    const summary = `gateway ${names} ${down.length === 1 ? 'is' : 'are'} down, ${up} of ${this.#known.size} up`
    return [{ code: 'GATEWAY_DOWN', severity: up === 0 ? 'critical' : 'warning', summary }]
  }

  /** Sorted by id. A gateway that is down exposes nothing. */
  security(): (GatewaySecurity & { readonly id: string })[] {
    return this.list().map(({ id, state }) => {
      const { certificates = [], isExposed = false } = this.#known.get(id)?.security ?? {}
      return { id, certificates, isExposed: isExposed && state === 'up' }
    })
  }

  /** The proxies that the gateways report as not trusted. Sorted. */
  untrustedProxies(): string[] {
    const sinceMs = this.#context.nowMs() - gatewayTimes.silenceMs
    const addresses = [...this.#known.values()].flatMap(({ proxy }) =>
      proxy !== undefined && proxy.heardMs > sinceMs ? proxy.address : [],
    )
    return [...new Set(addresses)].sort()
  }

  samples(): Sample[] {
    return this.list().flatMap(({ id: gateway, address, version, state, sinceMs }): Sample[] => [
      { name: 'holdfast_gateway_up', value: Number(state === 'up'), labels: { gateway, address, version } },
      { name: 'holdfast_gateway_state_timestamp_seconds', value: sinceMs / 1000, labels: { gateway } },
    ])
  }

  #admit(identity: Omit<GatewayIdentity, 'machine'>): Known {
    const { id, address } = identity
    if (isRemovedGateway(this.#context.points.records, id)) {
      throw new StoreError(
        'CONDITION_FAILED',
        `the id ${id} belongs to a removed machine: give this gateway another --id`,
      )
    }
    const before = this.#known.get(id)
    if (before === undefined) this.#makeRoom()
    else if (before.streams.size > 0) {
      const message = `the gateway at ${before.record.address} has the id ${id}: give this one another --id`
      throw new StoreError('CONDITION_FAILED', message)
    } else if (before.record.state === 'up' && before.closedMs !== undefined) {
      // A supervisor restarted it before the time to reconnect had passed.
      this.#markDown(before)
    }
    const sinceMs = this.#context.env.clock.wallMs()
    const record: GatewayRecord = { ...identity, state: 'up', sinceMs, lastSeenMs: 0, reason: '' }
    const known = { record, streams: new Set<HeartbeatStream>(), heardMs: undefined, closedMs: undefined, dueMs: 0 }
    this.#known.set(id, known)
    this.#context.log.info('gateway is up', { gateway: id, address })
    this.#saveSoon()
    return known
  }

  /** Forgets the gateway that has been down longest, if the table is full. */
  #makeRoom(): void {
    if (this.#known.size < gatewaysMax) return
    const down = this.list().filter(({ state }) => state === 'down')
    const [oldest] = down.sort((a, b) => a.sinceMs - b.sinceMs)
    if (oldest === undefined) {
      throw new StoreError('CONDITION_FAILED', `${gatewaysMax} gateways are up, which is the most that are tracked`)
    }
    this.#known.delete(oldest.id)
  }

  #closed(known: Known, stream: HeartbeatStream, isAbrupt: boolean): void {
    if (!known.streams.delete(stream) || known.streams.size > 0 || !isAbrupt) return
    known.closedMs = this.#context.nowMs()
    this.#setDue(known, known.closedMs + gatewayTimes.reconnectMs)
  }

  #setDue(known: Known, dueMs: number): void {
    known.dueMs = dueMs
    this.#alarm.setEarlier(dueMs)
  }

  #expire(): void {
    const nowMs = this.#context.nowMs()
    for (const [id, known] of this.#known) {
      const waitMs = extensionMs(this.#context.env.clock, nowMs - known.dueMs)
      if (known.dueMs > nowMs) this.#alarm.setEarlier(known.dueMs)
      else if (known.record.state === 'down') {
        this.#known.delete(id)
        this.#context.log.info('gateway forgotten', { gateway: id })
        this.#saveSoon()
      } else if (known.closedMs === undefined && known.isSuspected !== true) {
        known.isSuspected = true
        this.#setDue(known, nowMs + confirmMs)
      } else if (waitMs > 0) this.#alarm.setEarlier(nowMs + waitMs)
      else this.#markDown(known)
    }
  }

  #markDown(known: Known): void {
    const { heardMs, closedMs } = known
    const silence = heardMs === undefined ? 'it did not report to the new meta leader' : 'it stopped sending heartbeats'
    const reason = closedMs === undefined ? silence : 'its connection closed without a clean stop'
    const sinceMs = this.#context.env.clock.wallMs()
    const lastSeenMs = this.#context.toWallMs(closedMs ?? heardMs ?? this.#loadedMs)
    known.record = { ...known.record, state: 'down', sinceMs, lastSeenMs, reason }
    known.streams.clear()
    this.#setDue(known, this.#context.nowMs() + gatewayTimes.forgetMs)
    this.#context.log.warn('gateway is down', { gateway: known.record.id, reason })
    this.#saveSoon()
    this.#events.down(known.record)
  }

  #saveSoon(): void {
    this.#context.run('record the gateways', () => this.#saving.run())
  }

  async #save(): Promise<void> {
    const reply = await this.#context.propose({ kind: 'setGateways', gateways: this.list() })
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
  }
}

function isSame(a: GatewayRecord, b: GatewayIdentity): boolean {
  return a.startedMs === b.startedMs && a.address === b.address
}
