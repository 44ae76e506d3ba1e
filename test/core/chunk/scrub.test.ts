/** The arithmetic of the scrub: rates, pauses, debt, and the cursor's bytes. */

import { expect } from 'chai'
import {
  debtMs,
  longPassDebtMs,
  periodOf,
  decodeScrubCursor,
  encodeScrubCursor,
  neededRate,
  pauseMs,
  RateMeter,
  restMs,
  scrubRate,
} from '../../../src/core/chunk/scrub.ts'
import { testHasher } from '../../support/disk/world.ts'

const dayMs = 24 * 60 * 60 * 1000
const week = { periodMs: 7 * dayMs, rateMin: 1 << 20, rateMax: 128 << 20 }
const tib = 1024 ** 4

describe('scrub policy', () => {
  it('reads at the rate that the period requires, and faster when the pass is late', () => {
    const needed = (remainingBytes: number, nowMs: number): number =>
      neededRate({ startedMs: 0, remainingBytes }, nowMs, week.periodMs)
    expect(needed(10 * tib, 0)).to.be.within((10 * tib) / (7 * 86_400), (1.2 * 10 * tib) / (7 * 86_400))
    expect(needed(5 * tib, 3.15 * dayMs)).to.be.closeTo(needed(10 * tib, 0), 1000)
    expect(needed(5 * tib, 6 * dayMs)).to.be.greaterThan(3 * needed(10 * tib, 0))
    // A late pass is caught up over a part of the period, not at once; a clock that jumped back changes nothing.
    expect(needed(tib, 30 * dayMs)).to.be.closeTo(tib / (0.35 * 86_400), 1000)
    expect(needed(tib, -dayMs)).to.equal(needed(tib, 0))
  })

  it('runs ahead on an idle disk, keeps to the required rate on a busy one, and never exceeds the cap', () => {
    const rate = (needed: number, busy: boolean, hurried = false): number => scrubRate(week, needed, { busy, hurried })
    expect(rate(10 << 20, false)).to.equal(40 << 20)
    expect(rate(10 << 20, true)).to.equal(10 << 20)
    expect(rate(10, false)).to.equal(week.rateMin)
    expect(rate(10, true)).to.equal(10)
    expect(rate(200 << 20, true)).to.equal(week.rateMax)
    expect(rate(0, true, true)).to.equal(week.rateMax)
  })

  it('pauses longer than it reads on a disk with clients, whatever the rate', () => {
    expect(pauseMs(1 << 20, 10, 1 << 20, false)).to.equal(990)
    expect(pauseMs(1 << 20, 1000, 100 << 20, false)).to.equal(0)
    expect(pauseMs(1 << 20, 1000, 100 << 20, true)).to.equal(3000)
    expect(pauseMs(1 << 20, 10, 1 << 20, true)).to.equal(990)
  })

  it('reports as debt how overdue the pass will be, and none when on schedule', () => {
    const debt = (remainingBytes: number, days: number, rate: number): number =>
      debtMs({ startedMs: 0, remainingBytes }, days * dayMs, rate, week.periodMs)
    expect(debt(tib, 0, tib / 86_400)).to.equal(0)
    expect(debt(tib, 6.5, tib / 86_400)).to.be.closeTo(dayMs / 2, 10)
    expect(debt(0, 9, 1)).to.equal(2 * dayMs)
    // There is no debt at the required rate.
    const needed = neededRate({ startedMs: 0, remainingBytes: tib }, 2 * dayMs, week.periodMs)
    expect(debt(tib, 2, needed)).to.equal(0)
  })

  it('idles between the passes of a small disk', () => {
    expect(restMs(0, 60_000, week.periodMs)).to.equal(dayMs - 60_000)
    expect(restMs(0, 2 * dayMs, week.periodMs)).to.equal(0)
  })

  it('measures the rate over the last minute', () => {
    const meter = new RateMeter(60_000)
    expect(meter.rate).to.equal(undefined)
    for (let at = 0; at <= 60_000; at += 1000) meter.add(2000, at)
    expect(meter.rate).to.be.closeTo(2000, 1)
    for (let at = 61_000; at <= 400_000; at += 1000) meter.add(500, at)
    expect(meter.rate).to.be.closeTo(500, 20)
    meter.reset()
    expect(meter.rate).to.equal(undefined)
  })

  it('stores its cursor with a checksum', () => {
    const sum = (bytes: Uint8Array, out: Uint8Array, at: number): void => testHasher.sumInto(bytes, out, at)
    const cursor = {
      pass: 3,
      startedMs: 1_700_000_000_000,
      finishedMs: 1_600_000_000_000,
      running: true,
      hurried: false,
      extent: 77,
      until: 90,
      scannedBytes: 123_456,
      totalBytes: 987_654,
    }
    const bytes = encodeScrubCursor(cursor, sum)
    expect(decodeScrubCursor(bytes, sum)).to.deep.equal(cursor)
    for (let at = 0; at < bytes.length; at++) {
      const bad = bytes.slice()
      bad[at] = (bad[at] ?? 0) ^ 0x40
      expect(decodeScrubCursor(bad, sum), `byte ${at}`).to.equal(undefined)
    }
    expect(decodeScrubCursor(new Uint8Array(3), sum)).to.equal(undefined)
  })
})

describe('the scrub of a large disk', () => {
  const daysMs = (days: number): number => days * 86_400_000
  const fixed = { periodMs: daysMs(7), rateMin: 0, rateMax: 1 }

  it('gets a longer period, unless the operator has set one', () => {
    const scaled = { ...fixed, periodBytes: 4e12 }
    expect([periodOf(scaled, 1e9), periodOf(scaled, 16e12), periodOf(fixed, 16e12)]).to.deep.equal(
      [7, 28, 7].map(daysMs),
    )
  })

  it('has no debt after a slow day, but after three', () => {
    const debtOn = (day: number): number =>
      longPassDebtMs({ startedMs: 0, remainingBytes: 8e12 }, 16e12, daysMs(day), 1e6, daysMs(28))
    expect(debtOn(15)).to.equal(0)
    expect(debtOn(17)).to.be.above(daysMs(1))
  })
})
