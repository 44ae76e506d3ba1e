/** Reading the tables of a LevelDB without opening it (docs/RULES.md, export rule 1). */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { fromUtf8, utf8 } from '../../src/base/bytes.ts'
import { createLevelFactory } from '../../src/drivers/leveldb/kv.ts'
import { readTableFiles } from '../../src/drivers/leveldb/tables/table-files.ts'
import type { Kv, KvWrite } from '../../src/ports/kv.ts'
import { content } from '../support/content.ts'
import { stateOf } from '../support/export.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const keys = Array.from({ length: 50 }, (_, at) => `key-${at + 10}`)

describe('export: the tables of an index', () => {
  const path = temporaryDirectory()
  let kv: Kv

  async function put(some: readonly string[]): Promise<void> {
    await kv.batch(
      some.map((key) => ({ type: 'put', key: utf8(key), value: content(key.length, 5000) })),
      { sync: false },
    )
    await kv.flush()
  }

  /** The last write of each key. `afterTable` runs between two tables. */
  async function latest(afterTable?: () => Promise<void>): Promise<Map<string, KvWrite>> {
    const all: KvWrite[] = []
    for await (const writes of readTableFiles(path('index')).writes()) {
      all.push(...writes)
      await afterTable?.()
    }
    return new Map(all.sort((a, b) => a.sequence - b.sequence).map((write) => [fromUtf8(write.key)!, write]))
  }

  beforeEach(async () => {
    kv = await createLevelFactory(path()).open('index')
    await put(keys)
  })
  afterEach(() => kv.close())

  it('gives the puts and deletes of an open store in their order, and changes no file', async () => {
    await kv.batch([{ type: 'del', key: utf8('key-10') }], { sync: false })
    await kv.flush()
    const before = stateOf(path())
    const found = await latest()
    expect([...found].flatMap(([key, { value }]) => (value ? key : []))).to.eql(keys.slice(1))
    const again = await readTableFiles(path('index')).writesAt(found.get('key-20')!)
    expect(again.map(({ key }) => fromUtf8(key))).to.eql(['key-20'])
    expect(stateOf(path())).to.eql(before)
  })

  it('follows a compaction that removes a table before it is read', async () => {
    await put(['key-10', 'key-30-later'])
    const found = await latest(() => kv.tables!.compact({ gte: utf8('a'), lt: utf8('z') }))
    expect([...found.keys()]).to.have.members([...keys, 'key-30-later'])
  })

  it('loses only a damaged block, and passes over an unfinished table', async () => {
    await kv.close()
    const table = path('index', readdirSync(path('index')).find((name) => name.endsWith('.ldb'))!)
    const bytes = readFileSync(table)
    bytes[20_000]! ^= 1
    writeFileSync(table, bytes)
    for (const length of [0, 30, 9000])
      writeFileSync(path('index', `0009${String(length).padStart(4, '1')}.ldb`), bytes.subarray(0, length))
    expect((await latest()).size).to.equal(keys.length - 1)
  })
})
