/** A rewind that loses replies, beside writers that change the same keys. */

import { expect } from 'chai'
import type { ChooseLoss, Loss } from '../../support/clients/lost-replies.ts'
import { runScript, type Terminal } from '../../cli/lost-replies/terminal.ts'
import { contents, finish, mark, versions } from './kit.ts'

const bucket = 'photos'
const keys = Array.from({ length: 12 }, (_, at) => `k${at}`)

/** Keys were deleted, overwritten or created. Writers change half of them after the rewind has listed them. */
async function race(t: Terminal, loss: Loss, isEncrypted: boolean): Promise<void> {
  const { admin } = t.near
  await admin.buckets.configure(bucket, { versioning: 'Enabled' })
  await Promise.all(keys.slice(0, 8).map((key) => admin.put(bucket, key, 'good')))
  const at = await mark(admin, bucket)
  await Promise.all(keys.map((key, i) => (i < 4 ? admin.delete(bucket, key) : admin.put(bucket, key, 'bad'))))
  if (isEncrypted) await admin.buckets.configure(bucket, { encryption: 'cluster' })
  const before = await versions(admin, bucket)
  const start = await admin.rewind.begin(bucket, { at })
  let commits = 0
  const choose: ChooseLoss = (call) => (call === 'commit' && [1, 5, 14].includes(++commits) ? loss : undefined)
  const store = t.connect(t.near, {}, choose)
  const write = async (key: string): Promise<void> => {
    await admin.put(bucket, key, 'mine')
    if (keys.indexOf(key) % 4 === 0) await admin.delete(bucket, key)
  }
  let writing: Promise<unknown> | undefined
  const written = (): Promise<unknown> => (writing ??= Promise.all(keys.filter((_, i) => i % 4 < 2).map(write)))
  const { copy, commit } = store
  store.copy = (...given) => written().then(() => copy(...given))
  store.commit = (...given) => written().then(() => commit(...given))
  const actions = await finish(store, start, { deleteNewer: true })
  await store.close()
  expect(commits).to.be.at.least(5)
  expect(keys.map((key) => actions[key])).to.deep.equal(
    keys.map((_, i) => (i % 4 < 2 ? 'changed' : i < 8 ? 'restore' : 'delete')),
  )
  expect(await contents(admin, bucket)).to.deep.equal({
    k1: 'mine',
    k2: 'good',
    k3: 'good',
    k5: 'mine',
    k6: 'good',
    k7: 'good',
    k9: 'mine',
  })
  // The writers add nine versions, and the rewind six. A repeat adds none.
  await finish(admin, start, { deleteNewer: true })
  expect(await versions(admin, bucket))
    .to.include.members(before)
    .and.have.length(before.length + 15)
}

describe('a rewind beside writers', () => {
  for (const [loss, isEncrypted] of [
    ['the connection breaks', true],
    ['nothing arrives', false],
    ['the leader changes', false],
  ] as const) {
    it(`hides no write and changes each key once when ${loss}`, () =>
      runScript({ name: 'race', since: 5, run: (t) => race(t, loss, isEncrypted) }, () => () => undefined))
  }
})
