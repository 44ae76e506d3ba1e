/** The soak's rule for resources tells series that leak from series that level off. */

import { expect } from 'chai'
import { growthOf } from './growth.ts'
import { memoryCeilings } from './ceilings.ts'
import { aboveCeilings, countDescriptors, judgeResources, type Series } from './resources.ts'

const minutes = Array.from({ length: 720 }, (_, at) => at / 12)
const sawtooth = (minute: number): number => 40 * (minute % 1)
const slowCycle = (minute: number): number => 2 * ((minute - 15) % 22.5)

describe('the growth of a series', () => {
  const leaking: Record<string, (minute: number) => number> = {
    'a steady rise': (minute) => minute,
    'a steady rise under garbage collection': (minute) => minute + sawtooth(minute),
    'a steady rise under a slow cycle': (minute) => 2 * minute + slowCycle(minute),
    'a step at each fault': (minute) => 3 * Math.floor(minute / 2.5),
    'a rise that starts after half the time': (minute) => 2 * Math.max(0, minute - 30),
    'a rise that pauses at the end': (minute) => 2 * Math.min(minute, 48),
  }
  const level: Record<string, (minute: number) => number> = {
    'a constant': () => 100,
    'garbage collection': sawtooth,
    'a slow cycle that starts low and ends high': slowCycle,
    'a warm-up': (minute) => 200 * (1 - Math.exp(-minute / 8)),
    'a cache that is full after half the time': (minute) => 5 * Math.min(minute, 30),
    'a late change of role': (minute) => (minute > 52 ? 200 : 100),
    'a role that comes and goes': (minute) => (Math.floor(minute / 7.5) % 2 === 1 && minute > 15 ? 110 : 100),
    'peaks at the end': (minute) => (minute > 58 ? 900 : 100),
    'a rise within the allowance': (minute) => minute / 2,
  }
  for (const [name, valueAt] of Object.entries({ ...leaking, ...level })) {
    it(`${name in leaking ? 'reports' : 'accepts'} ${name}`, () => {
      expect(growthOf(minutes.filter((minute) => minute >= 15).map(valueAt), 6).grows).to.equal(name in leaking)
    })
  }

  it('refuses to judge a few samples', () => {
    expect(() => growthOf([1, 2, 3], 6)).to.throw(RangeError)
  })
})

describe('the resources of a soak', () => {
  function life(from: number, to: number, valueAt: (minute: number) => number): Series {
    const lived = minutes.filter((minute) => minute >= from && minute < to)
    const samples = lived.map((minute): [number, number] => [minute * 60_000, valueAt(minute - from)])
    return { resource: 'memory MiB', subject: 'meta', life: `from ${from}`, samples }
  }
  const failuresOf = (...series: Series[]): string =>
    [...aboveCeilings(series), ...judgeResources(series, 3_600_000).failures].join('\n')
  const rising = (minute: number): number => 4 * minute

  it('ignores the warm-up of a restarted process', () => {
    expect(failuresOf(life(0, 55, sawtooth), life(55, 60, rising))).to.equal('')
  })

  it('ignores the first five minutes of a short run, but not the rest', () => {
    const judged = (valueAt: (minute: number) => number): string[] =>
      judgeResources([life(0, 10, valueAt)], 600_000).failures
    expect(judged((minute) => 20 * Math.min(minute, 5))).to.eql([])
    expect(judged((minute) => 20 * minute).join()).to.include('keeps growing')
  })

  it('reports a leak that a restart has ended', () => {
    expect(failuresOf(life(0, 35, rising), life(35, 60, sawtooth))).to.include('meta (from 0) keeps growing')
  })

  const jumps =
    (size: number, ...times: number[]) =>
    (minute: number): number =>
      100 + size * times.filter((time) => minute > time).length
  const failing: Record<string, Series> = {
    'a meta node that gains 110 MiB an hour': life(0, 60, (minute) => (110 * minute) / 60),
    'a meta node that gains 55 MiB an hour': life(0, 60, (minute) => (55 * minute) / 60),
    'two jumps': life(0, 60, jumps(25, 25, 50)),
    'one late jump': life(0, 60, jumps(49, 56)),
    'jumps that stop before the last windows': life(0, 60, jumps(20, 20, 28, 36)),
    'a leak in a process that lives for a third of the run': life(30, 50, (minute) => 100 + rising(minute)),
  }
  for (const [name, series] of Object.entries(failing)) {
    it(`reports ${name}`, () => {
      expect(failuresOf(life(0, 60, jumps(0)), series)).to.match(/rose from 100|keeps growing/)
    })
  }

  it('lets a process take the memory again that it has returned, but no more, and no live heap', () => {
    const refill = (top: number): Series => life(0, 60, (at) => (at < 15 ? 200 : 160 + ((top - 160) * (at - 15)) / 45))
    expect(failuresOf(refill(205))).to.equal('')
    expect(failuresOf(refill(247))).to.include('keeps growing')
    expect(failuresOf({ ...refill(205), resource: 'live heap MiB' })).to.include('keeps growing')
  })

  it('reports a jump of any resource', () => {
    for (const resource of ['live heap MiB', 'file descriptors', 'disk MiB', 'occupied MiB', 'metadata MiB'] as const)
      expect(failuresOf({ ...life(0, 60, jumps(300, 40)), resource })).to.include('rose from 100 in the warm-up to 400')
  })

  it('lets a new leader grow to the size of the first, and little more', () => {
    const first = life(0, 40, () => 200)
    expect(failuresOf(first, life(0, 60, jumps(100, 40)))).to.equal('')
    expect(failuresOf(first, life(0, 60, jumps(149, 40)))).to.include('rose from 200')
    expect(failuresOf({ ...first, subject: 'storage' }, life(0, 60, jumps(100, 40)))).to.include('rose from 100')
  })

  it('takes no level from a peak in the warm-up', () => {
    expect(failuresOf(life(0, 60, (minute) => (minute < 1 || minute > 40 ? 300 : 100)))).to.include('rose from 100')
  })

  it('holds every process to its ceiling from its first sample', () => {
    const once = (subject: string, value: number): string[] =>
      aboveCeilings([{ resource: 'resident MiB', subject, samples: [[0, value]] }])
    for (const [subject, ceiling] of Object.entries(memoryCeilings)) {
      expect(once(subject, ceiling)).to.eql([])
      expect(once(subject, ceiling + 1)).to.have.length(1)
    }
    expect(once('new-kind', 1).join()).to.include('has no ceiling')
  })

  it('reports a kind of process that never lived long enough', () => {
    expect(failuresOf(life(0, 25, sawtooth), life(25, 50, sawtooth))).to.include('no series')
  })

  describe('of a meta node that leads twice', () => {
    const leads = (minute: number): boolean => (minute > 22 && minute < 36) || minute > 45
    const descriptors = (asFollower: typeof rising, asLeader: typeof rising): Series => ({
      resource: 'file descriptors',
      subject: 'meta',
      samples: minutes.map((at) => (leads(at) ? [at * 60_000, asLeader(at), 'leader'] : [at * 60_000, asFollower(at)])),
    })
    const following = (minute: number): number => (minute < 30 ? 45 : 51)
    const leading = (minute: number): number => (minute > 45 && minute < 50 ? 71 : 77)

    it('accepts descriptors that follow the role', () => {
      const firstLeader: Series = { ...life(0, 22, () => 75), resource: 'file descriptors' }
      expect(failuresOf(firstLeader, descriptors(following, leading))).to.equal('')
    })

    it('reports a leak in either role', () => {
      expect(failuresOf(descriptors(following, rising))).to.match(
        /^file descriptors of meta as leader keeps growing.*$/m,
      )
      expect(failuresOf(descriptors(rising, leading))).to.match(/^file descriptors of meta keeps growing.*$/m)
    })
  })

  it('counts every descriptor but the three of an existing extent', () => {
    const times = (count: number, path: string): string[] => Array.from({ length: count }, () => path)
    expect(countDescriptors([...times(3, '/d/extent-01.log'), 'socket:[7]', ...times(2, '/d/LOG')])).to.equal(3)
    expect(countDescriptors(times(5, '/d/extent-01.log'))).to.equal(2)
    expect(countDescriptors(times(3, '/d/extent-01.log (deleted)'))).to.equal(3)
  })

  it('lets the Raft log grow up to its limit', () => {
    const log = (to: number): Series => ({ ...life(0, to, rising), resource: 'Raft log MiB' })
    expect(failuresOf(log(35))).to.equal('')
    expect(failuresOf(log(60))).to.include('reached')
  })

  it('lets the unused part of the heap grow up to its limit', () => {
    const unused = (top: number): Series => ({
      ...life(0, 60, rising),
      resource: 'unused heap MiB',
      samples: Array.from({ length: 61 }, (_, minute) => [minute * 60_000, (top * minute) / 60]),
    })
    expect(failuresOf(unused(128))).to.equal('')
    expect(failuresOf(unused(129))).to.include('reached 129')
  })
})
