/** The times of a rewind, and the choice of a version when dates are out of order. */

import { expect } from 'chai'
import { showSeconds, showTime } from '../../../src/cli/format.ts'
import { showAge } from '../../../src/model/tasks/tasks.ts'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { readHistories } from '../../../src/sdk/rewind/history.ts'
import { readTime, resolveTime } from '../../../src/sdk/rewind/time.ts'

describe('the time of a rewind', () => {
  const nowMs = Date.parse('2026-03-10T12:00:00Z')

  it('reads ages and times with a zone', () => {
    for (const text of [
      '2h',
      '1h60m',
      '2026-03-10T10:00Z',
      '2026-03-10 10:00:00 UTC',
      '2026-03-10T15:30:00.000+05:30',
      '2026-03-10 02:00:00 -0800',
    ]) {
      expect(resolveTime(text, nowMs), text).to.equal(nowMs - 7_200_000)
    }
  })

  const berlin = { timeZone: 'Europe/Berlin' }
  const iso = (text: string, now = nowMs): string => new Date(resolveTime(text, now, berlin)).toISOString()

  it('reads every form that Holdfast prints as the same time in any zone', () => {
    const atMs = nowMs - 7_200_000
    const printed = [
      showTime(atMs),
      `${showTime(atMs)},`,
      `${showTime(atMs)}.000`,
      showTime(atMs).slice(11),
      `${showTime(atMs)} UTC;`,
      new Date(atMs).toISOString(),
      new Date(atMs).toUTCString(),
      '20260310T100000Z',
      String(atMs),
      showAge(7_200_000),
      `${showAge(7_200_000)} ago`,
      showSeconds(7200),
    ]
    for (const timeZone of [undefined, 'Europe/Berlin', 'America/Los_Angeles'])
      for (const text of printed) expect(resolveTime(text, nowMs, { timeZone }), text).to.equal(atMs)
  })

  it("reads a time of day in the user's zone, and in UTC if none is given", () => {
    for (const text of ['11:00', 'today 11:00', '11:00 am', '10:00 UTC', '5:00-05:00', '19:00 Asia/Tokyo'])
      expect(iso(text), text).to.equal('2026-03-10T10:00:00.000Z')
    expect(resolveTime('11:00', nowMs)).to.equal(nowMs - 3_600_000)
    expect(readTime('11:00', nowMs, berlin).reading).to.equal(
      'read "11:00" as 2026-03-10 10:00:00 UTC, today 11:00:00 in Europe/Berlin, 2 h ago (taken in the zone Europe/Berlin)',
    )
    // The day has changed in Berlin, but not in UTC.
    expect(iso('00:10', Date.parse('2026-03-10T23:30Z'))).to.equal('2026-03-10T23:10:00.000Z')
    for (const text of ['11:00 CST', '11:00 Mars/Olympus', '11:00+99:00'])
      expect(() => iso(text), text).to.throw('unknown zone')
  })

  it("takes a time that has not come yet for yesterday's, with a doubt", () => {
    expect([iso('14:00'), iso('yesterday 14:00')]).to.eql(['2026-03-09T13:00:00.000Z', '2026-03-09T13:00:00.000Z'])
    expect(readTime('14:00', nowMs, berlin).doubt).to.include('has not come yet today in Europe/Berlin')
    expect(readTime('yesterday 14:00', nowMs, berlin).doubt).to.equal(undefined)
    expect(() => iso('today 14:00')).to.throw('in the future')
  })

  it('follows the changes of summer time', () => {
    const [spring, autumn] = [Date.parse('2026-03-29T10:00Z'), Date.parse('2026-10-25T10:00Z')]
    expect(iso('yesterday 14:00', spring)).to.equal('2026-03-28T13:00:00.000Z')
    expect(iso('03:00', spring)).to.equal('2026-03-29T01:00:00.000Z')
    expect(() => iso('02:30', spring)).to.throw('did not occur')
    expect(iso('02:30', autumn)).to.equal('2026-10-25T00:30:00.000Z')
    expect(readTime('02:30', autumn, berlin).doubt).to.include('2026-10-25T01:30:00Z')
    expect(readTime('02:30', Date.parse('2026-10-25T01:00Z'), berlin).doubt).to.equal(undefined)
  })

  it('refuses what is ambiguous, impossible or in the future', () => {
    for (const at of ['', '2', '1M', '-2h', 'yesterday', '25:00', '13:00 pm', '2026-02-30T10:00Z', Number.NaN]) {
      expect(() => resolveTime(at, nowMs), String(at)).to.throw('is not valid')
    }
    expect(() => resolveTime(nowMs + 1, nowMs)).to.throw(/future.*2026-03-10T12:00:00Z/)
    expect(() => resolveTime('99999d', nowMs)).to.throw('before 1970')
  })

  it('follows the order of the versions after the clock was set back', async () => {
    const choose = async (atMs: number, ...dates: number[]): Promise<unknown> => {
      const entries = dates.map((modifiedMs, at) => ({
        key: 'a',
        isPrefix: false,
        modifiedMs,
        replacedMs: dates[at - 1] ?? 0,
      }))
      const meta = { call: async () => ({ entries, unreadable: [], next: '', timeMs: 100 }) } as unknown as MetaCaller
      const { keys } = await readHistories(
        meta,
        { bucket: 'b', prefix: '', atMs, skipAfter: 0 },
        {},
        { signal: new AbortController().signal },
      )
      return keys[0]?.unknown ?? keys[0]?.past?.modifiedMs
    }
    expect(await choose(60, 90, 30, 50, 10)).to.equal(30)
    expect(await choose(30, 30, 500, 10)).to.equal(30)
    expect(await choose(60, 500, 10)).to.match(/future/)
  })
})
