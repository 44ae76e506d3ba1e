/** What an import does to the versions of a key. */

import { expect } from 'chai'
import { walkMax } from '../../../../src/core/meta/replica/place.ts'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { tableIdAt } from '../../../../src/core/meta/uploads/uploads.ts'
import { checkInvariants } from '../invariants.ts'
import { type Body, bucket, pairingId, remote, remoteNull, resultOf, Site } from './site.ts'

const locked = 'CONDITION_FAILED locked'
const marker = undefined

describe('an import', () => {
  let site: Site

  beforeEach(() => {
    site = Site.with({ versioning: 'Enabled' }).pair()
  })

  afterEach(() => checkInvariants(site.world))

  it('goes to the place of its sequence, and reports the latest version before it', () => {
    const versions = [
      remote(50, 5),
      remote(40, marker),
      remote(30, 3, { tags: { a: 'b' }, updated: 35 }),
      remote(20, 2),
    ]
    for (const at of [1, 3, 0]) site.import(versions[at]!)
    const { version } = site.world.object('cat')!
    expect(resultOf(site.world.ok(site.importing(versions[2]!)))).to.deep.equal({
      outcome: 'applied',
      latestSequence: 50,
      latestVersionId: versions[0]?.versionId,
    })
    expect(site.versions('cat')).to.deep.equal(versions)
    expect(site.world.object('cat')?.version).to.equal(version)
    expect(
      site.feed().map(({ kind, cause, sequence, previous }) => `${kind} ${cause} ${sequence} ${previous}`),
    ).to.deep.equal([
      'delete-marker replication 40 0',
      'put replication 20 40',
      'put replication 50 40',
      'put replication 30 50',
    ])
  })

  it('counts towards a mass delete by replication, unless it is older than the bucket or the current version', () => {
    for (let version = site.world.cluster().version + 1; version <= 6; version++)
      site.world.ok({ kind: 'raiseVersion', version })
    site.world.ok({ kind: 'setUndo', bucket, periodMs: 3_600_000 })
    const recent = { modifiedMs: site.world.applied().timeMs }
    const versions = [
      remote(10, 1),
      remote(20, 2),
      remote(40, 4, recent),
      remote(30, 3, recent),
      remote(50, marker, recent),
    ]
    const counted = versions.map((version) => {
      site.import(version)
      return site.world.effects.flatMap((one) => (one.kind === 'displaced' ? [one.by, one.isDeleted] : []))
    })
    expect(counted).to.eql([[], [], ['replication', false], [], ['replication', true]])
  })

  it('does not bring back a key that has a newer delete marker', () => {
    site.import(remote(40, marker))
    site.import(remote(30, 3))
    expect(site.world.object('cat')).to.equal(undefined)
    expect(site.import(remote(40, marker), {}, 'remove')).to.equal('applied')
    expect(site.contents('cat')).to.deep.equal([3])
    expect(site.import(remote(40, marker), {}, 'remove')).to.equal('absent')
  })

  it('changes nothing when it is repeated, and gets the first reply under its commit id', () => {
    for (const version of [remote(30, 3), remote(40, marker)]) {
      const first = site.importing(version)
      expect([first, first].map((body) => resultOf(site.world.ok(body)).outcome)).to.deep.equal(['applied', 'applied'])
      expect(site.import(version)).to.equal('present')
    }
    expect(site.feed()).to.have.length(2)
  })

  it('replaces other content under its id only with `always`', () => {
    site.import(remote(30, 3))
    for (const other of [remote(30, 4), remote(30, marker)]) {
      expect(site.refusal(site.importing(other))).to.equal('CONFLICT')
      expect(site.import(other, { replace: 'always' })).to.equal('applied')
      expect(site.versions('cat')).to.deep.equal([other])
    }
  })

  it('walks a bounded way from the version that the leader names, and never to a wrong place', () => {
    for (let i = 1; i <= walkMax + 10; i++) site.import(remote(10 * i, marker))
    expect(site.refusal(site.importing(remote(15, 1)))).to.equal('OVERLOADED')
    expect(site.refusal(site.importing(remote(15, 1), { near: 17 }))).to.equal('OVERLOADED')
    for (const [sequence, near] of [
      [15, 900],
      [5, 10],
      [905, 10],
      [2005, 17],
    ] as const) {
      expect(site.import(remote(sequence, 1), { near })).to.equal('applied')
    }
  })

  it('obeys quotas, except for a marker and a version that is present', () => {
    site.import(remote(30, 3))
    site.world.ok({ kind: 'setQuota', bucket, bytesMax: 10, objectsMax: 1 })
    expect(site.refusal(site.importing(remote(20, 2)))).to.equal('QUOTA_EXCEEDED')
    expect([remote(30, 3), remote(40, marker)].map((one) => site.import(one))).to.deep.equal(['present', 'applied'])
  })

  it("belongs to the bucket, and shares no commit with a client's write", () => {
    const rights = { owner: { name: 'ann', number: 7 }, acl: [{ grantee: 'AllUsers', permission: 'READ' }] } as const
    const body = site.putting('cat', 1, rights, site.importOf(remote(30, 1))) as Extract<
      Body,
      { kind: 'commitObjects' }
    >
    const both = {
      ...body,
      operations: [...body.operations, site.world.put('dog', [])],
      options: [...body.options, {}],
    }
    expect(site.refusal(both)).to.equal('INVALID_ARGUMENT')
    site.world.ok(body)
    expect(site.world.object('cat')?.attributes).to.not.have.any.keys('owner', 'acl')
  })

  it('shares a commit with other imports, and each has its own outcome', () => {
    site.import(remote(30, 3))
    const bodies = ['cat', 'dog', 'eel'].map(
      (key) => site.putting(key, 3, {}, site.importOf(remote(30, 3))) as Extract<Body, { kind: 'commitObjects' }>,
    )
    const operations = bodies.flatMap((body) => body.operations)
    const shared = { ...bodies[0]!, operations, options: bodies.flatMap((body) => body.options) }
    for (const reply of [site.world.ok(shared), site.world.ok(shared)]) {
      const facts = reply.kind === 'committed' ? reply.facts : undefined
      expect(facts?.map((one) => one?.imported?.outcome)).to.deep.equal(['present', 'applied', 'applied'])
    }
    expect(['cat', 'dog', 'eel'].map((key) => site.contents(key))).to.deep.equal([[3], [3], [3]])
  })

  it('must be encrypted in a bucket with default encryption', () => {
    site.world.ok({ kind: 'recordMasterKey', check: 'ab'.repeat(8), replaces: '' })
    site.world.ok(site.configuring({ encryption: 'cluster' }))
    expect(site.refusal(site.importing(remote(30, 3)))).to.equal('INVALID_ARGUMENT encryption-required')
    const encryption = { kind: 'cluster', plainSize: 4, data: new Uint8Array(8) } as const
    site.world.ok(site.putting('cat', 3, { encryption }, site.importOf(remote(30, 3))))
    site.import(remote(40, marker))
  })

  it('completes a multipart upload, and drops the parts of a repeat', () => {
    const imported = site.importOf(remote(30, 3))
    const outcomes = [1, 2].map(() => {
      const commitId = site.commitId()
      const described = { contentType: '', metadata: userMetadataOf([]), attributes: {} }
      site.world.ok({ kind: 'createUpload', commitId, bucket, key: 'cat', ...described, imported })
      const upload = { bucket, key: 'cat', id: tableIdAt(site.world.index, commitId) }
      for (const number of [1, 2]) site.world.ok(site.part(upload, number))
      const completion = { ...site.completion(upload, [1, 2]), imported }
      const reply = site.world.ok(completion)
      expect(resultOf(site.world.ok(completion))).to.deep.equal(resultOf(reply))
      return resultOf(reply).outcome
    })
    expect(outcomes).to.deep.equal(['applied', 'present'])
    expect(site.world.bucket()).to.include({ objects: 1, bytes: 20 })
    expect(site.world.object('cat')).to.include({ sequence: 30, modifiedMs: 5 })
  })

  it('sets tags only if they are newer', () => {
    const tagged = (updated: number) => remote(30, 3, { updated, tags: { at: `${updated}` } })
    expect(site.import(tagged(33), {}, 'update')).to.equal('absent')
    site.import(remote(30, 3))
    expect([35, 35, 33].map((at) => site.import(tagged(at), {}, 'update'))).to.deep.equal([
      'applied',
      'present',
      'superseded',
    ])
    expect(site.import(tagged(37))).to.equal('present')
    expect(site.versions('cat')).to.deep.equal([tagged(37)])
    expect(site.refusal(site.importing(tagged(39), { withheld: ['tags'] }))).to.equal('PERMISSION_DENIED')
    site.import(remote(30, 3), { replace: 'always' }, 'update')
    expect(site.versions('cat')).to.deep.equal([remote(30, 3)])
  })

  describe('of a null version', () => {
    it('replaces an older one, and is the only kind that a bucket without versioning takes', () => {
      site = new Site().pair()
      expect([20, 30, 25, 30].map((at) => site.import(remoteNull(at, at)))).to.deep.equal([
        'applied',
        'applied',
        'superseded',
        'present',
      ])
      expect(site.refusal(site.importing(remoteNull(40, 4), { replace: 'never' }))).to.equal('CONFLICT')
      expect(site.import(remoteNull(10, 1), { replace: 'always' })).to.equal('applied')
      for (const other of [remote(50, 5), remoteNull(50, marker)]) {
        expect(site.refusal(site.importing(other))).to.equal('CONDITION_FAILED bucket-state')
      }
      expect([9, 10].map((at) => site.import(remoteNull(at, 1), {}, 'remove'))).to.deep.equal(['superseded', 'applied'])
      expect(site.versions('cat')).to.deep.equal([])
    })

    it('replaces a null marker and is replaced by one, wherever they lie', () => {
      for (const one of [remoteNull(10, 1), remote(20, 2), remote(40, 4), remoteNull(30, marker)]) site.import(one)
      expect(site.contents('cat')).to.deep.equal([4, marker, 2])
      site.import(remoteNull(50, 5))
      expect(site.contents('cat')).to.deep.equal([5, 4, 2])
      site.import(remoteNull(15, 1), { replace: 'always' })
      expect(site.contents('cat')).to.deep.equal([4, 2, 1])
    })

    it('gives way to a version with an id and the same sequence', () => {
      site.import(remoteNull(30, 3))
      expect(site.refusal(site.importing(remote(30, 3), { withheld: ['destroy'] }))).to.equal('PERMISSION_DENIED')
      expect([remote(30, 3), remoteNull(30, 3)].map((one) => site.import(one))).to.deep.equal(['applied', 'present'])
      expect(site.versions('cat')).to.deep.equal([remote(30, 3)])
    })
  })

  describe('with object lock', () => {
    const until = (mode: 'COMPLIANCE' | 'GOVERNANCE', untilMs: number, updated = 0) =>
      remote(30, 3, { updated, retention: { mode, untilMs } })

    beforeEach(() => {
      const defaultRetention = { mode: 'COMPLIANCE', days: 1, years: undefined } as const
      site = Site.with({ versioning: 'Enabled', objectLock: { defaultRetention } }).pair()
    })

    it('needs the lock of the bucket, gets no default retention, and may bring one that has ended', () => {
      const plain = Site.with({ versioning: 'Enabled' }).pair()
      expect(plain.refusal(plain.importing(until('COMPLIANCE', 9)))).to.equal('INVALID_ARGUMENT no-lock-config')
      const versions = [until('COMPLIANCE', 9), remote(20, 2)]
      for (const one of versions) site.import(one)
      expect(site.versions('cat')).to.deep.equal(versions)
    })

    it('never destroys a locked version', () => {
      const versions = [until('GOVERNANCE', 2e6), { ...remoteNull(20, 2), legalHold: true }]
      for (const one of versions) {
        site.import(one)
        expect(site.refusal(site.importing(one, {}, 'remove'))).to.equal(locked)
        expect(site.refusal(site.importing({ ...one, content: 9 }, { replace: 'always' }))).to.equal(locked)
      }
      expect(site.refusal(site.importing(remoteNull(40, 4)))).to.equal(locked)
      expect(site.refusal(site.importing(remote(20, 2)))).to.equal(locked)
    })

    it('keeps the longer COMPLIANCE retention, whichever change is newer', () => {
      site.import(until('COMPLIANCE', 3e6))
      for (const weaker of [
        until('COMPLIANCE', 2e6, 31),
        until('GOVERNANCE', 9e6, 32),
        remote(30, 3, { updated: 33 }),
      ]) {
        site.import(weaker, { replace: 'always' }, 'update')
        expect(site.versions('cat')).to.deep.equal([until('COMPLIANCE', 3e6, weaker.updated)])
      }
      site.import(until('COMPLIANCE', 4e6, 31), {}, 'update')
      expect(site.versions('cat')).to.deep.equal([until('COMPLIANCE', 4e6, 33)])
    })

    it('shortens a GOVERNANCE retention only with the right to bypass it', () => {
      site.import(until('GOVERNANCE', 3e6))
      const shorter = until('GOVERNANCE', 2e6, 31)
      expect(site.refusal(site.importing(shorter, { withheld: ['bypass'] }, 'update'))).to.equal(locked)
      expect(site.import(shorter, {}, 'update')).to.equal('applied')
    })
  })

  describe('of a stranded write', () => {
    /** A sequence after all that the site has written. */
    const late = (): number => (site.world.nowMs + 1) * 1024

    function promoted(versioning: 'Enabled' | 'Suspended', ...before: Parameters<Site['import']>[0][]): string {
      site = Site.with({ versioning }).pair()
      for (const one of before) site.import(one)
      const cursor = site.change({ kind: 'promote', id: pairingId, forced: true })?.promotion[0]?.cursor
      site.open(true)
      return cursor ?? ''
    }

    it('stays below the current version, and reaches the feed as a local change', () => {
      const cursor = promoted('Enabled', remote(30, 3, { tags: { a: 'b' } }))
      for (const one of [remote(20, 2), remote(40, 4), remote(late(), marker)]) {
        expect([site.import(one), site.import(one)]).to.deep.equal(['applied', 'present'])
      }
      expect(site.contents('cat')).to.deep.equal([3, marker, 3, 4, 3, 2])
      expect(site.versions('cat')[0]).to.deep.include({ tags: { a: 'b' }, modifiedMs: 5 })
      expect(site.feed(cursor).map(({ cause }) => cause)).to.deep.equal(Array.from({ length: 5 }, () => 'client'))
      expect(site.refusal(site.importing(remote(30, 3), {}, 'remove'))).to.equal('INVALID_ARGUMENT')
    })

    it('leaves a missing or deleted key so', () => {
      for (const before of [[], [remote(30, marker)]]) {
        promoted('Enabled', ...before)
        site.import(remote(40, 4))
        expect(site.contents('cat').slice(0, 2)).to.deep.equal([marker, 4])
      }
    })

    it('gives a null version an id, and the former primary ends with the same versions in either order', () => {
      for (const sequence of [20, 40]) {
        for (const order of [
          [0, 1],
          [1, 0],
        ]) {
          promoted('Suspended', remoteNull(30, 3))
          expect([1, 2].map(() => site.import(remoteNull(sequence, 4)))).to.deep.equal(['applied', 'present'])
          const versions = site.versions('cat')
          expect(versions).to.have.length(2)
          expect(versions[0]).to.include({ versionId: 'null', content: 3 })
          expect(versions[1]).to.deep.equal(remote(sequence, 4))
          const former = Site.with({ versioning: 'Suspended' }).pair({ side: 0 })
          former.import(remoteNull(sequence, 4))
          for (const at of order) former.import(versions[at]!)
          expect(former.versions('cat')).to.deep.equal(versions)
        }
      }
    })

    it('does not destroy a null version that is not the current one', () => {
      promoted('Suspended', remoteNull(20, 2), remote(30, 3))
      site.import(remoteNull(40, 4))
      expect(site.contents('cat')).to.deep.equal([3, 4, 3, 2])
    })

    it('needs a bucket that has had versioning', () => {
      site = new Site().pair({ role: 'primary' })
      site.open(true)
      expect(site.refusal(site.importing(remoteNull(40, 4)))).to.equal('CONDITION_FAILED bucket-state')
    })
  })
})
