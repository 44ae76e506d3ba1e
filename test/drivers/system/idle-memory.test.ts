/** An idle process releases its memory once after each growth. */

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { expect } from 'chai'
import { releaseWhenIdle } from '../../../src/drivers/system/idle-memory.ts'
import { heapFlags } from '../../../src/main/node/node-settings.ts'
import { requires } from '../../support/requires.ts'

const MiB = 1024 * 1024
/** The second collection compacts. */
const release = 'drop,shrink,drop,shrink'

/** A process that needs 60 MiB. The returned function lets it grow, passes the time, and gives what happened. */
function simulated(trim?: () => void): (growthMiB: number, seconds: number, state: 'idle' | 'busy') => string {
  const events: string[] = []
  let [nowMs, idleMs, garbageMiB] = [0, 0, 0]
  const shrink = (): void => {
    events.push('shrink')
    garbageMiB = 0
  }
  const heap = { residentBytes: () => (60 + garbageMiB) * MiB, shrink, ...(trim && { trim }) }
  const sample = releaseWhenIdle(
    () => nowMs,
    () => events.push('drop'),
    heap,
  )
  return (growthMiB, seconds, state) => {
    garbageMiB += growthMiB
    for (let second = 0; second < seconds; second++) {
      nowMs += 1000
      idleMs = state === 'idle' ? idleMs + 1000 : 0
      sample({ idleMs })
    }
    return events.splice(0).join()
  }
}

/** Ends only when V8 has returned the garbage. Prints whether V8's flags are as before. */
const program = `
  import v8 from 'node:v8'
  import { releaseWhenIdle } from '${new URL('../../../src/drivers/system/idle-memory.js', import.meta.url)}'
  const flags = v8.cachedDataVersionTag()
  const garbage = Array.from({ length: 8000 }, () => new Array(1000).fill(0))
  const before = process.memoryUsage.rss()
  garbage.length = 0
  releaseWhenIdle(Date.now, () => {})({ idleMs: 5000 })
  if (v8.getHeapStatistics().used_heap_size < ${48 * MiB}) console.log('collected in one step')
  while (process.memoryUsage.rss() > before - ${48 * MiB}) await new Promise((done) => setTimeout(done, 50))
  console.log(v8.cachedDataVersionTag() === flags ? 'restored' : 'changed')
`

describe('memory of an idle process', () => {
  it('is released once after each growth, and never under load', () => {
    const run = simulated()
    expect(run(40, 1, 'idle') + run(0, 20, 'busy')).to.equal('')
    expect(run(0, 5, 'idle')).to.equal(release)
    expect(run(40, 20, 'busy')).to.equal('')
    expect(run(0, 3600, 'idle')).to.equal(release)
    expect(run(4, 5, 'busy') + run(0, 3600, 'idle')).to.equal('')
  })

  it('is released at most every ten minutes while it grows slowly', () => {
    const run = simulated()
    expect(run(0, 10, 'idle')).to.equal(release)
    expect(run(20, 580, 'idle')).to.equal('')
    expect(run(0, 30, 'idle')).to.equal(release)
  })

  it('is trimmed once after each release, and not in a short pause', () => {
    let trims = 0
    const run = simulated(() => trims++)
    run(0, 30, 'idle')
    expect(trims).to.equal(0)
    run(0, 30, 'idle')
    expect(trims).to.equal(1)
    run(40, 20, 'busy')
    run(0, 3600, 'idle')
    expect(trims).to.equal(2)
  })

  requires({ glibc: existsSync('/etc/ld.so.cache') }).it('returns from the middle of the malloc heap', () => {
    const freed = `
      import { trimMalloc } from '${new URL('../../../src/drivers/system/malloc-trim.js', import.meta.url)}'
      const kept = []
      const garbage = Array.from({ length: 2000 }, () => (kept.push(Buffer.allocUnsafeSlow(500)), Buffer.alloc(60_000, 1)))
      const before = process.memoryUsage.rss()
      garbage.length = 0
      gc()
      while (trimMalloc() && process.memoryUsage.rss() > before - ${80 * MiB}) await new Promise((done) => setTimeout(done, 50))
      console.log(trimMalloc(), kept.length)
    `
    const args = ['--expose-gc', '--input-type=module', '--eval', freed]
    expect(execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 20_000 })).to.equal('true 2000\n')
  })

  it('returns to the system with this version of V8, although the heap is below its limit', () => {
    const args = [...heapFlags, '--input-type=module', '--eval', program]
    const env = { ...process.env, NODE_OPTIONS: '' }
    expect(execFileSync(process.execPath, args, { encoding: 'utf8', env, timeout: 120_000 })).to.equal('restored\n')
  })
})
