/** Points, packs and their keys, with the files in memory. */

import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { choosePoint } from '../../../src/archive/store/choose-point.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Archive } from '../../../src/archive/types.ts'
import { isDataFile } from '../../../src/core/archive/names.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'
import { failureOf } from '../../support/outcomes.ts'
import { collected } from '../../support/peers/client.ts'
import { addPoint, chunkOf, damage, env, masterKey, outcomes, pairsOf, writing } from './kit.ts'

describe("an archive's points and packs", () => {
  const chunks = [chunkOf(1, 'secret-content'), chunkOf(2, 70_000), chunkOf(3, 200_000), chunkOf(4, 5)]
  const allOk = chunks.map(() => 'ok')
  let files: MemoryArchiveFiles
  let damaged: string[]
  const open = (masterKeys = [masterKey]): Archive =>
    openArchive(env, { files, masterKeys, onDamage: (name) => damaged.push(name) })
  const names = (prefix = ''): string[] => [...files.stored.keys()].filter((name) => name.startsWith(prefix))

  beforeEach(() => {
    let nowMs = 0
    files = new MemoryArchiveFiles(() => nowMs++)
    damaged = []
  })

  it('archive rule 1: equal content gets new random names, and a point names all its files', async () => {
    const points = [await addPoint(open(), 1, chunks), await addPoint(open(), 2, chunks)]
    expect(names('packs/')).to.have.length(2)
    expect(names().filter((name) => !isDataFile(name))).to.deep.equal(names('points/'))
    expect([...new Set((await collected(open().filesOf(points))).flat())]).to.have.members(names())
  })

  it('archive rule 1: a chunk is known by its id, length and root', async () => {
    const chunk = chunkOf(1, 'first')
    const points = [await addPoint(open(), 1, [chunk])]
    const others = [{ ...chunk, id: 2 }, { ...chunk, length: 4 }, chunkOf(1, 'other')]
    expect(await outcomes(open(), points, [chunk, ...others])).to.deep.equal([
      'ok',
      'NOT_FOUND',
      'NOT_FOUND',
      'NOT_FOUND',
    ])
    const wrong = await addPoint(open(), 2, [{ ...chunk, bytes: Buffer.from('other') }])
    expect(await outcomes(open(), [wrong], [chunk])).to.deep.equal(['CORRUPT'])
  })

  it('archive rule 2: files show no plain text, and open only under their own names', async () => {
    const points = [await addPoint(open(), 1, chunks)]
    await addPoint(open(), 2, chunks)
    for (const { bytes } of files.stored.values()) expect(Buffer.from(bytes).includes('secret')).to.equal(false)
    const [first = '', second = ''] = names('packs/')
    await files.remove(first)
    await files.put(first, [await files.get(second)], 0)
    expect(await outcomes(open(), points, chunks)).to.deep.equal(chunks.map(() => 'CORRUPT'))
    await files.put('points/p3.point', [await files.get('points/p1.point')], 0)
    expect((await open().points()).unreadable.map(({ id }) => id)).to.deep.equal(['p3'])
  })

  it('archive rule 2: a master key opens its own and all earlier points, and no later one', async () => {
    const keys = [masterKey, randomBytes(32), randomBytes(32)]
    // The last point comes from a member that lags behind the rotation.
    for (const [at, key] of [...keys, masterKey].entries()) {
      const archive = open(keys)
      await archive.points()
      await addPoint(archive, at + 1, chunks, writing(key))
    }
    for (const [at, key] of keys.entries()) {
      const archive = open([key])
      const { points } = await archive.points()
      expect(points.map(({ id }) => id)).to.deep.equal([...['p1', 'p2', 'p3'].slice(0, at + 1), 'p4'])
      expect(archive.masterKeys()).to.have.length(at + 1)
      for (const point of points) expect(await outcomes(archive, [point], chunks)).to.deep.equal(allOk)
    }
  })

  it('chooses by id or time, skips drafts and junk, and names a missing key', async () => {
    await addPoint(open(), 1, chunks)
    const second = await addPoint(open(), 2, chunks)
    await open()
      .writer(writing())
      .point({ ...second, id: 'draft', sequence: 3, state: 'draft' })
    for (const name of ['points/junk.point', 'points/notes.txt']) await files.put(name, [randomBytes(99)], 0)
    const list = await open().points()
    expect([undefined, 'p1', 1999, '1970-01-01T00:00:02Z'].map((one) => choosePoint(list, one).id)).to.deep.equal([
      'p2',
      'p1',
      'p1',
      'p2',
    ])
    const inSecond = list.points.map((one) => ({ ...one, image: { ...one.image, timeMs: one.image.timeMs + 500 } }))
    expect(choosePoint({ ...list, points: inSecond }, '1970-01-01T01:00:02+01:00').id).to.equal('p2')
    expect(() => choosePoint(list, '1970-01-01 00:00:02')).to.throw('with its zone')
    expect(() => choosePoint(list, 'draft')).to.throw('has no point')
    expect(() => choosePoint(list, 'junk')).to.throw('is damaged')
    const newer = randomBytes(32)
    const foreign = await open([newer]).points()
    expect(() => choosePoint(foreign)).to.throw(writing().keyCheck)
    await addPoint(open([newer]), 4, chunks, writing(newer))
    const later = await open().points()
    const justBefore = {
      ...later,
      unreadable: later.unreadable.flatMap((one) => (one.keyCheck ? { ...one, storedMs: 9e12 } : [])),
    }
    expect(choosePoint(justBefore, 8e12).id).to.equal('p2')
    expect(() => choosePoint(justBefore, 8e12, true)).to.throw('wrong master key')
    expect(() => choosePoint(later)).to.throw(/wrong master key: point p4 .* --point p2/)
  })

  it('loses nothing with any one table or point file', async () => {
    const written = await addPoint(open(), 1, chunks)
    const tableFiles = await open().tableFiles(written)
    for (const name of [...names('tables/'), ...names('points/')]) {
      damage(files, name, 10)
      const archive = open()
      const point = choosePoint(await archive.points())
      expect(point).to.deep.include(written)
      expect(await pairsOf(archive.table(point.records))).to.deep.equal([['secret-name', 'secret-value']])
      expect(await outcomes(archive, [point], chunks)).to.deep.equal(allOk)
      for (const file of tableFiles) expect(await archive.verify(file)).to.equal(!name.startsWith(file.name))
      damage(files, name, 10)
    }
  })

  it("loses only the chunks of a pack's damaged block, and finds them in another point", async () => {
    const points = [await addPoint(open(), 1, chunks), await addPoint(open(), 2, chunks)]
    const pack = names('packs/')[0] as string
    damage(files, pack, 150_000)
    expect(await outcomes(open(), points.slice(0, 1), chunks)).to.deep.equal(['ok', 'ok', 'CORRUPT', 'ok'])
    expect(damaged).to.deep.equal([pack])
    expect(await outcomes(open(), points, chunks)).to.deep.equal(allOk)
    await files.remove(pack)
    expect(await outcomes(open(), points.slice(0, 1), chunks)).to.deep.equal(chunks.map(() => 'NOT_FOUND'))
  })

  it('reads neighbours with one request, and does not take an outage for damage', async () => {
    const points = [await addPoint(open(), 1, chunks)]
    const archive = open()
    files.before = () => Promise.reject(new StoreError('UNAVAILABLE', 'away'))
    expect((await failureOf(outcomes(archive, points, chunks))).code).to.equal('UNAVAILABLE')
    const asked: string[] = []
    files.before = (_, name) => void asked.push(name)
    expect(await outcomes(archive, points, chunks.toReversed())).to.deep.equal(allOk)
    expect(asked.filter((name) => name.startsWith('packs/'))).to.have.length(1)
    expect(damaged).to.deep.equal([])
  })

  it('reads the stored fixture of format 1', async () => {
    const path = new URL('../../../../test/fixtures/archive-1.json', import.meta.url)
    const fixture = JSON.parse(readFileSync(path, 'utf8')) as { point: object; files: Record<string, string> }
    for (const [name, text] of Object.entries(fixture.files)) await files.put(name, [Buffer.from(text, 'base64')], 0)
    const archive = open([new Uint8Array(32).fill(2)])
    const point = choosePoint(await archive.points(), 'p1')
    expect(point).to.deep.include(fixture.point)
    expect(await pairsOf(archive.table(point.records))).to.deep.equal([['secret-name', 'secret-value']])
    expect(await outcomes(archive, [point], [chunkOf(1, 'abc'), chunkOf(300, 'defg')])).to.deep.equal(['ok', 'ok'])
    expect((await collected(archive.filesOf([point]))).flat()).to.include.members(names('packs/'))
  })
})
