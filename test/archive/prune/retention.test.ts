/** Which points of an archive expire. */

import assert from 'node:assert/strict'
import { expiredPoints, type Moment } from '../../../src/core/archive/retention.ts'
import type { KeepRule, PointSummary } from '../../../src/model/archive/points.ts'
import { archiveDefaults } from '../../../src/model/archive/spec.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { dayMs, hourMs, startMs } from './kit.ts'

const yearMs = 365 * dayMs
type Made = Parameters<typeof expiredPoints>[0][number] & { readonly trueMs: number }

class History {
  points: Made[] = []
  trueMs = startMs
  keep: readonly KeepRule[] = archiveDefaults.keep
  readonly errors = { confirmedMs: 0, storeMs: 0 }
  #sequence = 0

  get now(): Moment {
    return { confirmedMs: this.trueMs + this.errors.confirmedMs, storeMs: this.trueMs + this.errors.storeMs }
  }

  add(state: PointSummary['state'] = 'complete', lockedUntilMs = 0): Made {
    const dates = { trueMs: this.trueMs, image: { timeMs: this.now.confirmedMs }, storedMs: this.now.storeMs }
    const point = { ...dates, sequence: ++this.#sequence, state, lockedUntilMs }
    this.points.push(point)
    return point
  }

  prune(now = this.now): Made[] {
    const expired = expiredPoints(this.points, this.keep, now)
    this.points = this.points.filter((point) => !expired.includes(point))
    return expired
  }

  run(forMs: number, everyMs = hourMs): this {
    for (let ms = 0; ms < forMs; ms += everyMs) {
      this.trueMs += everyMs
      this.add()
      this.prune()
    }
    return this
  }

  agesIn(unitMs: number): number[] {
    return this.points.map(({ trueMs }) => (this.trueMs - trueMs) / unitMs).toReversed()
  }
}

const count = (length: number): number[] => [...Array(length).keys()]
const steadyHours = [...count(48), ...count(28).map((day) => 24 * (day + 2))]

describe('archive retention', () => {
  it('archive rule 6: keeps every point for 2 days, and the first of each day for 30', () => {
    assert.deepEqual(new History().run(40 * dayMs).agesIn(hourMs), steadyHours)
    assert.deepEqual(new History().run(70 * dayMs, 7 * dayMs).agesIn(dayMs), [0, 7, 14, 21, 28])
  })

  it('archive rule 6: neither a flood of later points nor a partial one displaces the first complete point of a day', () => {
    const history = new History()
    const firsts = [history.add('partial'), history.add()]
    history.run(200_000, 1000).run(5 * dayMs)
    assert.deepEqual(
      history.points.filter(({ trueMs }) => trueMs < startMs + dayMs),
      firsts,
    )
  })

  it('archive rule 6: keeps the newest complete point, the newest point and a later draft at any age', () => {
    const history = new History()
    const made = (['complete', 'complete', 'partial', 'draft', 'partial', 'draft'] as const).map((one) =>
      history.add(one),
    )
    history.keep = [{ periodMs: 0, forMs: hourMs }]
    history.trueMs += yearMs
    assert.deepEqual(history.prune(), [made[0], made[2], made[3]])
  })

  it('archive rule 6: a stop of two months costs a quarter of the history, and the rest expires later', () => {
    const history = new History().run(40 * dayMs)
    history.trueMs += 60 * dayMs
    history.prune()
    assert.equal(Math.floor(history.run(hourMs).agesIn(dayMs).at(-1) ?? 0), 60 + 22)
    assert.deepEqual(history.run(31 * dayMs - hourMs).agesIn(hourMs), steadyHours)
  })

  it('archive rule 6: nothing expires while confirmed time is held', () => {
    const history = new History().run(40 * dayMs)
    const { confirmedMs } = history.now
    for (const _ of count(60)) {
      history.trueMs += dayMs
      history.add()
      assert.deepEqual(history.prune({ ...history.now, confirmedMs }), [])
    }
  })

  it('archive rule 6: one clock that jumps at random ends no point or lock early, and keeps none forever', () => {
    for (const seed of count(30)) {
      const random = new Seeded(seed)
      const history = new History()
      const forMs = random.pick([3 * hourMs, 2 * dayMs, 10 * dayMs])
      const wrong = random.pick(['confirmedMs', 'storeMs'] as const)
      history.keep = [{ periodMs: 0, forMs }]
      for (const _ of count(200)) {
        history.trueMs += random.below(random.pick([hourMs, hourMs, dayMs]))
        if (random.chance(0.2)) history.errors[wrong] = random.pick([0, dayMs, 20 * yearMs]) * random.between(-1, 1)
        if (random.chance(0.8)) history.add('complete', random.chance(0.1) ? history.trueMs + 12 * dayMs : 0)
        for (const { trueMs, lockedUntilMs } of history.prune()) {
          assert.ok(history.trueMs >= Math.max(trueMs + forMs, lockedUntilMs), `seed ${seed}`)
        }
      }
      history.errors[wrong] = 0
      assert.ok(Math.max(...history.run(13 * dayMs, 6 * hourMs).agesIn(1)) < forMs, `seed ${seed}`)
    }
  })
})
