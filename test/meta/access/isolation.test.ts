/** What one user can learn of another's objects through the Meta service. */

import { expect } from 'chai'
import { leaseSpan } from '../../../src/model/ids.ts'
import { failureOf } from '../../support/outcomes.ts'
import { id } from '../kit.ts'
import { chunkRef, type Client, GuardKit, keyOf, putOf } from './kit.ts'

describe('meta guard: isolation of users', () => {
  let kit: GuardKit
  /** Owns `secrets`. */
  let ann: Client
  /** Owns `photos`. */
  let bob: Client
  let plan: { readonly lease: number; readonly commitId: string }
  const secret = { bucket: 'secrets', key: 'plan' }
  const denied = 'PERMISSION_DENIED'

  beforeEach(async () => {
    kit = await GuardKit.open()
    ann = await kit.user('ann', 'full secrets')
    bob = await kit.user('bob', 'full photos')
    plan = await ann.put('secrets', 'plan')
  })

  const pageOf = (commitId: string, lease: number, chunk = lease) => ({
    commitId,
    lease,
    chunks: [chunkRef(chunk)],
    copies: 1,
    write: 'one',
  })
  const stagedPut = (bucket: string) => ({ put: { ...putOf(bucket, 'big').put, size: 10, stagedPages: 1 } })
  const keysOf = async (client: Client, bucket: string): Promise<string[]> =>
    (await client.call('listObjects', { bucket })).entries.map(({ key }) => key)

  describe('bytes', () => {
    it("refuses another's chunk in a commit or a staged page, under either lease (security rule 2)", async () => {
      const own = await bob.lease()
      for (const [lease, code] of [
        [plan.lease, denied],
        [own, 'INVALID_ARGUMENT'],
        [plan.lease - 1, 'FENCED'],
        [0, 'FENCED'],
      ] as const) {
        expect((await failureOf(bob.commit(lease, putOf('photos', 'loot', plan.lease)))).code).to.equal(code)
        if (lease === 0) continue
        expect((await bob.refused('stagePage', pageOf(kit.nextId(), lease, plan.lease))).code).to.equal(code)
      }
      expect(await keysOf(bob, 'photos')).to.deep.equal([])
    })

    it("refuses to renew, release or pin with another's lease, also for an admin (security rule 2)", async () => {
      const admin = await kit.user('root', 'admin')
      const unowned = kit.meta.machine.points.cluster()?.nextChunk ?? 0
      await kit.meta.log.command({ kind: 'grantLease', ttlMs: 60_000 })
      for (const lease of [plan.lease, unowned]) {
        expect((await bob.refused('renewLease', { id: lease })).code).to.equal(denied)
        expect((await bob.refused('releaseLease', { id: lease })).code).to.equal(denied)
        expect((await admin.refused('commitChunks', pageOf(kit.nextId(), lease))).code).to.equal(denied)
      }
      await ann.call('renewLease', { id: plan.lease })
    })

    it("refuses a lease that is not granted yet, and may be another's when it is applied (security rule 2)", async () => {
      const next = plan.lease + leaseSpan
      let release = (): void => undefined
      kit.meta.hold = new Promise((resolve) => (release = resolve))
      const granted = ann.lease()
      const stolen = failureOf(bob.commit(next, putOf('photos', 'loot', next)))
      const since = kit.meta.clock.monotonicMs()
      await kit.until(() => kit.meta.clock.monotonicMs() > since + 100)
      release()
      expect([await granted, (await stolen).code]).to.deep.equal([next, 'FENCED'])
    })

    it('gives a re-created user nothing of the old one (security rule 2)', async () => {
      await kit.meta.log.command({ kind: 'deleteUser', name: 'ann' })
      const again = await kit.user('ann', 'full photos')
      expect((await again.refused('renewLease', { id: plan.lease })).code).to.equal(denied)
    })

    it('opens no chunk by its id (security rule 2)', async () => {
      for (const call of ['statChunk', 'whyChunk', 'unpinChunk'] as const) {
        expect((await bob.refused(call, { id: plan.lease })).code).to.equal(denied)
      }
    })

    it('opens a manifest only for a caller who may read its object (security rule 2)', async () => {
      await bob.put('photos', 'cat')
      const { manifest } = await ann.call('openObject', secret)
      const own = (await bob.call('openObject', { bucket: 'photos', key: 'cat' })).manifest
      const stored = manifest.slice(0, 32)
      for (const [guess, code] of [
        [manifest, denied],
        [manifest.replace('secrets/plan', 'photos/cat'), denied],
        [stored + own.slice(32), denied],
        [stored, 'CHANGED'],
        [plan.commitId, 'CHANGED'],
      ] as const) {
        expect((await bob.refused('manifestPage', { manifest: guess })).code, guess).to.equal(code)
      }
    })

    it('serves the pages of an opened object after it is overwritten, until the right is taken away', async () => {
      const { manifest, object } = await ann.call('openObject', secret)
      const known = { ...secret, knownManifest: manifest, knownVersion: object?.version ?? 0 }
      expect((await ann.call('openObject', known)).unchanged).to.equal(true)
      await ann.put('secrets', 'plan')
      expect((await ann.call('manifestPage', { manifest })).chunks[0]?.id).to.equal(plan.lease)
      await kit.meta.log.command({ kind: 'setGrant', user: 'ann', level: [], bucket: 'secrets', prefix: '' })
      expect((await ann.refused('manifestPage', { manifest })).code).to.equal(denied)
    })

    it('serves no page that only undo keeps to a handle from before the delete (undo rule 5)', async () => {
      await kit.meta.log.command({ kind: 'raiseVersion', version: 6 })
      await kit.meta.log.command({ kind: 'setUndo', bucket: '', periodMs: 3_600_000 })
      const { manifest } = await ann.call('openObject', secret)
      await ann.put('secrets', 'plan')
      expect((await ann.refused('manifestPage', { manifest })).code).to.equal('CHANGED')
    })

    it("neither shows nor commits another's upload (security rule 2)", async () => {
      const [commitId, lease] = [kit.nextId(), await ann.lease()]
      await ann.call('stagePage', pageOf(commitId, lease))
      expect((await bob.refused('manifestPage', { manifest: commitId })).code).to.equal('CHANGED')
      const theft = { commitId, lease: await bob.lease(), operations: [stagedPut('photos')] }
      expect((await bob.refused('commit', theft)).code).to.equal('FENCED')
      await bob.call('stagePage', pageOf(commitId, theft.lease))
      expect((await ann.call('manifestPage', { manifest: commitId })).chunks[0]?.id).to.equal(lease)
      await ann.call('commit', { commitId, lease, operations: [stagedPut('secrets')] })
    })

    it('does not let a writer read its object back by the commit id (security rule 2)', async () => {
      const writer = await kit.user('cam', 'writeonly')
      const { commitId } = await writer.put('secrets', 'drop')
      expect((await writer.refused('manifestPage', { manifest: commitId })).code).to.equal('CHANGED')
    })

    it("replays a commit id only for its user, also under the user's next connection (security rule 2)", async () => {
      const { commitId, lease } = plan
      const retry = { commitId, lease, operations: [putOf('secrets', 'plan', lease)] }
      const version = (await ann.call('openObject', secret)).object?.version
      const again = await kit.connect({ credentials: keyOf('ann') }).call('commit', retry)
      expect(again.objects[0]?.version).to.equal(version)
      await bob.call('commit', { commitId, operations: [putOf('photos', 'cat')] })
    })

    it("neither replays nor closes another's session (security rule 2)", async () => {
      const session = kit.nextId()
      const ticket = { session, sequence: 1, lowest: 1 }
      await ann.call('openSession', { session })
      const first = await ann.call('grantLease', {}, ticket)
      expect((await failureOf(bob.call('grantLease', {}, ticket))).code).to.equal('SESSION_EXPIRED')
      expect((await bob.refused('keepSession', { session })).code).to.equal('SESSION_EXPIRED')
      await bob.call('closeSession', { session })
      expect((await ann.call('grantLease', {}, ticket)).id).to.equal(first.id)
    })

    it('continues a list from a snapshot only for the user that began it (security rule 2)', async () => {
      await ann.commit(0, putOf('secrets', 'a'), putOf('secrets', 'fired'))
      const { index, next } = await ann.call('listObjects', { bucket: 'secrets', limit: 1, goesOn: true })
      await ann.commit(0, { delete: { bucket: 'secrets', key: 'fired' } })
      const rest = async (client: Client): Promise<string[]> =>
        (await client.call('listObjects', { bucket: 'secrets', index, after: next })).entries.map(({ key }) => key)
      expect(await rest(await kit.user('cam', 'read secrets'))).to.deep.equal(['plan'])
      expect(await rest(ann)).to.deep.equal(['fired', 'plan'])
    })
  })

  describe('commits', () => {
    const copy = { copy: { fromBucket: 'secrets', fromKey: 'plan', bucket: 'photos', key: 'loot' } }

    it('are refused as a whole if one operation is not allowed (security rule 3)', async () => {
      const outward = { copy: { fromBucket: 'photos', fromKey: 'x', ...secret } }
      for (const foreign of [putOf('secrets', 'new'), { delete: secret }, copy, outward]) {
        const operations = [putOf('photos', 'cat'), foreign]
        expect((await failureOf(bob.commit(0, ...operations))).code).to.equal(denied)
        expect((await bob.refused('checkCommit', { operations })).code).to.equal(denied)
      }
      expect([await keysOf(bob, 'photos'), await keysOf(ann, 'secrets')]).to.deep.equal([[], ['plan']])
    })

    it('copy with read on the source, and move only with delete too (security rule 3)', async () => {
      const cam = await kit.user('cam', 'read secrets', 'write photos')
      expect((await failureOf(cam.commit(0, copy, { delete: secret }))).code).to.equal(denied)
      await cam.commit(0, copy)
      const { manifest } = await bob.call('openObject', { bucket: 'photos', key: 'loot' })
      expect((await bob.call('manifestPage', { manifest })).chunks).to.have.lengthOf(1)
    })

    it('tell nothing about an object to a caller who may only change it (security rule 4)', async () => {
      const cam = await kit.user('cam', { Effect: 'Allow', Action: ['s3:PutObject', 's3:DeleteObject'], Resource: '*' })
      const guess = { delete: { ...secret, condition: { ifMatch: '0'.repeat(16) } } }
      expect((await failureOf(cam.commit(0, guess))).code).to.equal(denied)
      expect((await cam.commit(0, { delete: secret })).objects[0]).to.include({ key: 'plan', size: 0, etag: '' })
      await ann.put('secrets', 'plan')
      expect((await ann.commit(0, { delete: secret })).objects[0]).to.include({ size: 10 })
    })
  })

  describe('names', () => {
    it('lists only buckets with rights, and usage only of those that may be listed whole (security rule 4)', async () => {
      const usage = async (client: Client): Promise<string[]> =>
        (await client.call('listBuckets', {})).buckets.map(
          ({ name, objects, bytes, totalsHidden }) => `${name} ${objects} ${bytes}${totalsHidden ? ' hidden' : ''}`,
        )
      expect(await usage(ann)).to.deep.equal(['secrets 1 10'])
      expect(await usage(bob)).to.deep.equal(['photos 0 0'])
      expect(await usage(await kit.user('cam', 'read secrets/public/'))).to.deep.equal(['secrets 0 0 hidden'])
      expect(await usage(await kit.user('dan', 'operator'))).to.deep.equal([])
      expect(await usage(await kit.user('eve', 'readonly'))).to.deep.equal(['photos 0 0', 'secrets 1 10'])
    })

    it('keeps a list inside the granted prefix, wherever it starts (security rule 4)', async () => {
      await ann.commit(0, ...['a', 'public/x', 'z'].map((key) => putOf('secrets', key)))
      const cam = await kit.user('cam', 'read secrets/public/')
      for (const prefix of ['', 'p', 'public']) {
        expect((await cam.refused('listObjects', { bucket: 'secrets', prefix })).code).to.equal(denied)
      }
      for (const [after, keys] of [
        ['', ['public/x']],
        ['0', ['public/x']],
        ['q', []],
      ] as const) {
        const { entries, next } = await cam.call('listObjects', {
          bucket: 'secrets',
          prefix: 'public/',
          after,
          limit: 1,
        })
        expect([entries.map(({ key }) => key), next]).to.deep.equal([keys, ''])
      }
      expect((await cam.refused('openObject', { bucket: 'secrets/public', key: 'x' })).code).to.equal(
        'INVALID_ARGUMENT',
      )
    })

    it('evaluates conditions on the delimiter and the size of a list', async () => {
      const cam = await kit.user('cam', {
        Effect: 'Allow',
        Action: 's3:ListBucket',
        Resource: '*',
        Condition: { StringEquals: { 's3:delimiter': '/' }, NumericLessThanEquals: { 's3:max-keys': 10 } },
      })
      await cam.call('listObjects', { bucket: 'secrets', delimiter: '/', limit: 10 })
      for (const fields of [{ limit: 10 }, { delimiter: '/' }, { delimiter: '/', limit: 11 }]) {
        expect((await cam.refused('listObjects', { bucket: 'secrets', ...fields })).code).to.equal(denied)
      }
    })

    it('denies a name that exists like one that does not (security rule 4)', async () => {
      const answers = async (bucket: string, key: string): Promise<string[]> => {
        const errors = [
          await bob.refused('openObject', { bucket, key }),
          await bob.refused('listObjects', { bucket }),
          await bob.refused('createBucket', { name: bucket, commitId: kit.nextId() }),
          await bob.refused('deleteBucket', { name: bucket }),
          await bob.refused('checkCommit', { operations: [{ delete: { bucket, key } }] }),
        ]
        return errors.map(({ code, message }) => `${code} ${message.replace(bucket, 'B').replace(`/${key}`, '/K')}`)
      }
      const existing = await answers('secrets', 'plan')
      expect(existing.filter((answer) => answer.startsWith(denied))).to.have.lengthOf(5)
      expect(await answers('secrets', 'other')).to.deep.equal(existing)
      expect(await answers('secretz', 'plan')).to.deep.equal(existing)
    })

    it('suggests only a bucket that the caller may see (security rule 4)', async () => {
      const hints = async (client: Client): Promise<(string | undefined)[]> => {
        const errors = [
          await client.refused('openObject', { bucket: 'secret', key: 'x' }),
          await client.refused('listObjects', { bucket: 'secret' }),
          await client.refused('deleteBucket', { name: 'secret' }),
          await client.refused('checkCommit', { operations: [putOf('secret', 'x')] }),
          await failureOf(client.commit(0, putOf('secret', 'x'))),
        ]
        for (const { code, message } of errors) expect(`${code} ${message}`).to.match(/^NOT_FOUND (?!.*secrets)/)
        return [...new Set(errors.map(({ details }) => details.suggestion))]
      }
      await kit.meta.log.command({ kind: 'createBucket', name: 'secret-2', commitId: kit.nextId() })
      expect(await hints(await kit.user('cam', 'full secret'))).to.deep.equal([undefined])
      expect(await hints(await kit.user('dan', 'full secret', 'read secret-2'))).to.deep.equal(['secret-2'])
    })
  })

  it("passes on only a few of one user's replica reports, and still those of others (security rule 5)", async () => {
    const { reported } = kit.meta.control
    const report = { chunk: plan.lease, disk: 1, code: 'CORRUPT' }
    await Promise.all(Array.from({ length: 200 }, () => bob.call('reportReplica', report)))
    expect(reported).to.have.lengthOf(64)
    await ann.call('reportReplica', report)
    kit.meta.clock.advance(5_000)
    await bob.call('reportReplica', report)
    expect(reported).to.have.lengthOf(66)
  })

  it('tells a writer the generations of the disks that count', async () => {
    const { disks } = await bob.call('diskGenerations', {})
    expect(disks.map(({ disk, generation }) => [disk, generation])).to.deep.equal([1, 2, 3, 4].map((disk) => [disk, 1]))
    await kit.meta.log.command({ kind: 'nodeDown', node: 'n1', incarnation: id(1) })
    expect((await bob.call('diskGenerations', {})).disks.map(({ disk }) => disk)).to.deep.equal([2, 3, 4])
  })
})
