/**
 * The waiting orders of one hash thread. The oldest orders of up to four bodies share each pass of MD5. No order waits
 * for others to arrive.
 *
 * Invariant: the orders of one ring are answered in their order.
 */

import { createHash, type Hash } from 'node:crypto'
import { blockBytes } from './md5-kernel.ts'
import { md5Lanes, Md5State, ParallelMd5, type SharedMemory } from './parallel-md5.ts'

export interface HashOrder {
  /** The offset of the body's ring buffer. */
  readonly ring: number
  /** Set in a body's first order. */
  readonly algorithms: readonly string[] | undefined
  readonly offset: number
  /** A multiple of 64, except in the last order. */
  readonly length: number
  readonly isLast: boolean
}

export interface HashReply {
  readonly ring: number
  /** In hex. Empty except for the last order. */
  readonly digests: readonly string[]
}

/** A new order can take a free lane after this much. */
const stepBytes = 256 * 1024

interface Body {
  readonly md5: Md5State
  /** One for each algorithm. Undefined stands for `md5`. */
  readonly hashes: readonly (Hash | undefined)[]
}

interface Job extends Body {
  readonly order: HashOrder
  /** The bytes that `md5` still lacks. */
  offset: number
  left: number
}

export class HashQueue {
  readonly #memory: Uint8Array
  readonly #md5: ParallelMd5 | undefined
  readonly #reply: (reply: HashReply) => void
  readonly #bodies = new Map<number, Body>()
  /** Oldest first. */
  readonly #jobs = new Set<Job>()

  constructor(memory: SharedMemory, reply: (reply: HashReply) => void) {
    this.#memory = new Uint8Array(memory.buffer)
    this.#reply = reply
    try {
      this.#md5 = new ParallelMd5(memory)
    } catch {
      // OpenSSL then computes MD5 like the other hashes.
    }
  }

  add(order: HashOrder): void {
    const { ring, algorithms, offset, length } = order
    if (algorithms !== undefined) {
      const hashes = algorithms.map((name) => (name === 'MD5' && this.#md5 ? undefined : createHash(name)))
      this.#bodies.set(ring, { md5: new Md5State(), hashes })
    }
    const { md5, hashes } = this.#bodies.get(ring) as Body
    this.#jobs.add({ md5, hashes, order, offset, left: hashes.includes(undefined) ? length : 0 })
  }

  /** Does a part of the work. True if more remains. */
  step(): boolean {
    const jobs: Job[] = []
    let bytesMax = stepBytes
    for (const job of this.#jobs) {
      if (jobs.some(({ order }) => order.ring === job.order.ring)) continue
      bytesMax = Math.min(bytesMax, job.left)
      if (jobs.push(job) === md5Lanes) break
    }
    const bytes = this.#md5?.update(jobs, bytesMax) ?? 0
    for (const job of jobs) {
      job.offset += bytes
      job.left -= bytes
      if (job.left < blockBytes) this.#finish(job)
    }
    return this.#jobs.size > 0
  }

  #finish(job: Job): void {
    const { ring, offset, length, isLast } = job.order
    this.#jobs.delete(job)
    for (const hash of job.hashes) hash?.update(this.#memory.subarray(offset, offset + length))
    const digestOf = (hash: Hash | undefined): string =>
      hash?.digest('hex') ?? (this.#md5 as ParallelMd5).digest(job, job.left)
    this.#reply({ ring, digests: isLast ? job.hashes.map(digestOf) : [] })
  }
}
