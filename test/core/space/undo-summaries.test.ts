/** The pure estimates of undo: what it has forgotten, and which bucket causes too many records. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { noHold } from '../../../src/core/meta/time/schema.ts'
import { forgottenSince, groupOf, lossIn, withGroups } from '../../../src/core/meta/undo/forgotten.ts'
import type { ForgottenGroup, KeptRecord } from '../../../src/core/meta/undo/schema.ts'
import { churnOf, takeFromLargest } from '../../../src/core/space/undo-records.ts'

const hourMs = 3_600_000

function forgotten(key: string, modifiedMs: number, removedMs: number): ForgottenGroup {
  const kept = { removedMs, replacedMs: 0, object: { modifiedMs, size: 10 } } as KeptRecord
  return groupOf(key, kept, noHold, 1e12)
}

describe('the summary of forgotten versions', () => {
  const name = fc.array(fc.constantFrom('a', 'b', '/'), { maxLength: 11 }).map((letters) => letters.join(''))

  it('has bounds that hold for every time and prefix', async () => {
    const version = fc.record({ key: name, lifeMs: fc.nat(300), pauseMs: fc.nat(10) })
    const selection = fc.record({ prefix: name, atMs: fc.nat(800), exact: fc.boolean() })
    await fc.assert(
      fc.property(fc.array(version, { maxLength: 80, size: 'max' }), selection, (versions, wanted) => {
        let removedMs = 300
        const all = versions.map(({ key, lifeMs, pauseMs }) => ({
          key,
          toMs: (removedMs += pauseMs),
          fromMs: removedMs - lifeMs,
        }))
        const groups = withGroups(
          [],
          all.map(({ key, fromMs, toMs }) => forgotten(key, fromMs, toMs)),
        )
        const { prefix, atMs, exact } = wanted
        const lost = all.filter(
          ({ key, fromMs, toMs }) => fromMs <= atMs && atMs < toMs && (exact ? key === prefix : key.startsWith(prefix)),
        )
        const loss = lossIn(groups, wanted)
        expect(exact ? Math.min(1, lost.length) : lost.length).to.be.within(loss?.atLeast ?? 0, loss?.atMost ?? 0)
        for (const { fromMs, toMs } of lost) {
          expect(fromMs).to.be.within(loss!.firstWrittenMs, loss!.lastWrittenMs)
          expect(toMs).to.be.at.least(loss!.firstReplacedMs)
        }
      }),
      { numRuns: 500 },
    )
  })

  it('stays small, and counts a burst exactly after a year of other deletes', () => {
    const endMs = 8760 * hourMs
    const year = Array.from({ length: 8760 }, (_, hour) => forgotten(`logs/${hour}`, 0, hour * hourMs))
    const burst = Array.from({ length: 5000 }, (_, at) => forgotten(`photos/${at}`, 0, endMs + at))
    const groups = withGroups([], [...year, ...burst])
    expect(groups.length).to.be.at.most(24)
    expect(lossIn(groups, { atMs: endMs - 1, prefix: '', exact: false })).to.include({ atLeast: 5000, atMost: 5000 })
    expect(lossIn(groups, { atMs: endMs - 1, prefix: 'logs/', exact: false })).to.equal(undefined)
    expect(forgottenSince(groups, endMs - 24 * hourMs).bytes).to.be.closeTo(50_240, 30)
  })
})

describe('the cause of too many kept records', () => {
  it('is not a delete of any size', () => {
    const lives = (fromOf: (at: number) => number) =>
      Array.from({ length: 64 }, (_, at) => ({ fromMs: fromOf(at), toMs: 100 + at, weight: 1 }))
    expect([
      churnOf(
        6400,
        lives((at) => at),
      ),
      churnOf(
        6400,
        lives((at) => 99 + at),
      ),
    ]).to.eql([0, 6200])
  })

  it('yields from the largest down, and not below the floor', () => {
    expect([5, 51, 1000].map((wanted) => takeFromLargest([100, 60, 5], wanted, 10))).to.eql([
      [5, 0, 0],
      [46, 5, 0],
      [90, 50, 0],
    ])
  })
})
