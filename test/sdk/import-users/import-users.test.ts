/** `store.importUsers` on a simulated secure cluster. test/long/migration/migrate-users.test.ts compares the rights with MinIO's. */

import { expect } from 'chai'
import { parseMinioArchive } from '../../../src/config/minio/archive.ts'
import { translatePolicy } from '../../../src/core/auth/minio/rewrite/translate.ts'
import { planImport } from '../../../src/sdk/import-users/plan-users.ts'
import type { ImportUsersResult, MinioArchive } from '../../../src/sdk/import-users/types.ts'
import { type Files, zipOf } from '../../config/minio/archives.ts'
import { failureOf } from '../../support/outcomes.ts'
import { environment, onSite } from '../apply/kit.ts'

// Virtual time would run out while the client loads it.
await import('../../../src/sdk/import-users/import-users.ts')

const secretKey = environment.ALICE_SECRET
const user = { secretKey, status: 'enabled' }
const all = { Effect: 'Allow', Action: ['s3:*'], Resource: ['arn:aws:s3:::*'] }
const reads = { Statement: [{ ...all, Action: ['s3:GetObject'] }] }
const accountOf = (parent: string, more: object = {}): object => ({ parent, secretKey, status: 'on', ...more })

function archiveOf(files: Files): MinioArchive {
  return parseMinioArchive(zipOf(files))
}

function outcomes({ names }: ImportUsersResult): string[] {
  return names.map(({ outcome, kind, name, renamedTo }) => [outcome, kind, name, renamedTo ?? []].flat().join(' '))
}

const team = archiveOf({
  policies: { readonly: reads, staff: { Statement: [all] } },
  users: { alice: user, bob: user },
  groups: { staff: { status: 'enabled', members: ['bob'] } },
  svcaccts: { 'alice-job': accountOf('alice', { name: 'job', expiration: '2200-01-01T00:00:00Z' }) },
  user_mappings: { alice: { policy: 'readonly' } },
  group_mappings: { staff: { policy: 'staff' } },
})

describe('importing users from MinIO', () => {
  it(
    'changes nothing in a dry run or a repeat, and the old keys work',
    onSite(async ({ store, login, state }) => {
      const before = await state()
      const planned = await store.importUsers(team, { dryRun: true })
      expect(await state()).to.deep.equal(before)
      expect((await store.importUsers(team)).names).to.deep.equal(planned.names)
      expect(JSON.stringify(planned)).not.to.include(secretKey)
      expect(await login('alice-job').access.whoAmI()).to.include({ name: 'alice' })
      const allows = async (name: string, action: string, resource: string): Promise<boolean> =>
        (await store.access.policies.check(name, action, resource)).allowed
      expect(await allows('alice', 's3:ListBucket', 'photos')).to.equal(false)
      expect(await allows('bob', 's3:GetObject', 'photos/a')).to.equal(true)
      expect(await allows('bob', 's3:GetObject', '.volumes/a')).to.equal(false)
      const after = await state()
      expect(new Set((await store.importUsers(team)).names.map(({ outcome }) => outcome))).to.deep.equal(
        new Set(['present']),
      )
      expect(await state()).to.deep.equal(after)
    }),
  )

  it(
    'overwrites no name, and gives no key the rights of a namesake',
    onSite(async ({ store }) => {
      await store.access.users.add('alice', { policies: ['admin'] })
      await store.access.policies.put('staff', reads)
      await store.access.groups.add('staff', { policies: ['admin'] })
      expect(outcomes(await store.importUsers(team))).to.deep.equal([
        'created policy readonly minio-readonly',
        'created policy staff minio-staff',
        'created group staff minio-staff',
        'skipped user alice',
        'skipped key alice',
        'skipped key alice-job',
        'created user bob',
        'created key bob',
      ])
      expect(JSON.parse(await store.access.policies.get('staff'))).to.deep.equal(reads)
      await store.access.policies.attach('admin', 'bob')
      const later = {
        ...team,
        serviceAccounts: archiveOf({ svcaccts: { 'bob-job': accountOf('bob') } }).serviceAccounts,
      }
      expect(outcomes(await store.importUsers(later))).to.include('skipped key bob-job')
    }),
  )

  it(
    "gives the owner only the root user's keys, without rights on the cluster",
    onSite(async ({ store, login }) => {
      const svcaccts = {
        backup: accountOf('minioadmin'),
        ldap: accountOf('carol', { claims: { ldapUser: 'uid=carol' } }),
      }
      const archive = archiveOf({ svcaccts })
      expect(outcomes(await store.importUsers(archive))).to.deep.equal(['skipped key backup', 'skipped key ldap'])
      expect((await failureOf(store.importUsers(archive, { owner: 'rot' }))).code).to.equal('NOT_FOUND')
      const unclear = archiveOf({ svcaccts: { ...svcaccts, other: accountOf('dave') } })
      expect(outcomes(await store.importUsers(unclear, { owner: 'root' }))).to.include('skipped key backup')
      expect(outcomes(await store.importUsers(archive, { owner: 'root' }))).to.deep.equal([
        'created key backup',
        'skipped key ldap',
      ])
      const { names } = await store.importUsers(archive, { owner: 'root', dryRun: true })
      expect(names[0]?.notes).to.deep.equal([
        'its policy: a new notification rule also needs holdfast:SubscribeWebhook, unless its webhook has the format minio',
        'its parent minioadmin is taken to be the current root user',
      ])
      await login('backup').buckets.create('backups')
      expect((await login('backup').access.whoAmI()).actions).to.deep.equal([])
      expect((await failureOf(login('backup').importUsers(team))).code).to.equal('PERMISSION_DENIED')
    }),
  )

  it(
    'disables the users of a Deny that cannot be translated, and reports each key that it skips',
    onSite(async ({ store }) => {
      const archive = archiveOf({
        policies: { odd: { Statement: [all, { ...all, Effect: 'Deny', Condition: 'unknown' }] } },
        users: { alice: user, short: { ...user, secretKey: '8letters' }, 'a\nb': user },
        svcaccts: {
          old: accountOf('alice', { expiration: '1971-01-01T00:00:00Z' }),
          idle: accountOf('alice', { sessionPolicy: { Version: '2012-10-17', Statement: [] } }),
        },
        user_mappings: { alice: { policy: 'odd' } },
      })
      const { names } = await store.importUsers(archive)
      const skipped = names.filter(({ outcome, notes }) => outcome === 'skipped' && notes.length > 0)
      expect(skipped.map(({ name }) => name)).to.deep.equal(['old', 'idle', 'short', 'short', 'a\nb', 'a\nb'])
      expect((await store.access.users.list()).find(({ name }) => name === 'alice')).to.include({ disabled: true })
      expect(outcomes(await store.importUsers(archive, { allowShortSecrets: true }))).to.include('created key short')
    }),
  )

  it(
    'replaces what an import with 0.4 stored, unless it was edited since',
    onSite(async ({ store, login }) => {
      const creates = { Statement: [{ ...all, Action: ['s3:CreateBucket'] }] }
      const rewritten = (isOfKey: boolean): string => translatePolicy(reads, { bytesMax: 4096, isOfKey }).document ?? ''
      const keyOf = (accessKeyId: string): object => ({ credentials: { accessKeyId, secretAccessKey: secretKey } })
      await store.access.policies.put('reads', rewritten(false))
      await store.access.policies.put('edited', reads)
      await store.access.groups.add('staff')
      await store.access.users.add('alice', { ...keyOf('alice'), policies: ['reads'], groups: ['staff'] })
      await store.access.keys.add('alice', { ...keyOf('job'), policy: rewritten(true) })
      expect(await login('alice').buckets.list()).to.have.length.above(0)
      const archive = archiveOf({
        policies: { reads, creates, edited: reads },
        users: { alice: user },
        groups: { staff: { status: 'enabled', members: ['alice'] } },
        svcaccts: { job: accountOf('alice', { sessionPolicy: reads }) },
        user_mappings: { alice: { policy: 'reads,creates' } },
        group_mappings: { staff: { policy: 'creates' } },
      })
      const { names } = await store.importUsers(archive)
      expect(names.flatMap(({ name, updated }) => (updated ? name : []))).to.deep.equal([
        'reads',
        'staff',
        'alice',
        'job',
      ])
      expect(JSON.parse(await store.access.policies.get('edited'))).to.deep.equal(reads)
      await login('alice').buckets.create('own')
      expect((await store.buckets.get('own')).owner).to.equal(undefined)
      for (const id of ['alice', 'job']) expect(await login(id).buckets.list()).to.deep.equal([])
      expect((await store.importUsers(archive)).names.filter(({ outcome }) => outcome !== 'present')).to.deep.equal([])
    }),
  )

  const [longName, longId] = ['ü /'.repeat(32), 'k'.repeat(128)]
  const unusual = archiveOf({
    policies: { all: { Statement: [all] } },
    users: { [longName]: user, spaces: { ...user, secretKey: ' a secret with spaces ' }, [`${longId}k`]: user },
    svcaccts: { [longId]: accountOf(longName, { sessionPolicy: { Statement: [all] } }) },
    user_mappings: { [longName]: { policy: 'all' } },
  })

  it(
    'imports unusual names and secrets up to the limit',
    onSite(async ({ store, login }) => {
      const skipped = outcomes(await store.importUsers(unusual)).filter((line) => line.startsWith('skipped'))
      expect(skipped).to.deep.equal([`skipped user ${longId}k`, `skipped key ${longId}k`])
      await login(longId).put('photos', 'a', new Uint8Array(100_000), { replicas: 1 })
      expect(await login('spaces', ' a secret with spaces ').access.whoAmI()).to.include({ name: 'spaces' })
      expect((await failureOf(store.access.users.add('a b c'))).code).to.equal('INVALID_ARGUMENT')
    }),
  )

  it('plans only what cluster version 4 can store, and names the upgrade', () => {
    const empty = { policies: new Map(), groups: new Map(), users: new Map(), sameSecrets: new Set<string>() }
    const steps = planImport(unusual, { ...empty, clusterVersion: 4 }, {}, 0)
    const calls = steps.flatMap((step) => step.calls)
    expect(calls.map(({ putPolicy }) => putPolicy?.document?.includes('"2012-10-17"'))).to.deep.equal([true])
    const advised = steps.filter(({ notes }) => notes.join().includes('holdfast upgrade'))
    expect(advised.map(({ name }) => name)).to.deep.equal(['all', longName, 'spaces'])
  })

  it(
    'imports more users than one batch holds',
    onSite(async ({ store }) => {
      const users = Object.fromEntries(Array.from({ length: 140 }, (_, n) => [`user-${n}`, user]))
      await store.importUsers(archiveOf({ users }))
      expect(await store.access.users.list()).to.have.length(141)
    }),
  )
})
