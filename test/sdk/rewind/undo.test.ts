/** `store.rewind` with undo: the horizon, concurrent changes, removed buckets and rights. */

import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { runScript, type Terminal } from '../../cli/lost-replies/terminal.ts'
import { type Simulated, simulated } from '../objects/kit.ts'
import { contents, finish, keptVersion, mark, refusal, rewind, weekMs } from './kit.ts'

const acl = [{ grantee: 'AllUsers', permission: 'READ' }] as const

/** Writes and deletes the keys. Returns a time in between. */
async function lose(store: Store, bucket: string, keys: readonly string[], text = 'good'): Promise<number> {
  await Promise.all(keys.map((key) => store.put(bucket, key, text)))
  const at = await mark(store, bucket)
  await store.remove(
    bucket,
    keys.map((key) => ({ key })),
  )
  return at
}

describe('store.rewind without versioning', () => {
  const test = simulated('required')
  const withUndo = (body: (given: Simulated) => Promise<void>) =>
    test(async (given) => {
      await given.store.admin.undo.set({ periodMs: weekMs })
      await body(given)
    })

  it(
    'skips keys that were written or deleted after the plan, or after their page was listed',
    withUndo(async ({ store, bucket, client }) => {
      const at = await lose(store, bucket, ['created', 'deleted', 'quiet', 'replaced', 'written'])
      for (const key of ['deleted', 'replaced']) await store.put(bucket, key, 'bad')
      const start = await store.rewind.begin(bucket, { at })
      await store.delete(bucket, 'deleted')
      await store.put(bucket, 'written', 'mine')
      const slow = client()
      const { commit } = slow
      slow.commit = async (...given) => {
        for (const key of ['created', 'replaced']) await store.put(bucket, key, 'mine')
        return commit(...given)
      }
      expect(Object.values(await finish(slow, start)).join()).to.equal('changed,changed,restore,changed,changed')
      expect(await contents(store, bucket)).to.deep.equal({
        created: 'mine',
        quiet: 'good',
        replaced: 'mine',
        written: 'mine',
      })
    }),
  )

  it(
    'deletes nothing and warns once the horizon has passed the time',
    withUndo(async ({ store, bucket }) => {
      const at = await lose(store, bucket, ['a', 'b'])
      await store.put(bucket, 'b', 'only copy')
      const start = await store.rewind.begin(bucket, { at })
      const first = await store.rewind.step(start, { limit: 1 })
      expect([start.warnings, first.warning, first.next]).to.deep.equal([[], undefined, 'a'])
      await store.admin.undo.erase(bucket, { prefix: 'b', deletedOnly: true })
      for (const periodMs of [0, weekMs]) await store.admin.undo.set({ bucket, periodMs, confirm: true })
      const second = await store.rewind.step(start, { after: first.next, deleteNewer: true })
      expect(second.outcomes.map(({ action }) => action)).to.deep.equal(['unknown'])
      const warnings = [second.warning, ...(await store.rewind.begin(bucket, { at })).warnings]
      await store.rewind.list(start, { onWarning: (warning) => warnings.push(warning) }).next()
      expect(warnings.map((warning) => warning?.includes('incomplete'))).to.deep.equal([true, true, true])
      expect(await contents(store, bucket)).to.deep.equal({ a: 'good', b: 'only copy' })
    }),
  )

  it(
    'restores attributes, but no ACL of a removed bucket',
    withUndo(async ({ store, bucket }) => {
      const attributes = { tags: { a: 'b' }, metadata: { c: 'd' }, contentType: 'text/x' }
      await store.put(bucket, 'a', 'text', { ...attributes, acl })
      const at = await lose(store, bucket, ['b'])
      await store.delete(bucket, 'a')
      await rewind(store, bucket, at)
      expect(await store.head(bucket, 'a')).to.deep.include({ ...attributes, acl })
      await store.remove(bucket, [{ key: 'a' }, { key: 'b' }])
      await store.buckets.delete(bucket)
      await rewind(store, bucket, at)
      const head = await store.head(bucket, 'a')
      expect(head).to.deep.include(attributes)
      expect(head.acl).to.equal(undefined)
    }),
  )

  it(
    'chooses a removed bucket by the time, and writes only into the bucket that it has created',
    withUndo(async ({ store, bucket }) => {
      const at = await lose(store, bucket, ['a', 'b', 'c', 'd'], 'first')
      await store.buckets.delete(bucket)
      expect(await refusal(mark(store, bucket))).to.match(/did not exist at .* it existed from/)
      const overtaken = await store.rewind.begin(bucket, { at })
      await finish(store, overtaken, { dryRun: true })
      await store.buckets.create(bucket)
      expect(await refusal(finish(store, overtaken))).to.include('--into')
      const later = await lose(store, bucket, ['a'], 'second')
      await store.buckets.delete(bucket)
      await rewind(store, bucket, later)
      expect(await contents(store, bucket)).to.deep.equal({ a: 'second' })
      expect(await refusal(rewind(store, bucket, at))).to.include('--into')
      expect(await refusal(store.rewind.begin(bucket, { at, into: 'photos' }))).to.include('already exists')
      const start = await store.rewind.begin(bucket, { at, into: 'old' })
      await store.rewind.step(start, { limit: 3 })
      await store.delete('old', 'b')
      await store.put('old', 'c', 'mine')
      expect(await finish(store, start)).to.deep.equal({ b: 'changed', c: 'changed', d: 'restore' })
      await finish(store, await store.rewind.begin(bucket, { at, into: 'old' }))
      expect(await contents(store, 'old')).to.deep.equal({ a: 'first', b: 'first', c: 'mine', d: 'first' })
    }),
  )

  it(
    "lets an application's key neither list, read nor copy what is kept",
    test(async ({ store, bucket, cluster }) => {
      const credentials = await store.access.users.add('app', { policies: ['readwrite'] })
      const app = cluster.client({ tls: true, credentials })
      const name = await keptVersion(store, bucket)
      const { key, versionId } = name
      const point = await store.rewind.begin(bucket, { at: 0 })
      const attempts = [
        () => app.rewind.begin(bucket, { at: 0, readOnly: true }),
        () => app.rewind.list(point).next(),
        () => app.rewind.step(point),
        () => app.head(bucket, key, { versionId }),
        () => app.get(bucket, key, { versionId }),
        () => app.copy(name, { bucket: 'photos', key }),
      ]
      expect((await app.listVersions(bucket)).entries).to.deep.equal([])
      for (const attempt of attempts) expect(await refusal(attempt())).to.include('holdfast:Undo')
      await store.buckets.delete(bucket)
      for (const attempt of attempts) expect(await refusal(attempt())).to.include('holdfast:Undo')
      expect(await (await store.get(bucket, key, { versionId })).text()).to.equal('secret')
    }),
  )

  it('makes no call for each key, and survives the lost reply of a shared commit', () => {
    const run = async (t: Terminal): Promise<void> => {
      const { admin } = t.near
      await admin.admin.undo.set({ periodMs: weekMs })
      const keys = Array.from({ length: 200 }, (_, i) => `k${i}`)
      const start = await admin.rewind.begin('photos', { at: await lose(admin, 'photos', keys, '') })
      const calls: string[] = []
      const store = t.connect(t.near, {}, (call) => {
        const isFirstCommit = call === 'commit' && !calls.includes(call)
        calls.push(call)
        return isFirstCommit ? 'the connection breaks' : undefined
      })
      expect(Object.values(await finish(store, start))).to.deep.equal(keys.map(() => 'restore'))
      await store.close()
      expect(calls).to.include.members(['listVersions', 'commit']).and.have.length.below(25)
      expect((await admin.listPage('photos')).entries).to.have.length(keys.length)
    }
    return runScript({ name: 'shared', since: 6, run }, () => () => undefined)
  })
})
