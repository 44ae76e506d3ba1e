/** What stripes add to the invariants of the metadata state. */

import { expect } from 'chai'
import { decode } from '../../../../src/base/schema.ts'
import { savedBytesOf } from '../../../../src/core/erasure/parity-layout.ts'
import type { ChunkRecord } from '../../../../src/core/meta/schema/records.ts'
import {
  bucketErasureRecord,
  erasureKeyParts,
  erasureKeys,
  memberIds,
  type StripeRecord,
  stripeRecord,
} from '../../../../src/core/meta/stripes/schema.ts'
import type { World } from '../world.ts'

function entriesOf(world: World, letter: string): [Uint8Array, Uint8Array][] {
  return [...world.map]
    .filter(([name]) => name.startsWith(letter))
    .map(([name, value]) => [Uint8Array.from(name, (one) => one.charCodeAt(0)), value])
}

export function stripesOf(world: World): Map<number, StripeRecord> {
  return new Map(
    entriesOf(world, 'Z').map(([key, value]) => [erasureKeyParts.stripe(key), decode(stripeRecord, value)]),
  )
}

function bytesOf(stripes: readonly StripeRecord[]): number {
  return stripes.flatMap(({ data }) => data).reduce((sum, { length }) => sum + length, 0)
}

export function checkStripes(world: World, chunks: Map<number, ChunkRecord>): void {
  const stripes = stripesOf(world)
  const listed = [...stripes].flatMap(([id, record]) => memberIds(record).map((member) => `${id}/${member}`))
  const marked = [...chunks].flatMap(([id, { stripe }]) => (stripe === undefined ? [] : [`${stripe}/${id}`]))
  expect(marked, 'chunks that name a stripe').to.have.members(listed)
  expect(world.count('Q')).to.equal(stripes.size)
  for (const [id, record] of stripes) {
    expect(world.has(erasureKeys.bucketStripe(record.bucket, id))).to.equal(true)
    expect(world.has(erasureKeys.bucket(record.bucket))).to.equal(true)
    for (const member of memberIds(record)) expect(chunks.get(member)).to.include({ references: 1, pinned: false })
  }
  for (const [key, value] of entriesOf(world, 'E')) {
    const own = [...stripes.values()].filter(({ bucket }) => bucket === erasureKeyParts.bucket(key))
    const sealed = own.filter(({ isUnsealing }) => !isUnsealing)
    expect(decode(bucketErasureRecord, value)).to.include({
      stripes: own.length,
      codedBytes: bytesOf(sealed),
      unsealingBytes: bytesOf(own) - bytesOf(sealed),
      savedBytes: sealed.reduce((sum, { data, parity }) => sum + savedBytesOf(data, parity.length), 0),
    })
    const { schemes } = decode(bucketErasureRecord, value)
    expect(schemes.flatMap(({ k, m, stripes: count }) => Array<string>(count).fill(`${k}+${m}`))).to.have.members(
      sealed.map(({ data, parity }) => `${data.length}+${parity.length}`),
    )
  }
}
