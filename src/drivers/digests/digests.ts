/**
 * MD5 and SHA from node:crypto, CRC32 from zlib, CRC64NVME from WebAssembly, and CRC32C from native code where the
 * platform has a build, which is ten times as fast as the fallback.
 */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { createCRC64 } from 'hash-wasm'
import { crc32c } from '../../base/crc32c.ts'
import type { CreateDigest, Digest } from '../../ports/compute/digests.ts'

type Crc32 = (bytes: Uint8Array, before: number) => number

const nvmePolynomial = '9a6c9329ac4bc9b5'

function runningCrc32(sum: Crc32): Digest {
  let value = 0
  return {
    update: (bytes) => {
      // zlib restarts its sum when it is given no buffer.
      if (bytes.length > 0) value = sum(bytes, value)
    },
    digest: (encoding) => {
      const bytes = Buffer.allocUnsafe(4)
      bytes.writeUInt32BE(value)
      return bytes.toString(encoding)
    },
  }
}

/** The optional package throws on import if it is missing or does not support the platform. */
async function nativeCrc32c(): Promise<Crc32 | undefined> {
  try {
    return (await import('@node-rs/crc32')).crc32c
  } catch {
    return undefined
  }
}

export async function createDigests(native: () => Promise<Crc32 | undefined> = nativeCrc32c): Promise<CreateDigest> {
  const castagnoli = (await native()) ?? crc32c
  // An instance has its own WebAssembly memory, so all sums share one and keep only their state.
  const crc64 = await createCRC64(nvmePolynomial)
  const initial = crc64.init().save()
  const runningCrc64 = (): Digest => {
    let state = initial
    return {
      update: (bytes) => {
        state = crc64.load(state).update(bytes).save()
      },
      digest: (encoding) => Buffer.from(crc64.load(state).digest('hex'), 'hex').toString(encoding),
    }
  }
  return (algorithm) => {
    if (algorithm === 'CRC32') return runningCrc32(crc32)
    if (algorithm === 'CRC32C') return runningCrc32(castagnoli)
    return algorithm === 'CRC64NVME' ? runningCrc64() : createHash(algorithm)
  }
}
