/** The periodic work that shares Raft's timer: keepalives to peers, free-space checks and the leader's handlers. */

import type { ReplicatorStatus } from '../common/types.ts'
import type { Running } from '../raft/assemble.ts'
import { quorumLacksSpace, type SpaceWatch } from '../raft/free-space.ts'
import { hungMs } from '../wal/log-probe.ts'

/** Ticks between free-space checks, and between keepalives to peers. */
const housekeepingTicks = 20
/** While the log does not grow, only one in this many rounds of housekeeping checks the free space. */
const idleSpaceRounds = 4
/** Limit on the ticks that an idle node sleeps through, because housekeeping waits for them. */
export const sleepTicksMax = 10
/** The only member wakes just to check its drive. A pause counts as one sleep, which must not look like a hang. */
const aloneSleepMs = hungMs / 2

/** The ticks until the node must wake. */
export function sleepTicks(running: Running | undefined, tickMs: number): number {
  const ticks = running?.core.ticksUntilDue ?? 1
  if (Number.isFinite(ticks) || running?.store.watermarkBehind === true) return Math.min(ticks, sleepTicksMax)
  return Math.ceil(aloneSleepMs / tickMs)
}

export class Housekeeping {
  /** Called in each round of a leader. */
  readonly handlers: (() => void)[] = []
  /** Too many voters have little space left. */
  quorumLacksSpace = false
  readonly #space: SpaceWatch
  readonly #status: () => ReplicatorStatus
  #ticks = 0
  #roundAt: number | undefined
  /** The last index at the last free-space check, and the rounds since. */
  #spaceCheck = { index: 0, skipped: 0 }

  constructor(space: SpaceWatch, status: () => ReplicatorStatus) {
    this.#space = space
    this.#status = status
  }

  /** `now` is the monotonic clock in ticks. */
  tick(running: Running, count: number, now: number): void {
    this.#ticks += count
    this.#roundAt ??= now - count
    // A starved process misses most ticks, and its peers still expect keepalives.
    if (this.#ticks < housekeepingTicks && now - this.#roundAt < 2 * housekeepingTicks) return
    this.#roundAt = now
    this.#spaceCheck.skipped += Math.max(1, Math.floor(this.#ticks / housekeepingTicks))
    this.#ticks %= housekeepingTicks
    const others = running.others()
    running.transport.keep(others)
    const isAnyLow = this.#space.low || others.some((id) => running.transport.infoOf(id)?.lowSpace === true)
    this.quorumLacksSpace = isAnyLow && quorumLacksSpace(this.#status().peers)
    const { lastIndex, role } = running.core.view
    if (role === 'leader') for (const handler of this.handlers) handler()
    if (lastIndex === this.#spaceCheck.index && this.#spaceCheck.skipped < idleSpaceRounds) return
    this.#spaceCheck = { index: lastIndex, skipped: 0 }
    running.pipelines.run(() => this.#space.check())
  }
}
