/** Periodic work of one process shares its wake-ups. On an idle process, waking costs more than the work. */

const groups = new Map<number, { readonly handlers: Set<() => void>; timer: NodeJS.Timeout }>()

/** The time from `nowMs` to the next multiple of `periodMs`, at which other periodic work is due too. */
export function untilNextPeriod(nowMs: number, periodMs: number): number {
  return periodMs - (nowMs % periodMs)
}

/** Calls `handler` at least once in every `periodMs`, without keeping the process alive. Returns a function that stops it. */
export function every(periodMs: number, handler: () => void): () => void {
  const group = groups.get(periodMs) ?? {
    handlers: new Set<() => void>(),
    timer: setInterval(() => {
      for (const each of group.handlers) each()
    }, periodMs).unref(),
  }
  groups.set(periodMs, group)
  const own = (): void => handler()
  group.handlers.add(own)
  return () => {
    if (!group.handlers.delete(own) || group.handlers.size > 0) return
    clearInterval(group.timer)
    groups.delete(periodMs)
  }
}
