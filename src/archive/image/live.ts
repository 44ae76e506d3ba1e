/**
 * Finds what the included buckets use, by following versions and uploads to manifests, parts, pages and chunks. All
 * references are counted again, so trash, staged uploads and parity drop out without rules of their own.
 */

import { getU32, putHex, putU64 } from '../../base/bytes.ts'
import { ByteReader, decode, encode } from '../../base/schema.ts'
import { feedHead } from '../../core/meta/feed/schema.ts'
import { hasManifest } from '../../core/meta/objects/manifests.ts'
import { keyParts } from '../../core/meta/schema/keys.ts'
import {
  appliedRecord,
  bucketRecord,
  manifestRecord,
  pageRecord,
  rawChunkRecord,
} from '../../core/meta/schema/records.ts'
import { groupRecord } from '../../core/meta/schema/upload-records.ts'
import { bucketErasureRecord, stripeRecord } from '../../core/meta/stripes/schema.ts'
import { type StoredRecord, storedRecord, usageKeys } from '../../core/meta/usage/schema.ts'
import { keyName, nothingApplied } from '../../core/meta/view.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { Batches } from '../types.ts'
import { joined, Marks } from './marks.ts'
import { changed, forEach, mapped, versionIn } from './records.ts'
import { Spool, type SpoolFiles } from './spool.ts'

const manifestIdBytes = 16
const groupKeyBytes: number = manifestIdBytes + 2

export class LiveRecords {
  /** Of the included buckets. */
  readonly usage = { objects: 0, bytes: 0 }
  readonly stored = { chunks: 0, bytes: 0 }
  readonly #files: SpoolFiles
  readonly #spools: Map<string, Spool>
  /** For the number of each bucket, whether it is included. */
  readonly #buckets = new Map<number, boolean>()
  /** What each user wrote to the other buckets, by the name of the key of the user's totals. */
  readonly #leftOut = new Map<string, StoredRecord>()
  readonly #manifests: Marks
  readonly #parts: Marks

  /** Takes over `spools`, which has the state's records by their first letter. */
  constructor(files: SpoolFiles, spools: Map<string, Spool>) {
    this.#files = files
    this.#spools = spools
    this.#manifests = new Marks(files)
    this.#parts = new Marks(files)
  }

  /** Must finish before any record is read. */
  async mark(excluded: readonly string[]): Promise<void> {
    await forEach(this.#spool('b'), ({ key, value }) => {
      const { number, objects, bytes } = decode(bucketRecord, value)
      const isIncluded = !excluded.includes(keyParts.bucketName(key))
      this.#buckets.set(number, isIncluded)
      if (!isIncluded) return
      this.usage.objects += objects
      this.usage.bytes += bytes
    })
    await this.#markVersions()
    await this.#manifests.collect(this.of('M'), ({ key }, mark) => mark(key, key.length - manifestIdBytes))
    const id = new Uint8Array(manifestIdBytes)
    await this.#parts.collect(this.of('T'), ({ key, value }, mark) => {
      if (key.length !== groupKeyBytes) return
      for (const part of decode(groupRecord, value)) if (part.chunks > 0 && putHex(id, 0, part.manifest)) mark(id, 0)
    })
    await this.#markChunks()
  }

  async *all(): Batches<KvEntry> {
    for (const letter of [...this.#spools.keys()].sort()) yield* this.of(letter)
  }

  /** The point's records that begin with `letter`. */
  of(letter: string): Batches<KvEntry> {
    const spool = this.#spool(letter)
    const isIncluded = (bucket: number): boolean => this.#buckets.get(bucket) === true
    switch (letter) {
      case 'A':
        return mapped(spool, ({ key }) => ({ key, value: encode(appliedRecord, { ...nothingApplied, ...this.usage }) }))
      case 'b':
        return mapped(spool, (record) =>
          changed(record, bucketRecord, ({ number }) => (isIncluded(number) ? {} : { objects: 0, bytes: 0 })),
        )
      case 'o':
      case 'W':
      case 'h':
      case 'M':
        return mapped(spool, (record) => (isIncluded(getU32(record.key, 1)) ? record : undefined))
      case 'D':
        return mapped(spool, (record) => (isIncluded(getU32(record.key, 2)) ? record : undefined))
      case 'f':
        return mapped(spool, (record) => (this.#buckets.has(getU32(record.key, 2)) ? emptyFeed(record) : undefined))
      case '2':
        // A removed bucket keeps its period of undo.
        return mapped(spool, (one) => (one.key.length === 1 || this.#buckets.has(getU32(one.key, 2)) ? one : undefined))
      case 'E':
        return mapped(spool, erasurePolicy)
      case '9':
        return mapped(spool, (record) => without(record, this.#leftOut.get(keyName(record.key))))
      case 'T':
        return joined(spool, [this.#manifests], ifReferenced)
      case 'N':
        return joined(spool, [this.#parts], ifReferenced)
      case 'm':
        return joined(spool, [this.#manifests, this.#parts], countedManifest)
      case 'p':
        return joined(spool, [this.#manifests, this.#parts], ifReferenced)
      default:
        return spool
    }
  }

  #spool(letter: string): Spool {
    return this.#spools.get(letter) ?? new Spool(this.#files)
  }

  async #replace(letter: string, spool: Spool): Promise<void> {
    await this.#spool(letter).remove()
    this.#spools.set(letter, spool)
  }

  async #markVersions(): Promise<void> {
    for (const letter of 'oW') {
      await this.#manifests.collect(this.#spool(letter), (record, mark) => {
        const { key, value } = record
        if (this.#buckets.get(getU32(key, 1)) === true) {
          // A version begins with the id of its manifest. Only an id of zeros needs the rest, which is slow to decode.
          const at = letter === 'o' ? 0 : versionOffset(value)
          if (getU32(value, at + manifestIdBytes - 4) !== 0 || hasManifest(versionIn(record))) mark(value, at)
          return
        }
        const { size, attributes } = versionIn(record)
        if (attributes?.writer === undefined) return
        const name = keyName(usageKeys.stored(attributes.writer))
        const { objects = 0, bytes = 0 } = this.#leftOut.get(name) ?? {}
        this.#leftOut.set(name, { objects: objects + 1, bytes: bytes + size })
      })
    }
  }

  async #markChunks(): Promise<void> {
    const marks = new Marks(this.#files)
    const idBytes = new Uint8Array(8)
    const chunkId = (id: number): Uint8Array => {
      putU64(idBytes, 0, id)
      return idBytes
    }
    await marks.collect(this.of('p'), ({ value }, mark) => {
      for (const { id } of decode(pageRecord, value)) mark(chunkId(id), 0)
    })
    // Only its stripe knows how many replicas a chunk had before the seal.
    await marks.collect(this.#spool('Z'), ({ value }, mark) => {
      for (const { id, copies } of decode(stripeRecord, value).data) mark(chunkId(id), 0, copies)
    })
    await this.#replace('Z', new Spool(this.#files))
    const chunks = joined(this.#spool('c'), [marks], ({ key, value }, references, unsealed) => {
      const stored = decode(rawChunkRecord, value)
      const { length, root, pinned, commitId, committedMs } = stored
      if (references === 0 && !pinned) return undefined
      this.stored.chunks++
      this.stored.bytes += length
      const copies = Math.max(stored.liveCopies ?? stored.requested ?? stored.copies, unsealed)
      const chunk = { length, root, copies, references, pinned, commitId, committedMs, garbageMs: 0, replicas: [] }
      return { key, value: encode(rawChunkRecord, chunk) }
    })
    await this.#replace('c', await Spool.of(this.#files, chunks))
  }
}

/** Skips the links, the time and the flag of a `historyRecord`. */
function versionOffset(value: Uint8Array): number {
  const reader = new ByteReader(value)
  for (let field = 0; field < 4; field++) reader.varint()
  return reader.position
}

function without(record: KvEntry, part: StoredRecord | undefined): KvEntry | undefined {
  if (part === undefined) return record
  const { objects, bytes } = decode(storedRecord, record.value)
  const left = { objects: objects - part.objects, bytes: Math.max(0, bytes - part.bytes) }
  return left.objects > 0 ? { key: record.key, value: encode(storedRecord, left) } : undefined
}

function ifReferenced(record: KvEntry, references: number): KvEntry | undefined {
  return references > 0 ? record : undefined
}

function countedManifest(record: KvEntry, references: number): KvEntry | undefined {
  if (references === 0) return undefined
  const manifest = decode(manifestRecord, record.value)
  if (manifest.references === references && manifest.kept === undefined) return record
  return changed(record, manifestRecord, () => ({
    references,
    state: 'committed' as const,
    trashedMs: 0,
    kept: undefined,
  }))
}

function emptyFeed(record: KvEntry): KvEntry {
  return changed(record, feedHead, ({ end }) => ({ stored: end, first: end }))
}

function erasurePolicy({ key, value }: KvEntry): KvEntry | undefined {
  const { name, policy } = decode(bucketErasureRecord, value)
  const noStripes = { stripes: 0, codedBytes: 0, savedBytes: 0, unsealingBytes: 0, schemes: [] }
  return policy.length === 0 ? undefined : { key, value: encode(bucketErasureRecord, { name, policy, ...noStripes }) }
}
