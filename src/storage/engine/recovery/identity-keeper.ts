/**
 * Makes all changes to the identity of an open disk, one at a time: its owner, the repair of either file, and the
 * upgrade to disk format 2, which renames the extents.
 *
 * Invariants: format 2 is durable before the first extent is renamed, so an older release refuses the disk and never
 * takes its extents for lost. A repair or upgrade writes only to a directory that still holds this disk.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { diskFormat, type DiskIdentity } from '../../../core/chunk/identity.ts'
import { asStoreError } from '../../../model/errors.ts'
import { taskOf } from '../../../ports/tasks.ts'
import type { OpenDisk } from '../parts.ts'
import { adoptIdentity, type DiskOwner, readIdentity, repairIdentity, writeIdentity } from './identity-file.ts'

/** The cluster version that brings disk format 2. */
const upgradeVersion = 5
/** Few enough that a slow disk does not seem to hang. */
const renamesAtOnce = 512
/** Files that were in order are compared again after this many probes. Each probe checks that one of them is intact. */
const settledProbes = 12

type KeeperParts = Pick<OpenDisk, 'path' | 'deps' | 'gate' | 'sum' | 'work'>

export class IdentityKeeper {
  readonly #disk: KeeperParts
  readonly #changing = new Mutex()
  #current: DiskIdentity
  #wantsUpgrade = false
  #isRenamed = false
  #lastFailure = ''
  #probesLeft = 0

  constructor(disk: KeeperParts, identity: DiskIdentity) {
    this.#disk = disk
    this.#current = identity
  }

  get current(): DiskIdentity {
    return this.#current
  }

  /** Throws like `adoptIdentity`. */
  async adopt(owner: DiskOwner, clusterVersion: number): Promise<void> {
    const { deps, gate, path, sum } = this.#disk
    const before = this.#current
    await this.#changing.run(async () => {
      gate.check()
      this.#current = await adoptIdentity(deps.files, path, this.#current, owner, sum)
    })
    if (this.#learn(clusterVersion) || this.#current !== before) await this.maintain()
  }

  /** Starts the upgrade once the cluster allows it. */
  configure(clusterVersion: number): void {
    if (this.#learn(clusterVersion)) this.#startMaintenance()
  }

  /** True if this makes the upgrade due. */
  #learn(clusterVersion: number): boolean {
    if (this.#wantsUpgrade || clusterVersion < upgradeVersion) return false
    this.#wantsUpgrade = true
    return true
  }

  /**
   * Does what is due. The renaming of a large disk continues in the background. Never rejects: the disk works without
   * any of this, and each probe tries again.
   */
  async maintain(): Promise<void> {
    const { deps, gate, path, work } = this.#disk
    if (this.#current.clusterId === undefined) return
    const task = taskOf(deps, 'maintain the identity files', {
      instance: path,
      coveredBy: ['DISK_FAILED', 'DISK_READ_ONLY', 'PUTS_REFUSED'],
    })
    try {
      await task.run(() => work.run(() => this.#changing.run(() => this.#maintain())))
    } catch (error) {
      const reason = asStoreError(error, 'write the identity').message
      if (gate.obstacle !== undefined || reason === this.#lastFailure) return
      this.#lastFailure = reason
      deps.log.warn('the files of a disk could not be updated', { disk: path, reason })
    }
  }

  probed(): void {
    if (--this.#probesLeft <= 0) this.#startMaintenance()
  }

  #startMaintenance(): void {
    this.maintain().catch(() => undefined)
  }

  async #maintain(): Promise<void> {
    const { deps, gate, path, sum } = this.#disk
    this.#probesLeft = 0
    if (gate.refusal !== undefined || gate.closing) return
    if ((await readIdentity(deps.files, path, sum))?.diskId !== this.#current.diskId) return
    if (this.#wantsUpgrade && this.#current.format === undefined)
      this.#current = await writeIdentity(deps.files, { ...this.#current, format: diskFormat }, sum)
    if (this.#current.format !== undefined && !this.#isRenamed) {
      this.#isRenamed = (await deps.extents.upgradeNames?.(renamesAtOnce)) ?? true
      if (!this.#isRenamed) this.#startMaintenance()
    }
    for (const file of await repairIdentity(deps.files, this.#current, sum))
      deps.log.warn('an identity file was written again', { disk: path, file })
    this.#probesLeft = settledProbes
  }
}
