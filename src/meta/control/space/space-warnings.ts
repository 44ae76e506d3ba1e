/** Warns before the disks or the filesystems of the metadata are full, and says how many days are left. */

import { type Outlook, outlookOf, type Pool } from '../../../core/space/outlook.ts'
import { showBytes, showDaysLeft } from '../../../model/disks/space.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { NodeId } from '../../../model/ids.ts'
import { shortList } from '../../../model/short-list.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { MachineProcesses } from '../machines/processes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Repair } from '../repair/repair.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { type DataPool, dataPools, reclaimableBytes } from './pools.ts'
import { SpaceHistory } from './space-history.ts'
import type { GarbageUsage } from './usage.ts'
import { quorumLacksSpace } from '../../raft/free-space.ts'

/** By then, every node has reported to a new leader. */
const firstMeasureMs = 60_000
const measureMs = 10 * 60_000
/** A measurement is left out if repair has moved more than this share of the capacity, which is no growth. */
const repairedShareMax = 0.0001
const namedMax = 3

interface Parts {
  readonly topology: Topology
  readonly garbage: { readonly usage: GarbageUsage }
  readonly processes: Pick<MachineProcesses, 'machinesOf'>
  readonly repair: Pick<Repair, 'meter'>
}

export interface MetaSpace {
  readonly freeBytes: number
  readonly capacityBytes: number
  readonly filesystem: string
}

type Outlooks = Readonly<Record<'data' | 'metadata', Outlook>>
type Finding = HealthFinding & { readonly coveredBy?: string }

const unknown: Outlook = { daysLeft: undefined, short: [], isCritical: false }

function describe({ short, daysLeft, isCritical }: Outlook, what: string, advice: string): Omit<HealthFinding, 'code'> {
  const pools = short.map(
    ({ name, freeBytes, capacityBytes }) => `${name} has ${showBytes(freeBytes)} free of ${showBytes(capacityBytes)}`,
  )
  const left =
    daysLeft === undefined
      ? 'no steady growth is measured, so the days left are unknown'
      : `${showDaysLeft(daysLeft)} left at the recent growth`
  return {
    severity: isCritical ? 'critical' : 'warning',
    ...withAdvice(`space for ${what} is low: ${shortList(pools, ', ', namedMax)}; ${left}`, advice, '; '),
  }
}

export class SpaceWarnings {
  readonly #context: LeaderContext
  readonly #parts: Parts
  readonly #history: SpaceHistory
  readonly #floorBytes: number
  readonly #meta = new Map<NodeId, MetaSpace & { readonly atMs: number }>()
  #outlooks: Outlooks = { data: unknown, metadata: unknown }
  #repairedBytes = 0

  constructor(context: LeaderContext, parts: Parts) {
    this.#context = context
    this.#parts = parts
    this.#history = new SpaceHistory(context)
    this.#floorBytes = context.config.spaceWarningBytes ?? 0
  }

  start(): void {
    if (this.#floorBytes === 0) return
    this.#history.load()
    const worker = new Worker(this.#context, 'measure the free space', async () => {
      await this.#measure()
      this.#context.after(measureMs, () => worker.kick())
    })
    this.#context.after(firstMeasureMs, () => worker.kick())
  }

  metaReported(id: NodeId, { freeBytes, capacityBytes, filesystem }: MetaSpace): void {
    if (!Number.isSafeInteger(freeBytes + capacityBytes)) return
    this.#meta.set(id, { freeBytes, capacityBytes, filesystem, atMs: this.#context.nowMs() })
  }

  /** True if the meta disks refuse puts, or soon will. Chunks may fill a shared filesystem nearly up to the reserve. */
  isMetaShort(): boolean {
    const { replicator, config } = this.#context
    const near = this.#metaPools().filter(
      ({ disks, freeBytes }) => disks.length === 0 && freeBytes < config.reserveBytes,
    )
    const peers = replicator.status().peers.map(({ id, role, lowSpace }) => ({
      role,
      lowSpace: lowSpace || near.some(({ key }) => key === `meta ${id}`),
    }))
    return replicator.refusesGrowth() || quorumLacksSpace(peers)
  }

  async #measure(): Promise<void> {
    const { topology, garbage, repair } = this.#parts
    await garbage.usage.read()
    const { pools } = dataPools(topology, garbage.usage)
    const repairedBytes = repair.meter.repairedBytes - this.#repairedBytes
    this.#repairedBytes += repairedBytes
    const isMoving = repairedBytes > repairedShareMax * topology.space().capacityBytes
    const all = [...pools, ...this.#metaPools()]
    await this.#history.measure(all.filter(({ disks }) => disks.every(({ record }) => record.live && !isMoving)))
  }

  /** `disks` are those that share the filesystem. */
  #metaPools(): DataPool[] {
    const { topology, garbage, processes } = this.#parts
    const { peers } = this.#context.replicator.status()
    for (const [id, { atMs }] of this.#meta) {
      if (this.#context.nowMs() - atMs > measureMs || !peers.some((peer) => peer.id === id)) this.#meta.delete(id)
    }
    const machines = processes.machinesOf('meta')
    return [...this.#meta].map(([id, { freeBytes, capacityBytes, filesystem }]) => {
      const disks = [...topology.disks.values()].filter((disk) => filesystem !== '' && disk.filesystem === filesystem)
      const machine = machines.get(id)
      return {
        key: `meta ${id}`,
        name: machine ? `meta ${id} on machine ${machine}` : `meta ${id}`,
        capacityBytes,
        freeBytes: freeBytes + reclaimableBytes(disks, garbage.usage),
        storedBytes: 0,
        disks,
      }
    })
  }

  /** `isShared`: the metadata is short only on filesystems that are short for data too. */
  #judge(): Outlooks & { readonly isShared: boolean } {
    if (this.#floorBytes === 0) return { ...this.#outlooks, isShared: false }
    const judge = (pools: readonly Pool[], needed: number, before: Outlook): Outlook =>
      outlookOf(pools, {
        needed,
        floorBytes: this.#floorBytes,
        wasShort: before.short.length > 0,
        growthOf: (pool) => this.#history.growthOf(pool),
      })
    const disksOf = (pools: readonly DataPool[], { short }: Outlook): DataPool['disks'][] =>
      pools.filter(({ key }) => short.some((one) => one.key === key)).map(({ disks }) => disks)
    const { pools, needed } = dataPools(this.#parts.topology, this.#parts.garbage.usage)
    const meta = this.#metaPools()
    const data = judge(pools, needed, this.#outlooks.data)
    // Any member may become the leader.
    const metadata = judge(meta, meta.length, this.#outlooks.metadata)
    this.#outlooks = { data, metadata }
    const shortDisks = new Set(disksOf(pools, data).flat())
    return {
      data,
      metadata,
      isShared: disksOf(meta, metadata).every((disks) => disks.some((disk) => shortDisks.has(disk))),
    }
  }

  /** `advice`: how to get space for data. `isRefused`: puts already fail for lack of it. */
  status(
    advice: string,
    isRefused: boolean,
  ): { codes: Finding[]; daysLeft: { daysLeft?: number; metadataDaysLeft?: number } } {
    const { data, metadata, isShared } = this.#judge()
    const codes: Finding[] = []
    if (data.short.length > 0) {
      codes.push({
        code: 'SPACE_LOW',
        ...describe(data, 'data', advice),
        ...(isRefused && { coveredBy: 'PUTS_REFUSED' }),
      })
    }
    if (metadata.short.length > 0) {
      const { peers } = this.#context.replicator.status()
      const isFull = metadata.short.every(({ key }) =>
        peers.some(({ id, lowSpace }) => lowSpace && key === `meta ${id}`),
      )
      const coveredBy = isFull ? 'META_LOW_SPACE' : isShared && (codes[0]?.coveredBy ?? 'SPACE_LOW')
      const finding = describe(metadata, 'metadata', "enlarge that filesystem, or remove other programs' files from it")
      codes.push({ code: 'META_FILLING_UP', ...finding, ...(coveredBy !== false && { coveredBy }) })
    }
    const daysLeft = {
      ...(data.daysLeft !== undefined && { daysLeft: data.daysLeft }),
      ...(metadata.daysLeft !== undefined && { metadataDaysLeft: metadata.daysLeft }),
    }
    return { codes, daysLeft }
  }

  samples(): Sample[] {
    const outlooks = this.#judge()
    return (['data', 'metadata'] as const).flatMap((part): Sample[] => {
      const { short, daysLeft } = outlooks[part]
      const labels = { part }
      const warning = { name: 'holdfast_space_warning', value: Number(short.length > 0), labels } as const
      return daysLeft === undefined
        ? [warning]
        : [warning, { name: 'holdfast_space_left_seconds', value: daysLeft * 86_400, labels }]
    })
  }
}
