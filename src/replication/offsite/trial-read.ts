/** Reads one version of a copy as a restore does, and compares the result with its original. */

import { toHex } from '../../base/bytes.ts'
import { differingAspects, type SourceEntry, type VersionFacts } from '../../core/migration/versions.ts'
import { readObjectHead } from '../../core/s3/client/object-head.ts'
import { originEntry } from '../../core/s3/client/origin.ts'
import { describingHeaders } from '../../core/s3/objects/metadata.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { SourceObject } from '../../sdk/api/replication/replica-types.ts'
import { checkEntry } from '../migration/pass/copy.ts'
import { Reading } from '../migration/pass/reading.ts'
import type { Source } from '../migration/source.ts'

/** How many of a version's bytes are read. */
export type Extent = 'none' | 'start' | 'all'

const startBytes = 64 * 1024
const wholeBytesMax = 256 * 2 ** 20
const firstVersions = 1000
const laterEvery = 100
/** These answer a HEAD, but no GET. */
const archives: readonly unknown[] = ['GLACIER', 'DEEP_ARCHIVE']

/** Chooses the same versions in each run, so that `--repair` finds what `verify` has reported. */
export class Sample {
  #versions = 0
  #bytesLeft = wholeBytesMax

  extentOf({ size, storageClass }: SourceEntry): Extent {
    const isChosen = ++this.#versions <= firstVersions || this.#versions % laterEvery === 0
    if (!isChosen) return archives.includes(storageClass) ? 'start' : 'none'
    if (size <= startBytes) return 'all'
    // The first large objects leave some for the later ones.
    if (size > this.#bytesLeft / 4) return 'start'
    this.#bytesLeft -= size
    return 'all'
  }
}

export interface TrialParts {
  readonly source: Source
  readonly crypto: Pick<Crypto, 'md5'>
}

async function digestOf(
  { crypto }: TrialParts,
  pieces: AsyncIterable<Uint8Array>,
  bytesMax = Infinity,
): Promise<string> {
  const md5 = crypto.md5()
  let left = bytesMax
  for await (const piece of pieces) {
    md5.update(piece.subarray(0, left))
    left -= piece.length
    if (left <= 0) break
  }
  return toHex(md5.digest())
}

async function* checkedBytes(parts: TrialParts, entry: SourceEntry): AsyncGenerator<Uint8Array> {
  const reading = new Reading({ ...parts, onBytes: () => undefined }, entry)
  // A restore also sends a GET for an empty object.
  if (entry.size === 0) (await parts.source.open(entry)).discard()
  for (const piece of (await reading.parts()) ?? [reading.whole]) yield* reading.stream(piece)
  await reading.check(await parts.source.head(entry))
}

/** Compares what S3 can express: it has lower-case names, and always a content type. */
function hasSameMetadata(facts: VersionFacts, { attributes }: SourceObject): boolean {
  const inS3 = (described: Parameters<typeof describingHeaders>[0]): VersionFacts => {
    const {
      contentType,
      headers,
      metadata: all,
    } = readObjectHead({ ...describingHeaders(described), 'content-length': '0' })
    const { [originEntry]: _replaced, ...metadata } = all
    return { contentType: attributes.contentType && contentType, headers, metadata, isEncrypted: false }
  }
  return differingAspects(inS3(attributes), inS3(facts)).length === 0
}

/** Rejects as the restore's read would. Returns what differs from the original, if the version has one. */
export async function readForTrial(
  parts: TrialParts,
  entry: SourceEntry,
  extent: Extent,
  original: SourceObject | undefined,
): Promise<string | undefined> {
  const { source } = parts
  checkEntry(entry)
  const facts = await (extent === 'none'
    ? source.facts(entry, await source.head(entry))
    : source.allFacts(entry, false))
  if (original !== undefined && !hasSameMetadata(facts, original)) return 'its metadata or headers differ'
  if (extent === 'none') return undefined
  const length = extent === 'all' ? entry.size : Math.min(entry.size, startBytes)
  const there = await digestOf(parts, extent === 'all' ? checkedBytes(parts, entry) : source.bytes(entry, 0, length))
  if (original === undefined) return undefined
  const here = await digestOf(parts, original.content().stream(), length).catch((error: unknown) => {
    // An original that is lost or replaced says nothing against its copy.
    if (isStoreError(error) && ['DATA_LOST', 'CORRUPT', 'CHANGED', 'NOT_FOUND', 'UNAVAILABLE'].includes(error.code))
      return there
    throw error
  })
  return here === there ? undefined : 'its bytes differ'
}
