/** Puts as third-party clients may send them: with invented ids, or truncated. */

import { expect } from 'chai'
import { chunkIdsEnd, leaseSpan } from '../../../src/model/ids.ts'
import { storageMethods } from '../../../src/wire/methods.ts'
import { until } from '../../drivers/grpc/kit.ts'
import { ChunkClient, chunkBytes, World } from '../kit.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('puts from third-party clients', () => {
  let world: World
  beforeEach(async () => {
    world = await World.start()
  })
  afterEach(() => world.stop())

  it('rejects an invented id, which would make meta reject the disk', async () => {
    const { address, engines } = await world.readyNode()
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(1000)
    const last = chunkIdsEnd - 1
    const ids: { id: number; lease?: number }[] = [
      { id: Date.now() * 1000 },
      { id: Date.now() * 1000, lease: leaseSpan },
      { id: 2 * leaseSpan, lease: leaseSpan },
      { id: leaseSpan - 1, lease: leaseSpan },
      { id: Number.MAX_SAFE_INTEGER, lease: chunkIdsEnd },
      { id: last, lease: chunkIdsEnd - leaseSpan },
    ]
    for (const [request, begin] of ids.entries()) client.put(request, begin, bytes)
    await until(() => ids.every((_, request) => client.answered(request)), 'all are answered')
    const codes = ids.map((_, request) => client.failures.get(request)?.code ?? 'stored')
    expect(codes).deep.equal([...Array(5).fill('INVALID_ARGUMENT'), 'stored'])
    expect(engines[0]?.status().chunkIdMax).equal(last)
    const { net } = world.env
    const read = (id: number) => codeOf(net.call(address, storageMethods.getChunk, { id }, { timeoutMs: 5000 }))
    expect(await read(Number.MAX_SAFE_INTEGER)).equal('INVALID_ARGUMENT')
    expect(await read(last - 1)).equal('NOT_FOUND')
  })

  it('rejects ids of a lease that was never granted, and accepts those of a lease that was just granted', async () => {
    world.meta.idsEnd = leaseSpan
    const { address, engines } = await world.readyNode()
    const client = new ChunkClient(world.env, address)
    const { net } = world.env
    const data = chunkBytes(5)
    const begin = { id: 5 * leaseSpan, lease: 5 * leaseSpan, length: 5 }
    client.put(1, begin, data)
    await until(() => client.answered(1), 'the put is answered')
    expect(client.failures.get(1)?.code).equal('FENCED')
    const put = (): Promise<unknown> =>
      codeOf(net.call(address, storageMethods.putChunk, { begin, data }, { timeoutMs: 5000 }))
    expect(await put()).equal('FENCED')
    expect(engines[0]?.status().chunkIdMax).equal(0)
    world.meta.idsEnd = 6 * leaseSpan
    client.put(2, begin, data)
    expect(await put()).equal('none')
    await until(() => client.answered(2), 'the put is answered')
    expect(client.done.has(2)).equal(true)
  })

  it('reports incomplete puts as not stored when the client ends its stream', async () => {
    const { address } = await world.readyNode()
    const client = new ChunkClient(world.env, address)
    const bytes = chunkBytes(1000)
    client.put(1, { id: 1, length: 1001 }, bytes)
    client.put(2, { id: 2 }, bytes)
    client.put(3, { id: 3, length: 2000, data: bytes }, new Uint8Array(0))
    client.stream.end()
    await until(() => client.closed !== 'open', 'the stream is over')
    expect(client.closed).equal(undefined)
    expect([1, 2, 3].map((request) => client.failures.get(request)?.code)).deep.equal([
      'INVALID_ARGUMENT',
      undefined,
      'INVALID_ARGUMENT',
    ])
    expect(client.failures.get(1)?.message).include('1000 of its 1001 bytes')
    expect(client.done.has(2)).equal(true)
  })
})
