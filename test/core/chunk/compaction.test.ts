/** Compaction policy: the choice of extent, the rate, and which tombstones must be carried forward. */

import { expect } from 'chai'
import { ExtentRanking, liveRatioWanted, pressureOf } from '../../../src/core/chunk/compaction.ts'
import { BackgroundThrottle } from '../../../src/core/chunk/pace.ts'
import { shadowsOf, Tombstones } from '../../../src/core/chunk/tombstones.ts'

const MiB = 1024 * 1024
const size = 256 * MiB
const payloadMax = 8 * MiB
const everything = Number.POSITIVE_INFINITY

function ranking(live: readonly number[], end: number | undefined = size - 8192): ExtentRanking {
  const out = new ExtentRanking(payloadMax)
  for (const [i, ratio] of live.entries()) out.seal(i + 1, size, end, ratio * size, 0)
  return out
}

describe('compaction: which extent', () => {
  it('picks the emptiest of equally old extents, and none at or above the ratio', () => {
    const extents = ranking([0.9, 0.2, 0.4, 0.55])
    expect(extents.pick(0.5, everything, 1_000_000)).to.equal(2)
    extents.drop(2)
    expect(extents.pick(0.5, everything, 1_000_000)).to.equal(3)
    extents.drop(3)
    expect(extents.pick(0.5, everything, 1_000_000)).to.equal(undefined)
    expect(extents.pick(0.95, everything, 1_000_000)).to.equal(4)
  })

  it('prefers an old extent to a young one that is a little emptier', () => {
    const extents = ranking([0.42, 0.9, 0.38])
    expect(extents.pick(0.5, everything, 4)).to.equal(1)
    expect(extents.pick(0.5, everything, 1_000_000)).to.equal(3)
  })

  it('follows every change, and leaves out what is empty or set aside', () => {
    const extents = ranking([0.9, 0.9, 0.9])
    extents.update(2, 0.1 * size, 0)
    expect(extents.pick(0.5, everything, 9)).to.equal(2)
    extents.update(2, 0, 0)
    expect(extents.pick(0.5, everything, 9)).to.equal(undefined)
    extents.update(3, 0.1 * size, 0)
    expect(extents.pick(0.5, everything, 9)).to.equal(3)
    extents.setAside(3)
    expect(extents.pick(0.5, everything, 9)).to.equal(undefined)
    extents.update(3, 0.04 * size, 0)
    expect(extents.pick(0.5, everything, 9)).to.equal(3)
  })

  it('punches holes for dead bytes beside quarantined ones, and moves nothing from that extent', () => {
    const extents = ranking([0.2, 0.4])
    extents.update(1, 0.2 * size, 5)
    expect(extents.fits(1, everything)).to.equal(false)
    expect(extents.pinnedBytes).to.equal(size)
    expect(extents.pick(0.5, everything, 1_000_000)).to.equal(1)
    extents.punch(1, 0.5 * size)
    expect(extents.pinnedBytes).to.equal(0.5 * size)
    extents.markFullyPunched(1)
    expect(extents.pick(0.5, everything, 1_000_000)).to.equal(2)
    // Something more was deleted.
    extents.update(1, 0.1 * size, 5)
    expect(extents.pick(0.95, 0, 1_000_000)).to.equal(1)
  })

  it('picks only extents that fit the free space, whichever extent heads each class', () => {
    const extents = ranking([0.4, 0.41])
    extents.seal(7, MiB, MiB - 4096, 0.4 * MiB, 0)
    expect(extents.pick(0.5, 50 * MiB, 9)).to.equal(7)
    expect(extents.pick(0.5, 0.1 * MiB, 9)).to.equal(undefined)
  })

  it('ignores space that no chunk fitted into, so that full extents are never compacted for it', () => {
    // One chunk of 8 MiB in an extent of 16 MiB: a second one does not fit.
    const extents = new ExtentRanking(payloadMax + 8192)
    extents.seal(1, 16 * MiB, 8 * MiB + 8192, 8 * MiB + 4096, 0)
    expect(extents.deadBytes).to.equal(0)
    expect(extents.pick(0.95, everything, 9)).to.equal(undefined)
    // The unused rest of an extent that was closed early is waste.
    extents.seal(2, size, 20 * MiB, 20 * MiB - 4096, 0)
    expect(extents.pick(0.95, everything, 9)).to.equal(2)
  })

  it('gets more aggressive as space runs low, and on an idle disk with too much waste', () => {
    const room = (free: number) => pressureOf({ writable: 0, free, total: 1000, reserve: 20 })
    expect([room(500), room(200), room(110), room(20), room(0)]).to.deep.equal([0, 0, 0.5, 1, 1])
    // A filesystem that consists mostly of the reserve.
    expect(pressureOf({ writable: 0, free: 640, total: 1000, reserve: 640 })).to.equal(1)
    expect(liveRatioWanted(0.5, 0)).to.equal(0.5)
    expect(liveRatioWanted(0.5, 0.5)).to.be.closeTo(0.725, 1e-9)
    expect(liveRatioWanted(0.5, 1)).to.equal(0.95)
    expect(ranking([0.94, 0.95, 0.96]).idleLiveRatio(true)).to.equal(0.95)
    expect(ranking([0.98, 0.99, 0.99]).hasExcessWaste).to.equal(false)
    expect(ranking([0.94, 0.95, 0.96]).hasExcessWaste).to.equal(true)
  })

  it('moves the nearly full extents of a large idle disk only for much waste, and not while it is read', () => {
    const ratiosAt = (live: number): number[] => {
      const large = new ExtentRanking(0)
      for (let sequence = 1; sequence <= 20; sequence++) large.seal(sequence, 2 ** 30, undefined, live * 2 ** 30, 0)
      return [false, true].map((isRead) => large.idleLiveRatio(isRead))
    }
    expect([0.99, 0.94, 0.9].flatMap(ratiosAt)).to.deep.equal([0, 0, 0.8, 0.8, 0.95, 0.8])
  })
})

describe('compaction: how fast', () => {
  it('never exceeds the rate, whatever is requested', () => {
    const pace = new BackgroundThrottle(1000, -1000)
    let nowMs = 0
    let bytes = 0
    while (nowMs < 10_000) {
      nowMs += pace.take(100, nowMs, false)
      bytes += 100
    }
    expect(bytes).to.be.within(9_900, 10_500)
  })

  it('yields to clients, more so when they slow down, but not when space is needed', () => {
    const pace = new BackgroundThrottle(1000, 0)
    expect([pace.part(0, false), pace.part(1000, false)]).to.deep.equal([1 / 4, 1])
    for (let i = 0; i < 100; i++) pace.recordLatency(10)
    pace.recordActivity(5000)
    expect([pace.part(5500, false), pace.part(5500, true), pace.part(6001, false)]).to.deep.equal([1 / 4, 1, 1])
    for (let i = 0; i < 20; i++) pace.recordLatency(50)
    expect([pace.part(5500, false), pace.part(5500, true)]).to.deep.equal([1 / 16, 1])
  })
})

describe('compaction: tombstones', () => {
  const gone = { extent: 3, payload: 4096, span: 100, held: true }
  const inUse = (extent: number): boolean => extent === 3

  it('knows which extents hold tombstones for an extent that still exists', () => {
    const tombstones = new Tombstones()
    tombstones.note(7, { kind: 'delete', id: 1, frees: [gone] }, 40)
    tombstones.note(8, { kind: 'delete', id: 1, frees: [{ ...gone, extent: 4 }] }, 40)
    tombstones.unknown(9)
    expect([7, 8, 9, 10].map((extent) => tombstones.settled(extent, inUse))).to.deep.equal([false, true, false, true])
    tombstones.forget(7)
    expect(tombstones.settled(7, inUse)).to.equal(true)
  })

  it('uses bounded memory: an extent with too many tombstones is scanned instead', () => {
    const tombstones = new Tombstones()
    for (let i = 10; i < 200; i++) tombstones.note(7, { kind: 'delete', id: i, frees: [{ ...gone, extent: i }] }, 40)
    expect(tombstones.settled(7, () => false)).to.equal(false)
  })

  it('counts notes as live until their target is gone, even when there are too many to track', () => {
    const tombstones = new Tombstones()
    tombstones.note(7, { kind: 'delete', id: 1, frees: [gone, { ...gone, extent: 4 }] }, 40)
    tombstones.note(
      7,
      {
        kind: 'delete',
        id: 2,
        frees: [
          { ...gone, extent: 4 },
          { ...gone, extent: 7 },
        ],
      },
      30,
    )
    tombstones.note(7, { kind: 'delete', id: 3, frees: [{ ...gone, extent: 7 }] }, 30)
    expect(tombstones.tombstoneBytes(7)).to.equal(70)
    expect(tombstones.gone(5, 9)).to.deep.equal([])
    expect(tombstones.gone(3, 9)).to.deep.equal([7])
    expect(tombstones.tombstoneBytes(7)).to.equal(30)

    for (let i = 10; i < 100; i++) tombstones.note(8, { kind: 'delete', id: i, frees: [{ ...gone, extent: i }] }, 1)
    expect(tombstones.tombstoneBytes(8)).to.equal(90)
    // As many extents as are in use have gone since.
    for (let i = 200; i < 203; i++) expect(tombstones.gone(i, 4)).to.deep.equal([])
    expect(tombstones.gone(203, 4)).to.deep.equal([8])
    expect(tombstones.tombstoneBytes(8)).to.equal(0)
  })

  it('carries forward only tombstones that are still needed, and frees nothing twice', () => {
    const frees = [gone, { ...gone, extent: 5 }, { ...gone, extent: 7 }]
    expect(shadowsOf(frees, 7, (extent) => extent !== 5)).to.deep.equal([
      { extent: 3, payload: 4096, span: 0, held: false },
    ])
  })
})
