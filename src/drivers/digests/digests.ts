/**
 * MD5 and SHA from node:crypto, CRC32 from zlib, CRC64NVME and xxHash from WebAssembly, and CRC32C from native code
 * where the platform has a build, which is ten times as fast as the fallback.
 */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { createCRC64, createXXHash3, createXXHash64, createXXHash128, type IHasher } from 'hash-wasm'
import { crc32c } from '../../base/crc32c.ts'
import type { ChecksumAlgorithm } from '../../model/objects/attributes.ts'
import type { CreateDigest, Digest } from '../../ports/compute/digests.ts'
import { type Crc32, nativeCrc32c } from './native-crc32c.ts'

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

/** An instance has its own WebAssembly memory, so all sums of an algorithm share one and keep only their state. */
function sharing(hasher: IHasher): () => Digest {
  const initial = hasher.init().save()
  return () => {
    let state = initial
    return {
      update: (bytes) => {
        state = hasher.load(state).update(bytes).save()
      },
      digest: (encoding) => Buffer.from(hasher.load(state).digest('hex'), 'hex').toString(encoding),
    }
  }
}

export async function createDigests(native: () => Promise<Crc32 | undefined> = nativeCrc32c): Promise<CreateDigest> {
  const castagnoli = (await native()) ?? crc32c
  const creators: Partial<Record<ChecksumAlgorithm, () => Digest>> = {
    CRC32: () => runningCrc32(crc32),
    CRC32C: () => runningCrc32(castagnoli),
    CRC64NVME: sharing(await createCRC64(nvmePolynomial)),
    XXHASH64: sharing(await createXXHash64()),
    XXHASH3: sharing(await createXXHash3()),
    XXHASH128: sharing(await createXXHash128()),
  }
  return (algorithm) => creators[algorithm]?.() ?? createHash(algorithm)
}
