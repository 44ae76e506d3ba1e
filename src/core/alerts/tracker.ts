/**
 * Measures how long each condition has lasted, and how long it has been gone. It compares states and not events, so a
 * failure is found even if its start was missed. Only observed time counts, so no clock that jumps ends a delay.
 */

import { timingOf, urgentMs } from '../../model/alerts/code-policy.ts'
import type { Alert, Condition } from '../../model/alerts/sync.ts'

const quietMs = 5 * 60_000
/** While one of these stands, the leader may not have found a problem again. */
const uncheckedCodes: ReadonlySet<string> = new Set(['CHUNKS_CHECKING', 'SPREAD_UNCHECKED'])

export function keyOf({ code, subject, isDrill }: Condition): string {
  return `${code} ${isDrill === true} ${subject}`
}

export interface Step {
  readonly conditions: readonly Condition[]
  /** Since the last step. */
  readonly elapsedMs: number
  readonly wallMs: number
  /** The alerts that a target has been told of. */
  readonly reported: readonly Alert[]
  readonly isMuted: (condition: Condition) => boolean
  readonly isPlanned: (condition: Condition) => boolean
  readonly hasPlannedWork: boolean
}

/** What a machine would tell a target now. */
export interface Assessment {
  /** Their delay has passed. */
  readonly due: readonly Alert[]
  /** Urgent, and not due yet. They join a message that is sent anyway. */
  readonly pending: readonly Alert[]
  /** They follow from a failure that is reported. A message lists them, but they cause none. */
  readonly effects: readonly Condition[]
  /** The keys of the conditions that are gone, each with the time of that, if it is known. */
  readonly resolved: ReadonlyMap<string, number | undefined>
}

interface History {
  condition: Condition
  readonly sinceMs: number
  isPresent: boolean
  presentMs: number
  absentMs: number
  endedMs?: number | undefined
}

export class AlertTracker {
  readonly #histories = new Map<string, History>()

  #of(condition: Condition, sinceMs: number): History {
    const key = keyOf(condition)
    const history = this.#histories.get(key) ?? { condition, sinceMs, isPresent: false, presentMs: 0, absentMs: 0 }
    this.#histories.set(key, history)
    return history
  }

  /** For a condition of the machine itself, such as a lost leader. It resolves nothing. */
  raise(condition: Condition, sinceMs: number): Assessment {
    const history = Object.assign(this.#of(condition, sinceMs), { isPresent: true, absentMs: 0 })
    return { due: [{ ...condition, sinceMs: history.sinceMs }], pending: [], effects: [], resolved: new Map() }
  }

  step(step: Step): Assessment {
    const causes = step.conditions.filter((condition) => timingOf(condition)?.role === 'cause')
    const [due, pending]: [Alert[], Alert[]] = [[], []]
    const effects: Condition[] = []
    const isReported = causes.some(
      (cause) => cause.isCovered !== true && !step.isPlanned(cause) && !step.isMuted(cause),
    )
    const isPlanned = step.hasPlannedWork || causes.some(step.isPlanned)
    for (const condition of step.conditions) {
      const timing = timingOf(condition)
      if (timing === undefined) continue
      const history = this.#of(condition, step.wallMs)
      const elapsedMs = history.isPresent || history.absentMs > 0 ? step.elapsedMs : 0
      Object.assign(history, { condition, isPresent: true, absentMs: 0 })
      if (condition.isCovered === true || step.isMuted(condition) || step.isPlanned(condition)) continue
      // A muted cause explains nothing, because the mute is for its own code.
      if (timing.role === 'effect' && (isReported || isPlanned)) {
        if (isReported) effects.push(condition)
        continue
      }
      history.presentMs = Math.min(history.presentMs + elapsedMs, timing.delayMs)
      const alert = { ...condition, sinceMs: history.sinceMs }
      if (history.presentMs >= timing.delayMs || condition.isDrill === true) due.push(alert)
      else if (timing.delayMs <= urgentMs) pending.push(alert)
    }
    return { due, pending, effects, resolved: this.#resolve(step) }
  }

  #resolve({ conditions, reported, elapsedMs, wallMs }: Step): Assessment['resolved'] {
    const [present, kept] = [new Set(conditions.map(keyOf)), new Set(reported.map(keyOf))]
    const isChecked = !conditions.some(({ code }) => uncheckedCodes.has(code))
    // A node that is down cannot say that its disk has failed.
    const silent = conditions.flatMap(({ code, machine }) => (/^(MACHINE|NODE)_DOWN$/.test(code) && machine) || [])
    const resolved = new Map<string, number | undefined>()
    for (const alert of reported) this.#of(alert, alert.sinceMs)
    for (const [key, history] of this.#histories) {
      if (present.has(key)) continue
      if (history.isPresent) Object.assign(history, { isPresent: false, endedMs: wallMs })
      // The time drains slowly, so that a condition that comes and goes is reported too.
      history.presentMs = Math.max(0, history.presentMs - elapsedMs / 2)
      if (!kept.has(key) || (isChecked && !silent.includes(history.condition.machine))) history.absentMs += elapsedMs
      if (history.absentMs < quietMs) continue
      if (kept.has(key)) resolved.set(key, history.endedMs)
      else this.#histories.delete(key)
    }
    return resolved
  }
}
