/** The console's routes for undo and webhooks, on a real cluster in this process. */

import { expect } from 'chai'
import type {
  AddedWebhook,
  DeletedPage,
  RemovedBuckets,
  RewindAnswer,
  UndoChanged,
  UndoSetting,
  WebhookEntry,
} from '../../src/console/objects/protocol.ts'
import { arnOf } from '../../src/model/replication/webhooks.ts'
import type { BurstList } from '../../src/sdk/undo/restore-types.ts'
import { contents, weekMs } from '../sdk/rewind/kit.ts'
import { LoginKit } from '../support/console.ts'
import { askConsole } from '../support/console-requests.ts'
import { freePort } from '../support/processes.ts'
import { useGateway } from '../support/s3/gateway.ts'

describe('console: undo and webhooks', () => {
  const kit = useGateway()
  let web: LoginKit
  let bucket: string

  beforeEach(async () => {
    web = new LoginKit({ cluster: { store: kit.store, readOnly: false }, everyMs: 1000 })
    bucket = await kit.bucket()
    await kit.store.admin.undo.set({ bucket, periodMs: weekMs })
  })
  afterEach(() => web.console.close())

  const get = <T>(path: string, fields = {}) => askConsole<T>(web, 'GET', path, { bucket, ...fields })
  const post = <T>(path: string, fields = {}) => askConsole<T>(web, 'POST', path, { bucket, ...fields })

  async function storeAndDelete(...keys: string[]): Promise<void> {
    await Promise.all(keys.map((key) => kit.store.put(bucket, key, 'good')))
    await kit.store.remove(
      bucket,
      keys.map((key) => ({ key })),
    )
  }

  it('lists what undo keeps of a bucket without versioning, page by page', async () => {
    const keys = Array.from({ length: 230 }, (_, at) => `k${String(at).padStart(3, '0')}`)
    await storeAndDelete('<b>/a', ...keys)
    await kit.store.put(bucket, 'live/a', 'stays')
    const listed: string[] = []
    let pages = 0
    for (let after: string | undefined = ''; after !== undefined; pages++) {
      const page: DeletedPage = await get<DeletedPage>('deleted', { after })
      listed.push(...page.entries.map(({ key }) => key))
      after = page.next
    }
    expect([listed, pages]).to.deep.equal([['<b>/', ...keys], 2])
  })

  it('restores a listed object, and refuses a row that is out of date', async () => {
    await storeAndDelete('a', 'ab', 'raced')
    const [a, , raced] = (await get<DeletedPage>('deleted')).entries
    await kit.store.put(bucket, 'raced', 'newer')
    expect(await post('undo/object', a)).to.deep.equal({})
    for (const row of [a, raced, { key: 'never' }, { key: 'ab', versionId: 'other' }])
      expect((await post('undo/object', row)).error?.code, row?.key).to.equal('CONFLICT')
    expect(await contents(kit.store, bucket)).to.deep.equal({ a: 'good', raced: 'newer' })
    const overwritten = (await get<DeletedPage>('deleted')).entries.find(({ isOverwritten }) => isOverwritten)
    await post('undo/object', overwritten)
    expect(await contents(kit.store, bucket)).to.deep.equal({ a: 'good', raced: 'good' })
  })

  it('only counts a burst until it is applied, and says what it leaves out', async () => {
    await storeAndDelete('d/a', 'd/raced', 'other')
    const { bursts } = await get<BurstList>('undo/bursts', { prefix: 'd/' })
    expect(bursts.map(({ deletes, folder }) => [deletes, folder])).to.deep.equal([[2, 'd/']])
    const fields = { prefix: 'd/', burst: JSON.stringify(bursts[0]) }
    expect((await post<RewindAnswer>('undo/step', fields)).outcomes).to.have.length(2)
    expect(await contents(kit.store, bucket)).to.deep.equal({})
    await kit.store.put(bucket, 'd/raced', 'newer')
    expect(await post<RewindAnswer>('undo/step', { ...fields, apply: true })).to.include({ isComplete: false })
    expect(await contents(kit.store, bucket)).to.deep.equal({ 'd/a': 'good', 'd/raced': 'newer' })
  })

  it('restores nothing for a malformed burst', async () => {
    await storeAndDelete('a')
    for (const burst of ['{', 'null', '7', '{}', '{"kind":"change","except":[]}', {}]) {
      const { error } = await post('undo/step', { burst, apply: true })
      expect(error?.code, JSON.stringify(burst)).to.equal('INVALID_ARGUMENT')
    }
    expect(await contents(kit.store, bucket)).to.deep.equal({})
  })

  it('restores the chosen one of two removed buckets, and never into the bucket that has its name', async () => {
    for (const key of ['first', 'second']) {
      await storeAndDelete(key)
      await kit.store.buckets.delete(bucket)
      await kit.store.buckets.create(bucket)
      if (key === 'first') await kit.store.admin.undo.set({ bucket, periodMs: weekMs })
    }
    await post('bucket/undo', { period: 'off' })
    expect(await get('deleted')).to.deep.equal({ entries: [], usesUndo: false })
    const numbers = (await get<RemovedBuckets>('buckets/removed')).buckets.map(({ number }) => number)
    const fields = { removed: String(Math.min(...numbers)), apply: true }
    expect((await post('undo/step', fields)).error?.code).to.equal('ALREADY_EXISTS')
    expect((await post('undo/step', { ...fields, removed: '99999' })).error?.code).to.equal('NOT_FOUND')
    const { warnings } = await post<RewindAnswer>('undo/step', { ...fields, into: 'brought-back' })
    expect(String(warnings)).to.include('settings do not return')
    expect(await contents(kit.store, 'brought-back')).to.deep.equal({ first: 'good' })
    expect(await contents(kit.store, bucket)).to.deep.equal({})
  })

  it('sets the period, and gives up kept versions only when that is confirmed', async () => {
    await kit.store.put(bucket, 'a', 'four')
    await kit.store.delete(bucket, 'a')
    expect(await post<UndoChanged>('bucket/undo', { period: '30d' })).to.include({ applied: true })
    expect(await post('bucket/undo', { period: 'off' })).to.deep.equal({ applied: false, objects: 1, bytes: 4 })
    expect(await get<UndoSetting>('bucket/undo')).to.include({ periodMs: 30 * 86_400_000, objects: 1 })
    expect(await post<UndoChanged>('bucket/undo', { period: 'off', confirm: true })).to.include({ applied: true })
    expect(await get<UndoSetting>('bucket/undo')).to.include({ periodMs: 0, isDefault: false })
    await post('bucket/undo', { period: 'default' })
    expect(await get<UndoSetting>('bucket/undo')).to.include({ isDefault: true })
  })

  it('refuses a bad period, and never changes the default for a request without a bucket', async () => {
    for (const fields of [
      { period: '7' },
      { period: '91d' },
      { period: 7 },
      { period: '1d', confirm: 'yes' },
      { period: '1d', bucket: '' },
    ]) {
      const { error } = await post('bucket/undo', fields)
      expect(error?.code, JSON.stringify(fields)).to.be.oneOf(['USAGE', 'INVALID_ARGUMENT'])
    }
    expect(await get<UndoSetting>('bucket/undo')).to.include({ periodMs: weekMs })
    expect((await get('bucket/undo', { bucket: 'missing' })).error?.code).to.equal('NOT_FOUND')
  })

  it('adds a webhook, shows neither its secret nor its path again, and keeps it while another bucket uses it', async () => {
    const target = `http://127.0.0.1:${await freePort()}`
    const fields = { name: 'thumbs', url: `${target}/token-in-path`, events: 'created', suffix: '.jpg' }
    const { signingSecret } = await post<AddedWebhook>('webhook/add', fields)
    expect(signingSecret).to.match(/^[0-9a-f]{64}$/)
    const rule = { id: 'thumbs', arn: arnOf('thumbs'), events: ['s3:ObjectCreated:*'], suffix: '.jpg' } as const
    expect((await kit.store.buckets.get(bucket)).config.notifications).to.deep.equal([rule])
    const listed = await get<WebhookEntry[]>('webhooks')
    expect(listed.map((one) => [one.name, one.target, one.state])).to.deep.equal([['thumbs', target, 'waiting']])
    expect(JSON.stringify(listed)).not.to.match(new RegExp(`token-in-path|${signingSecret}`))

    const other = await kit.bucket()
    expect(await get('webhooks', { bucket: other })).to.deep.equal([])
    expect((await post('webhook/remove', { bucket: other, name: 'thumbs' })).error?.code).to.equal('NOT_FOUND')
    await kit.store.buckets.configure(other, { notifications: [rule] })
    await post('webhook/remove', { name: 'thumbs' })
    expect(await get('webhooks')).to.deep.equal([])
    expect(await get('webhooks', { bucket: other })).to.have.length(1)
    await post('webhook/remove', { bucket: other, name: 'thumbs' })
    expect((await kit.store.admin.jobs.list()).jobs).to.deep.equal([])
  })

  it("adds a webhook in MinIO's format, and does not show its token", async () => {
    const url = `http://127.0.0.1:${await freePort()}`
    await post('webhook/add', { name: 'app', url, events: 'all', format: 'minio', token: 'the-token' })
    const listed = JSON.stringify(await get('webhooks'))
    expect(listed).to.include('"format":"minio"').and.not.include('the-token')
    expect(await kit.store.admin.jobs.secret({ kind: 'webhook', name: 'app' })).to.include('the-token')
    await post('webhook/remove', { name: 'app' })
  })

  it('stores no webhook after bad input, and takes no path for a CA', async () => {
    const good = { name: 'hook', url: `https://127.0.0.1:${await freePort()}/`, events: 'all' }
    for (const [bad, message] of [
      [{ name: '<b>' }, 'webhook name'],
      [{ url: 'receiver' }, 'URL of the webhook'],
      [{ events: 'some' }, 'is unknown'],
      [{ format: 'other' }, 'is unknown'],
      [{ token: 'a' }, 'only the format minio'],
      [{ ca: `${kit.cluster.directory}/ca.crt` }, 'not a certificate'],
      [{ bucket: 'missing' }, 'missing'],
    ] as const) {
      expect((await post('webhook/add', { ...good, ...bad })).error?.message).to.include(message)
    }
    expect((await kit.store.admin.jobs.list()).jobs).to.deep.equal([])
  })
})
