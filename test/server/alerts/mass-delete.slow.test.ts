/** The alert about a mass delete, from simulated servers. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { AlertSite } from '../../../src/sim/alerts/site.ts'
import { turns } from '../../../tools/turns.ts'

const minute = 60_000
const keys = Array.from({ length: 200 }, (_, at) => `key-${at}`)

async function run(machines: number, script: (site: AlertSite, store: Store) => Promise<void>): Promise<void> {
  await new AlertSite({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, machines, (site) =>
    site.withStore(async (store) => {
      await store.admin.undo.set({ periodMs: 24 * 60 * minute, confirm: true })
      await store.buckets.create('photos')
      await script(site, store)
    }),
  ).run()
}

async function fill(store: Store, bucket = 'photos', contentType = 'a/b'): Promise<void> {
  await Promise.all(keys.map((key) => store.put(bucket, key, new Uint8Array(0), { contentType })))
}

async function remove(store: Store, bucket = 'photos', some = keys): Promise<void> {
  await store.remove(
    bucket,
    some.map((key) => ({ key })),
  )
}

async function notices(store: Store): Promise<string[]> {
  return (await store.admin.status()).notices.flatMap(({ code, summary }) => (code === 'MASS_DELETE' ? summary : []))
}

async function restart(site: AlertSite): Promise<void> {
  await site.sleep(15_000)
  for (const server of site.servers) await server.end('kill')
  await site.startAll()
}

/** Reverts to the time in a message, and returns the number of restored objects. */
async function revert(store: Store, text: string): Promise<number> {
  const point = await store.rewind.begin('photos', { at: /--at (\S+Z)/.exec(text)![1]! })
  let [restored, after] = [0, '']
  do {
    const { outcomes, next } = await store.rewind.step(point, { after })
    restored += outcomes.filter(({ action }) => action === 'restore').length
    after = next ?? ''
  } while (after !== '')
  return restored
}

describe('the alert about a mass delete', () => {
  it('is sent once and with the true start, although the leader changes during and after the burst', () =>
    run(3, async (site, store) => {
      await fill(store)
      await remove(store, 'photos', keys.slice(0, 40))
      await restart(site)
      await remove(store, 'photos', keys.slice(40))
      await store.buckets.delete('photos')
      const { text } = await site.expectMessage(/notice: MASS_DELETE$/, minute)
      expect(text).to.include('deleted most of the removed bucket photos, at least 200 objects')
      await restart(site)
      await site.expectSilence(minute)
      expect(await notices(store)).to.have.length(1)
      expect(await revert(store, text)).to.equal(200)
      await site.expectSilence(6 * minute)
      expect(await notices(store)).to.eql([])
    }))

  it('is not sent for what has become usual, also after a restart', () =>
    run(1, async (site, store) => {
      await fill(store)
      await remove(store)
      await site.expectMessage(/MASS_DELETE/, minute)
      await site.sleep(minute)
      await restart(site)
      await fill(store)
      await remove(store)
      await site.expectSilence(minute)
    }))

  it('counts overwrites and delete markers against the current objects, and no revert', () =>
    run(1, async (site, store) => {
      await store.buckets.configure('photos', { versioning: 'Enabled' })
      await fill(store)
      await site.sleep(10)
      await fill(store, 'photos', 'c/d')
      const { text } = await site.expectMessage(/MASS_DELETE/, minute)
      expect(text).to.include('overwrote most of bucket photos')
      expect(await revert(store, text)).to.equal(200)
      await site.expectSilence(minute)
      await remove(store, 'photos', keys.slice(0, 90))
      await site.expectSilence(minute)
      await remove(store, 'photos', keys.slice(90, 110))
      expect(await revert(store, (await site.expectMessage(/MASS_DELETE/, minute)).text)).to.equal(110)
    }))

  it('names a lifecycle rule', () =>
    run(1, async (site, store) => {
      await fill(store)
      await store.buckets.configure('photos', {
        lifecycle: [{ id: 'a', enabled: true, filter: {}, expireAtMs: 86_400_000 }],
      })
      expect((await site.expectMessage(/MASS_DELETE/, 5 * minute)).text).to.include('a lifecycle rule deleted most')
    }))

  it('is not sent for an erase, a drill or a bucket without undo', () =>
    run(1, async (site, store) => {
      await fill(store)
      await store.admin.undo.erase('photos', { prefix: 'key' })
      for (const [bucket, periodMs] of Object.entries({ 'holdfast-drill-1': 60 * minute, final: 0 })) {
        await store.buckets.create(bucket)
        await store.admin.undo.set({ bucket, periodMs, confirm: true })
        await fill(store, bucket)
        await remove(store, bucket)
      }
      await site.expectSilence(minute)
    }))
})
