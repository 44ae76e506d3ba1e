/** ChurnMap and ChurnSet match their models, and deleted entries can be garbage-collected at once. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect } from 'chai'
import { ChurnMap, ChurnSet } from '../../src/base/churn-map.ts'
import { Prng } from '../../src/base/prng.ts'

describe('ChurnMap', () => {
  it('behaves like a Map', () => {
    const random = new Prng(7)
    const model = new Map<number, number>()
    const map = new ChurnMap<number, number>()
    for (let step = 0; step < 20_000; step++) {
      const key = random.below(300)
      if (random.below(5) < 3) {
        model.set(key, step)
        map.set(key, step)
      } else expect(map.delete(key)).equal(model.delete(key))
      expect(map.size).equal(model.size)
      expect(map.get(key)).equal(model.get(key))
      expect(map.has(key)).equal(model.has(key))
      if (step % 500 === 0) expect([...map]).deep.equal([...model])
    }
    map.clear()
    expect([map.size, ...map.keys(), ...map.values()]).deep.equal([0])
  })
})

describe('ChurnSet', () => {
  it('retains no deleted entry when its table is in the old generation', () => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void
    const set = new ChurnSet<object>()
    const line: object[] = []
    const pass = (): void => {
      const item = { payload: Array.from({ length: 200 }, () => 0.5) }
      line.push(item)
      set.add(item)
      if (line.length > 64) set.delete(line.shift() as object)
    }
    for (let count = 0; count < 64; count++) pass()
    collect()
    const before = process.memoryUsage().heapUsed
    for (let count = 0; count < 5000; count++) pass()
    collect({ type: 'minor' })
    collect({ type: 'minor' })
    // All 5,000 are 8 MB; a Set keeps them until the whole heap is marked.
    expect(process.memoryUsage().heapUsed - before).below(2e6)
    expect(set.size).equal(64)
  })
})
