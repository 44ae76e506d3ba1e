/** A disk's own load excuses its latency, and nothing else does. */

import { expect } from 'chai'
import { countedMs, DiskHealth, diskHealthTimes } from '../../../src/core/health/disk.ts'
import { DiskWork } from '../../../src/core/health/disk-work.ts'
import { SlowWatch, windowsKept } from '../../../src/core/health/slow.ts'

/** Keeps `depth` reads queued on a disk that needs `eachMs` for one. Its peers are idle SSDs. */
function isSlow(depth: number, bytes: number, eachMs: number): boolean {
  const [work, health, watch] = [new DiskWork(), new DiskHealth(), new SlowWatch()]
  const queue = Array.from({ length: depth }, () => ({ startMs: 0, mark: work.mark(0) }))
  const ssd = { syncMs: 1, readMs: 1 }
  for (let nowMs = eachMs; nowMs < 10_000; nowMs += eachMs) {
    const { startMs = 0, mark = 0 } = queue.shift() ?? {}
    work.done('read', bytes, nowMs - startMs)
    health.done('read', nowMs - startMs, nowMs, work.since(mark))
    queue.push({ startMs: nowMs, mark: work.mark(nowMs) })
  }
  const figures = new Map([health.figures(10_000), ssd, ssd, ssd].entries())
  return Array.from({ length: windowsKept }, () => watch.window(figures)).some((slow) => slow.has(0))
}

describe('the load of a disk', () => {
  it('explains any queue of a healthy spinning disk, but not of a slow one', () => {
    for (const depth of [1, 8, 32]) {
      for (const bytes of [4096, 4 << 20]) {
        const healthyMs = 8 + bytes / 200_000
        expect([isSlow(depth, bytes, healthyMs), isSlow(depth, bytes, 20 * healthyMs)]).to.deep.equal([false, true])
      }
    }
  })

  it('includes cached writes at their sync and the reads of a local gateway, but no cache hits', () => {
    const work = new DiskWork()
    work.done('read', 4e6, 0)
    work.done('write', 40e6, 0)
    expect(work.since(0)).to.equal(0)
    work.done('sync', 0, 210)
    expect(work.since(0)).to.equal(210)
    work.readByOther(4e6, 0)
    expect([work.since(work.mark(0)), work.since(work.mark(1000))]).to.deep.equal([55, 0])
  })

  it('extends the time limits of the index only, and not for ever', () => {
    const { suspectMs, failMs } = diskHealthTimes
    expect(countedMs('lookup', failMs, failMs)).to.be.below(suspectMs)
    expect(countedMs('lookup', 10 * failMs, 10 * failMs)).to.be.above(failMs)
    expect(countedMs('sync', failMs, failMs)).to.equal(failMs)
  })
})
