/** Measures grace periods, so that no step of cluster time shortens one (docs/RULES.md, rule 26). */

import type { LeaderContext } from '../runtime/leader-context.ts'

/** True once a whole grace period has passed since cluster time last stepped. */
export function isSteady({ time, env }: LeaderContext, graceMs: number): boolean {
  return time.steppedMs + graceMs <= env.clock.wallMs()
}

/** The wall time by which grace periods of this length end. */
export function graceTimeMs(context: LeaderContext, graceMs: number): number {
  return isSteady(context, graceMs) ? context.env.clock.wallMs() : context.confirmedMs()
}

/** When the grace period from `sinceMs` (wall) ends. At least 50 ms ahead, which limits passes to 20 a second. */
export function graceEndMs(context: LeaderContext, sinceMs: number, graceMs: number): number {
  const waitMs = context.startOf(sinceMs) + graceMs - graceTimeMs(context, graceMs)
  const holdsForMs = context.time.steppedMs + graceMs - context.env.clock.wallMs()
  // The time of a hold advances in steps, so a short wait would repeat.
  const dueInMs = holdsForMs > 0 && context.time.heldAtMs !== 0 ? Math.min(Math.max(waitMs, 1000), holdsForMs) : waitMs
  return context.nowMs() + Math.max(dueInMs + 1, 50)
}
