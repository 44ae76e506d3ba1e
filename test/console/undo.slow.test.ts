/** The console's routes for undo and webhooks, on a real cluster in this process. */

import { expect } from 'chai'
import type { AddedWebhook, UndoChanged, UndoSetting, WebhookEntry } from '../../src/console/objects/protocol.ts'
import { arnOf } from '../../src/model/replication/webhooks.ts'
import { weekMs } from '../sdk/rewind/kit.ts'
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

  it('stores no webhook after bad input, and takes no path for a CA', async () => {
    const good = { name: 'hook', url: `https://127.0.0.1:${await freePort()}/`, events: 'all' }
    for (const [bad, message] of [
      [{ name: '<b>' }, 'webhook name'],
      [{ url: 'receiver' }, 'URL of the webhook'],
      [{ events: 'some' }, 'is unknown'],
      [{ ca: `${kit.cluster.directory}/ca.crt` }, 'not a certificate'],
      [{ bucket: 'missing' }, 'missing'],
    ] as const) {
      expect((await post('webhook/add', { ...good, ...bad })).error?.message).to.include(message)
    }
    expect((await kit.store.admin.jobs.list()).jobs).to.deep.equal([])
  })
})
