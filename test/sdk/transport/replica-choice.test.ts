/** Replica selection: based on what the client knows about each disk, and never all reads to one disk. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { type Candidate, ReplicaChoice } from '../../../src/sdk/transport/replica-choice.ts'
import type { Target } from '../../../src/sdk/transport/target.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

function replica(disk: number, fields: Partial<Target> = {}, state = 'current'): Candidate {
  return { target: { disk, node: `s${disk}`, addresses: [`s${disk}:1`], zone: '', health: 'up', ...fields }, state }
}

describe('replica choice', () => {
  let clock: ManualClock

  function create(zone?: string): ReplicaChoice {
    const prng = new Prng(7)
    return new ReplicaChoice(
      { clock, entropy: { unit: () => prng.unit(), bytes: (count) => new Uint8Array(count) } },
      zone,
    )
  }

  /** How often each disk is chosen; every read takes `tookMs` of its disk and ends before the next one. */
  function choose(
    choice: ReplicaChoice,
    candidates: Candidate[],
    reads: number,
    tookMs: (disk: number) => number,
  ): number[] {
    const counts = candidates.map(() => 0)
    for (let i = 0; i < reads; i++) {
      const { target } = choice.pick(candidates, []) as Candidate
      choice.asked(target, 1)
      clock.advance(tookMs(target.disk))
      choice.over(target, 1, tookMs(target.disk))
      counts[target.disk - 1] = (counts[target.disk - 1] ?? 0) + 1
    }
    return counts
  }

  beforeEach(() => {
    clock = new ManualClock()
  })

  it('hedges on another host, or else another node, or else another disk', () => {
    const choice = create()
    const slow = replica(1)
    const all = [slow, replica(2, { node: 's1', addresses: ['s1:1'] }), replica(3, { addresses: ['s1:2'] }), replica(4)]
    for (let i = 0; i < 20; i++) {
      clock.advance(1)
      const picked = [[1], [1, 4], [1, 3, 4]].map((tried) => choice.pickHedge(all, tried, slow.target)?.target.disk)
      expect(picked).to.deep.equal([4, 3, 2])
    }
  })

  it('prefers the same replica of a chunk in every client, and each disk for a share of the chunks', () => {
    const three = [replica(1), replica(2), replica(3)]
    const disksOf = (choice: ReplicaChoice, candidates: Candidate[]): (number | undefined)[] =>
      Array.from({ length: 300 }, (_, at) => choice.pick(candidates, [], 2 ** 40 + at)?.target.disk)
    const disks = disksOf(create(), three)
    expect(disksOf(create(), three.toReversed())).to.deep.equal(disks)
    for (const disk of [1, 2, 3]) expect(disks.filter((one) => one === disk).length).to.be.within(75, 125)
  })

  const troubles: Record<string, (choice: ReplicaChoice, target: Target) => void> = {
    'has failed': (choice, target) => choice.failed(target),
    'is slow': (choice, target) => choice.over(target, 1, 100, true),
    'has a backlog': (choice, target) => choice.asked(target, 100),
  }
  for (const [trouble, cause] of Object.entries(troubles)) {
    it(`passes over a preferred replica that ${trouble}`, () => {
      const choice = create()
      const three = [replica(1), replica(2), replica(3)]
      const preferred = choice.pick(three, [], 5) as Candidate
      cause(choice, preferred.target)
      expect(choice.pick(three, [], 5)).to.not.equal(preferred)
    })
  }

  it('spreads concurrent reads over equal disks, even when one is new', () => {
    const choice = create()
    const three = [replica(1), replica(2), replica(3)]
    choose(choice, three.slice(0, 2), 100, () => 4)
    const counts = [0, 0, 0]
    for (let i = 0; i < 90; i++) {
      const { target } = choice.pick(three, []) as Candidate
      choice.asked(target, 1)
      counts[target.disk - 1] = (counts[target.disk - 1] ?? 0) + 1
    }
    for (const count of counts) expect(count).to.be.within(20, 40)
  })

  it('batches a few simultaneous small reads on one disk, and spreads large or later ones', () => {
    const choice = create()
    const three = [replica(1), replica(2), replica(3)]
    const disksOf = (reads: number, weight: number, apartMs = 0): Set<number> =>
      new Set(
        Array.from({ length: reads }, () => {
          const { target } = choice.pick(three, []) as Candidate
          choice.asked(target, weight)
          clock.advance(apartMs)
          return target.disk
        }),
      )
    expect(disksOf(8, 1)).to.have.property('size', 1)
    clock.advance(1)
    expect(disksOf(60, 1), 'no more than a few wait there').to.have.property('size', 3)
    clock.advance(1)
    expect(disksOf(9, 17), 'of 4 MiB').to.have.property('size', 3)
    expect(disksOf(30, 1, 1), 'one after the other').to.have.property('size', 3)
  })

  it('sends some reads to the second best disk, so that clients do not all pick the same one', () => {
    const choice = create()
    const three = [replica(1), replica(2), replica(3)]
    const tookMs = (disk: number): number => 2 * disk
    choose(choice, three, 100, tookMs)
    expect(choose(choice, three, 300, tookMs)[1]).to.be.within(60, 140)
  })

  it('leaves a slow disk mostly alone, and tries it again after a while', () => {
    const choice = create()
    const three = [replica(1), replica(2), replica(3)]
    let slowMs = 50
    const tookMs = (disk: number): number => (disk === 1 ? slowMs : 2)
    choose(choice, three, 100, tookMs)
    expect(choose(choice, three, 300, tookMs)[0]).to.be.lessThan(6)
    slowMs = 2
    let again = 0
    for (let i = 0; i < 60; i++) {
      clock.advance(1000)
      again += choose(choice, three, 10, tookMs)[0] ?? 0
    }
    expect(again, 'of 600, once it is quick again').to.be.greaterThan(60)
  })

  it('ranks last, in this order: suspected nodes, unavailable disks, and uncertain, corrupt and abandoned replicas', () => {
    const choice = create()
    const away = replica(3)
    const all = [
      replica(6, {}, 'deleting'),
      replica(5, {}, 'stale'),
      away,
      replica(2, { health: 'suspected' }),
      replica(1),
      replica(4, {}, 'corrupt'),
    ]
    choice.failed(away.target)
    const order: number[] = []
    for (let next = choice.pick(all, order); next !== undefined; next = choice.pick(all, order))
      order.push(next.target.disk)
    expect(order).to.deep.equal([1, 2, 3, 5, 4, 6])
    choice.heard(away.target, clock.monotonicMs())
    expect(choice.isUnavailable(away.target)).to.equal(false)
  })

  it('prefers the local zone until its disk has twice the load', () => {
    const choice = create('z1')
    const three = [replica(1, { zone: 'z1' }), replica(2, { zone: 'z2' }), replica(3, { zone: 'z2' })]
    expect(choose(choice, three, 100, () => 2)[0]).to.equal(100)
    expect(choose(choice, three, 100, (disk) => (disk === 1 ? 20 : 2))[0]).to.be.lessThan(60)
  })

  it('probes a failed disk with one read at a time, backing off after each failure', () => {
    const choice = create()
    const { target } = replica(1)
    choice.failed(target)
    expect(choice.mayProbe(target), 'at once').to.equal(false)
    clock.advance(100)
    expect(choice.mayProbe(target)).to.equal(true)
    expect(choice.mayProbe(target), 'a second one').to.equal(false)
    choice.probed(target)
    choice.failed(target)
    clock.advance(150)
    expect(choice.mayProbe(target)).to.equal(false)
    clock.advance(50)
    expect(choice.mayProbe(target)).to.equal(true)
  })
})
