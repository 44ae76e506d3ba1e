/**
 * Polls the free space of the filesystem with log and state (docs/RULES.md, rule 17). Polling is enough, because the
 * reserve is far larger than what is written between polls.
 */

import type { Files } from '../../ports/files.ts'
import type { Log } from '../../ports/log.ts'
import { asStoreError } from '../../model/errors.ts'
import { majority } from '../../model/limits.ts'
import type { PeerStatus } from '../common/types.ts'

/** Hysteresis: low space ends once the reserve plus this share of it is free. */
const recoveredShare = 1 / 8
/** Below this, the next flush of the state or the next log segment fails. */
const fullBytes = 1024 * 1024

/**
 * True if the voters with enough space are no majority. A node with a full disk stops, and without a quorum not even a
 * delete could free space. Losing a minority only costs redundancy.
 */
export function quorumLacksSpace(peers: readonly Pick<PeerStatus, 'role' | 'lowSpace'>[]): boolean {
  const voters = peers.filter(({ role }) => role !== 'learner')
  const withSpace = voters.filter(({ lowSpace }) => !lowSpace).length
  return withSpace < majority(voters.length)
}

export class SpaceWatch {
  /** The free space above twice the reserve, which may be negative. */
  spareBytes = 0
  readonly #files: Files
  readonly #log: Log
  readonly #reserveBytes: number
  readonly #reclaim: () => void
  #asking = false
  #low = false
  #full = false

  /** `reclaim` is called at each check that finds half of the reserve used. */
  constructor(files: Files, log: Log, reserveBytes: number, reclaim: () => void) {
    this.#reclaim = reclaim
    this.#files = files
    this.#log = log
    this.#reserveBytes = reserveBytes
  }

  /** Free space is below the reserve. */
  get low(): boolean {
    return this.#low
  }

  get full(): boolean {
    return this.#full
  }

  /** Updates `low`. Never rejects. */
  async check(): Promise<void> {
    if (this.#asking) return
    this.#asking = true
    try {
      const free = await this.#files.freeBytes()
      const low = free < this.#reserveBytes * (this.#low ? 1 + recoveredShare : 1)
      const fields = { freeBytes: free, reserveBytes: this.#reserveBytes }
      if (low && !this.#low) this.#log.warn('the metadata has little space left', fields)
      else if (this.#low && !low) this.#log.info('the metadata has space again', fields)
      this.spareBytes = free - 2 * this.#reserveBytes
      this.#low = low
      this.#full = low && free < fullBytes
      // Deletes go on below the reserve, and an open image keeps every file that their compactions replace.
      if (free < this.#reserveBytes / 2) this.#reclaim()
    } catch (error) {
      this.#log.warn('free space is not known', { reason: asStoreError(error, 'read the free space').message })
    } finally {
      this.#asking = false
    }
  }
}
