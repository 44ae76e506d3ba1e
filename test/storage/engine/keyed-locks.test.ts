/** Changes of one chunk id never interleave. */

import { setImmediate } from 'node:timers/promises'
import { expect } from 'chai'
import { KeyedLocks } from '../../../src/storage/engine/keyed-locks.ts'

describe('locks of chunk ids', () => {
  it('serve the callers of one id in order, also after a failure, and delay no other id', async () => {
    const locks = new KeyedLocks()
    const events: string[] = []
    const change = (name: string, ids: number[]): Promise<void> =>
      locks.run(ids, async () => {
        events.push(`+${name}`)
        await setImmediate()
        events.push(`-${name}`)
        if (name === 'a') throw new Error('failed')
      })
    await Promise.allSettled([change('a', [2]), change('b', [1, 2]), change('c', [2]), change('d', [3])])
    await change('e', [1, 2, 3])
    expect(events.join(' ')).to.equal('+a +d -a +b -d -b +c -c +e -e')
  })
})
