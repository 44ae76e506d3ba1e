/** Inventory digests of a storage node: spans of ids with a count and a CRC, as the protocol defines them. */

import { expect } from 'chai'
import { crc32c } from '../../../src/base/crc32c.ts'
import { leaseSpan } from '../../../src/model/ids.ts'
import { Disks } from '../../../src/storage/disks.ts'
import { type OrderReplies, Orders } from '../../../src/storage/heartbeat/orders.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { until } from '../../drivers/grpc/kit.ts'
import { ChunkClient, chunkBytes, World } from '../kit.ts'

function crcOf(ids: readonly number[]): number {
  const bytes = Buffer.alloc(8 * ids.length)
  for (const [i, id] of ids.entries()) bytes.writeBigUInt64LE(BigInt(id), 8 * i)
  return crc32c(bytes)
}

describe('storage node: inventory digests', () => {
  let world: World
  beforeEach(async () => {
    world = await World.start()
  })
  afterEach(() => world.stop())

  it('reports one for each non-empty span, starting at the requested span', async () => {
    const { address } = await world.readyNode()
    const [first, second] = [
      [1, 2, 10],
      [3 * leaseSpan, 3 * leaseSpan + 7],
    ]
    const client = new ChunkClient(world.env, address)
    for (const id of [...first, ...second]) client.put(id, { id, lease: id - (id % leaseSpan) }, chunkBytes(100))
    await until(() => [...first, ...second].every((id) => client.done.has(id)), 'all are stored')
    client.stream.end()
    const told = async (from: number): Promise<number[][]> => {
      const { digests } = await world.meta.order({ digestIds: { disk: 1, from } })
      return digests.map((digest) => [digest.from, digest.ids, digest.crc])
    }
    const last = [3 * leaseSpan, 2, crcOf(second)]
    expect(await told(0)).deep.equal([[0, 3, crcOf(first)], last])
    expect(await told(leaseSpan)).deep.equal([last])
    expect(await told(4 * leaseSpan)).deep.equal([])
  })

  it('reports them in pages that even a slow disk reads in time, each naming the next span', async () => {
    const held = 5 * leaseSpan + 3
    const list: DiskEngine['list'] = async (from, _to, limit) => {
      const ids = Array.from({ length: Math.max(0, Math.min(limit, held - from)) }, (_, i) => from + i)
      return { ids, until: ids.length < limit ? Number.MAX_SAFE_INTEGER : from + limit }
    }
    const engine = { list, onFailed: () => undefined, onHealth: () => undefined } as unknown as DiskEngine
    const { env } = world
    const disks = new Disks([engine], env.clock, env.log, 5000, () => undefined)
    disks.grant([{ id: engine.id, number: 1, generation: 1 }])
    const results: holdfast.v1.OrderResult.$Properties[] = []
    const replies = { result: (result: (typeof results)[number]) => results.push(result) }
    const orders = new Orders(env, disks, replies as unknown as OrderReplies)
    const spans: number[] = []
    for (let from = 0, order = 1; from > 0 || order === 1; order++) {
      orders.take({ order, digestIds: { disk: 1, from }, deadlineMs: 60_000 } as holdfast.v1.MetaOrder)
      await until(() => results.length === order, 'it is answered')
      const { digests, digestsUntil } = results.at(-1) ?? {}
      const ids = (digests ?? []).map((digest) => digest.ids ?? 0)
      expect(ids.reduce((sum, count) => sum + count, 0)).to.be.within(1, 2 * leaseSpan)
      spans.push(...ids)
      from = digestsUntil ?? 0
    }
    expect(spans).deep.equal([leaseSpan, leaseSpan, leaseSpan, leaseSpan, leaseSpan, 3])
    orders.stop()
  })
})
