/** The capacity trend says how much history it has, and forecasts only from enough of it. */

import { expect } from 'chai'
import { showTrend } from '../../src/console/trend.ts'

const GiB = 2 ** 30
const minuteMs = 60_000
const dayMs = 86_400_000

describe('console: the capacity trend', () => {
  for (const [spanMs, change, room, text] of [
    [30_000, GiB, GiB, 'No trend yet: there is less than a minute of history.'],
    [12 * minuteMs, GiB, GiB, 'Stored data grew by 1.0 GiB in 12 minutes of history. A forecast needs a day.'],
    [4 * dayMs, 0, GiB, 'Stored data did not change in 4 days of history.'],
    [4 * dayMs, -GiB, GiB, 'Stored data shrank by 1.0 GiB in 4 days of history.'],
    [4 * dayMs, GiB, undefined, 'Stored data grew by 1.0 GiB in 4 days of history.'],
    [4 * dayMs, GiB, 10 * GiB, 'of history. At this rate the disks are full in about 40 days.'],
    [4 * dayMs, GiB, 0, 'the disks are full within a day.'],
    [4 * dayMs, GiB, 100 * GiB, 'the space lasts more than a year.'],
  ] as const) {
    it(text, () => {
      const growth = [
        { atMs: 1000, bytes: 5 * GiB },
        { atMs: 1000 + spanMs, bytes: 5 * GiB + change },
      ]
      expect(showTrend(growth, room).slice(-text.length)).to.equal(text)
    })
  }
})
