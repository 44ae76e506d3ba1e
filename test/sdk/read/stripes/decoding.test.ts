/** What degraded reads return: the right bytes with up to m members lost, and never an unverified one. */

import { expect } from 'chai'
import { blockSumsOf } from '../../../../src/core/chunk/sums.ts'
import { plainKernel } from '../../../../src/core/erasure/field.ts'
import { factorsFor } from '../../../../src/core/erasure/matrix.ts'
import { parityLayout } from '../../../../src/core/erasure/parity-layout.ts'
import { formatChunkId } from '../../../../src/model/ids.ts'
import { Seeded } from '../../../../src/sim/world/seed.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { bucket, type ListedStripe, type StripeCluster } from '../../../support/stripes.ts'
import { assertBytes, blockBytes, convert, memberBytes, nodeOf, put, Reader, sum, withReaders } from './reader.ts'

function subsets<T>(items: readonly T[], size: number): T[][] {
  if (size === 0) return [[]]
  return items.flatMap((item, i) => subsets(items.slice(i + 1), size - 1).map((rest) => [item, ...rest]))
}

function readerWithout(cluster: StripeCluster, nodes: readonly string[]): Reader {
  const reader = new Reader(cluster)
  for (const node of nodes) reader.refused.add(node)
  return reader
}

const nodesOf = (cluster: StripeCluster): string[] => cluster.storages.map(({ host }) => host.id)

/** One 4+2 stripe whose last data member ends inside its seventh block. */
async function oneStripe(cluster: StripeCluster): Promise<{ bytes: Uint8Array; stripe: ListedStripe }> {
  const bytes = await put(cluster, 'a', 3 * memberBytes + 6 * blockBytes + 1234)
  const stripes = await convert(cluster)
  expect(stripes.map(({ k }) => k)).to.deep.equal([4])
  return { bytes, stripe: stripes[0]! }
}

/** The parity chunk at `position` of a stripe that holds `bytes`. */
function parityOf(bytes: Uint8Array, position: number): Uint8Array {
  const data = [0, 1, 2, 3].map((i) => bytes.subarray(i * memberBytes, (i + 1) * memberBytes))
  const layout = parityLayout(data.map(({ length }) => length))
  const parity = new Uint8Array(layout.length)
  plainKernel.addProducts(parity.subarray(0, layout.parityBytes), data, factorsFor(4, [0, 1, 2, 3], position))
  for (const [i, member] of data.entries()) parity.set(blockSumsOf(sum, member), layout.sums[i]!.offset)
  return parity
}

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  const copy = new Uint8Array(bytes)
  copy[at] = copy[at]! ^ 0x40
  return copy
}

describe('degraded reads: the bytes', () => {
  for (const [scheme, k, m, chunkBytes] of [
    ['4+2', 4, 2, memberBytes],
    ['3+3', 3, 3, 2 * blockBytes],
  ] as const) {
    it(
      `reads every range at ${scheme} without any ${m} members (erasure rules 5 and 6)`,
      withReaders({ zones: 1 }, async (cluster) => {
        const bytes = await put(cluster, 'a', k * chunkBytes - blockBytes - 777, chunkBytes)
        expect((await convert(cluster, scheme)).map((stripe) => stripe.k)).to.deep.equal([k])
        const random = new Seeded(7)
        /** Where the short member ends, as an offset in the first member. */
        const shortEnd = bytes.length % chunkBytes
        for (const lost of subsets(nodesOf(cluster), m)) {
          const reader = readerWithout(cluster, lost)
          assertBytes(await reader.read('a'), bytes, `without ${lost.join()}, the bytes`)
          assertBytes(await reader.stream('a'), bytes, `without ${lost.join()}, the streamed bytes`)
          const ranges = [
            [shortEnd - 10, shortEnd + 10],
            [chunkBytes - 1, chunkBytes + 1],
            [bytes.length - 1, bytes.length],
          ]
          for (const most of [100, 2 * blockBytes, bytes.length]) {
            const from = random.below(bytes.length)
            ranges.push([from, Math.min(bytes.length, from + 1 + random.below(most))])
          }
          for (const [from, to] of ranges) {
            const what = `without ${lost.join()}, bytes ${from} to ${to}`
            assertBytes(await reader.read('a', from, to), bytes.subarray(from, to), what)
          }
          await reader.store.close()
        }
      }),
    )
  }

  it(
    'reads a multipart object, an encrypted object and single chunks',
    withReaders({}, async (cluster) => {
      const writer = cluster.client('writer', { chunkBytes: 2 * blockBytes })
      const upload = await writer.uploads.create(bucket, 'parts')
      const bodies = [1, 2, 3, 4].map(() => cluster.content(3 * blockBytes))
      const parts = []
      for (const [i, body] of bodies.entries()) parts.push(await writer.uploads.putPart(upload, i + 1, body))
      await writer.uploads.complete(upload, parts, { partBytesMin: 1 })
      const whole = Buffer.concat(bodies)
      const customerKey = cluster.content(32)
      const secret = cluster.content(7 * blockBytes + 99)
      await writer.put(bucket, 'secret', secret, { encryption: { customerKey } })
      expect(await convert(cluster)).to.have.length(3)
      const { chunks } = await writer.stat(bucket, 'parts')
      for (const lost of [
        ['s1', 's2'],
        ['s3', 's4'],
        ['s5', 's6'],
      ]) {
        const reader = readerWithout(cluster, lost)
        assertBytes(await reader.read('parts'), whole)
        assertBytes(await reader.stream('parts'), whole)
        assertBytes(await reader.read('parts', 150_000, 600_000), whole.subarray(150_000, 600_000))
        const opened = await reader.store.get(bucket, 'secret', { customerKey })
        assertBytes(await opened.bytes(), secret)
        assertBytes(await opened.range(100_000, 399_999).bytes(), secret.subarray(100_000, 400_000))
        assertBytes(Buffer.concat(await Promise.all(chunks.map(({ id }) => reader.store.chunks.get(id)))), whole)
      }
    }),
  )

  it(
    'needs no member beyond its end',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      const reader = readerWithout(
        cluster,
        [0, 3, 4].map((position) => nodeOf(stripe, position)),
      )
      assertBytes(await reader.read('a', 7 * blockBytes, memberBytes), bytes.subarray(7 * blockBytes, memberBytes))
      expect((await failureOf(reader.read('a', 6 * blockBytes, memberBytes))).code).to.equal('UNAVAILABLE')
    }),
  )

  it(
    'decodes a member that has rotted on its disk',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      for (const position of [1, 4]) cluster.node(nodeOf(stripe, position)).disks[0]!.rot(stripe.members[position]!.id)
      assertBytes(await new Reader(cluster).stream('a'), bytes)
      const isQuarantined = async (): Promise<boolean> => (await cluster.stripes())[0]!.nodes[1]!.length === 0
      await cluster.until('meta knows of the corrupt member', isQuarantined)
      assertBytes(await new Reader(cluster).stream('a'), bytes)
    }),
  )

  it(
    'reads past a bad block in every member, at different offsets (erasure rule 7)',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      const reader = new Reader(cluster)
      for (const [position, { id }] of stripe.members.entries()) reader.badBlocks.set(id, [position])
      assertBytes(await reader.read('a'), bytes)
      for (const { id } of stripe.members.slice(0, 3)) reader.badBlocks.set(id, [2])
      const error = await failureOf(reader.read('a', 0, memberBytes))
      expect(error.code).to.equal('DATA_LOST')
      expect(error.message).to.include('only 3 of the 6 members of its stripe can be read, and 4 are needed')
    }),
  )

  it(
    'takes the checksums from the other parity member if a trailer is damaged or wrong (erasure rule 5)',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      for (const position of [4, 5]) {
        const { id } = stripe.members[position]!
        assertBytes(await cluster.store.chunks.get(formatChunkId(id)), parityOf(bytes, position))
        const damaged = readerWithout(cluster, [nodeOf(stripe, 0)])
        damaged.badBlocks.set(id, [memberBytes / blockBytes])
        assertBytes(await damaged.read('a'), bytes)
        const wrong = readerWithout(cluster, [nodeOf(stripe, 0)])
        wrong.replaced.set(id, flipped(parityOf(bytes, position), memberBytes + 3))
        assertBytes(await wrong.read('a'), bytes)
      }
      const reader = readerWithout(cluster, [nodeOf(stripe, 0)])
      for (const { id } of stripe.members.slice(4)) reader.badBlocks.set(id, [memberBytes / blockBytes])
      expect((await failureOf(reader.read('a'))).message).to.include('no parity member of its stripe supplies')
      // The client still takes the node for away, but has no other way.
      reader.refused.clear()
      assertBytes(await reader.read('a'), bytes)
    }),
  )

  it(
    'uses the other parity member if one was computed wrongly (erasure rule 5)',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      const reader = readerWithout(cluster, [nodeOf(stripe, 0)])
      reader.replaced.set(stripe.members[4]!.id, flipped(parityOf(bytes, 4), 9 * blockBytes))
      assertBytes(await reader.stream('a'), bytes)
    }),
  )

  it(
    'delivers nothing from parity and trailers that agree on other data (erasure rule 5)',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      const reader = readerWithout(cluster, [nodeOf(stripe, 0)])
      for (const position of [4, 5])
        reader.replaced.set(stripe.members[position]!.id, parityOf(flipped(bytes, 5), position))
      const arrived: Uint8Array[] = []
      expect((await failureOf(reader.stream('a', arrived))).code).to.equal('UNAVAILABLE')
      expect(arrived).to.have.length(0)
    }),
  )

  it(
    'delivers nothing that a faulty kernel has computed (erasure rule 5)',
    withReaders({}, async (cluster) => {
      const { bytes, stripe } = await oneStripe(cluster)
      const reader = readerWithout(cluster, [nodeOf(stripe, 1)])
      reader.kernel = {
        addProducts: (target, sources, factors) => {
          plainKernel.addProducts(target, sources, factors)
          target[target.length - 1] = target[target.length - 1]! ^ 1
        },
      }
      const arrived: Uint8Array[] = []
      expect((await failureOf(reader.stream('a', arrived))).message).to.include('do not match their checksums')
      assertBytes(Buffer.concat(arrived), bytes.subarray(0, memberBytes))
    }),
  )
})
