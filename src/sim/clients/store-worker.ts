/** The base of the simulated clients that check the real SDK against a ledger. */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import type { SimWorker, WorkloadOptions } from './workload.ts'

export const chunkBytes = 64 * 1024

export interface StoreWorkerOptions extends Pick<WorkloadOptions, 'random' | 'copies' | 'values'> {
  readonly env: Env
  readonly meta: readonly string[]
  readonly chunkBytes?: number | undefined
}

export abstract class StoreWorker<Options extends StoreWorkerOptions> implements SimWorker {
  protected readonly options: Options
  protected readonly store: Store
  stopped = false
  trouble = ''
  done = 0

  constructor(options: Options, tuning?: Parameters<typeof createClient>[2]) {
    this.options = options
    const { random, env, meta } = options
    // Pinned seeds depend on the order of these draws.
    const reads = random.chance(0.5) ? 'any' : 'leader'
    const settings = { meta, retryMs: 6000, chunkBytes: options.chunkBytes ?? chunkBytes, sessions: random.chance(0.7) }
    this.store = createClient(env, { ...settings, reads }, tuning)
  }

  abstract run(): Promise<void>

  protected pause(): Promise<void> {
    const { env, random } = this.options
    return new Promise((resolve) => {
      env.clock.after(random.between(20, 160), resolve)
    })
  }

  /** Runs one call. A failure is a legal outcome, unless it is `INTERNAL` or has one of `fatalReasons`. */
  protected async attempt<T>(
    what: string,
    call: () => Promise<T>,
    fatalReasons: readonly string[] = [],
  ): Promise<T | StoreError> {
    try {
      const result = await call()
      this.done++
      return result
    } catch (thrown) {
      const error = asStoreError(thrown, what)
      if (error.code === 'INTERNAL' || fatalReasons.includes(error.details.reason ?? '')) throw thrown
      this.trouble = `${what}: ${error.code} ${error.message}`
      return error
    }
  }
}
