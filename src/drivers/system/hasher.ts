/**
 * XXH64 in native code (@node-rs/xxhash, 10 GB/s, no copy), or else in WebAssembly (xxhash-wasm, half as fast, one
 * copy). Checksums are stored and sent, so they are always written little-endian.
 */

import xxhash from 'xxhash-wasm'
import type { Hasher } from '../../ports/compute/hasher.ts'

type Sum64 = (bytes: Uint8Array) => bigint

/** `native` returns undefined on platforms without a native build. */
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

/** The optional package throws on import if it is missing or does not support the platform. */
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
