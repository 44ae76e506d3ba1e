/** Which expiring snapshots are due, and in which order they yield. */

import { expect } from 'chai'
import { expiredOf, type Inventory, type StoredSnapshot, yieldingOf } from '../../../src/core/volume/expiry.ts'
import type { Head } from '../../../src/core/volume/records.ts'

const hourMs = 3_600_000
const schedule = { everyMs: hourMs, keepMs: 2 * hourMs, sinceMs: 0 }

function snapshot(kind: StoredSnapshot['kind'], hour: number, head: Partial<Head> = {}): StoredSnapshot {
  const stored = { state: 'ready', keepMs: 2 * hourMs, ...head } as Head
  return { name: `${kind}${hour}`, volume: 'v', kind, head: stored, version: hour, changedMs: hour * hourMs }
}

const snapshots = [snapshot('removed', 1), ...[2, 3, 4].map((hour) => snapshot('auto', hour)), snapshot('before', 5)]
const withVolume = (head: Partial<Head> | undefined): Inventory => ({
  snapshots,
  volumes: new Map([['v', head as Head]]),
})
const namesOf = (found: readonly StoredSnapshot[]): string => found.map(({ name }) => name).join(' ')
const dueAt = (inventory: Inventory, hour: number): string =>
  namesOf(expiredOf(inventory, (dateMs, periodMs) => dateMs + periodMs <= hour * hourMs))

describe('expiring snapshots', () => {
  it('are due at the end of their periods', () => {
    expect([2, 3, 5].map((hour) => dueAt(withVolume({}), hour))).to.deep.equal(['', 'removed1', 'removed1 auto2 auto3'])
  })

  it('keep the number of their schedule after any time without new ones (snapshot rule 4)', () => {
    expect(dueAt(withVolume({ schedule }), 1000)).to.equal('removed1 auto2 before5')
    expect(dueAt(withVolume(undefined), 1000), 'the schedule cannot be read').to.equal('removed1 before5')
    expect(dueAt({ snapshots, volumes: new Map() }, 1000)).to.equal(namesOf(snapshots))
  })

  it('stay while an unfinished rollback needs them (snapshot rule 4)', () => {
    const inventory = withVolume({ rollback: { to: 'auto3', saved: 'before5' } })
    const others = 'removed1 auto2 auto4'
    expect([dueAt(inventory, 1000), namesOf(yieldingOf(inventory, 'all', () => true))]).to.deep.equal([others, others])
  })

  it('go an hour after their copy was interrupted, and at once without a head', () => {
    const broken = [snapshot('auto', 0), snapshot('auto', 1, { state: 'creating' })]
    const inventory = { ...withVolume({ schedule }), snapshots: broken }
    expect([dueAt(inventory, 1), dueAt(inventory, 2)]).to.deep.equal(['auto0', 'auto0 auto1'])
  })

  it('yield oldest first, and the newest of a schedule last (snapshot rule 5)', () => {
    const stages = (['old', 'scheduled', 'all'] as const).map((stage) =>
      namesOf(yieldingOf(withVolume({ schedule }), stage, (dateMs) => dateMs <= 2 * hourMs)),
    )
    expect(stages).to.deep.equal(['removed1 auto2', 'removed1 auto2 auto3', namesOf(snapshots)])
  })
})
