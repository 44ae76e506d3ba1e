/** How changes become bursts. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import type { Listed } from '../../../src/sdk/rewind/history.ts'
import { burstsMax, FolderBurstFinder, isInBurst, sizeOf } from '../../../src/sdk/undo/bursts.ts'
import type { KeyChange } from '../../../src/sdk/undo/changes.ts'
import type { Burst } from '../../../src/sdk/undo/restore-types.ts'

const dayMs = 86_400_000
const nowMs = 1000 * dayMs

interface Series {
  readonly kind?: KeyChange['kind']
  readonly agoMs: number
  readonly count: number
  readonly everyMs: number
  readonly key: (at: number) => string
  /** How long each version had existed. Default: a year. */
  readonly ageMs?: number
}

function changesOf(...all: readonly Series[]): KeyChange[] {
  return all
    .flatMap(({ kind = 'delete', agoMs, count, everyMs, key, ageMs = 365 * dayMs }) =>
      Array.from({ length: count }, (_, at): KeyChange => {
        const timeMs = nowMs - agoMs + at * everyMs
        const version = { key: key(at), size: 1, modifiedMs: timeMs - ageMs } as Listed
        return { kind, timeMs, version, successor: undefined }
      }),
    )
    .sort((a, b) => (a.version.key < b.version.key ? -1 : Number(a.version.key > b.version.key)))
}

function burstsOf(changes: readonly KeyChange[]): { bursts: Burst[]; omitted: number } {
  const finder = new FolderBurstFinder(1)
  for (const change of changes) finder.add(change, false, nowMs)
  return finder.finish()
}

function shown(...all: readonly Series[]): string[] {
  return burstsOf(changesOf(...all)).bursts.map((one) => `${one.kind} ${one.deletes}+${one.overwrites} ${one.folder}`)
}

const below = (folder: string) => (at: number) => `${folder}${at}`
const wrongDelete = { agoMs: 600_000, count: 500, everyMs: 2, key: below('data/2026/') }

describe('bursts', () => {
  it('join a delete of many folders, and the overwrites before it', () => {
    const overwrites = { ...wrongDelete, kind: 'overwrite', agoMs: 601_100, key: below('data/2025/') } as const
    expect(shown({ ...wrongDelete, key: (at) => `data/${at % 7}/x/${at}` }, overwrites)).to.eql([
      'change 500+500 data/',
    ])
  })

  it('end at a pause before another folder', () => {
    const later = { ...wrongDelete, agoMs: 596_000, key: below('data/2025/') }
    expect(shown(wrongDelete, later)).to.eql(['change 500+0 data/2025/', 'change 500+0 data/2026/'])
  })

  it('outlast the pauses of a slow program', () => {
    const slow = { kind: 'overwrite', agoMs: 600_000, count: 10, everyMs: 8000, key: below('a/') } as const
    expect(shown(slow, { ...slow, agoMs: 500_000, everyMs: 40_000, key: below('b/') })).to.eql(['change 0+20 '])
  })

  it('end where a delete takes away what they wrote', () => {
    const update = { ...wrongDelete, kind: 'overwrite', agoMs: 601_200 } as const
    expect(shown(update, { ...wrongDelete, ageMs: 1200 })).to.eql([
      'change 500+0 data/2026/',
      'change 0+500 data/2026/',
    ])
  })

  it('leave out the steady work of other programs', () => {
    const steady = { agoMs: 2 * dayMs, count: 17_000, everyMs: 10_000, ageMs: 3000 }
    const others: Series[] = [
      { ...steady, key: (at) => `data/tmp/${at}/part` },
      { ...steady, kind: 'overwrite', key: () => 'data/2026/status.json' },
    ]
    const [burst, ...rest] = shown({ ...wrongDelete, agoMs: dayMs }, ...others)
    expect(burst).to.equal('change 500+0 data/2026/')
    expect(rest).to.have.members(['steady 17000+0 data/tmp/', 'steady 0+17000 data/2026/'])
  })

  it('stand out from steady deletes in the same folder', () => {
    const locks = { agoMs: 3_000_000, count: 2900, everyMs: 1000, ageMs: 100, key: below('data/2026/lock') }
    expect(shown(wrongDelete, locks)).to.eql(['change 500+0 data/2026/', 'steady 2900+0 data/2026/'])
    expect(shown({ ...wrongDelete, ageMs: 100 }, locks)).to.eql(['change 501+0 data/2026/', 'steady 2899+0 data/2026/'])
  })

  it('hide no older file among steady deletes, however few or long ago', () => {
    const jobs = { agoMs: 4 * dayMs, count: 34_000, everyMs: 10_000, ageMs: 100, key: (at: number) => `job${at}/tmp` }
    for (const mistake of [
      { count: 1, ageMs: 5000 },
      { count: 7, agoMs: 3 * dayMs },
    ]) {
      expect(shown({ ...wrongDelete, ...mistake }, jobs)).to.eql([
        `change ${mistake.count}+0 data/2026/`,
        'steady 34000+0 ',
      ])
    }
  })

  it('keep their id while they grow', () => {
    const idOf = (count: number): unknown => burstsOf(changesOf({ ...wrongDelete, count })).bursts[0]?.id
    expect(idOf(5000)).to.equal(idOf(1))
  })

  it('are limited to the latest and the largest', () => {
    const single = { agoMs: 40 * dayMs, count: 3000, everyMs: 1_000_000, key: (at: number) => `${at}/a` }
    const many = { ...single, agoMs: 3_400_000, count: 1000, everyMs: 3000 }
    const { bursts, omitted } = burstsOf(changesOf(single, many, { ...wrongDelete, agoMs: 50 * dayMs }))
    expect([bursts.length, bursts.at(-1)?.deletes]).to.eql([burstsMax, 500])
    expect(omitted).to.be.above(1000)
  })

  it('count each change once, and select exactly what they count', async () => {
    const series = fc.record({
      kind: fc.constantFrom('delete', 'overwrite', 'restore'),
      agoMs: fc.oneof(fc.nat(100_000), fc.nat(8_000_000), fc.integer({ min: 3_550_000, max: 3_650_000 })),
      count: fc.integer({ min: 1, max: 120 }),
      everyMs: fc.constantFrom(0, 3, 700, 1000, 5000, 70_000),
      ageMs: fc.constantFrom(1, 2000, dayMs),
      key: fc
        .tuple(fc.constantFrom('', 'a/', 'a/b/', 'a0/', 'a//', 'd/'.repeat(20)), fc.constantFrom('', '/', '/x'))
        .map(
          ([folder, end]) =>
            (at: number) =>
              `${folder}${at}${end}`,
        ),
    })
    let steady = 0
    const property = fc.property(fc.array(series, { minLength: 1, maxLength: 6 }), (all) => {
      const changes = changesOf(...all)
      const { bursts } = burstsOf(changes)
      expect(bursts.reduce((sum, burst) => sum + sizeOf(burst), 0)).to.equal(changes.length)
      expect(new Set(bursts.map(({ id }) => id)).size).to.equal(bursts.length)
      for (const burst of bursts) {
        if (burst.kind === 'steady') steady++
        else expect(changes.filter((change) => isInBurst(change, burst))).to.have.length(sizeOf(burst))
      }
    })
    await fc.assert(property, { numRuns: 200 })
    expect(steady).to.be.above(10)
  })
})
