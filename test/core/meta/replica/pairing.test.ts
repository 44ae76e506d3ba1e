/** The pairing of a bucket: its roles, sessions and clock, and what it forbids. */

import { expect } from 'chai'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { isVersionId } from '../../../../src/model/objects/attributes.ts'
import { sideOfSequence, timeOfSequence } from '../../../../src/model/replication/sequence.ts'
import { checkInvariants } from '../invariants.ts'
import { anyCondition, id, World } from '../world.ts'
import { type Body, bucket, pairingId, remote, Site } from './site.ts'

const fenced = 'FENCED import-fenced'
const readOnly = 'CONDITION_FAILED read-only'
const dayMs = 86_400_000

describe('the pairing of a bucket', () => {
  let site: Site
  const promote = { kind: 'promote', id: pairingId, forced: true } as const
  const setRole = (role: 'primary' | 'replica', failovers: number, generation = 1) =>
    ({ kind: 'setRole', id: pairingId, role, failovers, generation }) as const

  beforeEach(() => {
    site = Site.with({ versioning: 'Enabled' })
    site.world.nowMs = 1_800_000_000_000
  })

  afterEach(() => checkInvariants(site.world))

  it('needs cluster version 3', () => {
    World.founded(3, 2).refused(site.changing(site.terms()), 'INCOMPATIBLE_VERSION')
  })

  it('is made once, and a repeat keeps the role that a failover gave', () => {
    site.pair().change(promote)
    expect(site.change(site.terms())).to.include({ role: 'primary', failovers: 1 })
    for (const other of [{ id: id(1) }, { side: 0 as const }, { prefix: 'a' }]) {
      expect(site.refusal(site.changing(site.terms(other)))).to.equal('ALREADY_EXISTS')
    }
    expect(site.change({ kind: 'unpair', id: id(1) })?.id).to.equal(pairingId)
    expect(site.change({ kind: 'unpair', id: '' })).to.equal(undefined)
    expect(site.refusal(site.changing(promote))).to.equal('CONDITION_FAILED not-paired')
  })

  it('makes a replica refuse every change by a client under its prefix', () => {
    const old = site.put('in/cat', 1)
    site.put('out', 2)
    const upload = site.create('in/big')
    site.world.ok(site.part(upload, 1))
    site.pair({ prefix: 'in/' })
    const commit = { kind: 'commit', commitId: id(77), lease: 0 } as const
    const named = { bucket, key: 'in/cat', condition: anyCondition }
    const described = { contentType: '', metadata: userMetadataOf([]), attributes: {} }
    const changes: Body[] = [
      site.putting('in/cat', 3),
      { ...commit, operations: [{ kind: 'delete', ...named }] },
      { ...commit, operations: [{ kind: 'copy', fromBucket: bucket, fromKey: 'out', ...named }] },
      site.updating('in/cat', '', { tags: {} }),
      { kind: 'createUpload', commitId: id(78), bucket, key: 'in/new', ...described },
      site.completion(upload, [1]),
    ]
    for (const change of changes) expect(site.refusal(change), change.kind).to.equal(readOnly)
    for (const versionId of ['', old.versionId]) {
      const removals = [{ code: 'CONDITION_FAILED', reason: 'read-only' }]
      expect(site.world.ok(site.removing('in/cat', versionId))).to.deep.include({ removals })
    }
    expect(site.world.refused(site.putting('in/cat', 3), 'CONDITION_FAILED')).to.match(
      /replica of east\/photos.*replication failover/,
    )
    expect(site.versions('in/cat')).to.deep.equal([old])
    site.put('out', 4)
    expect(site.refusal(site.importing(remote(9, 1, { key: 'out' })))).to.equal('INVALID_ARGUMENT')
    site.change(promote)
    site.put('in/cat', 3)
  })

  it('fences an import session by a newer one, a change of role, an unpairing and a recovery', () => {
    const enders = [
      () => site.change({ kind: 'open', id: pairingId, generation: 1, isStranded: false }),
      () => site.change(promote),
      () => [site.change(setRole('primary', 0)), site.change(setRole('replica', 0))],
      () => [site.change({ kind: 'unpair', id: '' }), site.change(site.terms())],
      () => site.world.ok({ kind: 'recovered', incarnation: 7 }),
    ]
    for (const end of enders) {
      site = Site.with({ versioning: 'Enabled' }).pair()
      site.import(remote(8, undefined))
      end()
      for (const of of [undefined, 'update', 'remove'] as const) {
        expect(site.refusal(site.importing(remote(8, undefined), {}, of))).to.equal(fenced)
      }
      const report = site.changing({ kind: 'reportComplete', epoch: site.epoch, completeToMs: 1 })
      expect(site.refusal(report)).to.equal(fenced)
    }
  })

  it('refuses an older generation, and a role from before a failover', () => {
    site.pair().open(false, 5)
    const open = (generation: number, isStranded = false) =>
      site.changing({ kind: 'open', id: pairingId, generation, isStranded })
    expect(site.refusal(open(4))).to.equal(fenced)
    expect(site.refusal(site.changing(setRole('primary', 0, 4)))).to.equal(fenced)
    expect(site.refusal(open(5, true))).to.equal(readOnly)
    site.change(promote)
    expect(site.refusal(open(5))).to.equal('CONDITION_FAILED promoted')
    expect(site.refusal(site.changing(setRole('replica', 0, 6)))).to.equal('CONDITION_FAILED promoted')
    expect(site.change(setRole('replica', 2, 6))).to.deep.include({ failovers: 2, promotion: [] })
  })

  it('notes at a promotion how far the copy was complete, and where its own changes begin', () => {
    site.pair().import(remote(8, 1))
    for (const completeToMs of [70, 60]) site.change({ kind: 'reportComplete', epoch: site.epoch, completeToMs })
    const [promotion] = site.change(promote)?.promotion ?? []
    expect(promotion).to.include({ atMs: site.world.nowMs, completeToMs: 70, forced: true })
    site.put('dog', 2)
    expect(site.change({ ...promote, forced: false })).to.deep.include({ failovers: 1, promotion: [promotion] })
    expect(site.feed(promotion?.cursor).map(({ key }) => key)).to.deep.equal(['dog'])
  })

  it('keeps the bucket, its feed and the versioning of a two-way bucket', () => {
    const twoWay = site.terms({ role: 'primary', twoWay: true })
    expect(new Site().refusal(site.changing(twoWay))).to.equal('CONDITION_FAILED bucket-state')
    expect(site.refusal(site.changing(site.terms({ twoWay: true })))).to.equal('INVALID_ARGUMENT')
    site.change(twoWay)
    const changes: Body[] = [
      site.configuring({}, ['feed']),
      site.configuring({ versioning: 'Suspended' }),
      { kind: 'deleteBucket', name: bucket },
    ]
    for (const change of changes) {
      expect(site.world.refused(change, 'CONDITION_FAILED')).to.include('holdfast replication rm')
    }
    site.change({ kind: 'unpair', id: pairingId })
    for (const change of changes) site.world.ok(change)
    expect(site.world.count('Y')).to.equal(0)
  })

  describe('its clock', () => {
    const twoWay = { role: 'primary', twoWay: true } as const

    it('gives timestamps of its side from the pairing on, also after an unpairing', () => {
      expect(site.put('cat', 1).sequence).to.equal(site.world.index)
      site.pair(twoWay)
      const first = site.put('cat', 2)
      site.change({ kind: 'unpair', id: '' })
      const second = site.put('cat', 3)
      expect(second.sequence).to.equal(first.sequence + 2)
      expect([timeOfSequence(first.sequence), sideOfSequence(first.sequence)]).to.deep.equal([site.world.nowMs, 1])
      expect(isVersionId(second.versionId)).to.equal(true)
      expect(site.world.object('cat')?.version).to.equal(site.world.index)
    })

    it('lets a later local change win over an import from a clock that is ahead', () => {
      const ahead = (site.world.nowMs + 60_000) * 1024
      site.pair(twoWay).import(remote(ahead, 1))
      const own = site.put('cat', 2)
      expect(site.contents('cat')).to.deep.equal([2, 1])
      site.import({ ...own, updated: ahead + 100 }, {}, 'update')
      site.world.ok(site.updating('cat', '', { tags: { a: 'b' } }))
      expect(site.versions('cat')[0]?.updated).to.equal(ahead + 101)
      site.world.ok(site.updating('cat', '', { acl: [] }))
      expect(site.versions('cat')[0]?.updated).to.equal(ahead + 101)
    })

    it('refuses what is more than a day ahead, or has the id of another sequence', () => {
      site.pair()
      const farMs = site.world.nowMs + dayMs + 1
      for (const far of [
        remote(farMs * 1024, 1),
        remote(8, 1, { updated: farMs * 1024 }),
        remote(8, 1, { modifiedMs: farMs }),
      ]) {
        expect(site.world.refused(site.importing(far), 'INVALID_ARGUMENT')).to.include('clocks')
      }
      for (const sequence of [0, 9]) site.world.refused(site.importing(remote(8, 1), { sequence }), 'INVALID_ARGUMENT')
    })

    it('gives one marker to a key that one command names twice', () => {
      site.pair(twoWay).put('cat', 1)
      const targets = ['cat', 'dog', 'cat'].map((key) => ({ key, versionId: '', condition: {} }))
      site.world.ok({ ...site.removing(''), targets } as Body)
      expect(site.contents('cat')).to.deep.equal([undefined, 1])
      expect(site.versions('dog')[0]?.sequence).to.equal(site.versions('cat')[0]?.sequence)
    })

    it('does not issue again what a recovery lost', () => {
      const markerOf = (one: Site): number => {
        one.world.ok(one.removing('cat'))
        return one.versions('cat')[0]?.sequence ?? 0
      }
      const issued = [0, 7, 8].flatMap((incarnation) => {
        const one = Site.with({ versioning: 'Enabled' }).pair(twoWay)
        one.import(remote((one.world.nowMs + 5000) * 1024, 1))
        if (incarnation === 0) return Array.from({ length: 50 }, () => markerOf(one))
        one.world.ok({ kind: 'recovered', incarnation })
        return [markerOf(one)]
      })
      expect(new Set(issued).size).to.equal(issued.length)
    })
  })
})
