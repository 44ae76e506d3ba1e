/**
 * Finds strays that are quarantined, such as parity that was damaged before its seal. Reports omit them and no record
 * lists them, so nothing else would delete them. They are then judged like any other stray.
 *
 * Only clusters with erasure coding are asked: failed conversions and rebuilds make such strays likely.
 */

import { erasureVersion } from '../../../model/erasure/scheme.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { Session } from '../nodes/sessions.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Strays } from './strays.ts'

const deadlineMs = 30_000
/** A stray in an open lease cannot be deleted yet, so the disk is asked again at growing intervals. */
const againFirstMs = 2000
const againMaxMs = 240_000

export class QuarantinedStrays {
  readonly #context: LeaderContext
  readonly #strays: Strays
  /** The disks that are being cleared, each with the session of its latest comparison. */
  readonly #clearing = new Map<DiskNumber, { readonly session: Session }>()

  constructor(context: LeaderContext, strays: Strays) {
    this.#context = context
    this.#strays = strays
  }

  /** Called after each comparison of the disk. */
  compared(session: Session, disk: DiskNumber): void {
    const context = this.#context
    if (context.version < erasureVersion || context.deletesHeld) return
    const isRunning = this.#clearing.has(disk)
    this.#clearing.set(disk, { session })
    if (isRunning) return
    context.run('look for quarantined strays', () => this.#clear(disk).finally(() => this.#clearing.delete(disk)))
  }

  async #clear(disk: DiskNumber): Promise<void> {
    if ((await this.#context.queries.erasureBuckets()).length === 0) return
    for (let waitMs = againFirstMs; ; waitMs = Math.min(againMaxMs, 2 * waitMs)) {
      this.#context.task('look for quarantined strays').progressed()
      const latest = this.#clearing.get(disk)
      if (latest === undefined || this.#context.deletesHeld) return
      if (await this.#find(latest.session, disk)) await this.#context.sleep(waitMs)
      else if (this.#clearing.get(disk) === latest) return
    }
  }

  /** True if the disk has such strays. A node that is away is asked after its next comparison. */
  async #find(session: Session, disk: DiskNumber): Promise<boolean> {
    try {
      const { quarantined } = await session.orders.send({ check: { disk, listQuarantined: true } }, deadlineMs)
      const records = await this.#context.queries.chunks(quarantined)
      const unlisted = quarantined.filter((_, i) => records[i]?.replicas.some((one) => one.disk === disk) !== true)
      await this.#strays.unknown(disk, unlisted)
      return unlisted.length > 0
    } catch (error) {
      if (isStoreError(error) && ['UNAVAILABLE', 'DISK_FAILED'].includes(error.code)) return false
      throw error
    }
  }
}
