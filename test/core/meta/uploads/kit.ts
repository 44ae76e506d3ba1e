/** Multipart uploads on the in-memory state machine, and what their records add to the invariants of the state. */

import { expect } from 'chai'
import { getU32, toHex } from '../../../../src/base/bytes.ts'
import { decode, type Schema } from '../../../../src/base/schema.ts'
import type { Command } from '../../../../src/core/meta/schema/commands.ts'
import { keyParts } from '../../../../src/core/meta/schema/keys.ts'
import { trashRecord, userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import {
  bucketUploadsRecord,
  groupRecord,
  type PartRecord,
  tableRecord,
  uploadKeyParts,
  uploadKeys,
} from '../../../../src/core/meta/schema/upload-records.ts'
import { groupOf, sumOf, totalsOf } from '../../../../src/core/meta/uploads/table.ts'
import { tableIdAt } from '../../../../src/core/meta/uploads/uploads.ts'
import type { StoredAttributes } from '../../../../src/model/objects/attributes.ts'
import { anyCondition, etag, id, World } from '../world.ts'

type Body<Kind extends Command['kind']> = Omit<Extract<Command, { kind: Kind }>, 'nowMs'>

export interface Upload {
  readonly bucket: string
  readonly key: string
  readonly id: string
}

function recordsOf<T>(world: World, prefix: string, schema: Schema<T>, length?: number): [Uint8Array, T][] {
  return [...world.map]
    .filter(([name]) => name.startsWith(prefix) && name.length === (length ?? name.length))
    .map(([name, value]) => [Uint8Array.from(name, (one) => one.charCodeAt(0)), decode(schema, value)])
}

export function openUploads(world: World): { bucket: number; key: string; id: string }[] {
  return [...world.map.keys()]
    .filter((name) => name.startsWith('M'))
    .map((name) => Uint8Array.from(name, (one) => one.charCodeAt(0)))
    .map((key) => ({ bucket: getU32(key, 1), ...uploadKeyParts.upload(key) }))
}

/** The parts of a table that are not released yet. */
export function partsOf(world: World, table: string): PartRecord[] {
  const groups = world.get(uploadKeys.table(table), tableRecord)?.groups ?? []
  return groups.flatMap(({ group }) => world.get(uploadKeys.group(table, group), groupRecord) ?? [])
}

/** Checks the records of uploads. Returns the manifests that they refer to, and the bytes of each open upload. */
export function checkUploads(world: World): { manifests: string[]; open: { bucket: number; bytes: number }[] } {
  const uploads = openUploads(world)
  const parts: PartRecord[] = []
  let groups = 0
  for (const [key, record] of recordsOf(world, 'T', tableRecord, 17)) {
    const table = toHex(key.subarray(1))
    const manifest = world.manifest(table)
    expect(manifest, `manifest of table ${table}`).to.not.equal(undefined)
    for (const totals of record.groups) {
      const stored = world.get(uploadKeys.group(table, totals.group), groupRecord)
      if (stored === undefined && manifest?.state === 'dropping') continue
      expect(totalsOf(totals.group, stored ?? [])).to.deep.equal(totals)
      expect(stored?.every(({ number }) => groupOf(number) === totals.group)).to.equal(true)
      parts.push(...(stored ?? []))
      groups++
    }
    if (manifest?.pages) expect(manifest.chunks).to.equal(sumOf(record.groups, 'chunks'))
  }
  expect(recordsOf(world, 'T', groupRecord, 18), 'groups that a table lists').to.have.length(groups)
  const withChunks = parts.filter(({ chunks }) => chunks > 0).map(({ manifest }) => manifest)
  expect(withChunks.filter((manifest) => world.has(uploadKeys.partOwner(manifest)))).to.have.length(world.count('N'))
  expect(withChunks, 'parts with an owner').to.have.length(world.count('N'))
  const counted = recordsOf(world, 'Db', bucketUploadsRecord).flatMap(([key, record]) =>
    Array.from({ length: record.uploads }, () => uploadKeyParts.bucket(key)),
  )
  expect(counted).to.have.members(uploads.map(({ bucket }) => bucket))
  return {
    manifests: [...uploads.map((upload) => upload.id), ...withChunks],
    open: uploads.map(({ bucket, id: table }) => ({ bucket, bytes: sumOf(partsOf(world, table), 'storedSize') })),
  }
}

/** Each chunk has 10 bytes. */
export class Uploader {
  readonly world = World.founded(3, 3)
  readonly lease = this.world.lease()
  #chunks = 0
  #commits = 0

  /** Commit ids differ at both ends, as random ones do. */
  commitId(): string {
    return id(++this.#commits)
      .slice(16)
      .repeat(2)
  }

  create(key = 'cat', attributes: StoredAttributes = {}, bucket = 'photos'): Upload {
    const commitId = this.commitId()
    const metadata = userMetadataOf([])
    this.world.ok({ kind: 'createUpload', commitId, bucket, key, contentType: 'image/png', metadata, attributes })
    return { bucket, key, id: tableIdAt(this.world.index, commitId) }
  }

  /** The command for a part whose S3 ETag is its number. */
  part({ bucket, key, id: upload }: Upload, number: number, chunks = 1, attributes: StoredAttributes = {}) {
    const acked = Array.from({ length: chunks }, () => this.world.acked(this.lease + this.#chunks++, [1, 2, 3]))
    return {
      kind: 'commitObjects',
      commitId: this.commitId(),
      lease: this.lease,
      operations: [this.world.put(key, acked, { bucket })],
      options: [{ part: { id: upload, number }, attributes: { s3Etag: id(number), ...attributes } }],
    } satisfies Body<'commitObjects'>
  }

  completion(upload: Upload, numbers: readonly number[]): Body<'completeUpload'> {
    const parts = numbers.map((number) => ({ number, s3Etag: id(number) }))
    const rest = { partBytesMin: 0, etag, digests: {}, condition: anyCondition, ifS3Match: '' }
    return { kind: 'completeUpload', ...upload, parts, ...rest }
  }

  /** Drops one page or group of the first manifest in the trash. False if the trash is empty. */
  dropOne(): boolean {
    const [first] = recordsOf(this.world, 't', trashRecord)
    if (first === undefined) return false
    this.world.ok({ kind: 'dropPage', manifest: keyParts.trash(first[0]).manifest, page: first[1].nextPage })
    return true
  }

  emptyTrash(): void {
    while (this.dropOne());
  }
}
