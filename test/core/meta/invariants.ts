/**
 * Checks the invariants of the metadata state by recomputing all derived data from its source records. Throws on the
 * first violation.
 */

import { expect } from 'chai'
import { decode } from '../../../src/base/schema.ts'
import { getU32, toHex } from '../../../src/base/bytes.ts'
import { isReferenced, storedRepairClass } from '../../../src/core/meta/replicas/chunks.ts'
import { hasManifest } from '../../../src/core/meta/objects/manifests.ts'
import { sequenceOf, versionIdOf } from '../../../src/core/meta/objects/versions.ts'
import { keyParts, keys } from '../../../src/core/meta/schema/keys.ts'
import {
  bucketRecord,
  type ChunkRecord,
  chunkRecord,
  diskChunkRecord,
  foreignIdRecord,
  historyHead,
  type HistoryRecord,
  historyRecord,
  leaseRecord,
  manifestRecord,
  type ObjectRecord,
  objectRecord,
  pageRecord,
} from '../../../src/core/meta/schema/records.ts'
import { type StoredRecord, storedRecord, usageKeys } from '../../../src/core/meta/usage/schema.ts'
import { checkStripes, stripesOf } from './stripes/invariants.ts'
import { checkUploads } from './uploads/kit.ts'
import type { World } from './world.ts'
import { keptKeyParts, keptKeys } from '../../../src/core/meta/kept/schema.ts'
import { spareKeysOf } from '../../../src/core/meta/kept/spares.ts'
import { entryAt, keptOf } from '../../../src/core/meta/undo/read.ts'
import { queueRecord, undoKeyParts } from '../../../src/core/meta/undo/schema.ts'

interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

function entriesOf(world: World, letter: string): Entry[] {
  const out: Entry[] = []
  for (const [name, value] of world.map) {
    if (name.startsWith(letter)) out.push({ key: Uint8Array.from(name, (c) => c.charCodeAt(0)), value })
  }
  return out
}

/** Every chunk record by id. */
export function chunksOf(world: World): Map<number, ChunkRecord> {
  return new Map(entriesOf(world, 'c').map(({ key, value }) => [keyParts.chunk(key), decode(chunkRecord, value)]))
}

export function checkInvariants(world: World): void {
  const chunks = chunksOf(world)
  checkReferences(world, chunks)
  checkMirrors(world, chunks)
  checkStripes(world, chunks)
  checkQueues(world, chunks)
  const uploads = checkUploads(world)
  checkManifests(world, uploads.manifests)
  checkTotals(world, chunks, uploads.open)
  checkHistories(world)
  checkWriters(world)
  checkUndo(world)
  checkKept(world, chunks)
}

function checkKept(world: World, chunks: Map<number, ChunkRecord>): void {
  const spares = [...chunks].flatMap(([id, chunk]) => spareKeysOf(id, chunk))
  expect(
    entriesOf(world, '~s').map(({ key }) => toHex(key)),
    'spare replicas',
  ).to.have.members(spares.map((key) => toHex(key)))
  const stateOf = (manifest: string) => world.get(keys.manifest(manifest), manifestRecord)?.state
  for (const { key } of entriesOf(world, '~p')) expect(stateOf(keptKeyParts.manifest(key))).to.equal('kept')
  for (const { key } of entriesOf(world, '~u'))
    expect(stateOf(keptKeyParts.manifest(key))).to.be.oneOf(['committed', 'kept'])
  for (const [id, { keptBy, keptMs, liveCopies }] of chunks) {
    if (keptBy === undefined) expect([keptMs, liveCopies], `marks of ${id}`).to.eql([undefined, undefined])
    else if (stateOf(keptBy) === 'committed')
      expect(world.has(keptKeys.restored(keptBy)), `${id} is live`).to.equal(true)
  }
}

function checkUndo(world: World): void {
  const named: string[] = []
  let entries = 0
  for (const { key, value } of entriesOf(world, '~b')) {
    const [bucket, queue] = [undoKeyParts.bucket(key), decode(queueRecord, value)]
    const totals = { objects: 0, bytes: 0, oldestMs: entryAt(world, bucket, queue.first)?.removedMs ?? 0 }
    for (let position = queue.first; position < queue.end; position++, entries++) {
      const entry = entryAt(world, bucket, position)
      if (entry?.key === '') continue
      const kept = keptOf(world, bucket, entry)
      expect(kept?.position, 'the version of an entry').to.equal(position)
      totals.objects++
      totals.bytes += kept?.object.size ?? 0
      named.push(kept?.object.manifest ?? '')
    }
    expect(queue).to.include(totals)
  }
  expect([world.count('~q'), world.count('~r')]).to.deep.equal([entries, named.length])
  for (const { key, value } of entriesOf(world, 'm')) {
    const id = toHex(key.subarray(1))
    const { kept = 0, references, state } = decode(manifestRecord, value)
    expect(kept, `kept references of manifest ${id}`).to.equal(named.filter((one) => one === id).length)
    expect(state === 'kept', `state of manifest ${id}`).to.equal(kept > 0 && references === 0)
  }
}

function checkWriters(world: World): void {
  const totals = new Map<number, StoredRecord>()
  for (const { object } of versionsOf(world)) {
    const writer = object.attributes?.writer
    if (writer === undefined) continue
    const { objects = 0, bytes = 0 } = totals.get(writer) ?? {}
    totals.set(writer, { objects: objects + 1, bytes: bytes + object.size })
  }
  expect(world.count('9'), 'users with stored versions').to.equal(totals.size)
  for (const [writer, total] of totals) expect(world.get(usageKeys.stored(writer), storedRecord)).to.deep.equal(total)
}

/** Current versions, older ones and delete markers. */
function versionsOf(world: World): { readonly key: Uint8Array; readonly object: ObjectRecord }[] {
  return [
    ...entriesOf(world, 'o').map(({ key, value }) => ({ key, object: decode(objectRecord, value) })),
    ...entriesOf(world, 'W').map(({ key, value }) => ({ key, object: decode(historyRecord, value).object })),
  ]
}

function checkHistories(world: World): void {
  const histories = new Map<string, { bucket: number; name: string; records: HistoryRecord[] }>()
  for (const { key, value } of entriesOf(world, 'W')) {
    const [bucket, name, record] = [getU32(key, 1), keyParts.historyKey(key), decode(historyRecord, value)]
    expect(toHex(key)).to.equal(toHex(keys.history(bucket, name, sequenceOf(record.object))))
    const history = histories.get(`${bucket}/${name}`) ?? { bucket, name, records: [] }
    history.records.push(record)
    histories.set(`${bucket}/${name}`, history)
  }
  let foreignIds = 0
  for (const { bucket, name, records } of histories.values()) {
    records.sort((a, b) => sequenceOf(b.object) - sequenceOf(a.object))
    const sequences = records.map(({ object }) => sequenceOf(object))
    const current = world.get(keys.object(bucket, name), objectRecord)
    for (const [i, record] of records.entries()) {
      expect(record, `links of ${name}`).to.include({ newer: sequences[i - 1] ?? 0, older: sequences[i + 1] ?? 0 })
      expect(record.replacedMs === 0, `the latest of ${name}`).to.equal(i === 0 && current === undefined)
    }
    if (current === undefined) expect(records[0]?.isMarker, `${name} is deleted`).to.equal(true)
    else expect(sequenceOf(current)).to.be.greaterThan(sequences[0] ?? 0)
    const nulls = records.filter(({ object }) => object.hasId !== true).map(({ object }) => sequenceOf(object))
    expect(nulls.length + (current && current.hasId !== true ? 1 : 0), `null versions of ${name}`).to.be.at.most(1)
    const head = { newest: sequences[0], nullSequence: nulls[0] ?? 0 }
    expect(world.get(keys.historyHead(bucket, name), historyHead)).to.deep.equal(head)
    const ids = [...(current ? [current] : []), ...records.map(({ object }) => object)].map(versionIdOf)
    expect(new Set(ids).size, `different ids of ${name}`).to.equal(ids.length)
    for (const { object } of records) {
      if (object.foreignId === undefined) continue
      foreignIds++
      const indexed = world.get(keys.foreignId(bucket, name, object.foreignId), foreignIdRecord)
      expect(indexed).to.deep.equal({ sequence: sequenceOf(object) })
    }
  }
  expect(world.count('h'), 'heads of histories and foreign ids').to.equal(histories.size + foreignIds)
}

function checkReferences(world: World, chunks: Map<number, ChunkRecord>): void {
  const counted = new Map<number, number>()
  for (const { value } of entriesOf(world, 'p')) {
    for (const { id } of decode(pageRecord, value)) counted.set(id, (counted.get(id) ?? 0) + 1)
  }
  for (const { parity } of stripesOf(world).values()) for (const id of parity) counted.set(id, 1)
  for (const [id, chunk] of chunks) expect(chunk.references, `references of ${id}`).to.equal(counted.get(id) ?? 0)
  for (const id of counted.keys()) expect(chunks.has(id), `chunk ${id} of a page`).to.equal(true)
}

function checkMirrors(world: World, chunks: Map<number, ChunkRecord>): void {
  const wanted = new Map<string, unknown>()
  for (const [id, { copies, replicas, stripe, keptMs }] of chunks) {
    for (const { disk } of replicas)
      wanted.set(`${disk}/${id}`, { copies, replicas, ...(stripe && { stripe }), ...(keptMs && { keptMs }) })
  }
  const found = new Map<string, unknown>()
  for (const { key, value } of entriesOf(world, 'd')) {
    const { disk, chunk } = keyParts.diskChunk(key)
    found.set(`${disk}/${chunk}`, decode(diskChunkRecord, value))
  }
  expect(found).to.deep.equal(wanted)
}

function checkQueues(world: World, chunks: Map<number, ChunkRecord>): void {
  const short = new Set<string>()
  const garbage = new Set<string>()
  for (const [id, chunk] of chunks) {
    const index = storedRepairClass(chunk)
    if (isReferenced(chunk)) {
      if (index !== undefined && chunk.awaitsRefill !== true) short.add(`${index}/${id}`)
      const ordered = chunk.replicas.length > 0 && chunk.replicas.every((replica) => replica.state === 'deleting')
      expect(ordered, `chunk ${id} that is held is ordered away`).to.equal(false)
    } else if (chunk.replicas.some((replica) => replica.state !== 'deleting')) {
      garbage.add(`${chunk.garbageMs}/${id}`)
    } else {
      expect(chunk.replicas.length, `chunk ${id} that nothing is left of`).to.be.greaterThan(0)
    }
  }
  const shortFound = entriesOf(world, 's').map(({ key }) => keyParts.short(key))
  expect(new Set(shortFound.map((one) => `${one.classIndex}/${one.chunk}`))).to.deep.equal(short)
  const garbageFound = entriesOf(world, 'g').map(({ key }) => keyParts.garbage(key))
  expect(new Set(garbageFound.map((one) => `${one.sinceMs}/${one.chunk}`))).to.deep.equal(garbage)
}

function checkManifests(world: World, ofUploads: readonly string[]): void {
  const named = new Map<string, number>()
  for (const manifest of ofUploads) named.set(manifest, (named.get(manifest) ?? 0) + 1)
  for (const { object } of versionsOf(world)) {
    if (!hasManifest(object)) continue
    const { manifest } = object
    named.set(manifest, (named.get(manifest) ?? 0) + 1)
  }
  const uploads = new Map<number, number>()
  const dropping = new Set<string>()
  for (const { key, value } of entriesOf(world, 'm')) {
    const id = toHex(key.subarray(1))
    const manifest = decode(manifestRecord, value)
    expect(manifest.references, `references of manifest ${id}`).to.equal(named.get(id) ?? 0)
    expect(manifest.state === 'committed', `state of manifest ${id}`).to.equal(manifest.references > 0)
    if (manifest.state === 'staging') uploads.set(manifest.lease, (uploads.get(manifest.lease) ?? 0) + 1)
    if (manifest.state === 'dropping') dropping.add(`${manifest.trashedMs}/${id}`)
    named.delete(id)
  }
  expect([...named.keys()], 'objects without a manifest').to.deep.equal([])
  const trash = entriesOf(world, 't').map(({ key }) => keyParts.trash(key))
  expect(new Set(trash.map((one) => `${one.sinceMs}/${one.manifest}`))).to.deep.equal(dropping)
  expect(world.count('u')).to.equal([...uploads.values()].reduce((a, b) => a + b, 0))
  for (const { key, value } of entriesOf(world, 'l')) {
    expect(decode(leaseRecord, value).uploads).to.equal(uploads.get(keyParts.lease(key)) ?? 0)
  }
}

function checkTotals(
  world: World,
  chunks: Map<number, ChunkRecord>,
  uploads: readonly { bucket: number; bytes: number }[],
): void {
  const byBucket = new Map<number, { objects: number; bytes: number }>()
  let objects = 0
  let bytes = 0
  for (const { key, object } of versionsOf(world)) {
    const { size } = object
    const bucket = byBucket.get(getU32(key, 1)) ?? { objects: 0, bytes: 0 }
    byBucket.set(getU32(key, 1), { objects: bucket.objects + 1, bytes: bucket.bytes + size })
    objects++
    bytes += size
  }
  for (const upload of uploads) {
    const bucket = byBucket.get(upload.bucket) ?? { objects: 0, bytes: 0 }
    byBucket.set(upload.bucket, { ...bucket, bytes: bucket.bytes + upload.bytes })
    bytes += upload.bytes
  }
  for (const { value } of entriesOf(world, 'b')) {
    const bucket = decode(bucketRecord, value)
    expect({ objects: bucket.objects, bytes: bucket.bytes }).to.deep.equal(
      byBucket.get(bucket.number) ?? { objects: 0, bytes: 0 },
    )
  }
  const applied = world.applied()
  expect({ objects: applied.objects, bytes: applied.bytes, chunks: applied.chunks }).to.deep.equal({
    objects,
    bytes,
    chunks: chunks.size,
  })
}
