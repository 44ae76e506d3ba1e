/** Injects faults through the leader of a cluster of `holdfast server`. */

import { type LiveFault, liveFaults, type Targets } from '../../model/drills/live.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Damage, FaultAction, FaultInjector } from '../../ports/fault-injector.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DrillSession } from '../../sdk/drills/types.ts'

/** A node that the drill has just restarted may need this long until the leader allows the next fault. */
const patienceMs = 30_000
const retryMs = 1000

export interface InjectorParts {
  readonly clock: Clock
  readonly session: DrillSession
  readonly signal: AbortSignal
  readonly cpuMs: FaultInjector['cpuMs']
}

/** The targets that have one of these ids. */
export function targetsNamed({ storage, meta, gateways = [] }: Targets, ids: readonly string[]): Targets {
  const isNamed = (id: string): boolean => ids.includes(id)
  return { storage: storage.filter(isNamed), meta: meta.filter(isNamed), gateways: gateways.filter(isNamed) }
}

export class ServerInjector implements FaultInjector {
  readonly abilities: ReadonlySet<FaultAction> = new Set([...liveFaults, 'start', 'resume'])
  readonly #parts: InjectorParts
  /** They give each id its roles. */
  targets: Targets = { storage: [], meta: [] }
  injectedMs = 0

  constructor(parts: InjectorParts) {
    this.#parts = parts
  }

  act(action: FaultAction, nodes: readonly string[]): Promise<void> {
    const fault = liveFaults.find((one) => one === action)
    return fault === undefined ? this.#parts.session.undo() : this.#inject(fault, targetsNamed(this.targets, nodes))
  }

  async #inject(fault: LiveFault, targets: Targets): Promise<void> {
    const { clock, session, signal } = this.#parts
    for (const endMs = clock.monotonicMs() + patienceMs; ;) {
      try {
        this.injectedMs = await session.inject(fault, targets, { signal })
        return
      } catch (error) {
        if (!isStoreError(error) || signal.aborted) throw error
        // The runner would take a TIMEOUT for a slow recovery, and report on a fault that may not have happened.
        if (error.code !== 'CONDITION_FAILED' || clock.monotonicMs() > endMs)
          throw new StoreError(
            error.code === 'TIMEOUT' ? 'UNAVAILABLE' : error.code,
            `inject the fault: ${error.message}`,
          )
        // Some of several machines may have got it.
        await session.undo({ signal })
        await sleep(clock, retryMs, signal)
      }
    }
  }

  corrupt(): Promise<Damage> {
    return Promise.reject(new StoreError('CONDITION_FAILED', 'a live drill on "holdfast server" corrupts no data'))
  }

  cpuMs(): Promise<ReadonlyMap<string, number>> {
    return this.#parts.cpuMs()
  }
}
