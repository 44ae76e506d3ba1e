/** Interfaces between a simulated run, its components and the nemesis. */

import type { Env } from '../../ports/env.ts'
import type { SimProcess, World } from '../world/clock.ts'
import type { SimDevice } from '../world/disk.ts'
import type { Invariants } from '../check/invariants.ts'
import type { SimNet } from '../world/net.ts'
import type { Seeded } from '../world/seed.ts'
import type { LoggedEvent } from '../world/sinks.ts'

export interface SimContext {
  readonly world: World
  readonly net: SimNet
  readonly random: Seeded
  readonly invariants: Invariants
  /** Larger extents and write buffers, for tests with chunks of more than 256 KiB. */
  readonly diskSizes?: { readonly extentBytes: number; readonly arenaBytes: number } | undefined
  /** False if the run saves the cost of continuous scrubs. */
  readonly scrubs?: boolean
  /** The environment of one process. A logged error fails the run unless `excused` accepts it. */
  env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env
  /** Runs a check inside a service's call. An exception fails the run, and the service cannot catch it. */
  watch(check: () => void): void
  /** Ends the run as failed. */
  fail(error: unknown): void
}

/** One process as the nemesis sees it. */
export interface Victim {
  readonly host: SimProcess
  readonly kind: 'meta' | 'storage' | 'client'
  /** The process's devices. Empty if it has no disks that can fail. */
  readonly devices: readonly SimDevice[]
  /** The process has permanently lost its data. It refuses to start and is not restarted. */
  readonly gone: boolean
  crash(): void
  start(): void
}

/**
 * Kills the process, which loses its memory. Do not call it during an event of that process: its pending microtasks would
 * run on after its death. `exitProcess` waits for them.
 */
export function killProcess(host: SimProcess, net: SimNet): void {
  host.alive = false
  host.paused = false
  host.held = []
  host.incarnation++
  net.crash(host)
}

/** Makes the process exit after the current event. */
export function exitProcess(victim: Victim, world: World): void {
  const { incarnation } = victim.host
  world.after(0, `${victim.host.id} exits`, undefined, () => {
    if (victim.host.alive && victim.host.incarnation === incarnation) victim.crash()
  })
}
