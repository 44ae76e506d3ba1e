/**
 * Passes on what each gateway reaches to the other gateways. Every meta node does this from memory, so that a gateway
 * without a path to the leader can still compare itself.
 */

import { type Reach, reportMs, roundMs } from '../../../core/health/gateway-readiness.ts'
import { gatewaysMax, gatewayTimes } from '../../../model/gateways/gateways.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Topology } from '../nodes/topology.ts'

const probedMax = 16

type ProbedStorage = holdfast.v1.ProbedStorage.$Properties

/** Puts the first item of every group before the second of any, and so on. */
function interleave<T>(items: readonly T[], groupOf: (item: T) => string): T[] {
  const counts = new Map<string, number>()
  const placed = items.map((item) => {
    const place = counts.get(groupOf(item)) ?? 0
    counts.set(groupOf(item), place + 1)
    return { item, place }
  })
  return placed.sort((a, b) => a.place - b.place).map(({ item }) => item)
}

interface Report {
  readonly reach: Reach | undefined
  readonly atMs: number
  /** The time since the gateway's report before. */
  readonly gapMs: number
  /** How old its news was on arrival. A report describes the round that has just ended. */
  readonly ageMs: number
}

/** It takes no gateway out, and still shows that another one is there. */
const outdated: Reach = { hasLeader: false, replicas: 0, missed: 0 }

export class GatewayReports {
  /** Oldest first. */
  readonly #reports = new Map<string, Report>()
  #probed: { readonly storage: ProbedStorage; readonly atMs: number } | undefined

  /**
   * Stores the report of `gateway` if it has one, and returns those of the others.
   *
   * A gateway on a busy machine has longer rounds, so it notices a common fault later. For a gateway with shorter rounds,
   * its report expires earlier by the difference.
   */
  exchange(gateway: string, own: Reach | undefined, nowMs: number): { others: Reach[]; isAlone: boolean } {
    const reports = this.#reports
    const distinct = new Map<string, Reach>()
    const before = reports.get(gateway) ?? { atMs: nowMs - roundMs, gapMs: roundMs, ageMs: roundMs }
    const gapMs = nowMs - before.atMs
    // A stall of this node makes one gap long, and the reports that have waited then arrive together.
    const ownRoundMs = Math.max(roundMs, Math.min(gapMs, before.gapMs))
    const ownAgeMs = gapMs < roundMs / 2 ? Math.max(gapMs, before.ageMs - gapMs) : gapMs
    reports.delete(gateway)
    for (const [other, { reach, atMs, ageMs }] of reports) {
      if (reports.size >= gatewaysMax || nowMs - atMs > gatewayTimes.silenceMs) reports.delete(other)
      else if (reach !== undefined && nowMs - atMs <= reportMs) {
        const told = nowMs - atMs + ageMs - ownRoundMs <= reportMs ? reach : outdated
        distinct.set(`${told.hasLeader} ${told.replicas} ${told.missed}`, told)
      }
    }
    reports.set(gateway, { reach: own, atMs: nowMs, gapMs, ageMs: ownAgeMs })
    return { others: [...distinct.values()], isAlone: reports.size === 1 }
  }

  /** All gateways get the same nodes, so that their reports are comparable. */
  probed(topology: Topology, minZones: number, nowMs: number): ProbedStorage {
    if (this.#probed !== undefined && nowMs - this.#probed.atMs < roundMs) return this.#probed.storage
    const live = [...topology.nodes.values()].filter(({ health }) => health !== 'down')
    const byMachine = interleave(live, ({ machine }) => machine)
    const nodes = interleave(byMachine, ({ record }) => record.zone)
      .slice(0, probedMax)
      .map(({ id, machine, health, record }) => ({
        node: id,
        machine,
        zone: record.zone,
        addresses: [...record.addresses],
        isUp: health === 'up',
      }))
    const { count } = topology.members
    const storage = { nodes, memberMachines: count.machine, memberNodes: count.node, minZones }
    this.#probed = { storage, atMs: nowMs }
    return storage
  }
}
