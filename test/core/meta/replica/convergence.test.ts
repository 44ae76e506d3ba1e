/** Two state machines exchange imports in random orders, with repeats and stale copies, and must converge. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { findVersion } from '../../../../src/core/meta/objects/versions.ts'
import { stampsOf, withoutReleased } from '../../../../src/model/replication/stamps.ts'
import { checkInvariants } from '../invariants.ts'
import { type Seen, Site } from './site.ts'

const names = ['a', 'a/b']
const small = fc.nat(1000)
const steps = <Kind extends string>(...kinds: Kind[]) =>
  fc.array(
    fc.record({ kind: fc.constantFrom(...kinds), side: fc.nat(1), key: fc.constantFrom(...names), pick: small }),
    {
      minLength: 10,
      maxLength: 60,
    },
  )

function allOf(site: Site): Seen[] {
  return names.flatMap((key) => site.versions(key))
}

function pickFrom<T>(items: readonly T[], pick: number): T | undefined {
  return items[pick % Math.max(1, items.length)]
}

function shuffled<T>(items: readonly T[], picks: readonly number[]): T[] {
  const left = [...items]
  return items.flatMap((_, i) => left.splice((pickFrom(picks, i) ?? 0) % left.length, 1))
}

/** Any version in the bucket is a valid hint. */
function deliver(to: Site, seen: Seen | undefined, pick: number): void {
  if (seen !== undefined) to.import(seen, { near: pickFrom(to.versions(seen.key), pick)?.sequence ?? 0 })
}

describe('two paired buckets', () => {
  it('converge two-way on every version that either side wrote, in any order of imports', async () => {
    const kinds = steps('put', 'delete', 'tag', 'retain', 'deliver', 'deliver', 'tick')
    const property = fc.property(kinds, fc.array(small, { minLength: 20 }), (all, picks) => {
      const sites = ([0, 1] as const).map((side) =>
        Site.with({ versioning: 'Enabled', objectLock: { defaultRetention: undefined } }).pair({
          side,
          role: 'primary',
          twoWay: true,
        }),
      ) as [Site, Site]
      /** Every state that a version ever had on each side. */
      const sent: [Seen[], Seen[]] = [[], []]
      let written = 0
      for (const { kind, side, key, pick } of all) {
        const [site, own, others] = [sites[side]!, sent[side]!, sent[1 - side]!]
        const target = pickFrom(
          site.versions(key).filter(({ content }) => content !== undefined),
          pick,
        )
        if (kind === 'put') expect(site.put(key, ++written).content).to.equal(written)
        else if (kind === 'delete') {
          site.world.ok(site.removing(key))
          written++
        } else if (kind === 'tick') site.world.nowMs += pick
        else if (kind === 'deliver') deliver(site, pickFrom(others, pick), pick)
        else if (target !== undefined) {
          const untilMs = (target.retention?.untilMs ?? 9e6) + pick
          const change =
            kind === 'tag' ? { tags: { n: `${pick}` } } : { retention: { mode: 'COMPLIANCE' as const, untilMs } }
          site.world.ok(site.updating(key, target.versionId, change))
        }
        if (kind !== 'deliver') own.push(...site.versions(key))
      }
      for (const [side, site] of sites.entries()) {
        for (const [i, seen] of shuffled(sent[1 - side]!, picks).entries()) deliver(site, seen, i)
        checkInvariants(site.world)
      }
      expect(allOf(sites[0])).to.have.length(written)
      expect(allOf(sites[0])).to.deep.equal(allOf(sites[1]))
    })
    await fc.assert(property, { numRuns: 25 })
  })

  it('converge on each field, keep a hold that no release has seen, and from version 5 no other', async () => {
    const kinds = steps('tag', 'hold', 'release', 'retain', 'deliver', 'deliver', 'tick')
    const version = fc.constantFrom(4, 5, 5)
    const property = fc.property(kinds, fc.tuple(version, version), (all, versions) => {
      const sites = ([0, 1] as const).map((side) => {
        const site = Site.with({ versioning: 'Enabled', objectLock: { defaultRetention: undefined } })
        site.world.ok({ kind: 'raiseVersion', version: versions[side] })
        return site.pair({ side, role: 'primary', twoWay: true })
      })
      sites[1]!.import(sites[0]!.put('a', 1))
      /** The holds that each side knows of, by step. */
      const known = [new Set<number>(), new Set<number>()]
      const standing = new Set<number>()
      const stateOf = (side: number) => {
        const { world } = sites[side]!
        const stamps = stampsOf(findVersion(world, world.bucket()!.number, 'a', '')!.object)
        if (versions[side] === 4) expect(stamps).not.to.have.property('released')
        return { seen: sites[side]!.versions('a')[0]!, stamps, holds: [...known[side]!] }
      }
      const receive = (side: number, { seen, stamps, holds }: ReturnType<typeof stateOf>): string => {
        for (const hold of holds) known[side]!.add(hold)
        return sites[side]!.import(
          seen,
          { origin: { stamps: versions[side] === 4 ? withoutReleased(stamps) : stamps } },
          'update',
        )
      }
      const sent = [[stateOf(0)], [stateOf(1)]]
      for (const [at, { kind, side, pick }] of all.entries()) {
        const site = sites[side]!
        const retention = { mode: pick % 5 === 0 ? 'COMPLIANCE' : 'GOVERNANCE', untilMs: 9e6 + pick } as const
        const changes = {
          tag: { tags: { n: `${pick}` } },
          hold: { legalHold: true },
          release: { legalHold: false },
          retain: { retention },
        }
        if (kind === 'tick') site.world.nowMs += pick
        else if (kind === 'deliver') receive(side, pickFrom(sent[1 - side]!, pick)!)
        else site.world.run(site.updating('a', '', changes[kind]))
        if (kind === 'hold') for (const holds of [known[side]!, standing]) holds.add(at)
        if (kind === 'release') for (const hold of known[side]!) standing.delete(hold)
        sent[side]!.push(stateOf(side))
      }
      expect([0, 1, 0, 1].map((side) => receive(side, stateOf(1 - side))).at(-1)).to.equal('present')
      expect(stateOf(0).seen).to.deep.equal(stateOf(1).seen)
      if (standing.size > 0) expect(stateOf(0).seen.legalHold).to.equal(true)
      else if (!versions.includes(4)) expect(stateOf(0).seen.legalHold).not.to.equal(true)
    })
    // Side 1 gets the hold of side 0 after its own release, and side 0 then releases too.
    const lateHold = (['hold', 'release', 'deliver', 'release'] as const).map((kind, at) => {
      return { kind, side: Number(at % 3 > 0), key: 'a', pick: 1 }
    })
    await fc.assert(property, { numRuns: 60, examples: [[lateHold, [5, 5]]] })
  })

  it('converge one-way while versioning is switched and versions are removed', async () => {
    const kinds = steps('put', 'put', 'delete', 'remove', 'switch', 'deliver', 'deliver')
    const property = fc.property(kinds, fc.array(small, { minLength: 20 }), (all, picks) => {
      const source = Site.with({ versioning: 'Suspended' })
      for (const key of names) source.put(key, 0)
      source.pair({ side: 0, role: 'primary' })
      const replica = Site.with({ versioning: 'Enabled' }).pair()
      const sent = allOf(source)
      const removed: Seen[] = []
      for (const { kind, side, key, pick } of all) {
        const target = pickFrom(source.versions(key), pick)
        if (kind === 'put') source.put(key, pick)
        else if (kind === 'delete') source.world.ok(source.removing(key))
        else if (kind === 'switch')
          source.world.ok(source.configuring({ versioning: side === 0 ? 'Enabled' : 'Suspended' }))
        else if (kind === 'deliver') deliver(replica, pickFrom(sent, pick), pick)
        else if (target !== undefined) {
          source.world.ok(source.removing(key, target.versionId))
          removed.push(target)
        }
        if (kind === 'put' || kind === 'delete') sent.push(source.versions(key)[0]!)
      }
      for (const [i, seen] of shuffled(sent, picks).entries()) deliver(replica, seen, i)
      checkInvariants(replica.world)
      // No record of a removal is kept, so a replicator never sends a version after its removal.
      for (const seen of shuffled([...removed, ...removed], picks)) replica.import(seen, {}, 'remove')
      checkInvariants(replica.world)
      expect(allOf(replica)).to.deep.equal(allOf(source))
    })
    await fc.assert(property, { numRuns: 25 })
  })
})
