/** A client that puts and reads one object during a roll, to measure the longest stall. */

import type { Env } from '../../ports/env.ts'
import { rollProbe } from '../../model/releases/release.ts'
import type { Store } from '../api/types.ts'
import { sleep } from '../call/scope.ts'
import type { RollReport } from './types.ts'

const { bucket, key } = rollProbe
const objectBytes = 32 * 1024
const pauseMs = 100
const requestMs = 30_000
const cleanMs = 5000

/** The returned function ends it, and removes its bucket. A bucket that a killed command has left is used again. */
export async function startProbe({ clock, entropy }: Env, store: Store): Promise<() => Promise<RollReport['client']>> {
  const stopping = new AbortController()
  const { signal } = stopping
  const limits = { signal, timeoutMs: requestMs }
  const body = entropy.bytes(objectBytes)
  const put = (): Promise<unknown> => store.put(bucket, key, body, limits)
  const get = async (): Promise<unknown> => (await store.get(bucket, key, limits)).bytes()
  const succeeds = (work: Promise<unknown>): Promise<boolean> =>
    work.then(
      () => true,
      () => false,
    )
  const counts = { requests: 0, failed: 0, longestStallMs: 0 }
  const measure = async (): Promise<void> => {
    // A stall lasts from the start of a request until that one or a repetition succeeds.
    let sinceMs: number | undefined
    while (!signal.aborted) {
      sinceMs ??= clock.monotonicMs()
      const isDone = await succeeds((counts.requests - counts.failed) % 2 === 0 ? get() : put())
      counts.longestStallMs = Math.max(counts.longestStallMs, Math.round(clock.monotonicMs() - sinceMs))
      if (signal.aborted) return
      counts.requests++
      if (isDone) sinceMs = undefined
      else counts.failed++
      await succeeds(sleep(clock, pauseMs, signal))
    }
  }
  await succeeds(store.buckets.create(bucket, limits))
  const measuring = (await succeeds(put())) ? measure() : undefined
  return async () => {
    stopping.abort()
    await measuring
    await succeeds(store.delete(bucket, key, { timeoutMs: cleanMs }))
    await succeeds(store.buckets.delete(bucket, { timeoutMs: cleanMs }))
    return measuring === undefined ? null : counts
  }
}
