/** Two simulated servers and a witness, whose machines stop for a roll or a maintenance. */

import { expect } from 'chai'
import { RollSite } from '../../../src/sim/roll/site.ts'
import { onPair } from '../../support/server/pair.ts'

describe('stopping the machines of two servers and a witness', () => {
  for (const [leader, order] of [
    ['a', 'wba'],
    ['b', 'wab'],
  ] as const) {
    it(`rolls the witness first and the leader ${leader} last, and no request fails`, () =>
      onPair(async (site) => {
        const rolls = new RollSite(site)
        if (leader !== 'a') await site.withStore(({ admin }) => admin.meta.transfer(leader))
        await rolls.underLoad(async () => {
          const { machines, client } = await rolls.expectDone()
          expect(machines.map(({ machine }) => machine).join('')).to.equal(order)
          expect(client?.failed).to.equal(0)
        })
      }))
  }

  it('stops neither the leader nor the witness while the other server answers but lacks the newest entries', () =>
    onPair(async (site, [a, b]) => {
      const rolls = new RollSite(site)
      const store = site.connect()
      const ended = new AbortController()
      // Each sync takes longer than an election timeout, and is too short to count as a hung drive.
      const lagging = (async (): Promise<void> => {
        for (let round = 0; !ended.signal.aborted; round++) {
          b.data.device.stall(2500)
          await Promise.all([store.buckets.create(`bucket-${round}`), site.sleep(2520)])
        }
      })()
      while (a.metaNode?.status().solo !== true) await site.sleep(100)
      for (const name of 'aw')
        await rolls.expectRefusal(/lacks the newest metadata/, store.admin.machines.maintain(name))
      await rolls.expectRefusal(/the newest metadata has one full copy/, rolls.roll({ force: true }))
      await rolls.expectActive()

      ended.abort()
      await lagging
      await site.sleep(5000)
      await store.admin.machines.maintain('a')
      await store.close()
    }))
})
