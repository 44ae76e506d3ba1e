/** Unusual names and secrets that a real MinIO accepts work in every front end after the import. */

import * as crypto from 'node:crypto'
import { expect } from 'chai'
import { rawText } from '../../../src/core/s3/request/uri.ts'
import { presignUrl } from '../../../src/core/s3/signature/presign.ts'
import type { Credentials } from '../../../src/main/index.ts'
import { type BothStores, withBothStores } from '../../support/minio-rights/sites.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const hardest = { accessKeyId: '用户 à/🔑:1', secretAccessKey: ' пароль with spaces at its ends ' }
const keys: readonly Credentials[] = [
  hardest,
  { accessKeyId: 'k'.repeat(128), secretAccessKey: 'é'.repeat(512) },
  { accessKeyId: "ann.o'hara+backup@example.org", secretAccessKey: 'correct horse  battery\tstaple' },
  { accessKeyId: '_"<a>&%41 #?*\\$(x);', secretAccessKey: 'utf-8 %41"<a>&\\$(x);=,' },
  { accessKeyId: 'müller', secretAccessKey: 'a line break from a file\n' },
]

async function useEverywhere(stores: BothStores, key: Credentials): Promise<void> {
  const { accessKeyId: id, secretAccessKey: secret } = key
  const user = await stores.site.as(key)
  for (const store of [stores.old, stores.moved]) {
    expect((await store.send(key, ['PUT', 'photos/a', { 'x-amz-acl': 'private' }, 'x'])).status, id).to.equal(200)
    expect((await store.send({ ...key, secretAccessKey: `${secret} ` }, ['GET', 'photos/a'])).status).to.equal(403)
  }
  // The AWS SDK sends such an id as Latin-1.
  if (id === 'müller') await user.s3('GET', '/photos/a')
  const signV2 = (time: string): string =>
    crypto.createHmac('sha1', secret).update(`GET\n\n\n${time}\n/photos/a`).digest('base64')
  const [date, Expires] = [new Date().toUTCString(), String(Math.floor(Date.now() / 1000) + 600)]
  await user.unsigned('GET', '/photos/a', { date, authorization: `AWS ${rawText(id)}:${signV2(date)}` })
  await user.unsigned(
    'GET',
    `/photos/a?${String(new URLSearchParams({ AWSAccessKeyId: id, Expires, Signature: signV2(Expires) }))}`,
  )
  const { endpoint } = user
  const url = presignUrl(crypto, {
    endpoint,
    bucket: 'photos',
    key: 'a',
    credentials: key,
    nowMs: Date.now(),
    expiresSeconds: 600,
  })
  await user.unsigned('GET', url.slice(endpoint.length))
  expect((await stores.moved.send(await stores.moved.assumeRole(key), ['GET', 'photos/a'])).text).to.equal('x')
  await user.store.put('photos', 'native', Buffer.alloc(200_000))
  expect(JSON.parse(await user.console('GET', 'session'))).to.nested.include({ 'user.name': id })
  const who = await stores.holdfast('whoami --json', { HOLDFAST_ACCESS_KEY: id, HOLDFAST_SECRET_KEY: secret })
  expect(JSON.parse(who)).to.include({ name: id })
}

describe('the keys of MinIO', () => {
  requires('minio', 'mc').it(
    'work after the import, and as the key of a migration and of an off-site rule',
    withBothStores(async (stores) => {
      const { old, owner, minio } = stores
      for (const key of keys) await stores.mc('admin', 'user', 'add', 'old', key.accessKeyId, key.secretAccessKey)
      await stores.mc('admin', 'group', 'add', 'old', 'all of us', ...keys.map(({ accessKeyId }) => accessKeyId))
      await stores.mc('admin', 'policy', 'attach', 'old', 'readwrite', '--group', 'all of us')
      const archive = await stores.exported()
      for (const outcome of ['created', 'present']) {
        const { names } = await owner.store.importUsers(archive)
        expect(names.filter((one) => one.outcome !== outcome)).to.deep.equal([])
      }
      await Promise.all([old.create('photos'), old.create('copy')])
      await old.asRoot('PUT', 'photos/first', {}, 'x')
      const { accessKeyId: id, secretAccessKey: secret } = hardest
      const variables = { ...minio.environment, AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret }
      await stores.holdfast(`migrate start photos --from ${minio.origin}/photos --wait`, variables)
      await stores.holdfast('migrate finish photos')
      await stores.holdfast(`replication add photos --to ${minio.origin}/copy`, variables)
      for (const key of keys) await useEverywhere(stores, key)
      const link = await stores.holdfast('share photos/first', { HOLDFAST_ACCESS_KEY: id, HOLDFAST_SECRET_KEY: secret })
      expect(await owner.unsigned('GET', link.trim().slice(owner.endpoint.length))).to.equal('x')
      await until(
        'the copy has the object',
        async () => (await old.send(hardest, ['GET', 'copy/first'])).status === 200 || undefined,
      )
      for (const { accessKeyId } of keys) await owner.store.access.users.remove(accessKeyId)
    }),
  )
})
