/** `holdfast replication` between two real clusters with TLS: adding, verifying, two-way rules and both kinds of failover. */

import { expect } from 'chai'
import type { NoteView } from '../../../src/cli/replication/rules.ts'
import { isAnswered, request } from '../../../src/replication/admin/requests.ts'
import { ruleName } from '../../../src/replication/rule/rule.ts'
import { content } from '../../support/content.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { freePort, until } from '../../support/processes.ts'
import {
  addRule,
  contentsOf,
  createAtBoth,
  keysOf,
  lagOf,
  operatorAt,
  textOf,
  untilConverged,
  untilState,
} from '../../support/replication.ts'
import { type TestSite, TwoSites } from '../../support/two-sites.ts'

describe('real processes: replication commands', () => {
  let sites: TwoSites
  let a: TestSite
  let b: TestSite

  before(async () => {
    sites = await TwoSites.start({ secure: true })
    ;({ a, b } = sites)
    a.startReplicator()
  })

  after(() => sites?.stop())

  async function refused(args: string[], code: number, message: RegExp, input?: string): Promise<void> {
    const ended = await a.run(['replication', ...args], { input })
    expect(ended.stderr, ended.stderr).to.match(message)
    expect(ended.code, ended.stderr).to.equal(code)
  }

  it('refuses a bad rule with its cause, and changes nothing', async () => {
    await createAtBoth(sites, 'plain')
    const remote = ['--to', `${b.cluster.meta[0]}/plain`, '--remote-ca', b.cluster.security.ca ?? '']
    const writer = await b.store.access.users.add('writer')
    const statement = { Effect: 'Allow', Action: 's3:*', Resource: 'arn:aws:s3:::plain' }
    await b.store.access.policies.put('bucket-only', { Version: '2012-10-17', Statement: [statement] })
    await b.store.access.policies.attach('bucket-only', 'writer')
    const asWriter = ['add', 'plain', ...remote, '--remote-access-key', writer.accessKeyId]
    // One at a time: a command gives the remote cluster 5 s to answer, and eight at once can take longer to start.
    await refused(['add', 'plain', '--to', `127.0.0.1:${await freePort()}/plain`], 5, /remote 127\.0\.0\.1/)
    await refused(['add', 'plain', '--to', 'b/missing'], 3, /remote b\/missing.*missing/)
    await refused(['add', 'missing', '--to', 'b/plain'], 3, /missing/)
    await refused(['add', 'plain', '--to', 'a/plain'], 2, /itself/)
    await refused(['add', 'plain', '--to', 'b/plain', '--two-way'], 2, /needs versioning/)
    await refused(['add', 'plain', '--to', 'nowhere/plain'], 2, /no profile/)
    await refused(['add', 'plain', '--to', 'b'], 2, /PROFILE\/BUCKET/)
    await refused(asWriter, 7, /remote /, `${'x'.repeat(40)}\n`)
    await refused(asWriter, 7, /remote .*Replicate/, `${writer.secretAccessKey}\n`)
    expect(await a.json(['replication', 'ls'])).to.deep.equal([])
    for (const { store } of [a, b]) {
      expect(await store.replica.pairing('plain')).to.equal(undefined)
      expect((await store.buckets.get('plain')).config.feed).to.equal(undefined)
    }
  })

  it('copies what exists and what follows with the key that the manual describes, and fails over and back', async () => {
    await a.store.buckets.create('photos', { config: { versioning: 'Enabled' } })
    await b.ok(['mb', 'photos', '--profile', 'b'])
    const key = await b.store.access.users.add('replicator')
    const statement = { Effect: 'Allow', Action: 's3:*', Resource: ['arn:aws:s3:::photos', 'arn:aws:s3:::photos/*'] }
    await b.store.access.policies.put('photos', { Version: '2012-10-17', Statement: [statement] })
    await b.store.access.policies.attach('photos', 'replicator')
    await a.store.put('photos', 'old', 'first')
    const { versionId } = await a.store.put('photos', 'old', content(1, 5_000_000), { tags: { year: '2020' } })
    const remote = ['--to', `${b.cluster.meta[0]}/photos`, '--remote-ca', b.cluster.security.ca ?? '']
    await a.ok(['replication', 'add', 'photos', ...remote, '--remote-access-key', key.accessKeyId], {
      input: key.secretAccessKey,
    })
    await untilConverged(sites, 'photos')
    const next = await b.store.access.keys.add('replicator')
    await a.ok(['replication', 'add', 'photos', ...remote, '--remote-access-key', next.accessKeyId, '--replace'], {
      input: next.secretAccessKey,
    })
    await b.store.access.keys.revoke(key.accessKeyId)
    await refused(['add', 'photos', '--to', 'b/plain', '--replace'], 2, /not the destination/)
    await a.store.update('photos', 'old', { versionId, tags: { year: '2021' } })
    await a.store.put('photos', 'new', 'text')
    await a.store.delete('photos', 'old')
    expect(await untilConverged(sites, 'photos')).to.have.length(4)
    expect((await failureOf(b.store.put('photos', 'x', 'x'))).details.reason).to.equal('read-only')
    expect(await b.ok(['replication', 'status', 'photos'])).to.contain('read-only replica')
    expect(JSON.stringify(await a.store.admin.jobs.list())).not.to.contain(key.secretAccessKey)
    for (const [primary, replica] of [
      [b, a],
      [a, b],
    ] as const) {
      await replica.store.put('photos', 'last', 'before the failover')
      expect(await a.ok(['replication', 'failover', 'photos'])).to.contain('nothing was lost')
      expect((await primary.store.listVersions('photos', { prefix: 'last' })).entries).to.have.length(
        primary === b ? 1 : 3,
      )
      expect(await codeOf(replica.store.put('photos', 'last', 'refused'))).to.equal('CONDITION_FAILED')
      await primary.store.put('photos', 'last', 'after the failover')
      await untilConverged(sites, 'photos')
    }
    expect(await a.json(['replication', 'verify', 'photos'])).to.include({ compared: 8, differences: 0 })
  })

  it('copies only the prefix, keeps deleted objects with --no-deletes, pauses, and is removed', async () => {
    await createAtBoth(sites, 'logs')
    await addRule(sites, 'logs', '--prefix', 'in/', '--no-deletes', '--rate', '10MiB')
    for (const key of ['out/1', 'in/1']) await a.store.put('logs', key, key)
    await until('in/1 arrives', () => textOf(b, 'logs', 'in/1'))
    await b.store.put('logs', 'own', 'outside the prefix')
    await a.ok(['replication', 'pause', 'logs'])
    await a.store.delete('logs', 'in/1')
    await a.store.put('logs', 'in/2', '12345')
    expect(await a.json(['replication', 'status', 'logs'])).to.include({ state: 'paused', lagBytes: 5 })
    await a.ok(['replication', 'resume', 'logs'])
    await until('the lag is gone', async () => (await lagOf(a, 'logs')).lagObjects === 0)
    expect(await keysOf(b, 'logs')).to.deep.equal(['in/1', 'in/2', 'own'])
    await refused(['failover', 'logs'], 4, /--no-deletes/)
    await a.ok(['replication', 'rm', 'logs'])
    await b.store.put('logs', 'in/3', 'writable again')
    await refused(['status', 'logs'], 3, /no replication rule/)
  })

  it("keeps the destination's own objects until a repair, and abandons a failover while they differ", async () => {
    await createAtBoth(sites, 'used')
    for (const key of ['both', 'extra']) await b.store.put('used', key, 'of b')
    await a.store.put('used', 'both', 'of a!')
    await addRule(sites, 'used')
    await until('the key is parked', async () => (await untilState(a, 'used', 'following')).parked === 1)
    expect(await textOf(b, 'used', 'both')).to.equal('of b')
    expect(await a.ok(['replication', 'status', 'used'])).to.contain('--repair')
    const repaired = await a.run(['replication', 'verify', 'used', '--repair'])
    expect([repaired.code, repaired.stdout.split('\n')[0]]).to.deep.equal([1, 'only in the copy: extra'])
    expect(await textOf(b, 'used', 'both')).to.equal('of a!')
    await refused(['failover', 'used'], 4, /abandoned.*extra/)
    await a.store.put('used', 'later', 'the source is writable')
    await a.ok(['replication', 'verify', 'used', '--repair', '--delete'])
    expect(await untilConverged(sites, 'used')).to.have.length(2)
  })

  it('lists a key that a versioned destination already had as a conflict', async () => {
    await createAtBoth(sites, 'merged', { versioning: 'Enabled' })
    for (const site of [a, b]) await site.store.put('merged', 'both', site === a ? 'of a!' : 'of b')
    expect((await a.run(['replication', 'add', 'merged', '--to', 'b/merged'])).stderr).to.contain('is not empty')
    const lag = await untilState(a, 'merged', 'following')
    // Two clusters can give unrelated versions the same id. Such a version is parked.
    expect(lag.conflicts + lag.parked).to.equal(1)
  })

  it('converges on one winner of concurrent two-way writes, keeps the loser, and sends nothing back', async () => {
    await createAtBoth(sites, 'docs', { versioning: 'Enabled' })
    await addRule(sites, 'docs', '--two-way')
    for (const site of [a, b, a]) {
      await site.store.put('docs', 'in-turn', 'text')
      await untilConverged(sites, 'docs')
    }
    const { cursor } = await a.store.changes('docs')
    sites.link.cut()
    const loser = await b.store.put('docs', 'same', 'of b')
    await a.store.put('docs', 'same', 'of a')
    sites.link.restore()
    expect(await untilConverged(sites, 'docs')).to.have.length(5)
    expect([await textOf(b, 'docs', 'same'), await textOf(a, 'docs', 'same', loser.versionId)]).to.deep.equal([
      'of a',
      'of b',
    ])
    await until('the conflict is saved', async () => (await lagOf(a, 'docs')).conflicts > 0)
    const listed = await a.json<NoteView[]>(['replication', 'conflicts', 'docs', '--clear'])
    expect(listed.map(({ key, versionId }) => [key, versionId])).to.deep.equal([['same', loser.versionId]])
    expect((await lagOf(a, 'docs')).conflicts).to.equal(0)
    const { changes } = await a.store.changes('docs', { after: cursor })
    expect(changes.map(({ cause }) => cause)).to.deep.equal(['client', 'replication'])
  })

  it('copies the delete of a version whose lock was lifted or bypassed just before', async () => {
    await createAtBoth(sites, 'locked', { versioning: 'Enabled', objectLock: {} })
    await addRule(sites, 'locked')
    const retention = { mode: 'GOVERNANCE', untilMs: Date.now() + 86_400_000 } as const
    const { versionId } = await a.store.put('locked', 'key', 'text', { legalHold: true, retention })
    await untilConverged(sites, 'locked')
    await a.ok(['replication', 'pause', 'locked'])
    await a.store.update('locked', 'key', { versionId, legalHold: false })
    await a.store.remove('locked', [{ key: 'key', versionId }], { bypassGovernance: true })
    await a.ok(['replication', 'resume', 'locked'])
    expect(await untilConverged(sites, 'locked')).to.deep.equal([])
  })

  it('keeps a version that got a legal hold after the cut, although the promoted copy deleted it', async () => {
    await createAtBoth(sites, 'held', { versioning: 'Enabled', objectLock: {} })
    await addRule(sites, 'held')
    const { versionId, modifiedMs } = await a.store.put('held', 'key', 'evidence')
    await until('b knows', async () => ((await b.store.replica.pairing('held'))?.completeToMs ?? 0) > modifiedMs + 1)
    sites.link.cut()
    await a.store.update('held', 'key', { versionId, legalHold: true })
    await b.ok(['replication', 'failover', 'held', '--force'])
    await b.store.remove('held', [{ key: 'key', versionId }])
    sites.link.restore()
    await until('the rule is reversed', async () => (await lagOf(a, 'held')).directions[0] === 'in')
    await untilConverged(sites, 'held')
    for (const site of [a, b]) expect(await textOf(site, 'held', 'key', versionId)).to.equal('evidence')
  })

  it('notices a promotion during a slow first copy', async () => {
    await createAtBoth(sites, 'slow')
    await a.store.put('slow', 'large', content(1, 200_000))
    await addRule(sites, 'slow', '--rate', '1KiB')
    await untilState(a, 'slow', 'copying')
    expect(await b.ok(['replication', 'failover', 'slow', '--force'])).to.contain('has not finished')
    await until('a is read-only', async () => (await a.store.replica.pairing('slow'))?.role === 'replica')
    await a.ok(['replication', 'rm', 'slow'])
  })

  it('does not keep a deleted version that a two-way synchronization copies back', async () => {
    await createAtBoth(sites, 'back', { versioning: 'Enabled' })
    await addRule(sites, 'back', '--two-way')
    const { versionId } = await a.store.put('back', 'key', 'text')
    await untilConverged(sites, 'back')
    await a.ok(['replication', 'pause', 'back'])
    await a.store.remove('back', [{ key: 'key', versionId }])
    await request(operatorAt(a), await a.store.admin.jobs.get(ruleName('back')), 'repair')
    await until('the repair ends', async () => isAnswered(await a.store.admin.jobs.get(ruleName('back')), 'repair'))
    expect(await untilConverged(sites, 'back')).to.deep.equal([])
  })

  it('gives small, large and multipart copies the settings of the destination', async () => {
    await createAtBoth(sites, 'vault')
    await addRule(sites, 'vault')
    await b.ok(['bucket', 'lock', 'vault', '--mode', 'COMPLIANCE', '--days', '1', '--yes'])
    await b.ok(['bucket', 'encryption', 'vault', 'on'])
    for (const round of [1, 2]) {
      await a.store.put('vault', 'small', `round ${round}`)
      await a.store.put('vault', 'large', content(round, 5_000_000))
      const upload = await a.store.uploads.create('vault', 'parts')
      await a.store.uploads.complete(upload, [await a.store.uploads.putPart(upload, 1, content(round, 1000))])
      await a.ok(['replication', 'verify', 'vault'])
    }
    await a.store.delete('vault', 'small')
    await a.ok(['replication', 'verify', 'vault'])
    const kept = (await b.store.listVersions('vault')).entries.filter(({ isDeleteMarker }) => !isDeleteMarker)
    expect(kept).to.have.length(6)
    for (const { key, versionId } of kept) {
      const { retention, encryption } = await b.store.head('vault', key, { versionId })
      expect([retention?.mode, encryption]).to.deep.equal(['COMPLIANCE', 'cluster'])
    }
  })

  it('enables versioning at the destination when the source does', async () => {
    await createAtBoth(sites, 'resumed', { versioning: 'Suspended' })
    await addRule(sites, 'resumed')
    await untilConverged(sites, 'resumed')
    await a.store.buckets.configure('resumed', { versioning: 'Enabled' })
    await until('b follows', async () => (await b.store.buckets.get('resumed')).config.versioning === 'Enabled')
  })

  for (const versioning of [undefined, 'Enabled'] as const) {
    it(`lists and keeps the stranded writes of a forced failover, with versioning ${versioning ?? 'off'}`, async () => {
      const bucket = versioning === undefined ? 'lost-plain' : 'lost-versioned'
      await createAtBoth(sites, bucket, versioning === undefined ? {} : { versioning })
      await addRule(sites, bucket)
      for (const key of ['changed', 'deleted', 'removed-later']) await a.store.put(bucket, key, 'arrived')
      await untilConverged(sites, bucket)
      const arrivedMs = Date.now()
      await until('b knows', async () => ((await b.store.replica.pairing(bucket))?.completeToMs ?? 0) > arrivedMs)
      sites.link.cut()
      const cutMs = Date.now()
      for (const key of ['changed', 'created']) await a.store.put(bucket, key, `stranded ${key}`)
      await a.store.delete(bucket, 'deleted')
      expect((await b.run(['replication', 'failover', bucket])).stderr).to.contain('--force')
      const promoted = await b.json<{ completeToMs: number }>(['replication', 'failover', bucket, '--force'])
      expect(promoted.completeToMs).to.be.within(arrivedMs, cutMs)
      await b.store.put(bucket, 'of-b', 'new')
      await b.store.delete(bucket, 'removed-later')
      sites.link.restore()
      await until('the rule is reversed', async () => (await lagOf(a, bucket)).directions[0] === 'in')
      await untilConverged(sites, bucket)
      expect(await keysOf(a, bucket)).to.deep.equal(['changed', 'deleted', 'of-b'])
      expect(await textOf(a, bucket, 'changed')).to.equal('arrived')
      const listed = await a.json<NoteView[]>(['replication', 'conflicts', bucket])
      expect(listed.map(({ key }) => key)).to.deep.equal(['changed', 'created', 'deleted'])
      for (const { key, versionId } of listed.slice(0, 2)) {
        for (const site of [a, b]) expect(await textOf(site, bucket, key, versionId)).to.equal(`stranded ${key}`)
      }
      const before = await contentsOf(b, bucket)
      await a.ok(['replication', 'failover', bucket])
      expect(await untilConverged(sites, bucket)).to.deep.equal(before)
    })
  }
})
