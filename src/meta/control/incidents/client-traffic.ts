/**
 * What clients do at the storage nodes, as the heartbeats of this term tell it: the `service` part of the status, and what incidents
 * compare.
 *
 * While there are clients it is written into the state now and then: the leader that comes after one that fell silent, or after a power
 * cut, was told nothing of the time before, and has to compare with it.
 */

import { serviceLevel } from '../../../core/health/service.ts'
import { type CallRates, TrafficMeter } from '../../../core/health/traffic.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { ServiceLevel } from '../../../core/meta/schema/records.ts'
import type { ClientFacts } from '../nodes/heartbeat.ts'
import { Alarm, type Term } from '../runtime/leader-context.ts'

/** What is compared with the time after a failure is the service of a minute before it. */
export const beforeMs = 60_000
/** An entry in so long is nothing beside what clients write. */
const noteEveryMs = 10_000

export class ClientTraffic {
  readonly #term: Term
  readonly meter = new TrafficMeter()
  readonly #heardMs = new Map<NodeId, number>()
  readonly #noting: Alarm

  constructor(term: Term) {
    this.#term = term
    this.#noting = new Alarm(term, () => this.#note())
  }

  /** What clients met at a node since its last heartbeat; undefined from a node that does not measure it. */
  heard(node: NodeId, clients: ClientFacts | undefined): void {
    if (clients === undefined) return
    const nowMs = this.#term.nowMs()
    const beforeMs = this.#heardMs.get(node)
    this.#heardMs.set(node, nowMs)
    const { puts, putMs, putBytes, gets, getMs, getBytes, failures, cpuMs } = clients
    this.meter.add(
      {
        puts: { calls: puts, bytes: putBytes, waitMs: puts * putMs },
        gets: { calls: gets, bytes: getBytes, waitMs: gets * getMs },
        failures,
        // Of the first heartbeat nobody knows how long its figures took.
        cpuMs: beforeMs === undefined ? 0 : cpuMs,
        elapsedMs: beforeMs === undefined ? 0 : nowMs - beforeMs,
      },
      nowMs,
    )
    if (puts + gets + failures > 0) this.#noting.setEarlier(nowMs + noteEveryMs)
  }

  #note(): void {
    const nowMs = this.#term.nowMs()
    const level = serviceLevel(this.meter, nowMs - beforeMs, nowMs)
    if (level === undefined || this.#term.version < 2) return
    this.#term.run('note how clients are served', async () => {
      await this.#term.propose({ kind: 'noteService', level })
    })
  }

  /** How clients were served in the minute before, by whoever led then; undefined when there were none. */
  async noted(wallMs: number): Promise<ServiceLevel | undefined> {
    const noted = await this.#term.queries.service()
    return noted === undefined || noted.atMs < wallMs - beforeMs ? undefined : noted.level
  }

  status(): holdfast.v1.ServiceStatus.$Properties {
    const { windowMs, puts, gets, errorRate, cpu } = this.meter.rates(this.#term.nowMs())
    return { windowMs, puts: told(puts), gets: told(gets), errorRate, cpu }
  }
}

function told({ perSecond, bytesPerSecond, meanWaitMs }: CallRates): holdfast.v1.ClientCalls.$Properties {
  return { perSecond, bytesPerSecond, meanWaitUs: Math.round(meanWaitMs * 1000) }
}
