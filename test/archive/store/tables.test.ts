/** Differences, lookups, the cache and damaged files of tables. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Archive, TableRef } from '../../../src/archive/types.ts'
import { identityCompressor, MemoryArchiveFiles, MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import { failureOf } from '../../support/outcomes.ts'
import { addPoint, batches, chunkOf, damage, env, masterKey, pairsOf, recordsOf, sorted, writing } from './kit.ts'

const keyAt = (at: number): string => String(at).padStart(6, '0')
const rows = (count: number, bytes = 20): [string, string][] =>
  Array.from({ length: count }, (_, at) => [keyAt(at), randomBytes(bytes / 2).toString('hex')])

describe("an archive's tables", () => {
  let files: MemoryArchiveFiles
  let gets: number
  const open = (cache?: MemoryScratch): Archive =>
    openArchive({ ...env, compressor: identityCompressor }, { files, masterKeys: [masterKey], cache })
  const write = (previous: TableRef, content: [string, string][], archive = open()): Promise<TableRef> =>
    archive.writer(writing()).table(previous, recordsOf(content))
  const storedBytes = (): number => [...files.stored.values()].reduce((sum, file) => sum + file.bytes.length, 0)

  beforeEach(() => {
    files = new MemoryArchiveFiles(() => 0)
    gets = 0
    files.before = (call) => {
      if (call === 'get') gets++
    }
  })

  it('equal a map after any sequence of replacements and extensions', async () => {
    const key = fc.nat(30).map(keyAt)
    const step = fc.record({ put: fc.dictionary(key, fc.string()), remove: fc.option(fc.array(key), { freq: 2 }) })
    const property = fc.property(fc.array(step), key, key, async (steps, gte, lt) => {
      const model = new Map(rows(20))
      const archive = open()
      const writer = archive.writer(writing())
      let ref = await writer.table([], recordsOf(model))
      for (const { put, remove } of steps) {
        for (const [name, value] of Object.entries(put)) model.set(name, value)
        for (const name of remove ?? []) model.delete(name)
        ref = await (remove ? writer.table(ref, recordsOf(model)) : writer.extend(ref, recordsOf(Object.entries(put))))
        const table = archive.table(ref)
        expect(await pairsOf(table)).to.deep.equal(sorted(model))
        const inRange = sorted(model).filter(([name]) => name >= gte && name < lt)
        expect(await pairsOf(table, { gte: Buffer.from(gte), lt: Buffer.from(lt) })).to.deep.equal(inRange)
        const value = await table.get(Buffer.from(gte))
        expect(value && Buffer.from(value).toString()).to.equal(model.get(gte))
      }
    })
    await fc.assert(property, { numRuns: 40 })
  })

  it('send only the differences, and keep few runs', async () => {
    const content = rows(400, 200)
    let ref = await write([], content)
    const baseBytes = storedBytes()
    expect(await write(ref, content)).to.deep.equal(ref)
    for (let at = 0; at < 40; at++) {
      content[at] = [keyAt(at), 'x'.repeat(200)]
      ref = await write(ref, content)
      expect(ref.length).to.be.at.most(7)
    }
    expect(storedBytes() - baseBytes).to.be.below(baseBytes / 2)
  })

  it('find keys and ranges across segments with few requests', async () => {
    const content = rows(1000, 10_000)
    const table = open().table(await write([], content))
    expect(files.stored.size).to.equal(8)
    await table.get(Buffer.from(keyAt(500)))
    // Two indexes, and a block that spans two pages.
    expect(gets).to.equal(4)
    for (const [key, value] of content)
      expect(Buffer.from((await table.get(Buffer.from(key))) ?? []).toString()).to.equal(value)
    expect(await pairsOf(table, { gte: Buffer.from(keyAt(7)), lt: Buffer.from(keyAt(993)) })).to.deep.equal(
      content.slice(7, 993),
    )
  })

  it('refuse records that are not sorted', async () => {
    const entries = ['b', 'a'].map((key) => ({ key: Buffer.from(key), value: Buffer.from('') }))
    expect(await open().writer(writing()).table([], batches(entries)).catch(String)).to.include('keys ascend')
  })

  it('compare from the cache, fetch a damaged cache file again, and work with a full cache', async () => {
    const [cache, content] = [new MemoryScratch(), rows(10)]
    const ref = await write([], content, open(cache))
    await write(ref, content, open(cache))
    expect(gets).to.equal(0)
    for (const bytes of cache.stored.values()) bytes.fill(0, 30)
    for (let pass = 0; pass < 2; pass++) expect(await write(ref, content, open(cache))).to.deep.equal(ref)
    expect(gets).to.equal(2)
    cache.write = () => Promise.reject(new Error('full'))
    expect(await pairsOf(open(cache).table(await write([], content, open(cache))))).to.deep.equal(content)
  })

  it('keep only the newest point in the cache', async () => {
    const cache = new MemoryScratch()
    await cache.write('image-0', [])
    await addPoint(open(cache), 1, [chunkOf(1, 1)])
    const point = await addPoint(open(cache), 2, [chunkOf(1, 1)])
    expect(cache.stored.size).to.equal((await open().tableFiles(point)).length + 1)
  })

  for (const fault of ['missing', 'damaged', 'avoided'] as const) {
    for (const [kind, position] of Object.entries({ segment: 0, index: 2 })) {
      it(`do not inherit a run whose ${kind} is ${fault}`, async () => {
        const [cache, content] = [new MemoryScratch(), rows(10)]
        const ref = await write([], content, open(cache))
        const old = [...files.stored.keys()]
        const name = old[position] as string
        if (fault === 'missing') files.stored.delete(name)
        if (fault === 'damaged') damage(files, name)
        const avoid = (one: string): boolean => fault === 'avoided' && one === `${name}.copy`
        const next = await open(fault === 'damaged' ? undefined : cache)
          .writer({ ...writing(), avoid })
          .table(ref, recordsOf(content))
        for (const one of old) files.stored.delete(one)
        expect(await pairsOf(open().table(next))).to.deep.equal(content)
      })
    }
  }

  it('combine two damaged copies, and start anew once a block is lost in both', async () => {
    const content = rows(100, 1000)
    const ref = await write([], content)
    const name = [...files.stored.keys()][0] as string
    damage(files, name)
    damage(files, `${name}.copy`, 70_000)
    expect(await pairsOf(open().table(ref))).to.deep.equal(content)
    damage(files, `${name}.copy`)
    const archive = open()
    expect((await failureOf(write(ref, content, archive))).message).to.include(name)
    expect(await pairsOf(open().table(await write(ref, content, archive)))).to.deep.equal(content)
  })
})
