/** A thread that hashes bytes in shared memory (see hash-threads.ts). It answers each order, in their order. */

import { createHash, type Hash } from 'node:crypto'
import { parentPort, workerData } from 'node:worker_threads'

export interface HashOrder {
  /** The offset of the body's ring buffer. */
  readonly ring: number
  /** Set in a body's first order. */
  readonly algorithms: readonly string[] | undefined
  readonly offset: number
  readonly length: number
  /** The reply then has the digests in hex. Other replies are empty. */
  readonly isLast: boolean
}

const memory = workerData as Uint8Array
const bodies = new Map<number, Hash[]>()

parentPort?.on('message', ({ ring, algorithms, offset, length, isLast }: HashOrder) => {
  const hashes = algorithms?.map((algorithm) => createHash(algorithm)) ?? bodies.get(ring) ?? []
  bodies.set(ring, hashes)
  for (const hash of hashes) hash.update(memory.subarray(offset, offset + length))
  parentPort?.postMessage(isLast ? hashes.map((hash) => hash.digest('hex')) : [])
})
// The first message says that the thread is ready.
parentPort?.postMessage([])
