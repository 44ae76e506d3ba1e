/**
 * Flips every byte of a small store, one at a time, after a clean shutdown and after a crash.
 *
 * Each flip is followed by full runs of the engine: on real files for LevelDB, and in memory for the extent log (the
 * same engine, a hundred times faster). For two kinds of bytes the test proves that every flip is detected, and runs
 * the engine on a sample only: index tables (by the check before an open) and large payloads (by their block
 * checksums).
 */

import { expect } from 'chai'
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { blockSumsOf, firstBadBlock, type Sum } from '../../../src/core/chunk/sums.ts'
import { checkLevel } from '../../../src/drivers/leveldb/check.ts'
import { limits } from '../../../src/model/limits.ts'
import { content, testHasher } from '../../support/disk/world.ts'
import { realDeps } from '../../support/disk/real-engine.ts'
import {
  flip,
  flipAndRun,
  kept,
  makeStore,
  type Outcome,
  outcomeOf,
  flipAll,
  corruptionDirectory,
  type Spot,
  spotsOf,
} from '../../support/metadata/corruption.ts'
import { flipInMemory, imageOf } from '../../support/metadata/corrupt-image.ts'

const payloadStride = 97
const tableStride = 61
const isTable = /^index\/(\d+\.(ldb|sst)|MANIFEST-\d+|CURRENT)$/
const isForPeople = /^index\/(LOG|LOG\.old|LOCK)$/

for (const stop of ['clean', 'crash'] as const) {
  describe(`corruption: every byte of a small store, one at a time (${stop})`, function () {
    this.timeout(1_800_000)
    let base = ''
    let store = ''
    let spots: readonly Spot[] = []

    before(async () => {
      base = await mkdtemp(join(corruptionDirectory, 'holdfast-rot-'))
      store = join(base, 'store')
      await makeStore(store, stop)
      spots = await spotsOf(store)
    })

    after(async () => {
      await rm(base, { recursive: true, force: true })
    })

    async function live(chosen: readonly Spot[], flipOne: (spot: Spot) => Promise<Outcome>): Promise<void> {
      const { counts, broken } = await flipAll(chosen, flipOne)
      console.log(`      ${[...counts].map(([end, count]) => `${end}: ${count}`).join(', ')}`)
      expect(broken, broken.slice(0, 20).join('\n')).to.deep.equal([])
    }

    const onFiles = (spot: Spot): Promise<Outcome> => flipAndRun(store, join(base, 'work'), spot)

    it('the identity, and the log of the index', async () => {
      const chosen = spots.filter(
        ({ file }) => file.startsWith('index') && !isTable.test(file) && !isForPeople.test(file),
      )
      await live([...spots.filter(({ kind }) => kind === 'identity'), ...chosen], onFiles)
    })

    it('tables, MANIFEST and CURRENT of the index: the check before an open detects each flip', async () => {
      const copy = join(base, 'index')
      await cp(join(store, 'index'), copy, { recursive: true })
      const chosen: Spot[] = []
      for (const [i, spot] of spots.filter(({ file }) => isTable.test(file)).entries()) {
        const path = join(copy, spot.file.slice('index/'.length))
        await flip(path, spot.offset, spot.mask)
        const { damage } = await checkLevel(copy, Number.POSITIVE_INFINITY)
        await flip(path, spot.offset, spot.mask)
        if (damage === undefined || i % tableStride === 0) chosen.push(spot)
      }
      await live(chosen, onFiles)
    })

    it('the diagnostic files of LevelDB: their content does not matter', async () => {
      const work = join(base, 'work')
      await rm(work, { recursive: true, force: true })
      await cp(store, work, { recursive: true })
      for (const name of await readdir(join(work, 'index'))) {
        if (!isForPeople.test(`index/${name}`)) continue
        const path = join(work, 'index', name)
        await writeFile(
          path,
          (await readFile(path)).map((byte) => byte ^ 0xff),
        )
      }
      expect(await outcomeOf(() => realDeps(work))).to.equal('untouched')
    })

    it('headers, records, small chunks and unused space of the log', async () => {
      const image = await imageOf(store, join(base, 'copy'))
      await live(
        spots.filter(({ kind }) => kind === 'header' || kind === 'blank'),
        (spot) => flipInMemory(image, spot),
      )
    })

    it('large payloads: each byte is under the checksum of its block', async () => {
      const sum: Sum = (bytes, out, at) => testHasher.sumInto(bytes, out, at)
      for (const [id, size] of kept) {
        if (size <= limits.inlineBytesMax) continue
        const bytes = content(id, size).slice()
        const sums = blockSumsOf(sum, bytes)
        for (let at = 0; at < size; at++) {
          bytes[at] = (bytes[at] as number) ^ 0x10
          if (firstBadBlock(sum, bytes, 0, sums) !== Math.floor(at / limits.blockBytes))
            throw new Error(`chunk ${id}: byte ${at}`)
          bytes[at] = (bytes[at] as number) ^ 0x10
        }
      }
      const image = await imageOf(store, join(base, 'copy'))
      await live(
        spots.filter(({ kind, offset }) => kind === 'payload' && offset % payloadStride === 0),
        (spot) => flipInMemory(image, spot),
      )
    })
  })
}
