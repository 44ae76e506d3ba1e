/** No read makes a compaction keep two versions of a key, and each view stays as it began. */

import { expect } from 'chai'
import { Level } from 'level'
import { readdir, rm } from 'node:fs/promises'
import { compareBytes, fromUtf8, toHex, utf8 } from '../../../../src/base/bytes.ts'
import { Prng } from '../../../../src/base/prng.ts'
import { createLevelFactory } from '../../../../src/drivers/leveldb/kv.ts'
import { splitKeysOf } from '../../../../src/drivers/leveldb/tables/split-keys.ts'
import type { Kv, KvEntry, KvOperation, KvRange, KvSnapshot } from '../../../../src/ports/kv.ts'
import { newValue, splitKey, writeNewVersion, writeOldVersion } from '../../../support/disk/split-store.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const unsynced = { sync: false }
const put = (key: string, value: string): KvOperation => ({ type: 'put', key: utf8(key), value: utf8(value) })
const textOf = (value: Uint8Array | undefined): string | undefined => value && fromUtf8(value)

async function all(entries: AsyncIterable<KvEntry>): Promise<string[]> {
  const found: string[] = []
  for await (const { key, value } of entries) found.push(`${toHex(key)} ${toHex(value)}`)
  return found
}

async function iteratorPrototype(directory: string): Promise<{ seek: (this: unknown, key: Uint8Array) => void }> {
  const db = new Level(directory)
  await db.open()
  const iterator = db.iterator()
  await db.close()
  return Object.getPrototypeOf(iterator)
}

describe('reads of a LevelDB beside its compactions', () => {
  const path = temporaryDirectory()
  let kv: Kv
  const open = async (writeBufferBytes = 2 ** 23): Promise<void> => {
    kv = await createLevelFactory(path(), { writeBufferBytes }).open('one')
  }
  afterEach(() => kv.close())

  it('split no key while a snapshot is open', async () => {
    await open()
    await writeOldVersion(kv, true)
    const view = kv.snapshot()
    await writeNewVersion(kv, 'put')
    expect(await splitKeysOf(path('one'))).to.equal(0)
    expect([kv.getSync(splitKey), await view.get(splitKey)].map(textOf)).to.deep.equal(['new', 'old'])
  })

  for (const of of ['the store', 'a snapshot']) {
    it(`split no key while a scan of ${of} is open`, async () => {
      await open()
      await writeOldVersion(kv, true)
      const entries = (of === 'the store' ? kv : kv.snapshot()).iterate({ atOnce: 1 })[Symbol.asyncIterator]()
      await entries.next()
      await writeNewVersion(kv, 'del')
      expect(await splitKeysOf(path('one'))).to.equal(0)
      expect(kv.getSync(splitKey)).to.equal(undefined)
      expect(textOf(((await entries.next()).value as KvEntry).value)).to.equal('old')
    })
  }

  it('keep no old version when the write buffer fills by itself', async () => {
    await open(64 * 1024)
    const random = new Prng(1)
    const value = new Uint8Array(100_000).map(() => random.below(256))
    kv.snapshot()
    // All versions together would fill several tables.
    for (let version = 0; version < 60; version++) await kv.batch([{ type: 'put', key: newValue, value }], unsynced)
    await kv.flush()
    expect(await splitKeysOf(path('one'))).to.equal(0)
  })

  it('answer like a sorted map, from views of every age that are read in turns', async () => {
    await open(64 * 1024)
    const random = new Prng(Number(process.env['HOLDFAST_SEED'] ?? 1))
    const anyKey = (): Uint8Array => Uint8Array.from({ length: 1 + random.below(3) }, () => 51 * random.below(6))
    const model = new Map<string, KvEntry>()
    const views: { view: KvSnapshot; entries: KvEntry[] }[] = []
    const compare = async ({ view, entries }: (typeof views)[number]): Promise<void> => {
      const range: KvRange = {
        ...(random.below(4) > 0 && { gte: anyKey() }),
        ...(random.below(4) > 0 && { lt: anyKey() }),
        ...(random.below(2) > 0 && { limit: random.below(20) }),
        reverse: random.below(2) > 0,
        atOnce: 1 + random.below(40),
      }
      const key = anyKey()
      const inside = entries.filter(
        (one) => compareBytes(one.key, range.gte ?? one.key) >= 0 && (!range.lt || compareBytes(one.key, range.lt) < 0),
      )
      const wanted = (range.reverse === true ? inside.reverse() : inside).slice(0, range.limit)
      const [found, value] = await Promise.all([all(view.iterate(range)), view.get(key)])
      expect(found).to.deep.equal(wanted.map((one) => `${toHex(one.key)} ${toHex(one.value)}`))
      expect(textOf(value)).to.equal(textOf(entries.find((one) => compareBytes(one.key, key) === 0)?.value))
    }
    for (let round = 0; round < 30; round++) {
      views.push({ view: kv.snapshot(), entries: [...model.values()].sort((a, b) => compareBytes(a.key, b.key)) })
      const reads = [0, 0, round, round, random.below(round + 1)].map((at) =>
        compare(views[at] as (typeof views)[number]),
      )
      const operations = Array.from({ length: 40 }, (): KvOperation => {
        const value = utf8(String(round).repeat(100))
        return random.below(3) === 0 ? { type: 'del', key: anyKey() } : { type: 'put', key: anyKey(), value }
      })
      await Promise.all([kv.batch(operations, unsynced), random.below(6) === 0 && kv.flush(), ...reads])
      for (const one of operations)
        void (one.type === 'put' ? model.set(toHex(one.key), one) : model.delete(toHex(one.key)))
    }
  })

  it('never seek past the last key of an old snapshot, which would step back over every later write', async () => {
    await open()
    await kv.batch([put('a', '1'), put('b', '2'), put('c', '3')], unsynced)
    const view = kv.snapshot()
    await kv.batch([put('d', '4')], unsynced)
    await kv.flush()
    const targets: (string | undefined)[] = []
    const prototype = await iteratorPrototype(path('other'))
    const { seek } = prototype
    prototype.seek = function (key) {
      targets.push(fromUtf8(key))
      seek.call(this, key)
    }
    try {
      expect([await view.get(utf8('a')), await view.get(utf8('b'))].map(textOf)).to.deep.equal(['1', '2'])
    } finally {
      Reflect.deleteProperty(prototype, 'seek')
    }
    expect(targets).to.deep.equal(['a', 'c', 'b', 'c'])
  })

  it('fail from an old snapshot whose files were freed, and go on from a new one', async () => {
    await open()
    await writeOldVersion(kv, false)
    const old = kv.snapshot()
    const entries = old.iterate({ atOnce: 1 })[Symbol.asyncIterator]()
    await entries.next()
    await writeNewVersion(kv, 'put')
    const tables = async (): Promise<number> =>
      (await readdir(path('one'))).filter((name) => name.endsWith('.ldb')).length
    const [young, before] = [kv.snapshot(), await tables()]
    kv.endOldSnapshots?.()
    expect([await codeOf(old.get(splitKey)), await codeOf(entries.next())]).to.deep.equal(['NO_SPACE', 'NO_SPACE'])
    expect(textOf(await young.get(splitKey))).to.equal('new')
    await kv.flush()
    expect(await tables()).to.be.below(before)
  })

  it('fail from a snapshot of a closed store', async () => {
    await open()
    const view = kv.snapshot()
    await kv.close()
    expect([await codeOf(view.get(newValue)), await codeOf(all(view.iterate({})))]).to.deep.equal(['IO', 'IO'])
    await view.close()
  })

  describe('with a table that cannot be opened', () => {
    beforeEach(async () => {
      await open()
      for (const value of ['old', 'new']) {
        await kv.batch([put('a', value), put('b', value), put('c', value)], unsynced)
        await kv.flush()
      }
      await kv.close()
      await open()
      const tables = (await readdir(path('one'))).filter((name) => name.endsWith('.ldb')).sort()
      await rm(path('one', tables.at(-1) as string))
    })

    const oldSnapshot = async (): Promise<KvSnapshot> => {
      const view = kv.snapshot()
      await kv.flush()
      return view
    }
    const first = async (entries: AsyncIterable<KvEntry>): Promise<unknown> => {
      for await (const { value } of entries) return value
      return undefined
    }
    const reads: Record<string, () => Promise<unknown>> = {
      'a scan with a limit': () => kv.iterate({ limit: 1 })[Symbol.asyncIterator]().next(),
      'a scan that its reader leaves': () => first(kv.iterate({ atOnce: 1 })),
      'a point read of an old snapshot': async () => (await oldSnapshot()).get(utf8('a')),
      'a reverse scan of an old snapshot': async () => all((await oldSnapshot()).iterate({ reverse: true, limit: 1 })),
    }
    for (const [name, read] of Object.entries(reads)) {
      it(`fail ${name} instead of returning the old record`, async () => {
        expect(await codeOf(read())).to.equal('IO')
      })
    }
  })
})
