/** Compares what listings leave out. */

import { toHex } from '../../../base/bytes.ts'
import { type Aspect, differingAspects, type VersionFacts } from '../../../core/migration/versions.ts'
import type { Crypto } from '../../../ports/security/crypto.ts'
import type { Site } from '../../copy/types.ts'
import type { Source } from '../source.ts'
import type { Present } from './compare.ts'

export interface InspectParts {
  readonly source: Source
  readonly destination: Site
  /** The source has object lock. */
  readonly hasLocks: boolean
  readonly crypto: Pick<Crypto, 'md5'>
  readonly signal: AbortSignal
}

export async function inspect(
  { source, destination, hasLocks, signal }: InspectParts,
  { entry }: Present,
): Promise<{ facts: VersionFacts; aspects: Aspect[] }> {
  const facts = await source.allFacts(entry, hasLocks)
  const head = await destination.store.head(destination.bucket, entry.key, { versionId: entry.versionId, signal })
  return { facts, aspects: differingAspects(facts, { ...head, isEncrypted: head.encryption !== undefined }) }
}

export function isLocked({ retention, legalHold }: VersionFacts): boolean {
  return retention !== undefined || legalHold === true
}

export async function hasSameBytes({ source, destination, crypto, signal }: InspectParts, { entry }: Present) {
  const digestOf = async (pieces: AsyncIterable<Uint8Array>): Promise<string> => {
    const md5 = crypto.md5()
    for await (const piece of pieces) md5.update(piece)
    return toHex(md5.digest())
  }
  const there = await digestOf(source.bytes(entry, 0, entry.size))
  const copy = await destination.store.get(destination.bucket, entry.key, { versionId: entry.versionId, signal })
  return there === (await digestOf(copy.stream({ lend: true })))
}
