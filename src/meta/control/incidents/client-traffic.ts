/**
 * Client traffic as reported by heartbeats. Feeds the `service` status and the before/after check of incidents.
 *
 * While clients are active, the service level is committed periodically. A new leader needs that baseline after a
 * leader failure or a power cut.
 */

import { serviceLevel } from '../../../core/health/service.ts'
import { type CallRates, TrafficMeter } from '../../../core/health/traffic.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { ServiceLevel } from '../../../core/meta/schema/records.ts'
import type { ClientFacts } from '../nodes/heartbeat.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'

/** The length of the baseline before a failure. */
export const beforeMs = 60_000
/** One entry per interval is negligible next to client writes. */
const noteEveryMs = 10_000

export class ClientTraffic {
  readonly #context: LeaderContext
  readonly meter = new TrafficMeter()
  readonly #heardMs = new Map<NodeId, number>()
  readonly #noting: Alarm

  constructor(context: LeaderContext) {
    this.#context = context
    this.#noting = new Alarm(context, () => this.#note())
  }

  /** Takes a node's client load since its last heartbeat. Undefined if the node does not measure it. */
  heard(node: NodeId, clients: ClientFacts | undefined): void {
    if (clients === undefined) return
    const nowMs = this.#context.nowMs()
    const beforeMs = this.#heardMs.get(node)
    this.#heardMs.set(node, nowMs)
    const { puts, putMs, putBytes, gets, getMs, getBytes, failures, cpuMs } = clients
    this.meter.add(
      {
        puts: { calls: puts, bytes: putBytes, waitMs: puts * putMs },
        gets: { calls: gets, bytes: getBytes, waitMs: gets * getMs },
        failures,
        // The interval that the first heartbeat covers is unknown.
        cpuMs: beforeMs === undefined ? 0 : cpuMs,
        elapsedMs: beforeMs === undefined ? 0 : nowMs - beforeMs,
      },
      nowMs,
    )
    if (puts + gets + failures > 0) this.#noting.setEarlier(nowMs + noteEveryMs)
  }

  #note(): void {
    const nowMs = this.#context.nowMs()
    const level = serviceLevel(this.meter, nowMs - beforeMs, nowMs)
    if (level === undefined || this.#context.version < 2) return
    this.#context.run('record the service level', async () => {
      await this.#context.propose({ kind: 'noteService', level })
    })
  }

  /** The service level committed in the minute before `wallMs`. Undefined if there were no clients. */
  async noted(wallMs: number): Promise<ServiceLevel | undefined> {
    const noted = await this.#context.queries.service()
    return noted === undefined || noted.atMs < wallMs - beforeMs ? undefined : noted.level
  }

  /** Over the last `seconds`, by default a few. */
  status(seconds?: number): holdfast.v1.ServiceStatus.$Properties {
    const { windowMs, puts, gets, errorRate, cpu } = this.meter.rates(this.#context.nowMs(), seconds)
    return { windowMs, puts: toClientCalls(puts), gets: toClientCalls(gets), errorRate, cpu }
  }
}

function toClientCalls({ perSecond, bytesPerSecond, meanWaitMs }: CallRates): holdfast.v1.ClientCalls.$Properties {
  return { perSecond, bytesPerSecond, meanWaitUs: Math.round(meanWaitMs * 1000) }
}
