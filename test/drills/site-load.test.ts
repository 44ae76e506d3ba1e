/** The pace of the load of the drill lose-site. */

import { expect } from 'chai'
import { WriteLoad } from '../../src/drills/site/write-load.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { sleep } from '../../src/sdk/call/scope.ts'
import { ManualClock } from '../support/fakes/manual-clock.ts'
import { turns } from '../support/turns.ts'

const seconds = 20

/** The writes that start in a second, if each one takes `latencyMs`. */
async function rateAt(latencyMs: number, error?: StoreError): Promise<number> {
  const clock = new ManualClock()
  const { signal } = new AbortController()
  let started = 0
  const put = async (): Promise<{ versionId: string }> => {
    started++
    await sleep(clock, latencyMs, signal)
    if (error !== undefined) throw error
    return { versionId: String(started) }
  }
  const store = { put, remove: async () => [await put()] } as unknown as Store
  const stores = { A: store, B: store }
  const load = new WriteLoad({ clock, stores, bucket: 'drill', seed: 1, signal, onSlice: () => undefined })
  load.start('A')
  for (let atMs = 0; atMs < seconds * 1000; atMs += 5) {
    clock.advance(5)
    await turns(1)
  }
  const closed = load.close()
  clock.advance(latencyMs)
  await closed
  return Math.round(started / seconds)
}

describe('the load of the drill lose-site', () => {
  it('makes 40 writes a second on a fast cluster', async () => {
    expect(await rateAt(20)).to.equal(40)
  })

  it('slows down on a slow cluster, but each of its four workers writes once a second', async () => {
    expect([await rateAt(100), await rateAt(500)]).to.deep.equal([10, 4])
  })

  it('does not slow down while writes fail', async () => {
    expect(await rateAt(50, new StoreError('UNAVAILABLE', 'no leader'))).to.equal(40)
  })
})
