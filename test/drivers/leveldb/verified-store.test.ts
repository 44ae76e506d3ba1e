/** Point reads straight from LevelDB's tables: the same answers, no compactions, and no damaged record. */

import { expect } from 'chai'
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { toHex } from '../../../src/base/bytes.ts'
import { Prng } from '../../../src/base/prng.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { UncheckedTables } from '../../../src/drivers/leveldb/tables/unchecked.ts'
import { VerifiedStore } from '../../../src/drivers/leveldb/tables/verified-store.ts'
import { type Kv, type KvFactory, type KvOperation, type KvRange, tablesCheckedAtStart } from '../../../src/ports/kv.ts'
import { codeOf } from '../../support/outcomes.ts'

const unsynced = { sync: false }
const bytesOf = (random: Prng, length: number, kinds = 256): Uint8Array =>
  Uint8Array.from({ length }, () => 255 - random.below(kinds))
const hexOf = (value: Uint8Array | undefined): string | undefined => value && toHex(value)

async function count(kv: Kv, range: KvRange): Promise<number> {
  let entries = 0
  for await (const _entry of kv.iterate(range)) entries++
  return entries
}

describe('verified LevelDB store', () => {
  let directory = ''
  let factory: KvFactory
  const filesOf = async (name: string, ending: string): Promise<string[]> =>
    (await readdir(join(directory, name))).filter((one) => one.endsWith(ending)).sort()

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-verified-'))
    factory = createLevelFactory(directory, { writeBufferBytes: 64 * 1024, isVerified: (name) => name !== 'plain' })
  })
  after(() => rm(directory, { recursive: true, force: true }))

  it('answers like a map through writes, concurrent flushes, compactions, snapshots and restarts', async () => {
    const random = new Prng(69)
    const keys = Array.from({ length: 1500 }, (_, at) =>
      bytesOf(random, 1 + random.below(at % 50 === 0 ? 900 : 12), at % 2 ? 3 : 256),
    )
    const anyKey = (): Uint8Array => keys[random.below(keys.length)] as Uint8Array
    const model = new Map<string, string | undefined>()
    for (let run = 0; run < 3; run++) {
      const kv = await factory.open('model')
      const [view, before] = [kv.snapshot(), new Map(model)]
      const flushes: Promise<void>[] = []
      for (let round = 0; round < 25; round++) {
        const operations = Array.from({ length: 150 }, (): KvOperation => {
          const value = bytesOf(random, random.below(200), round % 2 ? 2 : 256)
          return random.below(4) === 0 ? { type: 'del', key: anyKey() } : { type: 'put', key: anyKey(), value }
        })
        const written = kv.batch(operations, unsynced)
        if (random.below(3) === 0) flushes.push(kv.flush())
        await Promise.all([written, random.below(2) === 0 && flushes.at(-1)])
        for (const one of operations) model.set(toHex(one.key), one.type === 'put' ? toHex(one.value) : undefined)
        const asked = Array.from({ length: 200 }, anyKey)
        expect(asked.map((key) => hexOf(kv.getSync(key)))).to.deep.equal(asked.map((key) => model.get(toHex(key))))
        for (const key of asked.slice(0, 5)) {
          expect(hexOf(await kv.get(key))).to.equal(model.get(toHex(key)))
          expect(hexOf(await view.get(key))).to.equal(before.get(toHex(key)))
        }
      }
      await Promise.all([...flushes, view.close()])
      await kv.close()
    }
  })

  it('rewrites no table because of lookups, which plain LevelDB does', async () => {
    const keepsTables = async (name: string): Promise<boolean> => {
      const [kv, random] = [await factory.open(name), new Prng(1)]
      for (let table = 0; table < 2; table++) {
        await kv.batch(
          Array.from({ length: 200 }, () => ({ type: 'put', key: bytesOf(random, 16), value: bytesOf(random, 9) })),
          unsynced,
        )
        await kv.flush()
      }
      const before = await filesOf(name, '.ldb')
      for (let lookup = 0; lookup < 1000; lookup++) kv.getSync(bytesOf(random, 16))
      // Each flush waits for the thread that compacts.
      for (let flush = 0; flush < 3; flush++) await kv.flush()
      await kv.close()
      return String(await filesOf(name, '.ldb')) === String(before)
    }
    expect([await keepsTables('plain'), await keepsTables('direct')]).to.deep.equal([false, true])
  })

  describe('with a damaged value in a table that the start does not check', () => {
    const tables = tablesCheckedAtStart + 4
    const valueOf = (table: number): Uint8Array => bytesOf(new Prng(table), 500)
    const damagedKey = Uint8Array.of(2)

    before(async () => {
      const kv = await factory.open('whole')
      for (let table = 1; table <= tables; table++) {
        await kv.batch([{ type: 'put', key: Uint8Array.of(table), value: valueOf(table) }], unsynced)
        await kv.flush()
      }
      await kv.close()
      const path = join(directory, 'whole', (await filesOf('whole', '.ldb'))[1] as string)
      const bytes = await readFile(path)
      await writeFile(path, bytes.fill(0, 100, 104))
    })

    beforeEach(async () => {
      await factory.destroy('state')
      await cp(join(directory, 'whole'), join(directory, 'state'), { recursive: true })
    })

    const reads: Record<string, (kv: Kv) => Promise<unknown>> = {
      'a point read': (kv) => kv.get(damagedKey),
      'a scan': (kv) => count(kv, { limit: 2 }),
      'a reverse scan': (kv) => count(kv, { gte: damagedKey, reverse: true }),
      'a read of an old snapshot': async (kv) => {
        const view = kv.snapshot()
        await kv.flush()
        return view.get(damagedKey)
      },
    }
    for (const [name, read] of Object.entries(reads)) {
      it(`fails ${name} and all later reads`, async () => {
        const kv = await factory.open('state')
        const found: string[] = []
        kv.onDamage?.((damage) => found.push(damage))
        expect([await count(kv, { limit: 1 }), await count(kv, { gte: Uint8Array.of(3) })]).to.deep.equal([
          1,
          tables - 2,
        ])
        expect(await filesOf('state', '.unchecked')).to.have.length(1)
        expect(await codeOf(read(kv))).to.equal('CORRUPT')
        expect(() => kv.getSync(Uint8Array.of(1))).to.throw(/checksum/)
        expect(found).to.have.length(1)
        await kv.close()
      })
    }

    /** Writes around the damaged key and looks it up, until LevelDB has compacted its table. */
    async function compact(kv: Kv): Promise<void> {
      const damaged = (await filesOf('whole', '.ldb'))[1] as string
      const random = new Prng(2)
      await kv.batch(
        [1, 3].map((first) => ({ type: 'put', key: Uint8Array.of(first), value: bytesOf(random, 8) })),
        unsynced,
      )
      await kv.flush()
      while ((await filesOf('state', '.ldb')).includes(damaged)) {
        for (let lookup = 0; lookup < 200; lookup++) kv.getSync(damagedKey)
        await kv.flush()
      }
    }

    it('does not open after a compaction gave the damage a valid checksum, nor does a copy, until a repair', async () => {
      await (await factory.open('state')).close()
      const plain = await createLevelFactory(directory).open('state')
      await compact(plain)
      await plain.close()
      expect(await factory.check?.('state', { whole: true })).to.equal(undefined)
      await factory.copyFlushed?.('state', 'copy')
      for (const name of ['state', 'copy']) expect(await codeOf(factory.open(name))).to.equal('CORRUPT')
      expect((await factory.repair?.('state', false))?.lost).to.have.length(1)
      await (await factory.open('state')).close()
    })

    it('does not serve the damage from the output of a compaction', async () => {
      const location = join(directory, 'state')
      const unchecked = await UncheckedTables.link(location)
      const plain = await createLevelFactory(directory).open('state')
      const kv = await VerifiedStore.over({
        directory: location,
        unchecked,
        bufferBytes: 2 ** 20,
        plain: () => plain,
        preload: async () => undefined,
        guard: (work) => work(),
      })
      await compact(plain)
      expect(() => kv.getSync(damagedKey)).to.throw(/checksum/)
      await kv.close()
    })
  })
})
