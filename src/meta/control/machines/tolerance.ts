/** "Can lose" for the status and the metrics. It is a guarantee, so the data's numbers are 0 until the first disk scan completes. */

import { quorumTolerance } from '../../../core/machines/quorum.ts'
import { combineTolerance, type DomainCounts, type FailureTolerance } from '../../../model/disks/tolerance.ts'
import { witnessMachineVersion } from '../../../model/enrollment/machines.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { copiesDefault } from '../../../model/limits.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { Topology } from '../nodes/topology.ts'
import { isUnavailable, type NodeView } from '../nodes/views.ts'
import type { Repair } from '../repair/repair.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { dataTolerance } from '../status/data-tolerance.ts'
import { SharedDrives } from './shared-drives.ts'
import { hostOfWitness, locateMetaNodes } from './meta-locations.ts'
import { machineNotices } from './notices.ts'

const refreshMs = 5000

interface ToleranceStatus {
  /** Storage nodes. */
  readonly canLose: number
  readonly tolerance: FailureTolerance
  readonly notices: HealthFinding[]
}

export class ToleranceReport {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #repair: Repair
  readonly #scanned: () => boolean
  /** A scrape cannot wait for reads of the metadata, so it gets the last result. */
  #last: FailureTolerance | undefined

  constructor(context: LeaderContext, topology: Topology, repair: Repair, scanned: () => boolean) {
    this.#context = context
    this.#topology = topology
    this.#repair = repair
    this.#scanned = scanned
  }

  /** The arguments share the timer. Nothing else tells `processes` when a meta node has reported its machine. */
  start(processes: { save(): void }, history: { sample(): void }): void {
    const worker = new Worker(this.#context, 'count the failures that the cluster survives', async () => {
      await this.status()
      processes.save()
      history.sample()
      this.#context.after(refreshMs, () => worker.kick())
    })
    worker.kick()
  }

  async status(): Promise<ToleranceStatus> {
    const topology = this.#topology
    const { disk, node, machine, zone } = this.#scanned()
      ? await dataTolerance(topology, this.#repair)
      : { disk: 0, node: 0, machine: 0, zone: 0 }
    const isEmpty = !Number.isFinite(node)
    const { peers, solo } = this.#context.replicator.status()
    const meta = locateMetaNodes(topology, peers)
    const drives = new SharedDrives([...topology.disks.values()].filter(({ record }) => record.live))
    const found = isEmpty ? this.#ofNewData() : { disks: disk, machines: machine, zones: zone }
    // The next put may exist on one machine only, even if no chunk does so now.
    const data = drives.tolerance(topology.pair.periods.length > 0 ? { ...found, machines: 0, zones: 0 } : found)
    const voters = meta
      .filter(({ votes }) => votes)
      .map((voter) => {
        const { machine, zone } = meta.find(({ id }) => id === hostOfWitness(peers, voter.id)?.id) ?? voter
        return { ...voter, machine, zone }
      })
    this.#last = combineTolerance(data, quorumTolerance(voters, solo))
    const storage = this.#members().map(({ machine, record }) => ({
      machine,
      zone: record.zone,
      disks: record.disks.filter((disk) => topology.disks.get(disk)?.record.removed === false).length,
    }))
    return {
      canLose: isEmpty ? topology.nodes.size : node,
      tolerance: this.#last,
      notices: [
        ...machineNotices(
          storage,
          meta,
          topology.limited(copiesDefault),
          topology.pair.hasWitness,
          this.#mayJoinWitness,
        ),
        ...drives.notices(),
      ],
    }
  }

  samples(): Sample[] {
    const up = new Map<string, number>()
    for (const { machine, health } of this.#members())
      up.set(machine, Math.max(up.get(machine) ?? 0, Number(health === 'up')))
    const samples = [...up].map(
      ([machine, value]): Sample => ({ name: 'holdfast_machine_up', value, labels: { machine } }),
    )
    if (this.#last === undefined) return samples
    const { data, metadata } = this.#last
    for (const [part, counts] of Object.entries({ all: this.#last, data, metadata })) {
      for (const domain of ['disk', 'machine', 'zone'] as const) {
        samples.push({ name: 'holdfast_can_lose', value: counts[`${domain}s`], labels: { domain, part } })
      }
    }
    return samples
  }

  get #mayJoinWitness(): boolean {
    const { version, points } = this.#context
    const roles = points.machines().map(({ role }) => role)
    return version >= witnessMachineVersion && roles.includes('server') && !roles.includes('witness')
  }

  #members(): NodeView[] {
    return [...this.#topology.nodes.values()].filter(
      ({ record }) => record.mode !== 'decommissioned' && record.disks.length > 0,
    )
  }

  #ofNewData(): DomainCounts {
    const owners = [...this.#topology.disks.values()].flatMap(({ record }) => {
      const node = this.#topology.nodes.get(record.node)
      return node?.record.mode === 'active' && !isUnavailable(record, node) ? [node] : []
    })
    const spare = (domains: number): number => Math.max(0, Math.min(domains, this.#topology.limited(copiesDefault)) - 1)
    return {
      disks: spare(owners.length),
      machines: spare(new Set(owners.map(({ machine }) => machine)).size),
      zones: spare(new Set(owners.map(({ record }) => record.zone)).size),
    }
  }
}
