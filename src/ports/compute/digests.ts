/** The digests and checksums of S3, computed piece by piece. */

import type { ChecksumAlgorithm } from '../../model/objects/attributes.ts'

export interface Digest {
  update(bytes: Uint8Array): void
  /** Call it once. A CRC or an xxHash is big-endian. */
  digest(encoding: 'hex' | 'base64'): string
}

export type CreateDigest = (algorithm: ChecksumAlgorithm) => Digest

export type HashAlgorithm = 'MD5' | 'SHA1' | 'SHA256' | 'SHA512'

/** The hashes of one body, computed off the main thread. Await each call before the next. */
export interface BackgroundHash {
  /** Resolves when the bytes are copied. */
  update(bytes: Uint8Array): Promise<void>
  /** In hex, one for each algorithm. Call it once. */
  digests(): Promise<readonly string[]>
  /** Call it once, in any case. */
  close(): Promise<void>
}

export interface BackgroundHashing {
  /** Undefined if there is no capacity now. */
  begin(algorithms: readonly HashAlgorithm[]): BackgroundHash | undefined
}
