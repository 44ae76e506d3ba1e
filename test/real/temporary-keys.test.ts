/** Temporary and imported keys in a secure cluster, on every route. */

import * as crypto from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import { presignUrl } from '../../src/core/s3/signature/presign.ts'
import { connect } from '../../src/main/index.ts'
import { allow } from '../core/auth/kit.ts'
import { runHoldfast } from '../support/command-line.ts'
import { SecureSite, type SiteUser, verdictOf } from '../support/permissions/site.ts'
import { spawnCli, until } from '../support/processes.ts'

function postForm(user: SiteUser, bucket: string): Promise<string> {
  const { accessKeyId, secretAccessKey, sessionToken = '' } = user.key
  const fields = { key: 'form', 'x-amz-security-token': sessionToken }
  const conditions = Object.entries({ bucket, ...fields }).map(([name, value]) => ({ [name]: value }))
  const policy = btoa(JSON.stringify({ expiration: new Date(Date.now() + 60_000).toISOString(), conditions }))
  const signature = crypto.createHmac('sha1', secretAccessKey).update(policy).digest('base64')
  const parts = Object.entries({ ...fields, AWSAccessKeyId: accessKeyId, policy, signature, file: 'x' }).map(
    ([name, value]) =>
      `--b\r\nContent-Disposition: form-data; name="${name}"${name === 'file' ? '; filename="f"' : ''}\r\n\r\n${value}\r\n`,
  )
  return user.unsigned(
    'POST',
    `/${bucket}`,
    { 'content-type': 'multipart/form-data; boundary=b' },
    `${parts.join('')}--b--\r\n`,
  )
}

function onEveryRoute(user: SiteUser, bucket: string): Promise<string[]> {
  const { endpoint, key: credentials } = user
  const url = presignUrl(crypto, { endpoint, bucket, key: 'k', credentials, nowMs: Date.now(), expiresSeconds: 86_400 })
  const calls = [
    user.s3('GET', `/${bucket}/k`),
    user.unsigned('GET', url.slice(endpoint.length)),
    postForm(user, bucket),
    user.objects('stat', { bucket, key: 'k' }),
    user.store.get(bucket, 'k'),
    user.store.put(bucket, 'new', Buffer.from('content')),
  ]
  return Promise.all(calls.map(verdictOf))
}

describe('real processes: temporary keys', () => {
  let site: SecureSite
  before(async () => {
    site = new SecureSite()
    await site.start()
  })
  after(() => site.stop())

  it("narrows an owner's imported key on every route, and ends with it within 5 s (identity rule 4)", async () => {
    const credentials = { accessKeyId: 'ann+s3@example.org', secretAccessKey: 'minio123' }
    await site.admin.access.groups.add('dev', { policies: ['ownbuckets'] })
    await site.admin.access.users.add('ann', { groups: ['dev'], credentials, allowShortSecret: true })
    const ann = await site.as(credentials)
    for (const path of ['/inside', '/inside/k', '/outside', '/outside/k']) await ann.s3('PUT', path)
    const policy = { Statement: allow('s3:*', 'inside/*', { Sid: 'x'.repeat(1_900) }) }
    const session = await site.as(await ann.store.access.assumeRole({ policy, sessionName: 'job' }))
    expect(await onEveryRoute(ann, 'outside')).to.deep.equal(Array(6).fill('allowed'))
    expect(await onEveryRoute(session, 'outside')).to.deep.equal(Array(6).fill('denied'))
    expect(await onEveryRoute(session, 'inside')).to.deep.equal(Array(6).fill('allowed'))
    expect(await session.s3('GET', '/'))
      .to.contain('inside')
      .and.not.contain('outside')

    await site.admin.access.keys.revoke(credentials.accessKeyId)
    const revokedMs = performance.now()
    await until('the session has ended', async () => !(await onEveryRoute(session, 'inside')).includes('allowed'))
    expect(performance.now() - revokedMs).to.be.below(5_000)
    for (const verdict of (await onEveryRoute(session, 'inside')).slice(0, 3))
      expect(verdict).to.match(/^400 .*InvalidToken/s)

    const files = readdirSync(site.dir, { recursive: true, encoding: 'utf8' }).filter((name) =>
      /[a-z]\d*\.log$/.test(name),
    )
    const logs = (): string => files.map((name) => readFileSync(join(site.dir, name), 'utf8')).join('')
    await until('a denial is audited', () =>
      logs().includes('"parent":"ann+s3@example.org","session":"job","scoped":true'),
    )
    expect(logs()).to.not.contain(session.key.sessionToken)
  })

  it('shortens a share link to the expiry of its key', async () => {
    await site.admin.access.users.add('sharer', { policies: ['ownbuckets'] })
    const keyExpiresMs = Date.now() + 3_600_000
    const { store, key, endpoint } = await site.as(
      await site.admin.access.keys.add('sharer', { expiresMs: keyExpiresMs }),
    )
    await store.buckets.create('shared')
    await store.put('shared', 'k', 'content')
    const env = { HOLDFAST_ACCESS_KEY: key.accessKeyId, HOLDFAST_SECRET_KEY: key.secretAccessKey }
    const args = ['share', 'shared/k', '--expires', '7d', '--json', '--dir', site.dir, '--endpoint', endpoint]
    const { stdout, stderr } = await spawnCli(args, { env }).ended
    expect(stderr).to.include('the link ends with your key')
    const { url, expiresMs } = JSON.parse(stdout) as { url: string; expiresMs: number }
    expect(expiresMs).to.be.within(keyExpiresMs - 1000, keyExpiresMs)
    expect(Number(new URL(url).searchParams.get('X-Amz-Expires'))).to.be.at.most(3600)
  })

  it('prints a narrowed key as the variables of a shell with assume-role', async () => {
    await site.admin.buckets.create('printed')
    await site.admin.put('printed', 'k', 'content')
    const { code, out, err } = await runHoldfast('assume-role --duration 15m --policy - --session-name ci'.split(' '), {
      connect: () => connect({ dir: site.dir, securityFromEnvironment: false }),
      stdin: Readable.from([JSON.stringify({ Statement: allow('s3:GetObject', 'printed/*') })]),
    })
    expect(code, err).to.equal(0)
    const valueOf = (name: string): string => new RegExp(`^export HOLDFAST_${name}=(\\S+)$`, 'm').exec(out)?.[1] ?? ''
    const { store } = await site.as({
      accessKeyId: valueOf('ACCESS_KEY'),
      secretAccessKey: valueOf('SECRET_KEY'),
      sessionToken: valueOf('SESSION_TOKEN'),
    })
    expect(await verdictOf(store.get('printed', 'k'))).to.equal('allowed')
    expect(await verdictOf(store.put('printed', 'k', 'other'))).to.equal('denied')
  })
})
