/** Bodies that share the passes of MD5 get the digests of OpenSSL. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import { HashQueue, type HashReply } from '../../../src/drivers/digests/hash-queue.ts'
import { Md5State, ParallelMd5, type SharedMemory } from '../../../src/drivers/digests/parallel-md5.ts'
import { content } from '../../support/disk/world.ts'

declare const WebAssembly: { Memory: new (pages: object) => SharedMemory }

const pageBytes = 64 * 1024
const wasmMemory = (): SharedMemory => new WebAssembly.Memory({ initial: 64, maximum: 64, shared: true })

/** Checks the digests of bodies that are all waiting, and returns the number of steps. */
function check(
  memory: SharedMemory,
  sizes: readonly number[],
  algorithms: readonly string[],
  orderBytes: number,
): number {
  const replies: HashReply[] = []
  const queue = new HashQueue(memory, (reply) => replies.push(reply))
  const expected = new Map<number, readonly string[]>()
  let ring = pageBytes
  for (const size of sizes) {
    const bytes = content(ring, size)
    new Uint8Array(memory.buffer).set(bytes, ring)
    expected.set(
      ring,
      algorithms.map((name) => createHash(name).update(bytes).digest('hex')),
    )
    for (let at = 0; at <= size; at += orderBytes) {
      const length = Math.min(orderBytes, size - at)
      queue.add({
        ring,
        algorithms: at === 0 ? algorithms : undefined,
        offset: ring + at,
        length,
        isLast: length < orderBytes,
      })
    }
    ring += size + 1
  }
  let steps = 1
  while (queue.step()) steps++
  expect(new Map(replies.map((reply) => [reply.ring, reply.digests]))).to.deep.equal(expected)
  return steps
}

describe('the queue of a hash thread', () => {
  it('hashes every length of padding, with and without WebAssembly', () => {
    const sizes = Array.from({ length: 400 }, (_, i) => (i * 67) % 400)
    for (const memory of [wasmMemory(), { buffer: new SharedArrayBuffer(4 * pageBytes) }]) {
      for (const algorithms of [['MD5'], ['SHA256', 'MD5'], ['SHA1']]) check(memory, sizes, algorithms, 128)
    }
  })

  it('hashes up to four bodies in the steps of one', () => {
    const steps = [1, 2, 3, 4, 5].map((count) =>
      check(
        wasmMemory(),
        Array.from({ length: count }, () => 600_001),
        ['MD5'],
        512 * 1024,
      ),
    )
    expect(steps).to.deep.equal([3, 3, 3, 3, 6])
  })

  it('counts the length of a body beyond 32 bits', () => {
    const md5 = new ParallelMd5(wasmMemory())
    const digests = [0, 2 ** 29, 2 ** 32, 2 ** 40].map((bytes) =>
      md5.digest({ md5: Object.assign(new Md5State(), { bytes }), offset: pageBytes }, 0),
    )
    expect(new Set(digests).size).to.equal(4)
  })
})
