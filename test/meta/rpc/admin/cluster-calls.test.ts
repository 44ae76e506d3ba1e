/** Calls of cluster version 2: sessions, quotas, members, versions, deletes, reads of followers, and a full metadata disk. */

import { expect } from 'chai'
import { newestVersion } from '../../../../src/model/version.ts'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { id, MetaKit } from '../../kit.ts'
import { turn } from '../../../support/turns.ts'

type Request = holdfast.v1.MetaRequest.$Properties

describe('meta service, version 2', () => {
  let kit: MetaKit
  let lease: number

  const putOf = (key: string, more = {}) => ({
    put: { bucket: 'photos', key, size: 0, etag: '0123456789abcdef', copies: 3, write: 'quorum', ...more },
  })
  const commit = (commitId: string, ...operations: object[]) => ({ commitId, lease, operations }) as never
  /** Replies on one session stream, by call number. */
  const ask = async (...requests: Request[]): Promise<holdfast.v1.MetaReply[]> => {
    const session = kit.session()
    for (const [call, request] of requests.entries()) {
      session.request({ call: call + 1, ...request })
      await session.until(call + 1)
    }
    return session.replies
  }
  const ticket = (sequence: number, lowest = 1) => ({ session: id(7), sequence, lowest })

  beforeEach(async () => {
    kit = await MetaKit.open(2)
    lease = (await kit.call(meta.grantLease, { ttlMs: 60_000 })).id
  })

  describe('after a recovery', () => {
    for (const version of [1, 2]) {
      it(`grants nothing before the state has recorded the recovery, at cluster version ${version}`, async () => {
        const recovered = await MetaKit.open(version)
        const before = (await recovered.call(meta.grantLease, { ttlMs: 60_000 })).id
        recovered.incarnation = 2
        const { index } = recovered.log
        const refusal = await recovered.refused(meta.grantLease, { ttlMs: 60_000 })
        expect([refusal.code, refusal.outcome]).to.deep.equal(['UNAVAILABLE', 'definite'])
        expect((await recovered.refused(meta.createBucket, { name: 'one', commitId: id(1) })).code).to.equal(
          'UNAVAILABLE',
        )
        expect(recovered.log.index).to.equal(index)
        await recovered.log.command({ kind: 'recovered', incarnation: 2 })
        const after = (await recovered.call(meta.grantLease, { ttlMs: 60_000 })).id
        // The gap covers the ids that the lost members granted.
        expect(after).to.equal(before + leaseSpan + 1024 * leaseSpan)
        expect(await recovered.call(meta.deletesStatus, {})).to.include({ held: true, incarnation: 2 })
        expect(await recovered.call(meta.resumeDeletes, {})).to.include({ held: false })
      })
    }
  })

  describe('client sessions', () => {
    it('are opened, kept alive and closed', async () => {
      expect(await kit.call(meta.openSession, { session: id(7) })).to.include({ ttlMs: 900_000, callsMax: 256 })
      await kit.call(meta.keepSession, { session: id(7) })
      await kit.call(meta.closeSession, { session: id(7) })
      await kit.call(meta.closeSession, { session: id(7) })
      const gone = await kit.refused(meta.keepSession, { session: id(7) })
      expect([gone.code, gone.outcome]).to.deep.equal(['SESSION_EXPIRED', 'unknown'])
      expect((await kit.refused(meta.openSession, { session: 'x' })).code).to.equal('INVALID_ARGUMENT')
    })

    it('apply every mutating call exactly once', async () => {
      await kit.call(meta.openSession, { session: id(7) })
      const calls: Request[] = [
        { createBucket: { name: 'one', commitId: id(1) } },
        { grantLease: { ttlMs: 5_000 } },
        { renewLease: { id: lease, ttlMs: 5_000 } },
        { commit: commit(id(2), putOf('k')) },
        { setQuota: { bucket: 'one', bytesMax: 5, objectsMax: 5 } },
        { unpinChunk: { id: 5 } },
        { deleteBucket: { name: 'none-such' } },
        { releaseLease: { id: lease } },
        { deleteBucket: { name: 'one' } },
        { resumeDeletes: {} },
      ]
      const numbered = calls.map((request, i) => ({ ...request, ...ticket(i + 1) }))
      const first = await ask(...numbered)
      const again = await ask(...numbered)
      // The message of a refusal is not stored.
      const [before, after] = [first, again].map((replies) =>
        replies.map(({ error, ...reply }) => ({ ...reply, refused: error?.code })),
      )
      expect(after).to.deep.equal(before)
      expect(first.map((reply) => reply.error?.code ?? 'ok')).to.deep.equal([
        ...Array.from({ length: 5 }, () => 'ok'),
        'NOT_FOUND',
        'NOT_FOUND',
        ...Array.from({ length: 3 }, () => 'ok'),
      ])
      const [forgotten] = await ask({ createBucket: { name: 'two', commitId: id(1) }, ...ticket(20, 20) }).then(() =>
        ask({ grantLease: { ttlMs: 5_000 }, ...ticket(2) }),
      )
      expect([forgotten?.error?.code, forgotten?.error?.definite]).to.deep.equal(['SESSION_EXPIRED', false])
    })

    it('are not used for read-only calls', async () => {
      const before = kit.log.index
      const replies = await ask(
        { listBuckets: {}, ...ticket(1) },
        { openObject: { bucket: 'photos', key: 'x' }, ...ticket(2) },
        { status: {}, ...ticket(3) },
      )
      expect(replies.map((reply) => reply.error?.code ?? 'ok')).to.deep.equal(['ok', 'NOT_FOUND', 'ok'])
      expect(kit.log.index).to.equal(before)
    })

    it('refuse bad tickets before they become entries', async () => {
      const before = kit.log.index
      const [bad, wide] = await ask(
        { grantLease: { ttlMs: 1 }, session: 'abc', sequence: 1, lowest: 1 },
        { grantLease: { ttlMs: 1 }, session: id(7), sequence: 2 ** 60, lowest: 1 },
      )
      expect([bad?.error?.code, wide?.error?.code]).to.deep.equal(['INVALID_ARGUMENT', 'INVALID_ARGUMENT'])
      expect(kit.log.index).to.equal(before)
    })
  })

  it('enforces bucket and cluster quotas, and reports the usage', async () => {
    await kit.call(meta.setQuota, { bucket: '', bytesMax: 0, objectsMax: 2 })
    await kit.call(meta.setQuota, { bucket: 'photos', bytesMax: 1_000, objectsMax: 0 })
    await kit.call(meta.createBucket, { name: 'animals', commitId: id(3) })
    await kit.call(meta.commit, commit(id(4), putOf('a'), putOf('b')))
    const over = await kit.refused(meta.commit, commit(id(5), putOf('c')))
    expect([over.code, over.outcome, over.retryable]).to.deep.equal(['QUOTA_EXCEEDED', 'definite', false])
    const { quotas } = await kit.call(meta.listQuotas, {})
    expect(quotas.map((quota) => [quota.bucket, quota.bytesMax, quota.objectsMax, quota.objects])).to.deep.equal([
      ['', 0, 2, 2],
      ['photos', 1_000, 0, 2],
    ])
    const unknown = await kit.refused(meta.setQuota, { bucket: 'fotos', bytesMax: 1, objectsMax: 1 })
    expect([unknown.code, unknown.details.suggestion]).to.deep.equal(['NOT_FOUND', 'photos'])
  })

  describe('versions', () => {
    beforeEach(async () => {
      kit = await MetaKit.open(1)
    })

    it('gate every call that needs the newer one', async () => {
      for (const error of [
        await kit.refused(meta.openSession, { session: id(7) }),
        await kit.refused(meta.setQuota, { bucket: '', bytesMax: 1, objectsMax: 1 }),
        await kit.refused(meta.resumeDeletes, {}),
      ]) {
        expect([error.code, error.outcome]).to.deep.equal(['INCOMPATIBLE_VERSION', 'definite'])
        expect(error.message).to.contain('holdfast upgrade')
      }
      const [wrapped] = await ask({ grantLease: { ttlMs: 1 }, ...ticket(1) })
      expect(wrapped?.error?.code).to.equal('INCOMPATIBLE_VERSION')
    })

    it('are raised when every node supports them, and name those that do not', async () => {
      kit.peerVersions.m2 = 1
      kit.peerVersions.m3 = 0
      kit.control.versions.push({ id: 'n2', versionMax: 0 })
      const status = await kit.call(meta.versionStatus, {})
      expect(status).to.include({ version: 1, possible: 0 })
      expect(status.nodes.map(({ id: node, kind, versionMax }) => `${kind} ${node} ${versionMax}`)).to.deep.equal([
        'meta m1 2',
        'meta m2 1',
        'meta m3 0',
        'storage n1 2',
        'storage n2 0',
      ])
      const refused = await kit.refused(meta.raiseVersion, { version: 2 })
      expect(refused.code).to.equal('CONDITION_FAILED')
      expect(refused.message).to.contain(
        'meta m2 supports 1, meta m3 has not reported its version, storage n2 has not reported its version',
      )
      expect((await kit.refused(meta.raiseVersion, { version: newestVersion + 1 })).code).to.equal('INVALID_ARGUMENT')
      kit.peerVersions.m2 = 2
      kit.peerVersions.m3 = 2
      kit.control.versions.pop()
      expect((await kit.call(meta.status, {})).codes.map(({ code }) => code)).to.deep.equal(['VERSION_BEHIND'])
      expect((await kit.call(meta.status, {})).codes[0]?.summary).to.include('newer data is then deleted')
      expect((await kit.call(meta.status, {})).verdict).to.equal('healthy')
      expect(await kit.call(meta.raiseVersion, { version: 0 })).to.include({ version: 2, possible: 2 })
      expect(await kit.call(meta.raiseVersion, { version: 1 })).to.include({ version: 2 })
      await kit.call(meta.openSession, { session: id(7) })
    })

    it('are raised from 2 to 3 once the last node supports it', async () => {
      await kit.log.command({ kind: 'raiseVersion', version: 2 })
      Object.assign(kit.peerVersions, { m1: 3, m2: 3, m3: 3 })
      expect((await kit.refused(meta.raiseVersion, { version: 0 })).message).to.contain('storage n1 supports 2:')
      kit.control.versions = [{ id: 'n1', versionMax: 3 }]
      expect(await kit.call(meta.raiseVersion, { version: 0 })).to.include({ version: 3, possible: 3 })
      expect(await kit.call(meta.listUsers, {})).to.deep.include({ users: [] })
    })

    it('are not raised by a new leader before it knows the storage nodes', async () => {
      kit.peerVersions.m2 = 2
      kit.peerVersions.m3 = 2
      const { versions } = kit.control
      kit.control.versions = []
      kit.control.ready = async () => void (kit.control.versions = [{ id: 'n1', versionMax: 1 }, ...versions])
      expect((await kit.refused(meta.raiseVersion, { version: 2 })).code).to.equal('CONDITION_FAILED')
      kit.control.versions = []
      expect((await kit.call(meta.versionStatus, {})).possible).to.equal(1)
    })
  })

  describe('members', () => {
    it('are added, removed and made leader through the replicator', async () => {
      const added = await kit.call(meta.addMetaMember, { id: 'm4', address: 'm4:7400' })
      expect([added.catchingUp, added.members.map((member) => member.id)]).to.deep.equal([false, ['m1', 'm2', 'm3']])
      await kit.call(meta.removeMetaMember, { id: 'm3', force: true })
      expect((await kit.call(meta.transferLeadership, { to: 'm2' })).leader).to.equal('m2')
      expect(await kit.call(meta.transferLeadership, {})).to.include({ leader: 'm2', tookMs: 5 })
      expect(await kit.call(meta.transferLeadership, { to: 'm1' }), 'it leads').to.include({ tookMs: 0 })
      expect(kit.changes).to.deep.equal(['add m4 m4:7400', 'remove m3', 'transfer m2', 'transfer ', 'transfer m1'])
    })

    it('get a reply before the caller times out while a new member catches up', async () => {
      kit.hold = new Promise(() => undefined)
      const adding = kit.call(meta.addMetaMember, { id: 'm4', address: 'm4:7400' })
      await turn()
      kit.clock.advance(40_000)
      expect((await adding).catchingUp).to.equal(true)
    })

    it('are not removed by mistake', async () => {
      expect((await kit.refused(meta.removeMetaMember, { id: 'm9', force: true })).code).to.equal('NOT_FOUND')
      const refused = await kit.refused(meta.removeMetaMember, { id: 'm3' })
      expect(refused.code).to.equal('CONDITION_FAILED')
      expect(refused.message).to.match(/the remaining 2 would not tolerate a failure: .*, or force it$/)
      for (const address of ['m4', 'm4:99999', 'm4:0', 'not an address:1', '']) {
        expect((await kit.refused(meta.addMetaMember, { id: 'm4', address })).code).to.equal('INVALID_ARGUMENT')
      }
      expect((await kit.refused(meta.addMetaMember, { id: 'M 4', address: 'a:1' })).code).to.equal('INVALID_ARGUMENT')
      expect(kit.changes).to.deep.equal([])
    })
  })

  it('accepts only known scrub actions', async () => {
    expect(await kit.call(meta.scrubStatus, {})).to.include({ found: 3 })
    expect(await kit.call(meta.directScrub, { action: 'start', node: 's1' })).to.include({ disks: 1 })
    expect((await kit.refused(meta.directScrub, { action: 'stop' })).code).to.equal('INVALID_ARGUMENT')
    expect((await kit.refused(meta.directScrub, { action: 'start', node: 'S 1' })).code).to.equal('INVALID_ARGUMENT')
    expect(kit.control.directed).to.deep.equal(['start s1'])
  })

  it('throttles and pauses repair within its limits, and names the allowed range', async () => {
    await kit.log.command({ kind: 'raiseVersion', version: 2 })
    expect(await kit.call(meta.repairStatus, {})).to.include({ preset: 'balanced' })
    await kit.call(meta.pauseRepair, {})
    expect((await kit.machine.queries.repair())?.pausedUntilMs).to.be.greaterThan(0)
    await kit.call(meta.resumeRepair, {})
    kit.control.heldBelowFloor = [7]
    expect(await kit.call(meta.pauseRepair, {})).to.deep.include({ refused: true, belowFloorExamples: [7] })
    expect((await kit.machine.queries.repair())?.pausedUntilMs).to.equal(0)
    expect(await kit.call(meta.pauseRepair, { force: true })).to.include({ refused: false })
    await kit.call(meta.resumeRepair, {})
    kit.control.heldBelowFloor = []
    expect(await kit.call(meta.pauseRepair, { all: true })).to.include({ refused: true })
    expect((await kit.machine.queries.repair())?.pausedUntilMs).to.equal(0)
    expect(await kit.call(meta.pauseRepair, { all: true, force: true })).to.include({ refused: false })
    expect(await kit.machine.queries.repair()).to.include({ pausedAll: true })
    await kit.call(meta.resumeRepair, {})
    await kit.call(meta.setRepair, { preset: 'gentle', keepRate: true })
    expect(await kit.machine.queries.repair()).to.include({ preset: 'gentle', pausedUntilMs: 0, rateMax: 0 })
    const refused = await kit.refused(meta.setRepair, { preset: 'furious' })
    expect(refused.code).to.equal('INVALID_ARGUMENT')
    expect(refused.message).to.include('gentle, balanced, fast')
    expect((await kit.refused(meta.setRepair, { bytesPerSecond: 1000 })).message).to.include('1 MiB')
    const tooLong = await kit.refused(meta.pauseRepair, { forMs: 25 * 3_600_000 })
    expect(tooLong.code).to.equal('INVALID_ARGUMENT')
    expect(tooLong.message).to.match(/^a pause of repair must last from 1s to 24h/)
  })

  it('accepts only valid node actions', async () => {
    const call = { node: 's1', action: 'maintenance', forMs: 60_000 }
    expect(await kit.call(meta.directNode, call)).to.deep.include({ done: true })
    const refused = [{ node: 'S 1' }, { action: 'explode' }, { forMs: 30 * 24 * 60 * 60 * 1000 }, { disk: 2 ** 40 }]
    for (const wrong of refused) {
      expect((await kit.refused(meta.directNode, { ...call, ...wrong })).code).to.equal('INVALID_ARGUMENT')
    }
    expect((await kit.refused(meta.directNode, { ...call, forMs: 8 * 24 * 3_600_000 })).message).to.include(
      '1s to 168h',
    )
    expect(kit.control.directions).to.deep.equal([{ ...call, disk: 0, force: false }])
  })

  it('holds deletes after a recovery until they are resumed', async () => {
    expect(await kit.call(meta.deletesStatus, {})).to.include({ held: false, incarnation: 1, unknownReplicas: 0 })
    kit.incarnation = 2
    expect(await kit.call(meta.deletesStatus, {})).to.include({ held: true, incarnation: 2 })
    await kit.log.command({ kind: 'recovered', incarnation: 2 })
    kit.control.held = 12
    expect(await kit.call(meta.deletesStatus, {})).to.include({ held: true, incarnation: 2, unknownReplicas: 12 })
    expect((await kit.call(meta.status, {})).codes.map(({ code }) => code)).to.deep.equal(['DELETES_HELD'])
    kit.control.held = 0
    kit.control.awaitedDisks = [{ disk: 7, node: 's3', attached: false }]
    expect((await kit.call(meta.deletesStatus, {})).awaited).to.have.length(1)
    const refused = await kit.refused(meta.resumeDeletes, {})
    expect([refused.code, refused.message]).to.deep.equal(['CONDITION_FAILED', refused.message])
    expect(refused.message).to.match(/disk 7 of s3 .*--give-up/)
    expect(await kit.call(meta.deletesStatus, {})).to.include({ held: true })
    const resumed = await kit.call(meta.resumeDeletes, { giveUp: true })
    expect([resumed.held, resumed.awaited.length]).to.deep.equal([false, 0])
    expect(await kit.call(meta.resumeDeletes, {}), 'once more').to.include({ held: false })
  })

  describe('on a follower', () => {
    beforeEach(async () => {
      await kit.call(meta.commit, commit(id(4), putOf('a'), putOf('b')))
      const chunk = {
        id: lease,
        length: 10,
        root: new Uint8Array(8),
        replicas: [1, 2].map((disk) => ({ disk, generation: 1 })),
      }
      await kit.call(meta.commit, commit(id(5), putOf('c', { size: 10, chunks: [{ ...chunk, copying: [] }] })))
      kit.role = 'follower'
      kit.follows = true
    })

    it('answers reads after a barrier, with disk states from the records', async () => {
      const before = kit.barriers
      const { object, first, manifest } = await kit.call(meta.openObject, {
        bucket: 'photos',
        key: 'c',
        withChunks: true,
      })
      expect(object.size).to.equal(10)
      expect(first.chunks[0]?.replicas.map(({ disk, state }) => `${disk}:${state}`)).to.deep.equal([
        '1:current',
        '2:current',
      ])
      expect(first.disks.map(({ node, health, generation }) => `${node} ${health} ${generation}`)).to.deep.equal([
        'n1 up 1',
        'n2 up 1',
      ])
      // All pages of a list come from one snapshot, which the leader keeps.
      expect((await kit.refused(meta.listObjects, { bucket: 'photos' })).code).to.equal('NOT_LEADER')
      expect((await kit.call(meta.listBuckets, {})).buckets.length).to.equal(1)
      expect((await kit.call(meta.statChunk, { id: lease })).copies).to.equal(3)
      expect(kit.barriers).to.equal(before + 3)
      expect((await kit.call(meta.manifestPage, { manifest, page: 0 })).chunks.length).to.equal(1)
      // The follower has only the staged manifest from the upload. The later entries have not arrived yet.
      const commitId = id(900)
      const staged = { commitId, lease, copies: 3, write: 'quorum' as const }
      const acked = (at: number) => ({
        id: lease + at,
        length: 10,
        root: new Uint8Array(8),
        replicas: [
          { disk: 1, generation: 1 },
          { disk: 2, generation: 1 },
        ],
      })
      kit.role = 'leader'
      await kit.call(meta.stagePage, {
        ...staged,
        page: 0,
        chunks: Array.from({ length: 512 }, (_, i) => acked(5_000 + i)),
      })
      kit.role = 'follower'
      kit.catchUp = async () => {
        kit.catchUp = undefined
        kit.role = 'leader'
        await kit.call(meta.stagePage, { ...staged, page: 1, chunks: [acked(6_000)] })
        kit.role = 'follower'
      }
      const late = await kit.call(meta.manifestPage, { manifest: commitId, page: 1 })
      expect(late.chunks.map((chunk) => chunk.id)).to.deep.equal([lease + 6_000])
      await kit.log.command({ kind: 'nodeDown', node: 'n1', incarnation: id(1) })
      const again = await kit.call(meta.openObject, { bucket: 'photos', key: 'c', withChunks: true })
      expect(again.first.chunks[0]?.replicas.map(({ disk, state }) => `${disk}:${state}`)).to.deep.equal([
        '2:current',
        '1:lost',
      ])
    })

    it('refuses reads without a barrier, and all mutations', async () => {
      kit.follows = false
      for (const error of [
        await kit.refused(meta.openObject, { bucket: 'photos', key: 'c', withChunks: true }),
        await kit.refused(meta.listObjects, { bucket: 'photos' }),
        await kit.refused(meta.statChunk, { id: lease }),
        await kit.refused(meta.commit, commit(id(9), putOf('z'))),
        await kit.refused(meta.openSession, { session: id(7) }),
        await kit.refused(meta.listQuotas, {}),
        await kit.refused(meta.raiseVersion, { version: 0 }),
        await kit.refused(meta.deletesStatus, {}),
        await kit.refused(meta.addMetaMember, { id: 'm4', address: 'm4:1' }),
        await kit.refused(meta.removeMetaMember, { id: 'm3', force: true }),
        await kit.refused(meta.transferLeadership, {}),
      ]) {
        expect([error.code, error.details.leader]).to.deep.equal(['NOT_LEADER', ['m1:7400']])
      }
    })
  })

  it('refuses only calls that add metadata while the metadata disk is almost full', async () => {
    await kit.call(meta.commit, commit(id(4), putOf('a')))
    kit.lowSpace = true
    for (const error of [
      await kit.refused(meta.commit, commit(id(5), putOf('b'))),
      await kit.refused(
        meta.commit,
        commit(id(5), { copy: { fromBucket: 'photos', fromKey: 'a', bucket: 'photos', key: 'b' } }),
      ),
      await kit.refused(meta.createBucket, { name: 'another', commitId: id(6) }),
      await kit.refused(meta.grantLease, { ttlMs: 1 }),
    ]) {
      expect([error.code, error.outcome]).to.deep.equal(['NO_SPACE', 'definite'])
    }
    await kit.call(meta.setQuota, { bucket: 'photos', bytesMax: 1, objectsMax: 1 })
    await kit.call(meta.renewLease, { id: lease, ttlMs: 5_000 })
    const low = await kit.call(meta.status, {})
    expect([low.verdict, low.codes.map(({ code }) => code)]).to.deep.equal(['degraded', ['META_LOW_SPACE']])
    expect(low.meta.every((node) => node.lowSpace)).to.equal(true)
    await kit.call(meta.commit, commit(id(7), { delete: { bucket: 'photos', key: 'a' } }))
    await kit.call(meta.deleteBucket, { name: 'photos' })
    kit.lowSpace = false
    await kit.call(meta.createBucket, { name: 'another', commitId: id(6) })
  })
})
