/** Periodic work of one process shares its wake-ups. On an idle process, waking costs more than the work. */

import { untilNextPeriod } from '../../base/delay/period.ts'

interface Group {
  readonly handlers: Set<() => void>
  timer?: NodeJS.Timeout
}

const groups = new Map<number, Group>()

function arm(group: Group, periodMs: number): void {
  const fire = (): void => {
    arm(group, periodMs)
    for (const handler of group.handlers) handler()
  }
  // Node's timers can be 1 ms early, which would run the handlers twice in a period.
  group.timer = setTimeout(fire, untilNextPeriod(performance.now(), periodMs) + 1).unref()
}

/** Calls `handler` once in every `periodMs`, without keeping the process alive. Returns a function that stops it. */
export function every(periodMs: number, handler: () => void): () => void {
  const group: Group = groups.get(periodMs) ?? { handlers: new Set() }
  if (group.timer === undefined) arm(group, periodMs)
  groups.set(periodMs, group)
  const own = (): void => handler()
  group.handlers.add(own)
  return () => {
    if (!group.handlers.delete(own) || group.handlers.size > 0) return
    clearTimeout(group.timer)
    groups.delete(periodMs)
  }
}
