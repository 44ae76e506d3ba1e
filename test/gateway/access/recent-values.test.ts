/** The gateway's cache of keys and bucket settings. */

import { expect } from 'chai'
import { RecentValues } from '../../../src/gateway/access/recent-values.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe('gateway: recent values', () => {
  let clock: ManualClock
  let cache: RecentValues<number>
  let stored: number
  let loads: number

  beforeEach(() => {
    clock = new ManualClock()
    ;[stored, loads] = [1, 0]
    cache = new RecentValues(clock, async (name) => {
      loads++
      const value = name === 'known' ? stored : undefined
      await turn()
      return value
    })
  })

  const value = async (): Promise<number | undefined> => (await cache.get('known')).value

  it('keeps a value for less than a second', async () => {
    await value()
    stored = 2
    expect(await value()).to.equal(1)
    clock.advance(1_000)
    expect(await value()).to.equal(2)
  })

  it('keeps nothing from a lookup that began before a change', async () => {
    await value()
    const early = cache.reload('known')
    stored = 2
    cache.drop('known')
    expect((await early).value).to.equal(1)
    expect(await value()).to.equal(2)
  })

  it('answers many reloads with one lookup that began after them', async () => {
    await value()
    const early = cache.reload('known')
    stored = 2
    const late = await Promise.all([1, 2, 3].map(() => cache.reload('known')))
    await early
    expect([late.map((one) => one.value), loads]).to.deep.equal([[2, 2, 2], 3])
  })

  it('paces lookups of unknown names, and lets known names pass them', async () => {
    await value()
    const refusals: unknown[] = []
    for (let i = 0; i < 1_000; i++) cache.get(`unknown-${i}`).catch((error: unknown) => refusals.push(error))
    expect((await cache.reload('known')).value).to.equal(1)
    await turn()
    expect(loads).to.equal(2 + 8)
    expect(refusals[0]).to.include({ code: 'SlowDown' })
    clock.advance(20)
    await turn()
    expect(loads).to.equal(2 + 16)
  })
})
