/** The times of a rewind, and the choice of a version when dates are out of order. */

import { expect } from 'chai'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { readHistories } from '../../../src/sdk/rewind/history.ts'
import { resolveTime } from '../../../src/sdk/rewind/time.ts'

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

  it('refuses what is ambiguous, impossible or in the future', () => {
    for (const at of ['', '2', '1M', '-2h', '2026-03-10', '2026-03-10T10:00', '2026-02-30T10:00Z', Number.NaN]) {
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
