/** The pure decisions about mass deletes: where a burst begins, what is usual, and what the notice says. */

import { expect } from 'chai'
import { BurstCounter, sizeOf } from '../../../src/core/meta/mass-delete/bursts.ts'
import {
  afterMassDelete,
  afterRestores,
  noMassDeletes,
  remainingMax,
} from '../../../src/core/meta/mass-delete/judge.ts'
import { massDeleteNotices } from '../../../src/core/meta/mass-delete/notices.ts'
import type { Actor, Burst, MassDeleteRecord } from '../../../src/core/meta/mass-delete/schema.ts'
import { uncountedLoss } from '../../../src/model/objects/undo.ts'

const dayMs = 86_400_000
const actor: Actor = { kind: 'client', accessKeyId: 'HFAPP', user: 'app' }

/** One actor in a bucket whose keys are numbers. */
class Bucket {
  readonly counter = new BurstCounter()
  readonly #versions = new Map<number, number>()
  #index = 1
  #objects: number
  timeMs = dayMs

  constructor(objects: number) {
    this.#objects = objects
  }

  create(from: number, count: number): void {
    for (let key = from; key < from + count; key++) this.#versions.set(key, ++this.#index)
    this.#objects += count
  }

  change(how: 'delete' | 'overwrite', from: number, count: number, everyMs: number): void {
    for (let key = from; key < from + count; key++, this.timeMs += everyMs) {
      const where = { bucket: 'photos', bucketNumber: 1, objects: this.#objects, key: String(key) }
      const when = { version: this.#versions.get(key) ?? 1, index: ++this.#index, timeMs: this.timeMs }
      this.counter.add(actor, { kind: 'displaced', by: 'client', ...where, ...when, isDeleted: how === 'delete' })
      this.#versions.set(key, this.#index)
      if (how === 'delete') this.#objects--
    }
  }

  get isMostlyHit(): boolean {
    return this.#objects <= remainingMax(this.counter.burst!)
  }
}

describe('a burst of deletes and overwrites', () => {
  it('counts hot keys once, and begins after them', () => {
    const bucket = new Bucket(200)
    for (let round = 0; round < 1000; round++) bucket.change('overwrite', 0, 5, 100)
    expect([sizeOf(bucket.counter.burst!), bucket.isMostlyHit]).to.eql([5, false])
    const startMs = bucket.timeMs
    bucket.change('delete', 0, 200, 3)
    expect(bucket.counter.burst).to.include({ startMs, deleted: 200, overwritten: 0 })
  })

  it('begins within seconds of the mistake although its key always deletes', () => {
    const bucket = new Bucket(100_000)
    bucket.change('delete', 0, 5000, 1000)
    const startMs = bucket.timeMs
    bucket.change('delete', 5000, 47_000, 2)
    expect(bucket.isMostlyHit).to.equal(false)
    bucket.change('delete', 52_000, 1000, 2)
    expect(bucket.isMostlyHit).to.equal(true)
    expect(bucket.counter.burst!.startMs).to.be.within(startMs - 3000, startMs)
  })

  it('begins after the upload of what it deletes', () => {
    const bucket = new Bucket(100)
    bucket.change('delete', 0, 1, 1000)
    bucket.create(100, 500)
    const startMs = bucket.timeMs
    bucket.change('delete', 1, 599, 1)
    expect(bucket.counter.burst).to.include({ startMs, deleted: 599 })
  })

  it('includes the overwrites of a sync that pauses before it deletes', () => {
    const bucket = new Bucket(1000)
    bucket.change('overwrite', 0, 300, 500)
    bucket.timeMs += 300_000
    bucket.change('delete', 300, 300, 1)
    expect([bucket.counter.burst!.startMs, bucket.isMostlyHit]).to.eql([dayMs, true])
  })

  it('is no mass delete in a tiny bucket, or if it takes a day', () => {
    const [tiny, slow] = [new Bucket(49), new Bucket(1000)]
    tiny.change('delete', 0, 49, 1)
    slow.change('overwrite', 0, 1000, dayMs / 1000)
    expect([tiny.isMostlyHit, slow.isMostlyHit]).to.eql([false, false])
  })
})

describe('a mass delete', () => {
  function on(day: number, record: MassDeleteRecord, more: Partial<Burst> = {}): MassDeleteRecord {
    const startMs = day * dayMs
    const burst = { actor, bucketNumber: 1, index: 9, startMs, objects: 200, deleted: 200, overwritten: 0, ...more }
    return afterMassDelete(record, burst, startMs + 1000)
  }
  const dayOf = ({ finding }: MassDeleteRecord): number => finding!.startMs / dayMs
  const key = (accessKeyId: string) => ({ actor: { ...actor, accessKeyId } })
  const first = on(1, noMassDeletes)
  const context = {
    nowMs: 1.5 * dayMs,
    numberOf: () => 1,
    seesNames: () => true,
    givenUp: () => undefined,
    archiveOf: () => undefined,
  }

  it('is usual if it recurs within 8 days, also in a new bucket or with a new temporary key', () => {
    expect(dayOf([2, 3, 10, 17].reduce((record, day) => on(day, record, { bucketNumber: day }), first))).to.equal(1)
    expect(dayOf(on(2, on(1, noMassDeletes, key('HT1')), key('HT2')))).to.equal(1)
    expect(dayOf(on(10, first))).to.equal(10)
  })

  it('is unusual for another key, for a key that only overwrote, and after a revert of most of it', () => {
    expect(dayOf(on(2, first, key('HFOTHER')))).to.equal(2)
    expect(dayOf(on(2, on(1, noMassDeletes, { deleted: 0, overwritten: 200 })))).to.equal(2)
    expect([1, 101].map((restored) => dayOf(on(2, afterRestores(first, { restored }))))).to.eql([1, 2])
  })

  it('ends only when all its objects are back', () => {
    const counts = [{ restored: 199 }, { restored: 200, hasLoss: true }, { restored: 200, before: 199 }]
    expect(counts.map((one) => afterRestores(first, one).finding?.isReverted)).to.eql([false, false, true])
    expect(afterRestores(first, { restored: 150, before: 101 })).to.equal(first)
  })

  it('names the archive for what undo has given up, and offers no revert that would restore nothing', () => {
    const loss = { ...uncountedLoss(0), atLeast: 48, atMost: 48 }
    const shown = (keepsAny: boolean, archive?: string) =>
      massDeleteNotices(new Map([['photos', first]]), {
        ...context,
        givenUp: () => ({ loss, keepsAny }),
        archiveOf: () => archive,
      })[0]?.summary
    expect(shown(true)).to.match(/given up 48 objects.*holdfast revert.*there is no archive/)
    expect(shown(false, 'main'))
      .to.include('`holdfast archive get 1970-01-01T23:59:59.999Z photos --into archived-9 --name main`')
      .and.not.include('revert')
  })

  it('of two keys is one finding, with the earlier time', () => {
    const { finding } = on(1, first, { ...key('HFOTHER'), startMs: dayMs - 5, deleted: 60 })
    expect(finding).to.eql({ ...first.finding, startMs: dayMs - 5, hasOthers: true })
  })

  it('has a notice for a day, whose command avoids a new bucket with the same name', () => {
    const shown = (more: object) => massDeleteNotices(new Map([['photos', first]]), { ...context, ...more })[0]?.summary
    expect(shown({})).to.include('`holdfast revert photos --at 1970-01-01T23:59:59.999Z`')
    expect(shown({ numberOf: () => 2 })).to.include('.999Z --into restored-9`')
    expect(shown({ nowMs: 2.1 * dayMs })).to.equal(undefined)
  })

  it('of many buckets has 16 notices, and says how many are left out', () => {
    const notices = massDeleteNotices(new Map(Array.from({ length: 20 }, (_, at) => [`b${at}`, first])), context)
    expect(notices).to.have.length(16)
    expect(notices[0]!.summary).to.include('more such buckets (4)')
  })
})
