/**
 * XXH64, cheap enough to hash every byte that passes: by native code (@node-rs/xxhash, 10 GB/s), which reads the bytes where they
 * lie, or by WebAssembly (xxhash-wasm, half as fast), which copies them first and runs wherever Node does. Both give the same sums.
 *
 * The sum is written little-endian whatever the host's byte order is, because it is stored and sent.
 */

import xxhash from 'xxhash-wasm'
import type { Hasher } from '../../ports/hasher.ts'

type Sum64 = (bytes: Uint8Array) => bigint

/** The hasher of this process, which is synchronous. `native` gives undefined where npm has no native code for the platform. */
export async function createXxHasher(native: () => Promise<Sum64 | undefined> = nativeSum): Promise<Hasher> {
  const sum = (await native()) ?? (await wasmSum())
  const scratch = new Uint8Array(8)
  const view = new DataView(scratch.buffer)
  return {
    sumInto: (bytes, out, at) => {
      view.setBigUint64(0, sum(bytes), true)
      out.set(scratch, at)
    },
  }
}

/** The optional package throws as it is loaded where it has nothing for the platform, or is not installed. */
async function nativeSum(): Promise<Sum64 | undefined> {
  try {
    return (await import('@node-rs/xxhash')).xxh64
  } catch {
    return undefined
  }
}

async function wasmSum(): Promise<Sum64> {
  const { h64Raw } = await xxhash()
  const seed = 0n
  return (bytes) => h64Raw(bytes, seed)
}
