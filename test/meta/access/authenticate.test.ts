/** Who a caller is, and when a meta node may say so. */

import { expect } from 'chai'
import type { StoreError } from '../../../src/model/errors.ts'
import type { NodeIdentity, NodeRole } from '../../../src/model/access/security.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { codeOf } from '../../support/outcomes.ts'
import { id, TestSession } from '../kit.ts'
import { type Client, GuardKit, keyOf } from './kit.ts'

describe('meta guard: authentication', () => {
  let kit: GuardKit
  const open = { bucket: 'photos', key: 'cat' }

  beforeEach(async () => {
    kit = await GuardKit.open()
  })

  function certificate(role: NodeRole, notBeforeMs = 0): NodeIdentity {
    return { cluster: 'test', role, node: 'x1', notBeforeMs, notAfterMs: kit.meta.clock.wallMs() + 60_000 }
  }

  it('says who the caller is and what it may do, and lifts the limits of its connection', async () => {
    const ann = await kit.user('ann', 'monitor')
    expect(ann.isAuthenticated).to.equal(false)
    const { kind, name, mode, actions } = await ann.call('whoAmI', {})
    expect([kind, name, mode, actions]).to.deep.equal(['user', 'ann', 'required', ['holdfast:Monitor']])
    expect(ann.isAuthenticated).to.equal(true)
    expect(await kit.connect({ node: certificate('gateway') }).call('whoAmI', {})).to.include({ name: 'gateway/x1' })
  })

  it('treats an unknown key like a wrong secret, and compares both in constant time (security rule 7)', async () => {
    await kit.addUser('ann', ['admin'])
    const { equal } = kit.crypto
    let compared: number[] = []
    kit.crypto.equal = (a, b) => compared.push(a.length, b.length) > 0 && equal(a, b)
    const seen = []
    for (const credentials of [keyOf('nobody'), { ...keyOf('ann'), secretAccessKey: 'not-the-secret-of-ann' }]) {
      compared = []
      const client = kit.connect({ credentials })
      const { code, message } = await client.refused('status', {})
      seen.push({ code, message, lengths: [...new Set(compared)], isAuthenticated: client.isAuthenticated })
    }
    expect(seen[0]).to.deep.include({ code: 'UNAUTHENTICATED', lengths: [32], isAuthenticated: false })
    expect(seen[1]).to.deep.equal(seen[0])
  })

  it('stops a key or certificate that expires on an open session, and names the date (security rule 10)', async () => {
    await kit.addUser('ann', ['admin'], kit.meta.clock.wallMs() + 60_000)
    const clients = [kit.connect({ credentials: keyOf('ann') }), kit.connect({ node: certificate('meta') })]
    kit.meta.clock.advance(59_500)
    for (const client of clients) await client.call('status', {})
    kit.meta.clock.advance(500)
    for (const client of clients) {
      const { code, message } = await client.refused('status', {})
      expect([code, /expired at 2023-11-14T22:14:20/.test(message)], message).to.deep.equal(['UNAUTHENTICATED', true])
    }
  })

  it('stops a revoked key and a detached policy at the next request of an open session', async () => {
    const ann = await kit.user('ann', 'admin')
    await ann.call('status', {})
    await kit.meta.log.command({ kind: 'detachPolicy', user: 'ann', policy: 'admin' })
    expect((await ann.refused('status', {})).code).to.equal('PERMISSION_DENIED')
    await kit.meta.log.command({ kind: 'revokeKey', id: keyOf('ann').accessKeyId })
    expect((await ann.refused('diskGenerations', {})).code).to.equal('UNAUTHENTICATED')
  })

  it('rejects the certificates that a node had when it was revoked, and accepts a later one', async () => {
    const old = kit.connect({ node: certificate('gateway', 1_000_000) })
    await old.call('status', {})
    await kit.meta.log.command({ kind: 'revokeCertificate', role: 'gateway', node: 'x1' })
    expect((await old.refused('status', {})).message).to.include('was revoked')
    await kit.connect({ node: certificate('gateway', kit.meta.clock.wallMs() + 1000) }).call('status', {})
  })

  it('stops serving within 5 s on a follower that is cut off, with an error that clients retry', async () => {
    const ann = await kit.user('ann', 'admin')
    await ann.put('photos', 'cat')
    const { manifest } = await ann.call('openObject', open)
    kit.meta.role = 'follower'
    await ann.call('manifestPage', { manifest })
    kit.meta.clock.advance(4_900)
    expect((await ann.refused('manifestPage', { manifest })).code).to.equal('NOT_LEADER')
  })

  it('catches up before it refuses a key, a right or a lease that it does not know yet', async () => {
    const { meta } = kit
    const late = async (apply: () => Promise<unknown>, call: () => Promise<unknown>): Promise<void> => {
      meta.catchUp = async () => {
        meta.catchUp = undefined
        await apply()
      }
      await call()
    }
    await (await kit.user('bob', 'monitor')).call('status', {})
    const ann = kit.connect({ credentials: keyOf('ann') })
    await late(
      () => kit.addUser('ann', []),
      () => ann.call('diskGenerations', {}),
    )
    await late(
      () => meta.log.command({ kind: 'attachPolicy', user: 'ann', policy: 'admin' }),
      () => ann.call('status', {}),
    )
    const lease = meta.machine.points.cluster()?.nextChunk ?? 0
    const owner = `user:${meta.machine.points.user('ann')?.number}`
    await late(
      () => meta.log.command({ kind: 'grantOwnedLease', ttlMs: 60_000, owner }),
      () => ann.call('renewLease', { id: lease, ttlMs: 60_000 }),
    )
  })

  it('redirects instead of refusing when it cannot confirm its state', async () => {
    kit.meta.role = 'follower'
    const error = await kit.connect({ credentials: keyOf('nobody') }).refused('status', {})
    expect([error.code, error.details.leader]).to.deep.equal(['NOT_LEADER', ['m1:7400']])
    expect(kit.audited).to.deep.equal([])
  })

  it('shares barriers among wrong keys, and lets few of them wait (security rule 8)', async () => {
    const ann = await kit.user('ann', 'admin')
    await ann.call('status', {})
    const before = kit.meta.barriers
    const { session } = kit.connect({ credentials: keyOf('nobody') })
    for (let call = 1; call <= 1_000; call++) session.request({ call, status: {} })
    await ann.call('status', {})
    await kit.until(() => session.replies.length === 1_000)
    const codes = session.replies.map(({ error }) => error?.code)
    expect(codes.filter((code) => code === 'UNAUTHENTICATED')).to.have.lengthOf(256)
    expect(codes.filter((code) => code === 'OVERLOADED')).to.have.lengthOf(744)
    expect(kit.meta.barriers - before).to.equal(1)
  })

  it('evaluates conditions on the address, the transport, the time and the user name', async () => {
    const ann = await kit.user('ann', {
      Effect: 'Allow',
      Action: 's3:GetObject',
      Resource: '*',
      Condition: {
        IpAddress: { 'aws:SourceIp': '10.0.0.0/24' },
        Bool: { 'aws:SecureTransport': true },
        DateLessThan: { 'aws:CurrentTime': '2023-11-14T22:14:00Z' },
        StringEquals: { 'aws:username': 'ann' },
      },
    })
    const from = (peer: string): Promise<string> =>
      codeOf(kit.connect({ credentials: keyOf('ann'), peer }).call('openObject', open))
    expect(await from('::ffff:10.0.0.9:4000')).to.equal('NOT_FOUND')
    expect(await from('[::ffff:10.0.0.9]:4000')).to.equal('NOT_FOUND')
    expect(await from('10.0.1.9:4000')).to.equal('PERMISSION_DENIED')
    expect((await ann.refused('openObject', open)).code).to.equal('NOT_FOUND')
    kit.meta.clock.advance(60_000)
    expect((await ann.refused('openObject', open)).code).to.equal('PERMISSION_DENIED')
  })

  it('judges a browser by its own address only if the console has a gateway certificate', async () => {
    const Condition = { IpAddress: { 'aws:SourceIp': '10.0.0.0/24' } }
    await kit.user('ann', { Effect: 'Allow', Action: 's3:*', Resource: '*', Condition })
    const [inside, outside] = ['10.0.0.9', '10.0.1.9']
    const isAllowed = async (console: string, sourceIp: string, node?: NodeIdentity) => {
      const relayed = { sourceIp, isTls: true }
      const client = kit.connect({ credentials: keyOf('ann'), peer: `${console}:4000`, relayed, ...(node && { node }) })
      const mayRead = (await codeOf(client.call('openObject', open))) === 'NOT_FOUND'
      expect(((await client.call('listBuckets', {})).buckets ?? []).length > 0).to.equal(mayRead)
      return mayRead
    }
    const gateway = certificate('gateway')
    expect([await isAllowed(inside, inside), await isAllowed(outside, inside, gateway)]).to.eql([true, true])
    expect([await isAllowed(inside, outside), await isAllowed(inside, outside, gateway)]).to.eql([false, false])
    for (const node of [undefined, certificate('storage'), { ...gateway, notAfterMs: 1 }]) {
      expect(await isAllowed(outside, inside, node)).to.equal(false)
    }
  })

  describe('modes', () => {
    it('permissive: allows and counts callers without credentials, until the mode is required', async () => {
      kit.mode = 'permissive'
      const plain = kit.connect({ isPlain: true })
      await plain.put('photos', 'cat')
      await kit.connect({ peer: '10.0.0.8:1' }).call('status', {})
      await (await kit.user('ann', 'admin')).call('status', {})
      const counts = kit.guard.anonymous.list().map(({ host, calls }) => `${host} ${calls}`)
      expect(counts).to.have.members(['10.0.0.7 2', '10.0.0.8 1'])
      kit.mode = 'required'
      expect((await plain.refused('openObject', open)).message).to.include('requires TLS')
      expect(plain.session.replies.map(({ clusterId }) => clusterId)).to.deep.equal([id(0xc1), id(0xc1), ''])
    })

    it('permissive: checks the credentials that are given, and refuses a key in plain text', async () => {
      kit.mode = 'permissive'
      const ann = await kit.user('ann', 'readonly')
      expect((await ann.refused('status', {})).code).to.equal('PERMISSION_DENIED')
      expect((await kit.connect({ credentials: keyOf('bob') }).refused('status', {})).code).to.equal('UNAUTHENTICATED')
      const error = await kit.connect({ credentials: keyOf('ann'), isPlain: true }).refused('listBuckets', {})
      expect([error.code, error.message.includes('plain text')]).to.deep.equal(['UNAUTHENTICATED', true])
    })

    it('permissive: keeps the latest 256 hosts', () => {
      for (let host = 0; host < 300; host++) kit.guard.anonymous.count(`h${host}`, host)
      const hosts = kit.guard.anonymous.list().map(({ host }) => host)
      expect([hosts.length, hosts[0], hosts.at(-1)]).to.deep.equal([256, 'h299', 'h44'])
    })

    it('off: checks nothing, and changes no id', async () => {
      kit.mode = 'off'
      const client = kit.connect({ credentials: keyOf('nobody'), isPlain: true })
      const { commitId } = await client.put('photos', 'cat')
      expect(kit.meta.barriers).to.equal(0)
      expect((await client.call('openObject', open)).manifest).to.equal(commitId)
    })
  })

  describe('a running backup', () => {
    /** A backup whose client reads nothing more after the first piece. */
    async function begin({ context }: Client): Promise<{ failure?: StoreError | undefined }> {
      const result: { failure?: StoreError | undefined } = {}
      let pieces = 0
      const stream = Object.assign(new TestSession(), {
        send: () => ++pieces < 1,
        destroy: (error?: StoreError) => void (result.failure = error),
      })
      kit.accept(metaMethods.backup.path, stream, context)
      stream.request({})
      await kit.until(() => pieces > 0)
      return result
    }

    async function pass(ms: number): Promise<void> {
      for (let passed = 0; passed < ms; passed += 100) {
        kit.meta.clock.advance(100)
        await new Promise((resolve) => setImmediate(resolve))
      }
    }

    it('stops when its key is revoked', async () => {
      const backup = await begin(await kit.user('ann', 'admin'))
      await pass(6_000)
      expect(backup.failure).to.equal(undefined)
      await kit.meta.log.command({ kind: 'revokeKey', id: keyOf('ann').accessKeyId })
      await pass(1_000)
      expect(backup.failure?.code).to.equal('UNAUTHENTICATED')
      expect(kit.audited.at(-1)).to.include({ who: 'user:ann', call: 'Backup', result: 'UNAUTHENTICATED' })
    })

    it('survives an election, but stops within 5 s when its node is cut off', async () => {
      const backup = await begin(await kit.user('ann', 'admin'))
      kit.meta.role = 'follower'
      await pass(2_000)
      expect(backup.failure).to.equal(undefined)
      await pass(2_900)
      expect(backup.failure?.code).to.equal('UNAVAILABLE')
    })
  })
})
