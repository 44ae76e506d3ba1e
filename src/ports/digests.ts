/** The digests and checksums of S3, computed piece by piece. */

import type { ChecksumAlgorithm } from '../model/objects/attributes.ts'

export interface Digest {
  update(bytes: Uint8Array): void
  /** Call it once. A CRC is big-endian. */
  digest(encoding: 'hex' | 'base64'): string
}

export type CreateDigest = (algorithm: ChecksumAlgorithm | 'MD5') => Digest
