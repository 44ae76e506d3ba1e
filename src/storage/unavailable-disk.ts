/**
 * Stands in for the engine of a disk that could not be opened but whose identity was read. Reporting it as failed lets
 * meta treat its replicas as lost at once, not as temporarily unavailable.
 */

import type { IoKind } from '../core/health/disk.ts'
import { failedDiskAdvice } from '../model/disks/advice.ts'
import { StoreError } from '../model/errors.ts'
import type { DiskEngine, ScrubStatus } from './types.ts'

export interface UnavailableDisk {
  readonly id: string
  readonly path: string
  readonly clusterId: string | undefined
  readonly clusterIncarnation: number
  /** Why it does not open, one line. */
  readonly reason: string
  /** The I/O that did not return when it was opened. */
  readonly hungIn?: IoKind | undefined
}

const noScrub: ScrubStatus = {
  state: 'off',
  pass: 0,
  scannedBytes: 0,
  totalBytes: 0,
  bytesPerSecond: 0,
  debtSeconds: 0,
  startedMs: 0,
  finishedMs: 0,
  findings: 0,
  healed: 0,
  suspects: 0,
  direct: true,
  notes: [],
}

export function unavailableDisk({ reason, ...identity }: UnavailableDisk): DiskEngine {
  const failure = new StoreError('DISK_FAILED', `disk ${identity.path} failed: ${reason}; ${failedDiskAdvice}`)
  const refuse = (): Promise<never> => Promise.reject(failure)
  const nothing = (): void => undefined
  return {
    ...identity,
    clean: false,
    rebuilt: false,
    adopt: refuse,
    status: () => ({
      state: 'failed',
      reason,
      restartMends: false,
      speed: { syncMs: 0, readMs: 0, errors: 0 },
      capacityBytes: 0,
      usedBytes: 0,
      freeForNewBytes: 0,
      compactableBytes: 0,
      headroomBytes: 0,
      chunks: 0,
      chunkIdMax: 0,
      unnamedLosses: 0,
      liveBytes: 0,
      reclaimableBytes: 0,
    }),
    beginPut: refuse,
    tryBeginPut: () => undefined,
    openRead: refuse,
    verify: refuse,
    missing: refuse,
    quarantined: refuse,
    list: refuse,
    digests: refuse,
    delete: refuse,
    wipe: () => {
      throw failure
    },
    scrub: () => noScrub,
    startScrub: nothing,
    pauseScrub: nothing,
    resumeScrub: nothing,
    suspect: nothing,
    onCorrupt: nothing,
    onFailed: (handler) => handler(failure),
    onHealth: nothing,
    close: () => Promise.resolve(),
  }
}
