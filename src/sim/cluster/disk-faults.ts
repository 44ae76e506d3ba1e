/**
 * Disk faults: full, failing, slow, corrupted and lost disks.
 *
 * Two limits (the fault atlas) keep them survivable. Every chunk that metadata may reference keeps one intact replica,
 * or k members of its stripe. Only a minority of the meta nodes ever lose their log, through corruption or a lost
 * directory.
 */

import type { Victim } from './context.ts'
import type { SimDevice } from '../world/disk.ts'
import type { ReplicaDisk } from '../check/invariants.ts'
import type { MetaHost } from './meta-host.ts'
import type { Seeded } from '../world/seed.ts'
import type { StorageHost } from './storage-host.ts'

export const diskFaultKinds = [
  'rot',
  'stall',
  'write-error',
  'sync-error',
  'full',
  'wipe-disk',
  'rot-log',
  'wipe-meta',
] as const
export type DiskFaultKind = (typeof diskFaultKinds)[number]

/** Free space on a full disk: less than any reserve. */
const leftBytes = 512 * 1024
const hangMs = 35_000

/** What the nemesis needs to know in a run with erasure coding. */
export interface StripeTargets {
  /** The m of the run's scheme. */
  readonly parityCount: number
  /** True if all data survives the loss of these replicas. */
  allows(disk: ReplicaDisk, ids: readonly number[]): boolean
  /** Reports the chunks that have just lost a replica. */
  destroyed(ids: readonly number[]): void
  /** The members of one stripe, in random order. Empty if there is no stripe. */
  pickMembers(): number[]
  changePolicy(): void
}

export interface DiskFaultOptions {
  readonly stripes?: StripeTargets | undefined
  readonly random: Seeded
  readonly metas: readonly MetaHost[]
  readonly storages: readonly StorageHost[]
  /** Intact copies of a chunk on all disks. */
  readonly intactCopies: (chunk: number) => number
  /** On how many disks a chunk has ever been acknowledged. */
  readonly everOn: (chunk: number) => number
}

export type ScheduleHeal = (lowMs: number, highMs: number, heal: () => void) => void

export class DiskFaults {
  readonly #options: DiskFaultOptions
  readonly #later: ScheduleHeal
  /** Meta nodes whose log was damaged or wiped. */
  readonly #lost = new Set<Victim>()
  /** A minority of the founding members. Nodes that the operator adds may or may not be members. */
  readonly #lostMax: number

  constructor(options: DiskFaultOptions, later: ScheduleHeal) {
    this.#options = options
    this.#lostMax = Math.floor((options.metas.length - 1) / 2)
    this.#later = later
  }

  /** Heals all devices and restarts the processes whose disks failed, as an operator would. */
  stop(): void {
    for (const victim of this.#servers()) this.#heal(victim)
  }

  strike(kind: DiskFaultKind): void {
    const { random } = this.#options
    switch (kind) {
      case 'rot':
        return this.#rot()
      case 'stall':
        return this.#withDevice((device) => device.stall(random.between(20, 4000)))
      case 'write-error':
        return this.#withDevice((device) => {
          device.failWrites = true
        })
      case 'sync-error':
        return this.#withDevice((device) => {
          device.failSyncs = 1
        })
      case 'full':
        return this.#withDevice((device) => {
          device.fill(random.chance(0.8) ? leftBytes : 0)
        })
      case 'wipe-disk':
        return this.#wipeDisk()
      case 'rot-log':
      case 'wipe-meta':
        return this.#loseMeta(kind)
    }
  }

  /** Fills all storage disks at once, to around their reserve. */
  fillStorage(): void {
    const { random, storages } = this.#options
    const bytes = leftBytes * (1 + random.below(4))
    for (const device of storages.flatMap(({ devices }) => devices)) device.fill(bytes)
    this.#later(300, 3000, () => {
      for (const storage of storages) this.#heal(storage)
    })
  }

  /** Hangs one storage disk for longer than its timeout, unless one has a fault already. */
  hang(): void {
    const { random, storages } = this.#options
    const storage = random.pick(storages)
    if (storage.devices.length === 0 || storages.some(({ devices }) => devices.some(({ faulted }) => faulted))) return
    const device = random.pick(storage.devices)
    device.faulted = true
    device.stall(hangMs)
    this.#later(hangMs, hangMs + 5000, () => this.#heal(storage))
  }

  #servers(): Victim[] {
    return [...this.#options.metas, ...this.#options.storages]
  }

  #withDevice(fault: (device: SimDevice) => void): void {
    const { random } = this.#options
    const victims = this.#servers().filter((victim) => victim.devices.length > 0 && !victim.gone)
    if (victims.length === 0) return
    const victim = random.pick(victims)
    fault(random.pick(victim.devices))
    this.#later(100, 4000, () => this.#heal(victim))
  }

  /** Heals the device and restarts the process if it failed with it. */
  #heal(victim: Victim): void {
    const faulted = victim.devices.some((device) => device.faulted)
    for (const device of victim.devices) device.heal()
    if (faulted && victim.host.alive) victim.crash()
    if (!victim.host.alive && !victim.gone) victim.start()
  }

  #rot(): void {
    const { random, storages, intactCopies, stripes } = this.#options
    const disk = random.pick(storages.flatMap((storage) => storage.disks))
    const ids = disk.intactIds().filter((id) => stripes?.allows(disk, [id]) ?? intactCopies(id) > 1)
    if (ids.length > 0) this.#rotReplica(disk, random.pick(ids), false)
  }

  #rotReplica(disk: ReplicaDisk, id: number, isTotal: boolean): boolean {
    const isDone = disk.rot(id, isTotal)
    if (isDone) this.#options.stripes?.destroyed([id])
    return isDone
  }

  /** Destroys members of one stripe at once, by corruption or with their disks. Half the time, as many as it tolerates. */
  loseMembers(stripes: StripeTargets): void {
    const { random, storages } = this.#options
    let left = random.chance(0.5) ? stripes.parityCount : 1
    for (const id of stripes.pickMembers()) {
      const holders = storages.flatMap((storage) =>
        storage.disks.filter((disk) => disk.intact(id)).map((disk) => ({ storage, disk })),
      )
      let isHit = false
      for (const { storage, disk } of holders) {
        const isWiped = holders.length === 1 && random.chance(0.3) && this.#wipe(storage, disk)
        if (isWiped || (stripes.allows(disk, [id]) && this.#rotReplica(disk, id, true))) isHit = true
      }
      if (isHit && --left === 0) return
    }
  }

  /** Replaces a disk with an empty one. Metadata never references a chunk that only one disk acknowledged. */
  #wipeDisk(): void {
    const { random, storages } = this.#options
    const storage: StorageHost = random.pick(storages)
    this.#wipe(storage, random.pick(storage.disks))
  }

  #wipe(storage: StorageHost, disk: ReplicaDisk): boolean {
    const { stripes } = this.#options
    const ids = disk.intactIds()
    if (!(stripes?.allows(disk, ids) ?? ids.every((id) => this.#maySpare(id)))) return false
    if (storage.host.alive) storage.crash()
    storage.replaceDisk(disk)
    stripes?.destroyed(ids)
    this.#later(50, 3000, () => {
      if (!storage.host.alive) storage.start()
    })
    return true
  }

  #maySpare(id: number): boolean {
    const { intactCopies, everOn } = this.#options
    return intactCopies(id) > 1 || everOn(id) < 2
  }

  /** Destroys one meta node's log. The node must refuse to start. It is then replaced, or stays down. */
  #loseMeta(kind: 'rot-log' | 'wipe-meta'): void {
    const { random, metas } = this.#options
    const whole = metas.filter((meta) => !this.#lost.has(meta) && !meta.gone)
    if (this.#lost.size >= this.#lostMax || whole.length === 0) return
    const meta = random.pick(whole)
    if (meta.host.alive) meta.crash()
    if (kind === 'wipe-meta') meta.wipe()
    if (kind === 'wipe-meta' || meta.rotLog()) this.#lost.add(meta)
    this.#later(50, 3000, () => {
      if (!meta.host.alive && !meta.gone) meta.start()
    })
  }
}
