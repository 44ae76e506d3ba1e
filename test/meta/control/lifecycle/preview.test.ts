/** The limits of a lifecycle preview. test/console/objects.slow.test.ts compares a preview with what the rules then delete. */

import { expect } from 'chai'
import type { Scan } from '../../../../src/meta/control/lifecycle/find-expired.ts'
import { previewExpiry } from '../../../../src/meta/control/lifecycle/preview.ts'

describe('a lifecycle preview of an endless bucket', () => {
  const page = Array.from({ length: 128 }, (_, at) => ({
    key: `k${at}`,
    record: { size: 1, modifiedMs: 0, version: 2 },
  }))
  const scan = {
    queries: { objects: async () => page },
    rules: [{ id: 'all', enabled: true, filter: {}, expireDays: 1 }],
    nowMs: 10,
    dayMs: 1,
    startOf: (dateMs: number) => dateMs,
  } as unknown as Scan

  function preview(nowMs: () => number, check = (): void => undefined): ReturnType<typeof previewExpiry> {
    const context = { nowMs, deletesHeld: false, points: { version: () => ({ object: { size: 1 } }) } }
    return previewExpiry(context as never, scan, () => () => 'expires', check)
  }

  it('stops after 256,000 records or 5 seconds, and says so', async () => {
    let clockMs = 0
    const results = [await preview(() => 0), await preview(() => (clockMs += 1000))]
    expect(
      results.map(({ isPartial, groups }) => [isPartial, groups?.[0]?.count, groups?.[0]?.keys?.length]),
    ).to.deep.equal([
      [true, 256_000, 5],
      [true, 640, 5],
    ])
  })

  it('stops when its caller leaves', async () => {
    const leave = (): never => {
      throw new Error('left')
    }
    expect(await preview(() => 0, leave).catch(String)).to.equal('Error: left')
  })
})
