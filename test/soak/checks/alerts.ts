/** Judges the messages of a soak's alert target, which has the format `json`. Pure. */

import type { Interval } from './object-model.ts'

interface Entry {
  readonly code: string
  readonly machine: string
  readonly sinceMs: number
}
type Message = Readonly<Record<'firing' | 'resolved', readonly Entry[]>>

/** Without a fault, each of these is a false alarm. */
const failureCodes = ['DISK_FAILED', 'MACHINE_DOWN', 'NODE_DOWN', 'NO_QUORUM']

function parsed(bodies: readonly string[]): Message[] {
  return bodies.map((body) => JSON.parse(body) as Message)
}

/** A problem that returns before it was reported as resolved gets no second message. */
export function isFiring(bodies: readonly string[], code: string, machine: string): boolean {
  const matches = (entry: Entry): boolean => entry.code === code && entry.machine === machine
  const last = parsed(bodies).findLast(({ firing, resolved }) => [...firing, ...resolved].some(matches))
  return last?.firing.some(matches) === true
}

export function falseAlarms(bodies: readonly string[], faults: readonly Interval[]): string[] {
  return parsed(bodies)
    .flatMap(({ firing }) => firing.filter(({ code }) => failureCodes.includes(code)))
    .filter(({ sinceMs }) => !faults.some(({ startMs, endMs }) => startMs <= sinceMs && sinceMs <= endMs))
    .map(({ code, machine, sinceMs }) => `${code} on ${machine} without a fault at ${new Date(sinceMs).toISOString()}`)
}
