/** Imports of versions that keep the id and the age that another store gave them. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { findVersion, versionIdAt } from '../../../../src/core/meta/objects/versions.ts'
import type { ImportOrigin } from '../../../../src/core/meta/schema/attributes.ts'
import { checkInvariants } from '../invariants.ts'
import { remote, type Seen, Site } from './site.ts'

function uuid(n: number): string {
  return `${String(n).padStart(8, '0')}-1111-4111-8111-111111111111`
}

function foreign(more: ImportOrigin = {}): { origin: ImportOrigin } {
  return { origin: { isForeign: true, ...more } }
}

function replica(version = 4): Site {
  const site = Site.with({ versioning: 'Enabled' })
  if (version > 3) site.world.ok({ kind: 'raiseVersion', version })
  return site.pair()
}

function idsOf(site: Site): string[] {
  return site.versions('cat').map(({ versionId }) => versionId)
}

function find(site: Site, versionId: string): ReturnType<typeof findVersion> {
  return findVersion(site.world, site.world.bucket()?.number ?? 0, 'cat', versionId)
}

describe('imports with foreign version ids', () => {
  let site: Site
  const version = (n: number, sequence: number, more: Partial<Seen> = {}): Seen =>
    remote(sequence, n, { versionId: uuid(n), ...more })

  beforeEach(() => {
    site = replica()
  })
  afterEach(() => checkInvariants(site.world))

  it('finds, updates and removes a version by its id, whatever sequence the call gives', () => {
    for (const n of [1, 2]) site.import(version(n, 1000 * n), foreign())
    expect(site.import(version(1, 5000), foreign())).to.equal('present')
    expect(site.import(version(1, 2000, { updated: 7, tags: { a: 'b' } }), foreign(), 'update')).to.equal('applied')
    expect(site.versions('cat').map(({ tags }) => tags)).to.deep.equal([undefined, { a: 'b' }])
    expect(find(site, versionIdAt(1000))).to.equal(undefined)
    expect(site.import(version(1, 2), foreign(), 'remove')).to.equal('applied')
    expect(site.feed().map(({ versionId }) => versionId)).to.deep.equal([1, 2, 1, 1].map(uuid))
    expect(site.world.count('h')).to.equal(0)
  })

  it('puts a new version above one that has its sequence, also a null version', () => {
    site.import(version(1, 1000), foreign())
    site.import(version(2, 1000), { ...foreign(), replace: 'always' })
    site.import(version(3, 1000, { versionId: 'null' }), { ...foreign(), replace: 'always' })
    expect(site.import(version(3, 1000, { versionId: 'null' }), foreign())).to.equal('present')
    expect(idsOf(site)).to.deep.equal(['null', uuid(2), uuid(1)])
  })

  it('never takes an id from another Holdfast for one of its own', () => {
    site.import(remote(1000, 1))
    const twin = remote(3000, 1, { versionId: versionIdAt(1000) })
    expect(site.refusal(site.importing(twin, { ...foreign(), replace: 'always' }))).to.equal('CONFLICT')
    expect(site.import(twin, foreign(), 'remove')).to.equal('absent')
    site.import(remote(2000, 2, { versionId: versionIdAt(4000) }), foreign())
    for (const own of [remote(4000, 2), remote(2000, 2)])
      expect(site.refusal(site.importing(own, { origin: {}, replace: 'always' }))).to.equal('CONFLICT')
  })

  it('sorts a local write above a source whose clock was ahead, and gives it a new id', () => {
    const ahead = (site.world.nowMs + 3_600_000) * 1024
    site.import(version(1, ahead), foreign())
    site.import(remote(1000, 2, { versionId: versionIdAt(ahead + 1) }), foreign())
    site.change({ kind: 'unpair', id: '' })
    site.put('cat', 3)
    expect(site.contents('cat')).to.deep.equal([3, 1, 2])
    site.world.ok(site.removing('cat', versionIdAt(ahead + 1)))
    expect(site.contents('cat')).to.deep.equal([3, 1])
  })

  it('dates each replacement by the next version, in any order of arrival', async () => {
    const orders = fc.shuffledSubarray([1, 2, 3, 4], { minLength: 4 })
    await fc.assert(
      fc.property(orders, (order) => {
        site = replica()
        for (const n of order) {
          const content = n % 2 === 0 ? undefined : n
          site.import(version(n, 1000 * n, { modifiedMs: 10 * n, content }), foreign({ keepsAge: true }))
        }
        expect([1, 2, 3, 4].map((n) => find(site, uuid(n))?.replacedMs)).to.deep.equal([20, 30, 40, 0])
      }),
      { numRuns: 20 },
    )
  })

  it('refuses a foreign id without the flag, and below cluster version 4', () => {
    expect(site.refusal(site.importing(version(1, 1000), { origin: {} }))).to.equal('INVALID_ARGUMENT')
    site = replica(3)
    expect(site.refusal(site.importing(version(1, 1000), foreign()))).to.equal('INVALID_ARGUMENT')
    site.change({ kind: 'unpair', id: '' })
    expect(site.refusal(site.updating('cat', uuid(1), { tags: {} }))).to.equal('INVALID_ARGUMENT')
  })

  it('follows a source that writes and deletes within one second', async () => {
    const step = fc.record({ kind: fc.constantFrom('put', 'put', 'marker', 'delete', 'pass'), pick: fc.nat(99) })
    await fc.assert(
      fc.property(fc.array(step, { minLength: 10, maxLength: 40 }), (steps) => {
        site = replica()
        /** Oldest first. */
        const source: Seen[] = []
        const pass = (removesFirst: boolean): void => {
          const gone = site.versions('cat').filter((one) => !source.some((kept) => kept.versionId === one.versionId))
          const remove = (): void => gone.forEach((one) => site.import(one, foreign(), 'remove'))
          if (removesFirst) remove()
          for (const [rank, one] of source.entries())
            site.import({ ...one, sequence: 1000 + 2 * rank }, foreign({ follows: source[rank - 1]?.versionId }))
          if (!removesFirst) remove()
          expect(idsOf(site).toReversed()).to.deep.equal(source.map(({ versionId }) => versionId))
          for (const { versionId } of source) expect(find(site, versionId)?.object.foreignId).to.equal(versionId)
          checkInvariants(site.world)
        }
        for (const [n, { kind, pick }] of steps.entries()) {
          const versionId = pick % 2 === 0 ? uuid(n) : versionIdAt(1000 + 2 * n)
          if (kind === 'pass') pass(pick % 2 === 0)
          else if (kind === 'delete') source.splice(pick % Math.max(1, source.length), 1)
          else source.push(remote(0, kind === 'put' ? n : undefined, { versionId }))
        }
        pass(true)
      }),
      { numRuns: 25 },
    )
  })
})
