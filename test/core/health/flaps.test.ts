/** Flap damping: how long a flapping node must stay up before it receives new chunks. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { FlapWatch, flapHalfLifeMs, steadyFirstMs, steadyMaxMs } from '../../../src/core/health/flaps.ts'

const node = 'a'

/** How long the node must stay up after each outage. Outages begin `everyMs` apart and last a second. */
function waits(absences: number, everyMs: number): number[] {
  const watch = new FlapWatch()
  return Array.from({ length: absences }, (_, i) => {
    watch.gone(node, i * everyMs)
    expect(watch.unsteady(node, i * everyMs)).to.equal(undefined)
    const backMs = i * everyMs + 1000
    watch.back(node, backMs)
    return (watch.unsteady(node, backMs)?.steadyAtMs ?? backMs) - backMs
  })
}

describe('flapping nodes', () => {
  it('the first outage has no penalty, and each further one doubles it, up to a limit', () => {
    const found = waits(12, 2000)
    expect(found.slice(0, 4)).to.deep.equal([0, steadyFirstMs, 2 * steadyFirstMs, 4 * steadyFirstMs])
    expect(found.at(-1)).to.equal(steadyMaxMs)
  })

  it('outages that are far apart have no penalty', () => {
    expect(waits(20, 3 * flapHalfLifeMs).every((wait) => wait === 0)).to.equal(true)
  })

  it('a node is stable after staying up, and an outage reported twice counts once', () => {
    const watch = new FlapWatch()
    for (let i = 0; i < 2; i++) {
      watch.gone(node, i)
      watch.gone(node, i)
      watch.back(node, i)
      watch.back(node, i)
    }
    expect(watch.unsteady(node, steadyFirstMs)).to.deep.equal({ steadyAtMs: steadyFirstMs + 1, absences: 2 })
    expect(watch.unsteady(node, steadyFirstMs + 1)).to.equal(undefined)
  })

  it('the wait never exceeds the limit, and does not apply to a node that is down', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.boolean(), fc.nat(100_000))), (events) => {
        const watch = new FlapWatch()
        let nowMs = 0
        let away = false
        for (const [goes, afterMs] of events) {
          nowMs += afterMs
          if (goes) watch.gone(node, nowMs)
          else watch.back(node, nowMs)
          away = goes
          const unsteady = watch.unsteady(node, nowMs)
          if (away) expect(unsteady).to.equal(undefined)
          else if (unsteady !== undefined) expect(unsteady.steadyAtMs - nowMs).to.be.within(1, steadyMaxMs)
        }
      }),
    )
  })
})
