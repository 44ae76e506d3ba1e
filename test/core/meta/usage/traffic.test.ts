/** The replicated counters of traffic, against a model. */

import { expect } from 'chai'
import { Prng } from '../../../../src/base/prng.ts'
import { type TrafficRecord, trafficRecord, usageKeys } from '../../../../src/core/meta/usage/schema.ts'
import {
  noName,
  noTraffic,
  type ReportedTraffic,
  type UsageKind,
  usageLimits,
} from '../../../../src/model/usage/traffic.ts'
import { id, World } from '../world.ts'

type Body = Parameters<World['run']>[0]

function row(name: string, requests: number, number = 0): ReportedTraffic {
  return { name, number, traffic: { ...noTraffic, requests } }
}

function report(source: number, sequence: number, buckets: ReportedTraffic[], users: ReportedTraffic[] = []): Body {
  return { kind: 'addUsage', source: id(source), sequence, buckets, users }
}

function recordOf(world: World, kind: UsageKind, name: string): TrafficRecord | undefined {
  return world.get(usageKeys.traffic(kind, name), trafficRecord)
}

function addAlice(world: World): void {
  const secrets = { secretHash: new Uint8Array(32), sealedSecret: new Uint8Array(0), masterKeyCheck: '' }
  world.ok({ kind: 'createUser', name: 'alice', policies: [], key: { id: 'key-of-alice', expiresMs: 0, ...secrets } })
}

describe('the counters of traffic', () => {
  for (const seed of [1, 2]) {
    it(`count each report once, in a bounded number of series that never fall (seed ${seed})`, () => {
      const random = new Prng(seed)
      const world = World.founded(0, 4)
      const names = Array.from({ length: usageLimits.seriesMax + 100 }, (_, i) => `bucket-${i}`)
      const anyName = (): string => names[random.below(names.length)]!
      const totals = new Map([[noName, 0]])
      const toggle = (name: string): void => {
        world.ok(totals.has(name) ? { kind: 'deleteBucket', name } : { kind: 'createBucket', name, commitId: id(1) })
        totals.set(noName, totals.get(noName)! + (totals.get(name) ?? 0))
        if (!totals.delete(name)) totals.set(name, 0)
      }
      const seriesOf = (name: string): number => recordOf(world, 'bucket', name)?.series?.requests ?? 0
      names.forEach(toggle)
      const sent: Body[] = []
      for (let step = 1; step <= 30; step++) {
        const deleted = anyName()
        const before = new Map([noName, ...names].map((name) => [name, name === deleted ? 0 : seriesOf(name)]))
        toggle(deleted)
        const rows = Array.from({ length: 100 }, () => row(random.chance(0.1) ? `made-up-${step}` : anyName(), 1))
        sent.push(report(random.below(3), step, rows))
        for (const body of [sent.at(-1), sent.at(-1), sent[random.below(step)]]) world.ok(body!)
        for (const name of rows.map((one) => (totals.has(one.name) ? one.name : noName)))
          totals.set(name, totals.get(name)! + 1)
        const rises = [...before].map(([name, value]) => seriesOf(name) - value)
        expect(Math.min(...rises)).to.equal(0)
        expect(rises.reduce((a, b) => a + b)).to.equal(rows.length)
      }
      for (const [name, total] of totals) expect(recordOf(world, 'bucket', name)?.total.requests ?? 0).to.equal(total)
      expect(names.filter((name) => seriesOf(name) > 0)).to.have.length(usageLimits.seriesMax)
      expect(world.count('7b')).to.be.at.most(totals.size)
    })
  }

  it('give a new user nothing of a removed one with its name', () => {
    const world = World.founded(0, 4)
    addAlice(world)
    world.ok({ kind: 'setRequestLimit', user: 'alice', requestsPerSecond: 5 })
    world.ok(report(1, 1, [], [row('alice', 3, 1)]))
    world.ok({ kind: 'deleteUser', name: 'alice' })
    addAlice(world)
    world.ok(report(1, 2, [], [row('alice', 4, 1), row('alice', 1, 2)]))
    expect(recordOf(world, 'user', 'alice')?.total.requests).to.equal(1)
    expect(recordOf(world, 'user', noName)?.total.requests).to.equal(7)
    expect(world.count('7l')).to.equal(0)
  })

  it('stop at the largest number, and need cluster version 4', () => {
    const world = World.founded(0, 3)
    const rows = [row('photos', Number.MAX_SAFE_INTEGER), row('photos', 2)]
    world.refused(report(1, 1, rows), 'INCOMPATIBLE_VERSION')
    world.ok({ kind: 'raiseVersion', version: 4 })
    world.ok(report(1, 1, rows))
    expect(recordOf(world, 'bucket', 'photos')?.total.requests).to.equal(Number.MAX_SAFE_INTEGER)
  })
})
