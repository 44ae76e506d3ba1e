/** The latency of small requests at a rate that is too low to keep a store warm. */

import { nowMs, pause } from '../lib/figures.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { Client, newObject, type StoredObject } from '../s3/client.ts'
import type { Connection } from '../s3/connection.ts'
import { cpuOfStore } from './stores.ts'

export const requestsPerSecond = 10
const intervalMs = 1000 / requestsPerSecond

export interface LightLoad {
  /** In the order of the requests. */
  readonly putMs: readonly number[]
  readonly getMs: readonly number[]
  /** The servers' CPU time for each request, which includes what they use at rest. */
  readonly cpuMs: number
}

/** Puts and gets alternate, and move from endpoint to endpoint. A get reads the object of the put before it. */
async function loadOne(store: S3Store, prefix: string, seconds: number, startMs: number): Promise<LightLoad> {
  const startCpu = cpuOfStore(store)
  const [putMs, getMs]: [number[], number[]] = [[], []]
  let sent = 0
  await new Client(store).connected(store.endpoints.length, async (connections) => {
    const timed = async (method: 'put' | 'get', { path, payload }: StoredObject): Promise<number> => {
      await pause(Math.max(0, startMs + sent * intervalMs - nowMs()))
      const sentMs = nowMs()
      await (connections[sent++ % connections.length] as Connection)[method](path, payload)
      return nowMs() - sentMs
    }
    for (let number = 0; number < (seconds * requestsPerSecond) / 2; number++) {
      const object = newObject(prefix, number, 4096)
      putMs.push(await timed('put', object))
      getMs.push(await timed('get', object))
    }
  })
  // Searching for the processes would delay the other stores' last requests.
  await pause(500)
  return { putMs, getMs, cpuMs: ((cpuOfStore(store) - startCpu) * 1000) / sent }
}

/**
 * All stores get their load during the same seconds, so that each has rested equally long and meets the same noise.
 * Their requests are evenly staggered. The connections open a second earlier.
 */
export function lightLoad(stores: readonly S3Store[], prefix: string, seconds: number): Promise<LightLoad[]> {
  const startMs = nowMs() + 1000
  // With a further whole interval, the first requests, which are the slowest, do not compete for the cores.
  const offsetMs = intervalMs + intervalMs / stores.length
  return Promise.all(stores.map((store, at) => loadOne(store, prefix, seconds, startMs + at * offsetMs)))
}
