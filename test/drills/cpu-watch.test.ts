/** CPU usage over an interval, measured correctly even if the nodes answer slowly. */

import { expect } from 'chai'
import { CpuWatch } from '../../src/drills/cpu-watch.ts'
import type { FaultInjector } from '../../src/ports/fault-injector.ts'
import { ManualClock } from '../support/fakes/manual-clock.ts'
import { turn } from '../support/turns.ts'

describe('drills: CPU time', () => {
  it('is measured for a short interval even when the nodes answer seconds later', async () => {
    const clock = new ManualClock()
    const startMs = clock.monotonicMs()
    /** A node that uses half a core and takes 5 s to respond. */
    const cpuMs = async (): Promise<ReadonlyMap<string, number>> => {
      const used = (clock.monotonicMs() - startMs) / 2
      clock.advance(5000)
      return new Map([['s1', used]])
    }
    const watch = new CpuWatch(clock, { cpuMs } as unknown as FaultInjector)
    const work = watch.run()
    for (let i = 0; i < 3; i++) {
      await turn()
      clock.advance(1000)
    }
    watch.stop()
    await work
    expect(watch.share(startMs + 100, startMs + 2100)).to.equal(0.5)
    expect(watch.share(startMs + 6000, startMs + 12_100)).to.equal(0.5)
  })
})
