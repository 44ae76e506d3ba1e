/** Stores that release 0.5.0 wrote with split and inverted keys. */

import { expect } from 'chai'
import { readdir } from 'node:fs/promises'
import { Level } from 'level'
import { fromUtf8, utf8 } from '../../../../src/base/bytes.ts'
import type { Database } from '../../../../src/drivers/leveldb/database.ts'
import { createLevelFactory } from '../../../../src/drivers/leveldb/kv.ts'
import { plainStore } from '../../../../src/drivers/leveldb/plain-store.ts'
import { splitKeysOf } from '../../../../src/drivers/leveldb/tables/split-keys.ts'
import { StaleKeys } from '../../../../src/drivers/leveldb/tables/stale-keys.ts'
import { createThreadedLevelFactory } from '../../../../src/drivers/leveldb/thread/factory.ts'
import type { Kv, KvFactory, KvOperation } from '../../../../src/ports/kv.ts'
import { splitKey, writeNewVersion, writeOldVersion } from '../../../support/disk/split-store.ts'
import { release050 } from '../../../support/released.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const textOf = (value: Uint8Array | undefined): string | undefined => value && fromUtf8(value)
const wanted = { put: 'new', del: undefined }

async function using<T>(factory: KvFactory, work: (kv: Kv) => Promise<T>): Promise<T> {
  const kv = await factory.open('one')
  try {
    return await work(kv)
  } finally {
    await kv.close()
  }
}

const read = async (kv: Kv): Promise<string | undefined> => textOf(await kv.get(splitKey))

describe('a LevelDB with stale keys', () => {
  const path = temporaryDirectory()
  let createReleased: typeof createLevelFactory
  before(async () => {
    const driver = await (await release050()).load<{ createLevelFactory: typeof createLevelFactory }>(
      'drivers/leveldb/kv',
    )
    createReleased = driver.createLevelFactory
  })

  const damage = (type: KvOperation['type'], isInverted: boolean): Promise<void> =>
    using(createReleased(path()), async (kv) => {
      await writeOldVersion(kv, isInverted)
      kv.snapshot()
      await writeNewVersion(kv, type)
    })

  /** Merges the table that has the newer version, and not the other one. */
  const compactNewer = (): Promise<void> =>
    using(createReleased(path()), async (kv) => {
      await kv.batch([{ type: 'put', key: utf8('b'), value: utf8('b') }], { sync: false })
      await kv.tables?.compact({ gte: utf8('a'), lt: utf8('c') })
    })

  const factories: Record<string, () => KvFactory> = {
    metadata: () => createLevelFactory(path(), { isVerified: () => true }),
    index: () => createThreadedLevelFactory(path(), path()),
  }
  for (const [kind, factory] of Object.entries(factories)) {
    for (const type of ['put', 'del'] as const) {
      it(`is cured of an inverted ${type} when it opens as the ${kind}`, async () => {
        await damage(type, true)
        expect(await using(createReleased(path()), read)).to.equal('old')
        expect(await using(factory(), read)).to.equal(wanted[type])
        expect(await using(createReleased(path()), read)).to.equal(wanted[type])
      })
    }
  }

  it('loses a split delete in a later compaction, unless it was opened by this release', async () => {
    await damage('del', false)
    expect(await splitKeysOf(path('one'))).to.equal(1)
    await compactNewer()
    expect(await using(createReleased(path()), read)).to.equal('old')
    await createLevelFactory(path()).destroy('one')
    await damage('del', false)
    await using(createLevelFactory(path()), read)
    await compactNewer()
    expect(await using(createReleased(path()), read)).to.equal(undefined)
  })

  it('is searched once, and again after a rollback', async () => {
    const isInherited = (): Promise<unknown> => using(createLevelFactory(path()), async (kv) => kv.isInherited)
    expect(await isInherited()).to.equal(false)
    await damage('put', true)
    expect([await isInherited(), await isInherited()]).to.deep.equal([true, false])
  })

  describe('that is open', () => {
    let db: Database
    let kv: Kv
    const open = async (stale: StaleKeys): Promise<void> => {
      db = new Level(path('one'), { keyEncoding: 'view', valueEncoding: 'view' })
      await db.open()
      kv = await stale.rewriteIn(plainStore(db, 'one', 4 * 2 ** 20))
    }
    afterEach(() => kv.close())

    it('is searched beside its work if the opening had no time for that', async () => {
      await damage('del', true)
      await open(await StaleKeys.survey(path('one'), 0))
      while (!(await readdir(path('one'))).some((name) => name.startsWith('CHECKED-')));
      expect(await read(kv)).to.equal(undefined)
    })

    it('is cured of a key that is split in spite of the guard', async () => {
      await open(await StaleKeys.survey(path('one')))
      await writeOldVersion(kv, true)
      db.snapshot()
      await writeNewVersion(kv, 'put')
      expect(await read(kv)).to.equal('old')
      await kv.batch([{ type: 'put', key: utf8('c'), value: new Uint8Array(2 ** 20) }], { sync: false })
      await kv.close()
      expect(await using(createReleased(path()), read)).to.equal('new')
    })
  })
})
