/** The rate at which the soak's load settles, on hosts of different speeds. */

import { expect } from 'chai'
import { Pace, slowdownMax } from './pace.ts'

describe("the soak's pace", () => {
  /** `demand` is the share of the host that the full load needs. */
  async function slowdownFor(demand: number): Promise<number> {
    const pace = new Pace()
    await pace.fit(() => Promise.resolve(Math.min(1, demand / pace.slowdown)))
    return pace.slowdown
  }

  it('reaches the full load on a fast host', async () => {
    expect(await slowdownFor(0.4)).to.equal(1)
  })

  it('raises the load only while the host has CPU to spare', async () => {
    expect(await slowdownFor(0.8)).to.equal(2)
  })

  it('keeps a least load on a host that stays busy', async () => {
    expect(await slowdownFor(100)).to.equal(slowdownMax)
  })
})
