/** Ends the S3 connections to the floating address without a failed request. A move would break each open one. */

import type { Clock } from '../../ports/clock.ts'
import type { AddressEnv, Connection } from './ports.ts'

const pollMs = 100
/** For transfers in progress. Other clients are served meanwhile. */
const finishMs = 10_000
/** New connections wait during this time. A client that doubles its pauses repeats its SYN after 7 s. */
const pauseMs = 6000

export interface Drain {
  readonly address: string
  /** False ends the drain early. */
  isWanted(): boolean
  /** Makes new connections wait. */
  pause(): void
  isPaused(): boolean
}

export function delay(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delayMs, resolve))
}

/** Resolves to the number of connections that are still open. */
export async function drainConnections({ clock, network, gateway }: AddressEnv, drain: Drain): Promise<number> {
  const list = (): Promise<readonly Connection[]> => network.connections(drain.address, gateway.ports.slice(0, 1))
  const shedUntil = async (limitMs: number, isDone: () => Promise<boolean>): Promise<void> => {
    const endMs = clock.monotonicMs() + limitMs
    while (drain.isWanted() && clock.monotonicMs() < endMs) {
      gateway.shedConnections()
      await delay(clock, pollMs)
      if (await isDone()) return
    }
  }
  const old = new Set(await list())
  await shedUntil(finishMs, async () => !(await list()).some((one) => old.has(one)))
  if (drain.isWanted()) drain.pause()
  const isEmpty = async (): Promise<boolean> => (await list()).length === 0
  // The kernel's list can omit a connection while others close, so it is read twice.
  await shedUntil(pauseMs, async () => drain.isPaused() && (await isEmpty()) && isEmpty())
  return (await list()).length
}
