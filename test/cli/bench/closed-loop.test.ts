/** The measurement loop of the benchmarks: counting, concurrency and termination. */

import { expect } from 'chai'
import { closedLoop } from '../../../src/cli/bench/closed-loop.ts'
import { turn } from '../../support/turns.ts'

const plan = { inFlight: 4, seconds: 60, warmSeconds: 0, bytes: 1000 }

describe('closed loop', () => {
  it('keeps the given number of operations in flight, and ends when no work is left', async () => {
    let running = 0
    let most = 0
    const figures = await closedLoop(plan, async (number) => {
      if (number >= 100) return false
      most = Math.max(most, ++running)
      await turn()
      running--
      return true
    })
    expect(most).to.equal(4)
    expect(figures.operations).to.equal(100)
    expect(figures.megabytesPerSecond).to.be.closeTo((100 * 1000) / 1e6 / figures.seconds, 1e-9)
  })

  it('awaits operations that finish after the deadline, but does not count them', async () => {
    let release: () => void = () => undefined
    const held = new Promise<void>((done) => {
      release = done
    })
    let ended = false
    const loop = closedLoop({ ...plan, inFlight: 1, seconds: 0.02 }, async () => {
      await held
      ended = true
      return true
    })
    setTimeout(release, 60)
    expect((await loop).operations).to.equal(0)
    expect(ended).to.equal(true)
  })

  it('with onFailure, counts only the successful operations, and each worker goes on', async () => {
    const seen = { failures: 0, latencies: 0 }
    const workers = new Set<number>()
    const onFailure = async (): Promise<void> => void seen.failures++
    const tolerant = {
      ...plan,
      inFlight: 3,
      warmSeconds: 0,
      seconds: 600,
      onFailure,
      onLatency: () => seen.latencies++,
    }
    const { operations } = await closedLoop(tolerant, async (number, worker) => {
      await turn()
      if (number < 6) throw new Error('no leader')
      if (number < 15) workers.add(worker)
      return number < 15
    })
    expect({ operations, ...seen }).to.deep.equal({ operations: 9, failures: 6, latencies: 9 })
    expect([...workers]).to.have.members([0, 1, 2])
  })

  it('rejects with the first failure after all operations in flight have ended', async () => {
    let running = 0
    const failure = new Error('the disk is on fire')
    const loop = closedLoop(plan, async (number) => {
      running++
      await turn()
      running--
      if (number === 10) throw failure
      return true
    })
    const thrown = await loop.catch((error: unknown) => error)
    expect(thrown).to.equal(failure)
    expect(running).to.equal(0)
  })
})
