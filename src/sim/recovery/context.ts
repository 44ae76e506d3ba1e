/** What the parts of a recovery run share. */

import type { MetaConfig } from '../../config/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { SimContext } from '../cluster/context.ts'
import type { Timers } from '../cluster/meta-config.ts'

export const firstPort = 7400
export const bucket = 'kept'
export const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
export const capacityBytes: number = 8 * 1024 ** 3

/** Slow, so that a minute takes few events. */
export const timers: Timers = {
  raft: { tickMs: 200, heartbeatTicks: 3, electionTicks: 7, electionSpreadTicks: 5, leaseReads: false },
  health: { heartbeatMs: 1000, suspectMs: 3000, downMs: 6000 },
}

interface Tuning extends Pick<SimContext, 'diskSizes'> {
  readonly meta: Partial<MetaConfig>
  readonly metaSilenceMs?: number
}

export interface RecoveryContext extends Pick<SimContext, 'world' | 'net' | 'random' | 'env' | 'fail'> {
  readonly crypto: Crypto
  /** The operator keeps a copy. */
  readonly masterKey: Uint8Array
  readonly backupMs: number
  /** The length at which a Raft log is compacted. */
  readonly compactEntries: number
  /** Replaces the small sizes and short times that make most runs cheap. */
  readonly tuning?: Tuning | undefined
  /** A fault has put a wrong record into a state. Otherwise no assertion may break, and no check may find a difference. */
  readonly hasWrongRecord?: boolean
  /** Adds a step to the trace, and to the plan that the run prints. */
  tell(step: string): void
  /** A new client, which knows every machine. */
  connect(): Store
  /** The way from a machine to its alert targets. Without it, the machines send no alerts. */
  posterOf?(machine: string, clock: Clock): OpenPoster
  sleep(delayMs: number): Promise<void>
}

/** Closes the client when `work` has settled. */
export async function closeAfter<T>(store: Store, work: Promise<T>): Promise<T> {
  try {
    return await work
  } finally {
    await store.close()
  }
}
