/** What a writer knows of the room on the disks and under the quotas, and the limits that follow from it. */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { volumeKeys } from '../../../core/volume/keys.ts'
import { wasteFactor, wasteFactors } from '../../../core/volume/merge-policy.ts'
import type { StoreError } from '../../../model/errors.ts'
import { changesMax } from '../fence.ts'
import { hasCode } from '../heads.ts'
import type { DataObject, VolumeEnv } from '../object-port.ts'
import type { Shortage } from './shortage.ts'
import type { VolumeTuning } from './tuning.ts'

/** Room is ample for something that takes at most this share of it. */
const ampleShare = 1 / 8
/** The report is renewed when this volume has written or freed this share of the room. */
const staleShare = 1 / 16
/** A layer takes at most this share of the disks, so that its cleaning fits into their reserve. */
const layerShare = 1 / 48
const sectorBytes = 512

interface SpaceEnv extends VolumeEnv {
  readonly tuning: VolumeTuning
  readonly shortage: Shortage
}

interface Watched {
  readonly name: string
  readonly replicas: number
  readonly signal: AbortSignal
  storedBytes(): number
}

/** Sizes are before replication. */
export class Space {
  readonly #env: SpaceEnv
  readonly #volume: Watched
  readonly #refreshes = new Coalescer(() => this.#ask())
  #diskBytes: number | undefined
  #usableBytes = Number.POSITIVE_INFINITY
  #quotaBytes = Number.POSITIVE_INFINITY
  #factors: { disks: number; quota: number } = { disks: wasteFactors.busy, quota: wasteFactors.busy }
  #changedBytes = 0
  #refusal: StoreError | undefined

  constructor(env: SpaceEnv, volume: Watched) {
    this.#env = env
    this.#volume = volume
  }

  /** How many times its live bytes a region may store. */
  get factor(): number {
    return Math.min(this.#factors.disks, this.#factors.quota)
  }

  /** True if a full write buffer would take much of the room. */
  get isTight(): boolean {
    return this.#roomBytes < 2 * this.#env.tuning.memoryBytes || this.#env.shortage.isRecent
  }

  get isExhausted(): boolean {
    return this.factor === 1
  }

  /** A quota counts shared layers in full, so cleaning them helps only if it is the nearer limit. */
  get isQuotaNearer(): boolean {
    return this.#factors.quota < this.#factors.disks
  }

  /** The most data that a new layer should have. */
  get layerBytes(): number {
    const { spillBytes } = this.#env.tuning
    const fitting = Math.max(spillBytes / 8, layerShare * this.#usableBytes)
    return Math.min(spillBytes, Math.ceil(fitting / sectorBytes) * sectorBytes)
  }

  get spillBytes(): number {
    return this.#limited(this.layerBytes, 1 / 4)
  }

  get logBytes(): number {
    return this.#limited(this.#env.tuning.logBytes, ampleShare)
  }

  get #roomBytes(): number {
    return Math.min(this.#diskBytes ?? Number.POSITIVE_INFINITY, this.#quotaBytes)
  }

  #limited(bytes: number, share: number): number {
    return Math.min(bytes, Math.max(this.#env.tuning.spillBytes / 8, share * this.#roomBytes))
  }

  /** True if the disks are known to hold another `bytes` with ease. The default is the whole volume. */
  isAmpleFor(bytes: number = this.#volume.storedBytes()): boolean {
    return bytes <= ampleShare * (this.#diskBytes ?? 0)
  }

  /** False if the disks are known to have no room for a merge that writes `bytes`. Their reserve holds a normal step. */
  mayMerge(bytes: number): boolean {
    return bytes <= Math.max(this.stepBytesMax, this.#diskBytes ?? Number.POSITIVE_INFINITY)
  }

  /** True if the disks and the quotas are known to hold another `bytes`, and a step besides. */
  hasRoomFor(bytes: number): boolean {
    return this.#diskBytes !== undefined && bytes + this.stepBytesMax <= this.#roomBytes
  }

  get stepBytesMax(): number {
    return 2 * this.#env.tuning.spillBytes
  }

  /** Never rejects. After a failure the last report stays in use. */
  refresh(): Promise<void> {
    return this.#refreshes.run().catch(() => undefined)
  }

  async refreshIfStale(): Promise<void> {
    if (this.#changedBytes > staleShare * this.#roomBytes) await this.refresh()
  }

  noteChange(bytes: number): void {
    this.#changedBytes += bytes
  }

  /** Runs a commit that stores `bytes`. With little room it waits for its turn, or several could each get a part and fail. */
  async write(bytes: number, commit: () => Promise<void>): Promise<void> {
    await (this.isTight ? this.#env.shortage.inTurn(bytes, commit) : commit())
    this.noteChange(bytes)
  }

  /**
   * Like `write`, for a commit that adds data. After a refusal it is sent again only when the disks have room for it. A partial
   * upload would take the last space from other writers, and its reclamation would delay the next answer.
   */
  async grow(bytes: number, commit: () => Promise<void>): Promise<void> {
    const refusal = this.#refusal
    if (refusal !== undefined) {
      await this.#refreshes.run().catch(() => (this.#diskBytes = undefined))
      if (bytes > (this.#diskBytes ?? bytes)) throw refusal
    }
    try {
      await this.write(bytes, commit)
      this.#refusal = undefined
    } catch (error) {
      if (hasCode(error, 'NO_SPACE')) this.#refusal = error
      throw error
    }
  }

  /** The objects whose data a snapshot or a clone keeps. Rewriting them takes space instead of freeing it. */
  async shared<T extends DataObject>(objects: readonly T[]): Promise<Set<T>> {
    const found = new Set<T>()
    for (let first = 0; first < objects.length; first += changesMax) {
      const batch = objects.slice(first, first + changesMax)
      const keys = batch.map(({ key }) => key)
      const { shared } = await this.#env.objects.space(keys, this.#volume.signal)
      for (const [at, object] of batch.entries()) if (shared[at] === true) found.add(object)
    }
    return found
  }

  async #ask(): Promise<void> {
    const { name, replicas, signal } = this.#volume
    this.#changedBytes = 0
    const { disks, quotaBytes } = await this.#env.objects.space([volumeKeys.fence(name)], signal)
    if (disks !== undefined) this.#usableBytes = (disks.roomBytes + disks.usedBytes) / replicas
    // Spills and merges in flight must always fit.
    const keptBytes = Math.min(2 * this.#env.tuning.spillBytes, 4 * this.layerBytes)
    this.#diskBytes = disks && disks.roomBytes / replicas
    this.#quotaBytes = quotaBytes
    this.#factors = {
      disks: disks ? wasteFactor(disks.roomBytes - replicas * keptBytes, disks.usedBytes) : wasteFactors.busy,
      quota: wasteFactor(quotaBytes - keptBytes, this.#volume.storedBytes()),
    }
  }
}
