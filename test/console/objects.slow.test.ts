/** The console's routes for selections, previews, tags, links and bucket settings, on a real cluster in this process. */

import { randomBytes } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { expect } from 'chai'
import { unzipSync } from 'fflate'
import type { ArchiveOffer, Preview, RemovalStep, SettingReview, TagsPage } from '../../src/console/objects/protocol.ts'
import type { Refusal, SharedLink } from '../../src/console/protocol.ts'
import type { WebDownload } from '../../src/ports/web.ts'
import { LoginKit } from '../support/console.ts'
import { failureOf } from '../support/outcomes.ts'
import { until } from '../support/processes.ts'
import { useGateway } from '../support/s3/gateway.ts'

describe('console: objects and bucket settings', () => {
  const kit = useGateway({ metaFlags: { 'lifecycle-day': '1s' } })
  let web: LoginKit
  let bucket: string

  beforeEach(async () => {
    web = new LoginKit({ cluster: { store: kit.store, readOnly: false }, everyMs: 1000 })
    bucket = await kit.bucket()
  })
  afterEach(() => web.console.close())

  const urlOf = (path: string, query: object): string => `/api/${path}?${new URLSearchParams({ bucket, ...query })}`
  const put = (key: string, body: string | Uint8Array = key, options = {}) => kit.store.put(bucket, key, body, options)
  const versions = async (): Promise<string[]> => (await kit.store.listVersions(bucket)).entries.map(({ key }) => key)

  async function ask<T>(method: string, path: string, fields: object = {}): Promise<T & Partial<Refusal>> {
    const url = method === 'GET' ? urlOf(path, fields) : `/api/${path}`
    return JSON.parse(String((await web.page(method, url, { body: { bucket, ...fields } })).body)) as T &
      Partial<Refusal>
  }

  async function open(path: string, query: object): Promise<WebDownload> {
    return (await web.ask('GET', urlOf(path, query), { signal: new AbortController().signal })) as WebDownload
  }

  it('archives folders and keys once each, with safe names and the announced length', async () => {
    const large = randomBytes(600_000)
    await Promise.all([
      put('p/d/large', large),
      put('p/d/../../up'),
      put('p/d/empty/', ''),
      put('p/猫'),
      put('p/other'),
    ])
    const { id, ...offer } = await ask<ArchiveOffer>('POST', 'archive', {
      folder: ['p/d/'],
      key: ['p/猫', 'p/d/large'],
    })
    expect(offer).to.include({ objects: 4, denied: 0, renamed: 1 })
    const { headers, length, pieces } = await open('archive', { id })
    const bytes = await buffer(pieces)
    const files = unzipSync(bytes)
    expect([bytes.length, headers['content-disposition']?.includes('"p.zip"')]).to.deep.equal([length, true])
    expect(Object.keys(files)).to.have.members(['猫', 'd/__/__/up', 'd/empty/', 'd/large'])
    expect(large.equals(files['d/large']!)).to.equal(true)
  })

  it('fails an archive whose object is deleted or resized before it is read', async () => {
    for (const [change, code] of [
      [() => kit.store.delete(bucket, 'd/b'), 'NOT_FOUND'],
      [() => put('d/b', 'longer'), 'CHANGED'],
      [() => put('d/b', ''), 'CHANGED'],
    ] as const) {
      await Promise.all([put('d/a'), put('d/b')])
      const { pieces } = await open('archive', {
        id: (await ask<ArchiveOffer>('POST', 'archive', { folder: 'd/' })).id,
      })
      await change()
      expect((await failureOf(buffer(pieces))).code).to.equal(code)
    }
  })

  it('deletes a folder in steps, and keeps its neighbours and locked versions', async () => {
    const keys = Array.from({ length: 520 }, (_, at) => `d/${1000 + at}`)
    for (let at = 0; at < keys.length; at += 65) await Promise.all(keys.slice(at, at + 65).map((key) => put(key, '')))
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled', objectLock: {} })
    await Promise.all([put('d/held', 'x', { legalHold: true }), put('d'), put('d'), put('d2')])
    const remove = async (fields: object): Promise<[number, string[]]> => {
      const steps = [await ask<RemovalStep>('POST', 'selection/delete', fields)]
      while (steps.at(-1)?.next) steps.push(await ask('POST', 'selection/delete', { ...fields, ...steps.at(-1)?.next }))
      const kept = steps.flatMap((step) => step.kept.map(({ key, cause }) => `${key} ${cause}`))
      return [steps.reduce((sum, { deleted }) => sum + deleted, 0), kept]
    }
    expect(await ask('POST', 'selection/count', { folder: 'd/', key: 'd' })).to.deep.equal({
      objects: 522,
      isPartial: false,
    })
    expect(await remove({ folder: 'd/' })).to.deep.equal([521, []])
    expect((await kit.store.listPage(bucket)).entries.map(({ key }) => key)).to.deep.equal(['d', 'd2'])
    expect(await remove({ folder: 'd/', versions: true })).to.deep.equal([1041, ['d/held locked']])
    expect(await remove({ key: 'd', versions: true })).to.deep.equal([2, []])
    expect(await versions()).to.deep.equal(['d/held', 'd2'])
  })

  it('keeps the current version of a key until its older versions are deleted', async () => {
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled' })
    await put('d/a')
    for (let round = 0; round < 16; round++) await Promise.all(Array.from({ length: 65 }, () => put('d/b', '')))
    await Promise.all([put('d/b', 'current'), put('d/c')])
    const step = (next = {}) => ask<RemovalStep>('POST', 'selection/delete', { folder: 'd/', versions: true, ...next })
    let last = await step()
    for (; last.next; last = await step(last.next)) {
      expect(await (await kit.store.get(bucket, 'd/b')).text()).to.equal('current')
    }
    expect([last.deleted, await versions()]).to.deep.equal([44, []])
  })

  it('refuses a selection that is empty, too long, the whole bucket or no folder', async () => {
    await put('a')
    const tooMany = Array.from({ length: 1001 }, () => 'a')
    for (const fields of [
      {},
      { folder: [''] },
      { folder: 'a' },
      { key: [1] },
      { key: tooMany },
      { key: 'a', bucket: '.volumes' },
    ]) {
      expect((await ask('POST', 'selection/delete', fields)).error?.code).to.equal('INVALID_ARGUMENT')
    }
    expect((await web.page('POST', '/api/selection/delete', { body: { key: 'k'.repeat(300_000) } })).status).to.equal(
      413,
    )
    expect(await versions()).to.deep.equal(['a'])
  })

  it('previews by content, within limits, and serves only raster images', async () => {
    const png = Buffer.from('89504e470d0a1a0a', 'hex')
    const stored = { contentType: 'image/png' }
    await put('svg.png', '<svg onload="alert(1)"/>', stored)
    await put('pdf.png', Buffer.from('%PDF-1.7\n\0\xff', 'latin1'), stored)
    await put('huge.png', Buffer.concat([png, Buffer.alloc(16 * 2 ** 20)]), stored)
    await put('long.png', '猫'.repeat(100_000), stored)
    const previews = []
    for (const key of ['svg.png', 'pdf.png', 'huge.png', 'long.png']) {
      const preview = await ask<Preview>('GET', 'preview', { key })
      previews.push(preview.kind === 'text' ? [preview.text.length, preview.isPartial] : preview.kind)
      expect((await ask('GET', 'preview/image', { key })).error?.code, key).to.equal('INVALID_ARGUMENT')
    }
    expect(previews).to.deep.equal([[24, false], 'none', 'none', [43_690, true]])
    await put('page.html', Buffer.concat([png, Buffer.from('<script>')]), { contentType: 'text/html' })
    const { headers, pieces } = await open('preview/image', { key: 'page.html' })
    expect((await buffer(pieces)).length).to.equal(16)
    expect(headers).to.include({ 'content-type': 'image/png', 'x-content-type-options': 'nosniff' })
    expect(headers['content-security-policy']).to.match(/^sandbox/)
  })

  it('replaces tags unless the object has changed', async () => {
    await put('a')
    const version = String((await ask<TagsPage>('GET', 'object/tags', { key: 'a' })).version)
    const save = async (...names: string[]) =>
      (await ask('POST', 'object/tags', { key: 'a', version, tags: names.map((name) => ({ name })) })).error?.code
    expect([await save('x', 'x'), await save('x', 'y'), await save('z')]).to.deep.equal([
      'INVALID_ARGUMENT',
      undefined,
      'CONFLICT',
    ])
    expect((await kit.store.head(bucket, 'a')).tags).to.deep.equal({ x: '', y: '' })
  })

  it('finds the gateway through the cluster, and signs with a given key if it has none', async () => {
    await put('a')
    await until('the gateway has registered', async () => (await kit.store.admin.gateways.endpoints()).length > 0)
    expect(await ask('GET', 'sharing')).to.deep.equal({ isAvailable: true, needsKey: true })
    const { url } = await ask<SharedLink>('POST', 'object/share', { key: 'a', seconds: '60', ...kit.keys.main })
    expect(await (await fetch(url)).text()).to.equal('a')
  })

  function edit(step: string, setting: string, value: unknown, before: unknown = null) {
    const document = typeof value === 'string' ? value : JSON.stringify(value)
    return ask<SettingReview>('POST', `bucket/${step}`, { setting, document, before: JSON.stringify(before) })
  }

  it('previews exactly what lifecycle rules then delete, and deletes nothing before', async () => {
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled', objectLock: {} })
    const tags = { temp: 'yes' }
    await put('log/held', 'old', { legalHold: true })
    for (const key of ['log/held', 'log/twice', 'log/twice', 'other', 'other']) await put(key)
    await put('log/tagged', '12345', { tags })
    const rules = [
      { id: 'old', enabled: true, filter: { prefix: 'log/' }, noncurrentDays: 1 },
      { id: 'off', enabled: false, filter: {}, expireDays: 1 },
    ]
    const expireTagged = { id: 'temp', enabled: true, filter: { tags }, expireDays: 1 }
    const { expiry, dangers } = await until('the objects are due', async () => {
      const review = await edit('review', 'lifecycle', [...rules, expireTagged])
      return review.expiry?.groups.length === 2 && review
    })
    expect(expiry).to.deep.include({
      groups: [
        { kind: 'current', count: 1, bytes: 5, keys: ['log/tagged'] },
        { kind: 'noncurrent', count: 1, bytes: 9, keys: ['log/twice'] },
      ],
      locked: 1,
      isPartial: false,
    })
    expect([dangers.length, (await versions()).length]).to.deep.equal([1, 7])
    expect((await kit.store.buckets.get(bucket)).config.lifecycle).to.equal(undefined)
    await edit('setting', 'lifecycle', rules)
    await until('the version expires', async () => (await versions()).length < 7)
    expect(await versions()).to.deep.equal(['log/held', 'log/held', 'log/tagged', 'log/twice', 'other', 'other'])
  })

  it('previews the older versions that the expiry of a current version takes with it', async () => {
    await put('null')
    await kit.store.buckets.configure(bucket, { versioning: 'Enabled' })
    for (const key of ['null', 'third', 'third', 'third']) await put(key)
    await kit.store.buckets.configure(bucket, { versioning: 'Suspended' })
    const rules = [{ id: 'all', enabled: true, filter: {}, expireDays: 1, noncurrentDays: 1, noncurrentKept: 2 }]
    const { expiry } = await until('the objects are due', async () => {
      const review = await edit('review', 'lifecycle', rules)
      return review.expiry?.groups[0]?.count === 2 && review
    })
    await edit('setting', 'lifecycle', rules)
    const stored = async () => (await kit.store.listVersions(bucket)).entries.filter((one) => !one.isDeleteMarker)
    await until('two of the five versions expire', async () => (await stored()).length === 3)
    expect(expiry?.groups[1]).to.deep.equal({ kind: 'noncurrent', count: 2, bytes: 9, keys: ['null', 'third'] })
  })

  it('validates as the command line does, and names the dangers of a change', async () => {
    const policy = {
      Statement: { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${bucket}/*` },
    }
    expect((await edit('review', 'policy', policy)).dangers.join()).to.include('public')
    const lock = await edit('review', 'objectLock', { defaultRetention: { mode: 'COMPLIANCE', days: 1 } })
    expect(lock.dangers.join()).to.match(/never be turned off.*compliance mode/)
    const publicAccessBlock = {
      blockPublicAcls: true,
      ignorePublicAcls: true,
      blockPublicPolicy: true,
      restrictPublicBuckets: true,
    }
    await kit.store.buckets.configure(bucket, { publicAccessBlock })
    const { config } = await kit.store.buckets.get(bucket)
    for (const [setting, value, message] of [
      ['policy', policy, 'public'],
      ['policy', '{\n"Statement": [,]}', 'line 2'],
      ['lifecycle', { Rules: [{ Status: 'Enabled', Filter: {}, Expiration: { Days: 0 } }] }, 'lifecycle'],
      ['cors', [{ origins: ['*'], methods: ['TRACE'], headers: [], exposeHeaders: [] }], 'GET, PUT'],
      ['objectLock', { defaultRetention: { mode: 'COMPLIANCE' } }, 'days or years'],
    ] as const) {
      for (const step of ['review', 'setting'])
        expect((await edit(step, setting, value)).error?.message).to.include(message)
    }
    expect((await kit.store.buckets.get(bucket)).config).to.deep.equal(config)
  })

  it('lets one of two edits of the same value win, and removes a setting', async () => {
    const rulesOf = (origin: string) => [{ origins: [origin], methods: ['GET'], headers: [], exposeHeaders: [] }]
    const both = await Promise.all(['a', 'b'].map((origin) => edit('setting', 'cors', rulesOf(origin))))
    expect(both.map(({ error }) => error?.code)).to.have.members([undefined, 'CONFLICT'])
    expect((await edit('setting', 'cors', rulesOf('c'))).error?.code).to.equal('CONFLICT')
    await edit('setting', 'cors', [], (await kit.store.buckets.get(bucket)).config.cors)
    expect((await kit.store.buckets.get(bucket)).config.cors).to.equal(undefined)
  })
})
