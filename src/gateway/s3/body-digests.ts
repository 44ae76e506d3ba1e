/** Computes the digests of one body, each algorithm once. */

import type { ChecksumAlgorithm } from '../../model/objects/attributes.ts'
import type {
  BackgroundHash,
  BackgroundHashing,
  CreateDigest,
  Digest,
  HashAlgorithm,
} from '../../ports/compute/digests.ts'

/** A smaller body is not worth the handoff to a thread. */
const backgroundBytesMin = 1024 * 1024

export interface DigestParts {
  readonly createDigest: CreateDigest
  /** Without it, the main thread hashes all bodies. */
  readonly hashing?: BackgroundHashing
}

function isHash(algorithm: ChecksumAlgorithm): algorithm is HashAlgorithm {
  return algorithm === 'MD5' || algorithm.startsWith('SHA')
}

export class BodyDigests {
  readonly #inline = new Map<ChecksumAlgorithm, Digest>()
  readonly #hashes: readonly HashAlgorithm[]
  readonly #background: BackgroundHash | undefined

  constructor(
    { createDigest, hashing }: DigestParts,
    algorithms: ReadonlySet<ChecksumAlgorithm>,
    size: number | undefined,
  ) {
    this.#hashes = [...algorithms].filter(isHash)
    this.#background = (size ?? 0) >= backgroundBytesMin ? hashing?.begin(this.#hashes) : undefined
    for (const algorithm of algorithms) {
      if (this.#background === undefined || !isHash(algorithm)) this.#inline.set(algorithm, createDigest(algorithm))
    }
  }

  update(bytes: Uint8Array): Promise<void> | undefined {
    for (const digest of this.#inline.values()) digest.update(bytes)
    return this.#background?.update(bytes)
  }

  /** In hex. Call it once. */
  async finish(): Promise<ReadonlyMap<ChecksumAlgorithm, string | undefined>> {
    const hashed = this.#background && (await this.#background.digests())
    const digests = new Map<ChecksumAlgorithm, string | undefined>(
      hashed && this.#hashes.map((name, i) => [name, hashed[i]]),
    )
    for (const [algorithm, digest] of this.#inline) digests.set(algorithm, digest.digest('hex'))
    return digests
  }

  /** Call it once, in any case. */
  close(): Promise<void> | undefined {
    return this.#background?.close()
  }
}
