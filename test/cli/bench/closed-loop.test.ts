/** The loop that benches measure with: what counts, how many at once, how it ends. */

import { expect } from 'chai'
import { closedLoop } from '../../../src/cli/bench/closed-loop.ts'
import { turn } from '../../support/turns.ts'

const plan = { inFlight: 4, seconds: 60, warmSeconds: 0, bytes: 1000 }

describe('closed loop', () => {
  it('keeps so many operations under way, and ends when there is nothing left', async () => {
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

  it('does not count what ends after the deadline, and awaits it', async () => {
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

  it('rejects with the first failure when everything under way has ended', async () => {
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
