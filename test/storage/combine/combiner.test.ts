/** Combine commands on real storage nodes: new parity, rebuilds and proofs. */

import { expect } from 'chai'
import { createGrpcServer } from '../../../src/drivers/grpc/server.ts'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { limits } from '../../../src/model/limits.ts'
import { storageMethods } from '../../../src/wire/methods.ts'
import { put } from '../../support/disk/world.ts'
import { simd } from '../../support/erasure/code.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { Bench, type CombineOut, type TestStripe } from './kit.ts'

const block = limits.blockBytes
/** The trailer begins in the last block of the parity bytes, and ends in the next. */
const uneven = [4 * block - 10, 2 * block, 777, 3 * block + 1]
const even = [4 * block, 4 * block, 4 * block, 4 * block]
const noRoot = { root: new Uint8Array(0) }

function flip(bytes: Uint8Array, at: number): void {
  bytes[at] = (bytes[at] as number) ^ 1
}

let bench: Bench

function useBench(): void {
  before(async () => {
    bench = await Bench.start()
  })
  beforeEach(() => {
    bench.kernel = simd
    bench.reads = []
  })
  after(() => bench.world.stop())
}

function newParity(stripe: TestStripe, position: number): CombineOut {
  return { purpose: 'parity', position, members: stripe.members([4, 5], { 4: noRoot, 5: noRoot }) }
}

describe('a Combine command for new parity', () => {
  useBench()

  it('stores the parity and its trailer, and reports the root, also when repeated', async () => {
    const stripe = await bench.stripe([2 * limits.frameBytes + 5, ...uneven.slice(1)], 2).store(4, 5)
    for (const position of [4, 5, 4]) {
      const result = await stripe.combine(newParity(stripe, position))
      await stripe.expectStored(position, result)
      expect(result).to.deep.include({ bytes: stripe.at(4).length, generation: 1, ids: [] })
    }
  })

  it('never overwrites another chunk, and stores nothing without all data members', async () => {
    const stripe = await bench.stripe(uneven, 2).store(1, 4, 5)
    await stripe.expectRefused(4, await stripe.combine(newParity(stripe, 4)), 'NOT_FOUND')
    await stripe.store(4, 5)
    await put(bench.target.engine, stripe.id(4), stripe.at(0))
    expect((await stripe.combine(newParity(stripe, 4))).code).to.equal('CONFLICT')
  })

  it('is refused if it is malformed', async () => {
    const stripe = await bench.stripe(uneven, 2).store()
    const members = (changes: Parameters<TestStripe['members']>[1]): CombineOut => ({
      members: stripe.members([4, 5], changes),
    })
    const malformed: CombineOut[] = [
      { purpose: 'other' },
      { dataMembers: 0 },
      { dataMembers: 5 },
      { members: [] },
      { position: 3 },
      { position: 6 },
      members({ 0: { length: 0 } }),
      members({ 0: { length: limits.chunkBytesMax + 1 } }),
      members({ 0: { chunk: stripe.id(1) } }),
      members({ 0: { chunk: 0 } }),
      members({ 0: { root: new Uint8Array(7) } }),
      members({ 0: noRoot }),
      members({ 0: { sources: [] } }),
      members({ 5: { length: 4 * block } }),
      { purpose: 'rebuild' },
      { purpose: 'proof', members: stripe.members([0]) },
      { purpose: 'proof', members: stripe.members([0, 1, 4]) },
    ]
    for (const [i, change] of malformed.entries()) {
      const { code } = await stripe.combine({ ...newParity(stripe, 4), ...change })
      expect(code, `command ${i}`).to.equal('INVALID_ARGUMENT')
    }
    expect(bench.reads).to.deep.equal([])
  })
})

describe('a Combine command for a lost member', () => {
  useBench()

  it('rebuilds each member from k others, and reads no more', async () => {
    const stripe = await bench.stripe(uneven, 2).store()
    for (const position of stripe.bytes.keys()) {
      bench.reads = []
      await stripe.expectStored(position, await stripe.rebuild(position))
      expect(bench.reads).to.have.length(4)
    }
    expect(await stripe.rebuild(0)).to.include({ code: '', bytes: 0 })
  })

  it('turns to further members, takes the trailer from other parity, and names what was missing', async () => {
    const stripe = await bench.stripe(uneven, 2).store(1, 5)
    const result = await stripe.rebuild(5)
    await stripe.expectStored(5, result)
    expect(result.ids).to.deep.equal([stripe.id(1)])
  })

  it('reads from its own node, and tries the next disk of a member', async () => {
    const stripe = await bench.stripe(uneven, 2).store(0, 1, 5)
    await put(bench.target.engine, stripe.id(1), stripe.at(1))
    const sources = [bench.source, bench.target].map(({ address }) => ({ disk: 1, addresses: [address] }))
    await stripe.expectStored(0, await stripe.rebuild(0, stripe.members([0, 5], { 1: { sources } })))
  })

  it('lets the event loop run while it computes', async () => {
    const stripe = await bench
      .stripe(
        Array.from({ length: 4 }, () => 32 * block),
        2,
      )
      .store(0)
    let [bytes, bytesMax] = [0, 0]
    bench.kernel = {
      addProducts: (target, sources, factors) => {
        if (bytes === 0) setImmediate(() => (bytes = 0))
        bytes += target.length * sources.length
        bytesMax = Math.max(bytesMax, bytes)
        simd.addProducts(target, sources, factors)
      },
    }
    await stripe.expectStored(0, await stripe.rebuild(0))
    expect(bytesMax).to.be.within(4 * block, 1024 * 1024)
  })

  it('fails without k members', async () => {
    const stripe = await bench.stripe(even, 2).store(0, 1, 2)
    await stripe.expectRefused(0, await stripe.rebuild(0), 'NOT_FOUND')
  })

  it('ends at its deadline if a source is silent, and frees its buffers', async () => {
    const silent = createGrpcServer({ log: silentLog, metrics: createTextMetrics() })
    silent.stream(storageMethods.chunks, (stream) => stream.onMessage(() => undefined))
    const sources = [{ disk: 1, addresses: [`127.0.0.1:${await silent.listen('127.0.0.1:0')}`] }]
    try {
      // Each of these commands reserves nearly all buffers.
      const wide = bench.stripe([limits.chunkBytesMax - block, ...Array.from({ length: 9 }, () => 1)], 2)
      const members = wide.members([0]).map((one, i) => (i === 0 ? one : { ...one, sources }))
      const results = await Promise.all([1, 2].map(() => wide.combine({ purpose: 'rebuild', members }, 100)))
      expect(results.map(({ code }) => code)).to.deep.equal(['TIMEOUT', 'TIMEOUT'])
      await wide.store(0, 11)
      await wide.expectStored(0, await wide.rebuild(0))
    } finally {
      await silent.close(50)
    }
  })

  it('stores nothing that does not match the recorded root (erasure rule 4)', async () => {
    const stripe = await bench.stripe(even, 2).store()
    for (const [position, a, b] of [
      [0, 1, 2],
      [0, 4, 5],
      [5, 0, 1],
    ] as const) {
      const members = stripe.members([position])
      const swapped = members.with(a, members[b] ?? {}).with(b, members[a] ?? {})
      await stripe.expectRefused(position, await stripe.rebuild(position, swapped), 'CORRUPT')
    }
  })
})

describe('a Combine command with damaged members (erasure rule 7)', () => {
  useBench()
  const lastResort = { lastResort: true }

  it('rebuilds each of m + 1 quarantined members whose bad blocks are at different offsets', async () => {
    const stripe = await bench.stripe(even, 2).store()
    const damaged = [0, 2, 5]
    for (const [i, position] of damaged.entries()) await stripe.quarantine(position, i * block + 9)
    for (const position of damaged) {
      const members = stripe.members([position], { 0: lastResort, 2: lastResort, 5: lastResort })
      await stripe.expectStored(position, await stripe.rebuild(position, members))
    }
  })

  it('returns to members that turn out to be damaged while it reads them', async () => {
    const stripe = await bench.stripe(even, 2).store(0)
    for (const position of [1, 2, 3]) await stripe.damage(position, position * block)
    const result = await stripe.rebuild(0)
    await stripe.expectStored(0, result)
    expect(result.ids).to.deep.equal([1, 2, 3].map((position) => stripe.id(position)))
  })

  it("uses the member's own good blocks in a row that has too few others", async () => {
    const stripe = await bench.stripe(even, 2).store(4)
    for (const position of [1, 2]) await stripe.quarantine(position, block)
    await stripe.quarantine(0, 0)
    const changes = { 0: lastResort, 1: lastResort, 2: lastResort }
    await stripe.expectRefused(0, await stripe.rebuild(0, stripe.members([0, 4], changes)), 'CORRUPT')
    await stripe.expectStored(0, await stripe.rebuild(0, stripe.members([4], changes)))
  })

  it('decodes a lost data member for its checksums if no trailer is intact', async () => {
    const stripe = await bench.stripe(even, 2).store(0, 5)
    await stripe.quarantine(4, 4 * block)
    await stripe.expectStored(5, await stripe.rebuild(5, stripe.members([0, 5], { 4: lastResort })))

    // This trailer matches the checksums of its own chunk, but not the root of the lost member.
    const other = bench.stripe(even, 2)
    flip(other.at(4), 4 * block)
    await other.store(0, 5)
    await other.expectStored(5, await other.rebuild(5, other.members([0, 5])))
  })

  it('lets the next command read while it waits for its disk', async () => {
    // The sources of only one such stripe fit the buffers.
    const stripe = await bench.stripe([...Array<number>(9).fill(block), 72 * block], 2).store(0, 1)
    const { engine } = bench.target
    const beginPut = engine.beginPut.bind(engine)
    const waiting: (() => void)[] = []
    engine.beginPut = async (...args) => {
      const writer = await beginPut(...args)
      const commit = writer.commit.bind(writer)
      writer.commit = async (...rest) => {
        await new Promise<void>((resolve) => {
          if (waiting.push(resolve) === 2) for (const resume of waiting) resume()
        })
        return commit(...rest)
      }
      return writer
    }
    const members = stripe.members([0, 1])
    const results = await Promise.all([0, 1].map((position) => stripe.rebuild(position, members)))
    engine.beginPut = beginPut
    for (const [position, result] of results.entries()) await stripe.expectStored(position, result)
  })

  it('leaves a last resort alone while k other members are intact', async () => {
    const stripe = await bench.stripe(even, 2).store()
    await stripe.expectStored(0, await stripe.rebuild(0, stripe.members([0], { 1: lastResort })))
    expect(bench.reads).to.have.members([2, 3, 4, 5].map((position) => stripe.id(position)))
  })
})

describe('a Combine command for a proof (erasure rule 2)', () => {
  useBench()

  it('accepts right parity, and stores nothing', async () => {
    const stripe = await bench.stripe(uneven, 3).store()
    for (const leftOut of [
      [0, 1, 2],
      [1, 2, 3],
    ]) {
      expect(await stripe.prove(leftOut)).to.include({ message: '', bytes: 0 })
    }
    expect(bench.target.engine.status().chunks).to.equal(0)
  })

  const wrongBytes = {
    'in the first parity': [4, 5, [0, 3]],
    'in the last parity': [5, 2 * block, [0, 3]],
    'where the decoded members are only padding': [5, 3 * block, [1, 2]],
    'in the checksums of a member that is read': [4, 4 * block - 10, [1, 2]],
    'at the end of the last trailer': [5, -1, [0, 1]],
  } as const
  for (const [where, [position, at, leftOut]] of Object.entries(wrongBytes)) {
    it(`finds a wrong bit ${where}`, async () => {
      const stripe = bench.stripe(uneven, 2)
      flip(stripe.at(position), at < 0 ? stripe.at(position).length + at : at)
      await stripe.store()
      expect((await stripe.prove(leftOut)).code).to.equal('CORRUPT')
    })
  }

  it('fails if a parity is missing or damaged on its disk', async () => {
    const stripe = await bench.stripe(even, 2).store(5)
    expect((await stripe.prove([0, 1])).code).to.equal('NOT_FOUND')
    await stripe.store()
    await stripe.damage(5, block)
    expect((await stripe.prove([0, 1])).code).to.equal('CORRUPT')
  })

  it('never passes with a kernel that returns zeros, even if the decoded members are zeros', async () => {
    const stripe = bench.stripe([new Uint8Array(block), new Uint8Array(block), block, block], 2)
    for (const position of [4, 5]) stripe.at(position).fill(0, 0, block)
    await stripe.store()
    bench.kernel = { addProducts: () => undefined }
    expect((await stripe.prove([0, 1])).code).to.equal('INTERNAL')
    await stripe.expectRefused(4, await stripe.combine(newParity(stripe, 4)), 'INTERNAL')
  })
})
