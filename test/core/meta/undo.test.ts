/** Undo in the state machine (docs/RULES.md, undo rules). */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { sequenceOf, versionIdAt } from '../../../src/core/meta/objects/versions.ts'
import { noSettings } from '../../../src/core/meta/schema/bucket-settings.ts'
import { noHold } from '../../../src/core/meta/time/schema.ts'
import { entryAt, queueOf } from '../../../src/core/meta/undo/read.ts'
import { causeOfPressure, debtAfter } from '../../../src/core/space/undo-debt.ts'
import { excessRecords } from '../../../src/core/space/undo-records.ts'
import { formatKeptId } from '../../../src/model/objects/undo.ts'
import { checkInvariants } from './invariants.ts'
import { anyCondition, id, World } from './world.ts'

const hourMs = 3_600_000
const bucket = 'photos'

function site() {
  const world = World.founded(3, 6)
  const lease = world.lease()
  let count = 0
  const commitId = () => id(++count)
  const period = (periodMs: number) => world.ok({ kind: 'setUndo', bucket: '', periodMs })
  period(hourMs)
  return {
    world,
    period,
    put: (key: string) => {
      const operations = [world.put(key, [world.acked(lease + count, [1, 2, 3])])]
      world.ok({ kind: 'commit', commitId: commitId(), lease, operations })
      return { key, manifest: id(count), sequence: world.index }
    },
    remove: (key: string, versionId = '') => {
      const targets = [{ key, versionId, condition: {} }]
      world.ok({ kind: 'removeObjects', commitId: commitId(), bucket, targets, bypassGovernance: false, owner: [] })
    },
    restore: ({ key: fromKey, sequence }: { key: string; sequence: number }, key = fromKey, fromBucket = bucket) =>
      world.run({
        kind: 'commitObjects',
        commitId: commitId(),
        lease: 0,
        operations: [{ kind: 'copy', fromBucket, fromKey, bucket, key, condition: anyCondition }],
        options: [{ fromVersionId: formatKeptId({ bucket: 1, sequence }) }],
      }).ok,
    erase: ({ key, sequence }: { key: string; sequence: number }, versionId = 'null') =>
      world.ok({ kind: 'erase', bucket, number: 1, targets: [{ key, sequence, versionId }] }),
    forget: (cause: 'period' | 'space', end = 1000) => world.run({ kind: 'forgetKept', bucket: 1, end, cause }),
    versioning: (versioning: 'Enabled' | 'Suspended') => {
      const change = { set: { ...noSettings, versioning }, documents: [], removed: [] }
      world.ok({ kind: 'configureBucket', name: bucket, change })
    },
    queue: () => queueOf(world, 1),
  }
}

describe('kept versions', () => {
  it('stay out of the trash and the totals, and a late dropPage does not touch them', () => {
    const { world, put, remove, restore } = site()
    const [first, second] = [put('a'), put('a')]
    remove('a')
    world.ok({ kind: 'dropPage', manifest: first.manifest, page: 0 })
    expect([world.count('t'), world.bucket()?.bytes]).to.deep.equal([0, 0])
    expect([restore(second), restore(first)]).to.deep.equal([true, true])
    expect(world.object('a')?.manifest).to.equal(first.manifest)
    checkInvariants(world)
  })

  it('move the horizon when they are forgotten, and enter the trash with the time of their delete', () => {
    const { world, put, remove, restore, forget, queue } = site()
    const [a, b, deletedMs] = [put('a'), put('b'), world.nowMs]
    remove('a')
    world.nowMs += 5000
    remove('b')
    for (let repeat = 0; repeat < 2; repeat++) forget('space', 1)
    expect(queue()).to.include({ horizonMs: deletedMs, limitedBy: 'space', objects: 1 })
    expect(world.manifest(a.manifest)).to.include({ state: 'dropping', trashedMs: deletedMs })
    expect([restore(a), restore(b)]).to.deep.equal([false, true])
  })

  it('expire only by the present period and by confirmed time', () => {
    const { world, put, period, forget, queue } = site()
    for (const key of 'aa') put(key)
    period(2 * hourMs)
    world.nowMs += hourMs
    forget('period')
    world.ok({ kind: 'setTime', setsBack: false, record: { ...noHold, heldAtMs: world.nowMs } })
    world.nowMs += 1000 * hourMs
    forget('period')
    expect(queue()?.objects).to.equal(1)
    world.ok({ kind: 'setTime', setsBack: false, record: noHold })
    forget('period')
    expect(queue()?.objects).to.equal(0)
  })

  it('stay while deletes are held', () => {
    const { world, put } = site()
    for (const key of 'aa') put(key)
    world.ok({ kind: 'recovered', incarnation: 2 })
    world.refused({ kind: 'forgetKept', bucket: 1, end: 1, cause: 'space' }, 'CONDITION_FAILED')
  })

  it('outlast their bucket, are found only under its name, and leave no record of it', () => {
    const { world, put, remove, restore, forget } = site()
    world.ok({ kind: 'setUndo', bucket, periodMs: 2 * hourMs })
    const a = put('a')
    remove('a')
    world.ok({ kind: 'deleteBucket', name: bucket })
    for (const name of [bucket, 'other']) world.ok({ kind: 'createBucket', name, commitId: id(0xb2) })
    expect([restore(a, 'a', 'other'), restore(a)]).to.deep.equal([false, true])
    forget('space')
    expect(['~b', '~q', '~r', '2u', 't'].map((prefix) => world.count(prefix))).to.deep.equal([0, 0, 0, 0, 0])
  })

  it('are erased with their name and without a grace period, also after a late overwrite', () => {
    const { world, put, erase } = site()
    const versions = [put('secret'), put('secret')]
    for (const version of versions) {
      expect(world.object('secret')).to.not.equal(undefined)
      erase(version)
      expect(world.manifest(version.manifest)).to.include({ state: 'dropping', trashedMs: 1 })
    }
    expect([...world.map].filter(([key, value]) => (key + Buffer.from(value).toString()).includes('secret'))).to.eql([])
  })

  it('are not uncovered by the erasure of a delete marker', () => {
    const { world, put, remove, erase, versioning } = site()
    versioning('Enabled')
    put('a')
    remove('a')
    erase({ key: 'a', sequence: world.index }, versionIdAt(world.index))
    expect(world.object('a')).to.equal(undefined)
  })

  it('keep the invariants under random commands', async () => {
    const step = fc.tuple(fc.nat(10), fc.constantFrom('a', 'b'), fc.nat(5))
    await fc.assert(
      fc.property(fc.array(step, { minLength: 30, maxLength: 50 }), (steps) => {
        const { world, put, remove, restore, erase, forget, period, versioning, queue } = site()
        for (const [kind, key, n] of steps) {
          const first = queue()?.first ?? 0
          const [entry, current] = [entryAt(world, 1, first + n), world.object(key)]
          const actions = [
            () => put(key),
            () => put(key),
            () => remove(key),
            () => remove(key, n === 0 ? 'null' : versionIdAt(world.index + 1 - n)),
            () => entry && restore(entry, key),
            () => entry && restore(entry),
            () => entry && erase(entry, formatKeptId({ bucket: 1, ...entry })),
            () => current && erase({ key, sequence: sequenceOf(current) }),
            () => forget('space', first + (n % 2)),
            () => period(n * hourMs),
            () => n < 2 && versioning(n === 0 ? 'Enabled' : 'Suspended'),
          ]
          actions[kind]?.()
          checkInvariants(world)
        }
        forget('space')
        checkInvariants(world)
        expect(world.count('~r')).to.equal(0)
      }),
      { numRuns: 20 },
    )
  })
})

describe('the limits of undo', () => {
  const use = {
    capacityBytes: 1000,
    usedBytes: 800,
    storedBytes: 800,
    undoBytes: 300,
    freeBytes: 200,
    isShort: false,
    lackingBytes: 0,
  }
  const debt = (change: Partial<typeof use>, written = 10) =>
    debtAfter({ bytes: 0, urgentBytes: 0, storedBytesMax: 700 }, { ...use, ...change }, written).bytes

  it('charge only the writes that make a filled filesystem grow', () => {
    expect([debt({}), debt({ isShort: true })]).to.deep.equal([10, 20])
    const free = [
      debt({ usedBytes: 700 }),
      debt({ storedBytes: 700 }),
      debt({ undoBytes: 20 }),
      debt({ isShort: true }, 0),
    ]
    expect(free).to.deep.equal([0, 0, 0, 0])
  })

  it('charge recent versions only on a nearly full filesystem, and for no more than it lacks', () => {
    const before = { bytes: 5, urgentBytes: 15, storedBytesMax: 700 }
    const after = (lackingBytes: number) => debtAfter(before, { ...use, isShort: true, lackingBytes }, 10)
    expect([0, 30, 100].map(after).map(({ bytes, urgentBytes }) => [bytes, urgentBytes])).to.eql([
      [25, 0],
      [5, 30],
      [5, 35],
    ])
  })

  it('blame the bucket that writes and removes, and not one that only deletes or only grows', () => {
    const before = { live: 1000, kept: 0 }
    const [deletes, grows] = [
      { bucket: 1, before, now: { live: 0, kept: 1000 } },
      { bucket: 2, before, now: { live: 9000, kept: 0 } },
    ]
    expect(causeOfPressure([deletes, grows])).to.equal(undefined)
    const overwrites = (kept: number) => ({ bucket: 3, before, now: { live: 1000, kept } })
    expect(causeOfPressure([deletes, overwrites(10), grows])).to.eql({ bucket: 3, isRepeated: false })
    expect(causeOfPressure([overwrites(2001)])).to.eql({ bucket: 3, isRepeated: true })
  })

  it('fit a delete of any size, and a million versions beyond it', () => {
    const counts = { kept: 1e8, live: 0, peak: 1e8, isMetaShort: false }
    expect(excessRecords(counts)).to.equal(0)
    expect(excessRecords({ ...counts, live: 1_000_007 })).to.equal(7)
    expect(excessRecords({ ...counts, isMetaShort: true })).to.equal(2e6)
    expect(excessRecords({ ...counts, kept: 10_000, isMetaShort: true })).to.equal(0)
  })
})
