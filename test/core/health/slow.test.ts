/**
 * Slow disk detection by comparison with peers: the windows needed to mark and to clear a disk, and the effect of load.
 */

import { expect } from 'chai'
import * as fc from 'fast-check'
import {
  floorMs,
  slowLimit,
  SlowWatch,
  type SpeedFigures,
  windowsKept,
  windowsSlow,
} from '../../../src/core/health/slow.ts'

function figures(...syncMs: readonly number[]): Map<number, SpeedFigures> {
  return new Map(syncMs.map((ms, i) => [i + 1, { syncMs: ms, readMs: 0 }]))
}

/** Returns the slow disks after each window. */
function run(watch: SlowWatch, windows: readonly ReadonlyMap<number, SpeedFigures>[]): string[] {
  return windows.map((one) => [...watch.window(one).keys()].join())
}

const slowOne = figures(2, 3, 2, 900, 3)
const alike = figures(2, 3, 2, 3, 3)

describe('slow disks', () => {
  it('marks a disk slow after four windows, and clears it after six normal ones', () => {
    const watch = new SlowWatch()
    expect(
      run(
        watch,
        Array.from({ length: windowsSlow }, () => slowOne),
      ),
    ).deep.equal(['', '', '', '4'])
    expect(watch.window(slowOne).get(4)).match(/slower than its peers: p90 of .* is 900 ms, peer median 3 ms/)
    expect(
      run(
        watch,
        Array.from({ length: windowsKept }, () => alike),
      ),
    ).deep.equal(['4', '4', '4', '4', '4', ''])
  })

  it('does not mark a disk slow for a few bad windows', () => {
    const watch = new SlowWatch()
    const now = [slowOne, slowOne, slowOne, alike, alike, alike]
    expect(run(watch, [...now, ...now, ...now]).join('')).equal('')
  })

  it('stays slow while it is between normal and slow', () => {
    const watch = new SlowWatch()
    for (let i = 0; i < windowsSlow; i++) watch.window(slowOne)
    const between = figures(2, 3, 2, floorMs * 0.8, 3)
    expect(
      new Set(
        run(
          watch,
          Array.from({ length: 20 }, () => between),
        ),
      ),
    ).deep.equal(new Set(['4']))
  })

  it('needs latency samples from four disks', () => {
    const watch = new SlowWatch()
    expect(
      run(
        watch,
        Array.from({ length: 10 }, () => figures(2, 2, 900)),
      ).join(''),
    ).equal('')
    expect(
      run(
        watch,
        Array.from({ length: 10 }, () => figures(2, 2, 900, 0)),
      ).join(''),
    ).equal('')
    expect(
      run(
        watch,
        Array.from({ length: 10 }, () => figures(2, 2, 900, 2)),
      ).at(-1),
    ).equal('3')
  })

  it('treats reads like syncs', () => {
    const watch = new SlowWatch()
    const reads = new Map([1, 2, 3, 4].map((disk) => [disk, { syncMs: 1, readMs: disk === 2 ? 800 : 5 }]))
    expect(
      run(
        watch,
        Array.from({ length: windowsSlow }, () => reads),
      ).at(-1),
    ).equal('2')
  })

  it('treats a slowdown of all disks as load, and never marks more than a quarter slow', () => {
    const watch = new SlowWatch()
    const half = figures(1, 1, 1, 1, 1, 900, 900, 900)
    const seen = run(
      watch,
      Array.from({ length: 20 }, () => half),
    )
    expect(seen.every((slow) => slow.split(',').length <= 2)).equal(true)
    expect(
      run(
        new SlowWatch(),
        Array.from({ length: 20 }, () => figures(900, 900, 900, 900)),
      ).join(''),
    ).equal('')
  })

  it('sets a threshold that grows with the spread of the peers, and has a minimum', () => {
    expect(slowLimit([1, 1, 1, 1])).deep.equal({ median: 1, limit: floorMs })
    expect(slowLimit([100, 110, 90, 105]).limit).within(300, 320)
    expect(slowLimit([50, 200, 400, 600]).limit).above(1500)
  })

  it('does not flap on constant latencies, and never marks the median disk slow', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 5000 }), { minLength: 4, maxLength: 12 }), (syncMs) => {
        const watch = new SlowWatch()
        const seen = run(
          watch,
          Array.from({ length: 30 }, () => figures(...syncMs)),
        )
        const settled = seen.slice(windowsSlow)
        expect(new Set(settled).size).equal(1)
        const middle = [...syncMs].sort((a, b) => a - b)[syncMs.length >> 1] ?? 0
        for (const disk of (settled[0] ?? '').split(',').filter((one) => one !== '')) {
          expect(syncMs[Number(disk) - 1]).above(middle)
        }
      }),
      { numRuns: 200 },
    )
  })
})
