/** The latency and the thread wake-ups of small requests at a rate that is too low to keep a store warm. */

import { nowMs, pause } from '../lib/figures.ts'
import { wakeUpsOf } from '../lib/usage.ts'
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

export interface WakeUps {
  readonly put: number
  readonly get: number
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

/** Thread wake-ups for each request, which include those at rest. Each store gets only puts, and then only gets. */
export async function wakeUpsUnderLightLoad(stores: readonly S3Store[], seconds: number): Promise<WakeUps[]> {
  const ofStore = (store: S3Store, at: number): Promise<WakeUps> =>
    new Client(store).connected(store.endpoints.length, async (connections) => {
      const pids = Object.values(store.pids)
      const objects = Array.from({ length: seconds * requestsPerSecond }, (_, n) => newObject('wake-ups', n, 4096))
      const count = async (method: 'put' | 'get'): Promise<number> => {
        const [before, startMs] = [wakeUpsOf(pids), nowMs()]
        for (const [sent, { path, payload }] of objects.entries()) {
          await (connections[sent % connections.length] as Connection)[method](path, payload)
          await pause(Math.max(0, startMs + (sent + 1) * intervalMs - nowMs()))
        }
        return (wakeUpsOf(pids) - before) / objects.length
      }
      await pause((at * intervalMs) / stores.length)
      return { put: await count('put'), get: await count('get') }
    })
  return await Promise.all(stores.map(ofStore))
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
