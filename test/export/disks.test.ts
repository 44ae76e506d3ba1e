/** What an export makes of missing disks, damaged copies and stripes (docs/RULES.md, export rules 2 and 3). */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { encodeCheckpoint } from '../../src/core/chunk/index-record.ts'
import { indexKeys } from '../../src/core/chunk/keyspace.ts'
import { memberIds } from '../../src/core/meta/stripes/schema.ts'
import { ObjectReader } from '../../src/export/objects/reader.ts'
import { bucketsOf, objectsOf } from '../../src/export/objects/walk.ts'
import { limits } from '../../src/model/limits.ts'
import { indexName } from '../../src/storage/engine/index/state.ts'
import { expectFiles } from '../support/export.ts'
import { bucket, onStripes } from '../support/stripes.ts'
import { chunkIdsOf, env, erase, Remains, rot } from './kit.ts'

const { blockBytes } = limits
/** The simulated engine writes its buffered index records within this time. */
const indexedMs = 15_000

async function availableIn(remains: Remains): Promise<string[]> {
  const { state, chunks } = await remains.open()
  const reader = await ObjectReader.open(env, state.records, chunks, [])
  const keys: string[] = []
  for await (const batch of objectsOf(state.records, (await bucketsOf(state.records))[0]!)) {
    for (const { key, record } of batch) if (await reader.isAvailable(record)) keys.push(key)
  }
  return keys
}

describe('export: replicas', () => {
  const model = new Map<string, Uint8Array>()
  const ids = new Map<string, number>()
  let remains: Remains

  before(
    onStripes({ nodes: 3, scrubs: false }, async (cluster) => {
      const store = cluster.client('c2', { chunkBytes: 2 * blockBytes })
      await store.admin.undo.set({ bucket, periodMs: 0 })
      for (const [key, size] of Object.entries({ large: 2 * blockBytes, small: 900, gone: 700 })) {
        model.set(`${bucket}/${key}`, cluster.content(size))
        await store.put(bucket, key, model.get(`${bucket}/${key}`)!, { write: 'all' })
        ids.set(key, (await chunkIdsOf(cluster, key))[0]!)
      }
      await store.close()
      remains = await Remains.of(cluster, async () => {
        await cluster.store.delete(bucket, 'gone')
        await cluster.until('it is deleted', () => cluster.holders(ids.get('gone')!).length === 0, 600_000, 1000)
        await cluster.sleep(indexedMs)
      })
    }),
  )

  it('returns all from any one disk, also an object whose copies were deleted after the backup', async () => {
    for (const kept of [0, 1, 2]) expectFiles((await remains.with((_, at) => at === kept).export()).files, model)
    expect(await availableIn(remains)).to.eql(['large', 'small'])
  })

  it('searches the whole log for a chunk that the index has forgotten', async () => {
    const one = remains.with((_, at) => at === 0)
    const { kv, extents } = one.disks[0]!
    const checkpoint = {
      extent: Math.max(...extents.numbers) + 1,
      offset: 0,
      chain: new Uint8Array(8),
      chunks: 2,
      clean: true,
    }
    kv.tamper(indexName, indexKeys.checkpoint(), () => encodeCheckpoint(checkpoint, env.hasher.sumInto))
    expectFiles((await one.export()).files, model)
  })

  it('needs neither the index nor the identity of a disk', async () => {
    const one = remains.with((_, at) => at === 0)
    one.disks[0]!.kv.remove(indexName)
    one.disks[0]!.files.wipe()
    expectFiles((await one.export()).files, model)
  })

  it("uses the index's copy of a small chunk", async () => {
    const one = remains.with((_, at) => at === 0)
    rot(one.disks[0]!, ids.get('small')!, 5)
    expectFiles((await one.export()).files, model)
  })

  it('returns a chunk exactly if each of its blocks is intact in some copy', async () => {
    const id = ids.get('large')!
    await fc.assert(
      fc.property(fc.array(fc.subarray([0, 1]), { minLength: 1, maxLength: 3 }), async (badBlocks) => {
        const some = remains.with((_, at) => at < badBlocks.length)
        for (const [at, blocks] of badBlocks.entries())
          for (const block of blocks) rot(some.disks[at]!, id, block * blockBytes + at)
        const isLost = [0, 1].some((block) => badBlocks.every((blocks) => blocks.includes(block)))
        const { files, failures } = await some.export()
        expect(failures.map(({ key, absentDisks }) => [key, absentDisks.length])).to.eql(
          isLost ? [['large', 3 - badBlocks.length]] : [],
        )
        expectFiles(files, new Map([...model].filter(([name]) => !isLost || name !== `${bucket}/large`)))
      }),
      { numRuns: 25, examples: [[[[0], [1]]], [[[1], [1], [0, 1]]]] },
    )
  })
})

describe('export: stripes', () => {
  let bytes: Uint8Array
  let members: number[]
  let remains: Remains

  before(
    onStripes({ scrubs: false }, async (cluster) => {
      // The last data member has one block, and the others have two.
      bytes = cluster.content(6 * blockBytes + 20_000)
      const store = cluster.client('c2', { chunkBytes: 2 * blockBytes })
      await store.put(bucket, 'coded', bytes)
      await store.close()
      members = memberIds((await cluster.convert('4+2'))[0]!.record)
      remains = await Remains.of(cluster, () => cluster.sleep(indexedMs))
      for (const [at, id] of members.slice(0, 4).entries()) {
        const others = remains.disks.filter((disk) => !remains.holders(id).includes(disk))
        for (const disk of others) erase(disk, bytes.subarray(2 * at * blockBytes, 2 * (at + 1) * blockBytes))
      }
    }),
  )

  it('returns the object exactly if each block is intact in four members', async () => {
    const faults = fc.array(fc.tuple(fc.nat(5), fc.constantFrom<'absent' | 0 | 1>('absent', 0, 1)), { maxLength: 6 })
    const outcomes = new Set<boolean>()
    await fc.assert(
      fc.property(faults, async (drawn) => {
        const all = remains.with()
        const disks = members.map((id) => all.holders(id)[0]!)
        const isBad = (member: number, block: number): boolean =>
          (member !== 3 || block === 0) &&
          drawn.some(([at, fault]) => at === member && [block, 'absent'].includes(fault))
        for (const [member, id] of members.entries()) {
          for (const block of [0, 1]) if (isBad(member, block)) rot(disks[member]!, id, block * blockBytes + 9)
        }
        const some = all.with((disk) => !drawn.some(([at, fault]) => fault === 'absent' && disks[at] === disk))
        const isDecodable = [0, 1].every((block) => members.filter((_, member) => isBad(member, block)).length <= 2)
        const { files, failures } = await some.export()
        expect(failures).to.have.length(isDecodable ? 0 : 1)
        expectFiles(files, new Map(failures.length === 0 ? [[`${bucket}/coded`, bytes]] : []))
        outcomes.add(failures.length === 0)
      }),
      {
        numRuns: 40,
        examples: [
          [
            [
              [0, 0],
              [1, 0],
              [2, 1],
              [4, 1],
            ],
          ],
          [[0, 1, 2, 3, 4].map((at): [number, 'absent'] => [at, 'absent'])],
        ],
      },
    )
    expect(outcomes.size).to.equal(2)
  })

  it('counts the object as available with four of its six disks, and names the absent ones', async () => {
    const without = (count: number): Remains =>
      remains.with((disk) => !members.slice(0, count).some((id) => remains.holders(id).includes(disk)))
    expect([await availableIn(without(2)), await availableIn(without(3))]).to.eql([['coded'], []])
    const [failure] = (await without(3).export()).failures
    expect(failure!.reason).to.include('its stripe has fewer than 4 intact members')
    expect(failure!.absentDisks).to.have.length(3)
  })
})
