/**
 * The check of LevelDB files: intact stores pass however they were closed, and every relevant changed byte is detected.
 */

import { expect } from 'chai'
import { cp, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { utf8 } from '../../../src/base/bytes.ts'
import { createLevelFactory } from '../../../src/drivers/leveldb/kv.ts'
import { checkLevel, checkTableFile } from '../../../src/drivers/leveldb/check.ts'
import { seeded } from '../../support/disk/world.ts'

const all = Number.POSITIVE_INFINITY

describe('the check of a closed LevelDB', () => {
  let base = ''
  const store = (): string => join(base, 'store')

  before(async () => {
    base = await mkdtemp(join(tmpdir(), 'holdfast-level-check-'))
    const factory = createLevelFactory(base)
    const random = seeded(3)
    for (let life = 0; life < 3; life++) {
      const kv = await factory.open('store')
      const value = (): Uint8Array => Uint8Array.from({ length: 3000 }, (_, i) => (i % 3 === 0 ? random() * 256 : 7))
      const operations = Array.from({ length: 40 }, (_, i) => ({
        type: 'put' as const,
        key: utf8(`key ${life} ${i}`),
        value: value(),
      }))
      await kv.batch(operations, { sync: true })
      await kv.flush()
      await kv.batch([{ type: 'del', key: utf8(`key ${life} 3`) }], { sync: true })
      // As a kill leaves it: nothing was closed.
      if (life === 1) await cp(store(), join(base, 'killed'), { recursive: true })
      await kv.close()
    }
  })

  after(async () => {
    await rm(base, { recursive: true, force: true })
  })

  it('passes intact stores, new directories and missing ones', async () => {
    const whole = await checkLevel(store(), all)
    expect(whole.damage).to.equal(undefined)
    expect(whole.tables).to.be.greaterThan(1)
    expect([whole.unchecked, whole.bytes > 100_000]).to.deep.equal([0, true])
    expect((await checkLevel(join(base, 'killed'), all)).damage).to.equal(undefined)
    expect((await checkLevel(join(base, 'nothing'), all)).damage).to.equal(undefined)
    expect((await checkLevel(store(), 0)).unchecked).to.equal(whole.bytes)
  })

  it('reports a store with an unreadable file as damaged', async () => {
    const directory = join(base, 'unreadable')
    await cp(store(), directory, { recursive: true })
    const manifest = (await readdir(directory)).find((name) => name.startsWith('MANIFEST')) as string
    await rm(join(directory, manifest))
    // Reading its first byte gives EIO, like a bad sector.
    await symlink('/proc/self/mem', join(directory, manifest))
    expect((await checkLevel(directory, all)).damage).to.match(/a file cannot be read: .*EIO/)
  })

  it('does not mistake a lack of memory for damage', async () => {
    const table = (await readdir(store())).find((name) => name.endsWith('.ldb')) as string
    const { alloc } = Buffer
    Buffer.alloc = () => {
      throw new RangeError('Array buffer allocation failed')
    }
    try {
      const outcome = await checkTableFile(join(store(), table), table, 0).catch(String)
      expect(outcome).to.equal('RangeError: Array buffer allocation failed')
    } finally {
      Buffer.alloc = alloc
    }
  })

  it('ignores a partial table left by a kill during compaction', async () => {
    const directory = join(base, 'merging')
    await cp(store(), directory, { recursive: true })
    const table = (await readdir(directory)).find((name) => name.endsWith('.ldb')) as string
    const half = (await readFile(join(directory, table))).subarray(0, 5000)
    await writeFile(join(directory, '000999.ldb'), half)
    expect((await checkLevel(directory, all)).damage).to.equal(undefined)
    await writeFile(join(directory, table), half)
    expect((await checkLevel(directory, all)).damage).to.be.a('string')
  })

  it('detects a flipped byte anywhere in tables, MANIFEST and CURRENT', async () => {
    const random = seeded(11)
    for (const name of await readdir(store())) {
      if (!/^(CURRENT|MANIFEST.*|.*\.ldb)$/.test(name)) continue
      const path = join(store(), name)
      const bytes = await readFile(path)
      // The padding between the handles and the magic number of a table footer is never read.
      const end = name.endsWith('.ldb') ? bytes.length - 48 : bytes.length
      for (let i = 0; i < 60; i++) {
        const at = name.endsWith('.ldb') ? Math.floor(random() * end) : i % end
        const bad = Buffer.from(bytes)
        bad[at] = (bad[at] as number) ^ (1 << Math.floor(random() * 8))
        await writeFile(path, bad)
        expect((await checkLevel(store(), all)).damage, `${name} byte ${at}`).to.be.a('string')
      }
      await writeFile(path, bytes)
    }
  })

  it('detects a missing CURRENT, which LevelDB would treat as a new store', async () => {
    const path = join(store(), 'CURRENT')
    const bytes = await readFile(path)
    await rm(path)
    expect((await checkLevel(store(), all)).damage).to.equal('CURRENT is missing')
    await writeFile(path, bytes)
  })
})
