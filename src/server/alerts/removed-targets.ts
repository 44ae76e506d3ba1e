/** The targets that were removed and have not heard of it yet. An intruder removes them first. */

import { alertLimits, type AlertTargetSettings } from '../../model/alerts/targets.ts'
import type { AssignedTarget } from '../../model/alerts/sync.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Target } from './target.ts'

/** A target is often removed because it no longer works. */
const triedMs = 3_600_000

/** True if all who get the messages of `before` also get those of `now`, as after a new password or name. */
function covers(now: AlertTargetSettings, before: AlertTargetSettings): boolean {
  const hasRecipients = (before.mail ?? []).every((address) => now.mail?.includes(address))
  return now.url === before.url && now.smtp === before.smtp && now.heartbeatMs === undefined && hasRecipients
}

export class RemovedTargets {
  readonly #clock: Clock
  #entries: { readonly target: Target; readonly untilMs: number }[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A heartbeat needs no message, because its monitor notices the silence. */
  update(before: readonly Target[], now: readonly AssignedTarget[]): void {
    const untilMs = this.#clock.monotonicMs() + triedMs
    this.#entries = [...this.#entries, ...before.map((target) => ({ target, untilMs }))]
      .filter(({ target }) => !target.isHeartbeat && !now.some((one) => covers(one.settings, target.assigned.settings)))
      .slice(-alertLimits.targetsMax)
  }

  untold(): Target[] {
    const nowMs = this.#clock.monotonicMs()
    this.#entries = this.#entries.filter(
      ({ target, untilMs }) => nowMs < untilMs && target.record.knowsRemoval !== true,
    )
    return this.#entries.map(({ target }) => target)
  }
}
