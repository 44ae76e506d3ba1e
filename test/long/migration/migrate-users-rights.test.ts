/** Usual and random policies on a real MinIO and, after a migration, on Holdfast. TEST_SEED selects other random ones. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import type { Credentials } from '../../../src/main/index.ts'
import { type Files, zipOf } from '../../config/minio/archives.ts'
import { allow, deny, pick, randomStatements, usualPolicies } from '../../support/minio-rights/policies.ts'
import { type Probe, requestsIn, requestsOfUser } from '../../support/minio-rights/probe.ts'
import { type BothStores, withBothStores } from '../../support/minio-rights/sites.ts'
import { requires } from '../../support/requires.ts'

const seed = Number(process.env['TEST_SEED'] ?? 1)
const secretKey = 'one-secret-for-all-keys'
const keyOf = (accessKeyId: string): Credentials => ({ accessKeyId, secretAccessKey: secretKey })
const numbered = (stem: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${stem}-${n}`)
const documentOf = (Statement: readonly object[]): object => ({ Version: '2012-10-17', Statement })
const hasNotAction = (value: unknown): boolean => JSON.stringify(value).includes('NotAction')
/** The one loss that these requests can show, and the words of the report for it. */
const claimsTags = /^\["GET",.*x-amz-tagging/
const tagsNote = "do not count as the existing object's tags"

function byName<T>(names: readonly string[], valueOf: (name: string) => T): Record<string, T> {
  return Object.fromEntries(names.map((name) => [name, valueOf(name)]))
}

async function load(stores: BothStores, files: Files): Promise<void> {
  writeFileSync(join(stores.dir, 'given.zip'), zipOf(files))
  await stores.mc('admin', 'cluster', 'iam', 'import', 'old', 'given.zip')
}

class Comparison {
  readonly differences: string[] = []
  allowed = 0
  readonly #stores: BothStores

  constructor(stores: BothStores) {
    this.#stores = stores
  }

  /** `report` is what the migration said about the caller's policies. */
  async add(who: string, report: string, ask: (store: Probe) => Promise<string[]>): Promise<void> {
    const [before, after] = await Promise.all([ask(this.#stores.old), ask(this.#stores.moved)])
    // HeadBucket tells only that the bucket exists and its region, so Holdfast allows it with GetBucketLocation.
    const heads = before.map((one) => one.replace(/^\["GET","([^"]+)\?location"]$/, '["HEAD","$1"]'))
    const gained = after.filter((one) => !before.includes(one) && !heads.includes(one))
    const lost = before.filter((one) => !after.includes(one) && !(claimsTags.test(one) && report.includes(tagsNote)))
    this.allowed += after.length
    if (gained.length + lost.length === 0) return
    this.differences.push(
      [who, ...gained.map((one) => `gains ${one}`), ...lost.map((one) => `loses ${one}`)].join('\n  '),
    )
  }
}

async function compareUsers(stores: BothStores): Promise<void> {
  const random = new Prng(seed)
  const [randomUsers, groupNames] = [numbered('user', 36), numbered('group', 3)]
  const named = [...Object.keys(usualPolicies), ...randomUsers]
  const users = [...named, 'readonly', 'writeonly', 'readwrite', 'diagnostics']
  const policies = byName([...named, ...groupNames], (name) =>
    documentOf(usualPolicies[name] ?? randomStatements(random)),
  )
  const groups = byName(groupNames, () => ({
    status: 'enabled',
    members: randomUsers.filter(() => random.chance(0.1)),
  }))
  const svcaccts = byName(numbered('key', 14), (accessKey) => ({
    accessKey,
    secretKey,
    status: 'on',
    parent: pick(random, ['minio-root', 'readwrite', pick(random, users), pick(random, randomUsers)]),
    ...(random.chance(0.8) && {
      sessionPolicy: documentOf(randomStatements(random).filter((one) => !hasNotAction(one))),
    }),
  }))
  const mapped = (names: readonly string[]): object => byName(names, (policy) => ({ version: 1, policy }))
  // This release of MinIO cannot export NotAction, so those policies follow after the export.
  const late = Object.keys(policies).filter((name) => hasNotAction(policies[name]))
  await load(stores, {
    policies: { ...policies, ...byName(late, () => documentOf([deny('*', '*')])) },
    users: byName(users, () => ({ secretKey, status: 'enabled' })),
    groups,
    svcaccts,
    user_mappings: mapped(users),
    group_mappings: mapped(groupNames),
  })
  const archive = await stores.exported()
  await load(stores, { policies: byName(late, (name) => policies[name]) })
  const completed = archive.policies.map((one) =>
    late.includes(one.name) ? { ...one, document: policies[one.name] } : one,
  )
  const { names } = await stores.owner.store.importUsers({ ...archive, policies: completed }, { owner: 'owner' })
  const keys = [...users, ...Object.keys(svcaccts)]
  expect(names.filter(({ kind, outcome }) => kind === 'key' && outcome === 'created')).to.have.length(keys.length)
  for (const bucket of ['photos', 'app-logs', 'locked']) {
    await Promise.all([stores.old, stores.moved].map((store) => store.create(bucket).then(() => store.fill(bucket))))
  }

  const comparison = new Comparison(stores)
  const compare = (key: string, ask: (store: Probe) => Promise<string[]>): Promise<void> => {
    const user = svcaccts[key]?.parent ?? key
    const sources = [user, ...groupNames.filter((name) => groups[name]?.members.includes(user))]
    const report = names.flatMap(({ name, notes }) => (name === key || sources.includes(name) ? notes : []))
    return comparison.add(
      JSON.stringify([key, svcaccts[key], sources.map((name) => policies[name])]),
      report.join(),
      ask,
    )
  }
  const waiting = keys.values()
  const work = async (): Promise<void> => {
    for (const key of waiting) await compare(key, (store) => store.allowed(keyOf(key), requestsOfUser(key)))
  }
  await Promise.all([work(), work(), work()])
  for (const name of ['app', 'home']) {
    await comparison.add(`a session with the policy ${name}`, '', async (store) => {
      const key = await store.assumeRole(keyOf('readwrite'), policies[name])
      return [...(await store.allowed(key, requestsIn('photos', 'readwrite'))), ...(await store.buckets(key))]
    })
  }
  for (const key of keys) await compare(key, (store) => store.buckets(keyOf(key)))
  expect(comparison.differences.join('\n')).to.equal('')
  expect(comparison.allowed).to.be.above(keys.length * 20)
}

async function compareBucketPolicies(stores: BothStores): Promise<void> {
  const { old, moved, minio } = stores
  const random = new Prng(seed)
  const canned = ['download', 'upload', 'public'].flatMap(
    (level) =>
      [
        [level, level],
        [level, `${level}-home/home/`],
      ] as const,
  )
  const custom = byName(numbered('custom', 10), (bucket) => [
    ...randomStatements(random, bucket).map((one) => ({ ...one, Principal: '*' })),
    { ...deny('GetObject', `${bucket}/*`), Principal: { AWS: ['readwrite', 'arn:aws:iam::123456789012:root'] } },
    { ...allow('GetObject', `${bucket}/*`), Principal: { AWS: ['writeonly'] } },
  ])
  const buckets = [...canned.map(([, target]) => target.replace(/\/.*/, '')), ...Object.keys(custom)]
  for (const bucket of buckets) await old.create(bucket)
  for (const [level, target] of canned) await stores.mc('anonymous', 'set', level, `old/${target}`)
  for (const [bucket, statements] of Object.entries(custom))
    await old.asRoot('PUT', `${bucket}?policy`, {}, JSON.stringify(documentOf(statements)))
  const users = ['readwrite', 'writeonly']
  await load(stores, {
    users: byName(users, () => ({ secretKey, status: 'enabled' })),
    user_mappings: byName(users, (policy) => ({ version: 1, policy })),
  })
  await stores.owner.store.importUsers(await stores.exported())
  await stores.holdfast(`migrate start --all --from ${minio.origin} --wait`, minio.environment)
  const report = await stores.holdfast('migrate finish --all --json', {}, (stdout) =>
    // A random policy may have a part that is not kept.
    /"complete":\s*false/.test(stdout) ? 1 : 0,
  )

  const comparison = new Comparison(stores)
  for (const bucket of buckets) {
    await Promise.all([old.fill(bucket), moved.fill(bucket)])
    const compare = (user: string | undefined): Promise<void> =>
      comparison.add(JSON.stringify([user, bucket, custom[bucket]]), report, (store) =>
        store.allowed(user === undefined ? undefined : keyOf(user), requestsIn(bucket, user ?? 'anonymous')),
      )
    // Only the custom policies have a Deny, by which a user could lose.
    await Promise.all([undefined, bucket in custom ? pick(random, users) : 'writeonly'].map(compare))
  }
  for (const user of users) await comparison.add(user, '', (store) => store.buckets(keyOf(user)))
  expect(comparison.differences.join('\n')).to.equal('')

  expect(await stores.mc('anonymous', 'get', 'new/download-home/home/')).to.include('is `download`')
  await stores.mc('anonymous', 'set', 'download', 'new/download-home/a')
  expect((await moved.send(undefined, ['GET', 'download-home/a'])).status).to.equal(200)
  expect((await moved.send(keyOf('writeonly'), ['GET', 'download-home/a'])).status).to.equal(403)
  await stores.mc('anonymous', 'set', 'none', 'new/download')
  expect((await moved.send(undefined, ['GET', 'download/a'])).status).to.equal(403)
}

describe(`rights after a migration, judged by MinIO (seed ${seed})`, () => {
  requires('minio', 'mc').it('are equal for users, groups and service accounts', withBothStores(compareUsers))
  requires('minio', 'mc').it(
    'are equal under bucket policies, with and without a key',
    withBothStores(compareBucketPolicies),
  )
})
