/** Conversion under crashes, bad nodes, races with clients, leader changes and restored backups. */

import assert from 'node:assert/strict'
import { decode } from '../../../../src/base/schema.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { chunkRecord } from '../../../../src/core/meta/schema/records.ts'
import type { Env } from '../../../../src/ports/env.ts'
import type { Victim } from '../../../../src/sim/cluster/context.ts'
import type { MetaHost } from '../../../../src/sim/cluster/meta-host.ts'
import { plainKernel } from '../../../../src/core/erasure/field.ts'
import { bucket, onStripes, type StripeCluster } from '../../../support/stripes.ts'
import {
  assertContent,
  assertSpread,
  atStep,
  backUp,
  logged,
  restore,
  type Step,
  stored,
  untilBlocked,
  untilStored,
} from './kit.ts'

/** Fails the test if a delete leaves a data chunk with fewer than three replicas and without a sealed stripe. */
function watchDeletes(cluster: StripeCluster, data: () => readonly number[]): void {
  cluster.onDelete = (chunk) => {
    if (!data().includes(chunk) || cluster.holders(chunk).length >= 3) return
    const isSealed = cluster.metas.some(({ node }) => {
      const value = node?.peek(keys.chunk(chunk))
      return value !== undefined && decode(chunkRecord, value).stripe !== undefined
    })
    assert.ok(isSealed || cluster.leader === undefined, `chunk ${chunk} lost a replica before its seal`)
    assert.ok(cluster.holders(chunk).length > 0, `chunk ${chunk} lost its last replica`)
  }
}

describe('conversion with a crash', () => {
  const parties: Record<string, (cluster: StripeCluster, step: Step) => readonly Victim[]> = {
    'the leader': (cluster) => [cluster.leader as MetaHost],
    'the node at work': (cluster, { node }) => [cluster.node(node ?? 's1')],
    'all other nodes': (cluster, { node }) => cluster.storages.filter(({ host }) => host.id !== (node ?? 's1')),
  }
  for (const [party, victimsOf] of Object.entries(parties)) {
    it(
      `of ${party} at any step loses nothing and leaks nothing`,
      onStripes({ metas: 3 }, async (cluster) => {
        const objects = new Map<string, Uint8Array>()
        const data: number[] = []
        watchDeletes(cluster, () => data)
        for (const name of ['parity', 'proof', 'verify', 'sealStripe', 'delete']) {
          await cluster.setPolicy('4+2', { afterMs: 1_000_000 })
          const before = new Set(stored(cluster))
          objects.set(name, await cluster.put(name, 4, { write: 'all' }))
          data.push(...stored(cluster).filter((chunk) => !before.has(chunk)))
          let restarted: Promise<void> | undefined
          const crash = async (victims: readonly Victim[]): Promise<void> => {
            // The command is on its way or has just begun.
            await cluster.sleep(2)
            for (const victim of victims) victim.crash()
            await cluster.sleep(300)
            for (const victim of victims) victim.start()
          }
          await atStep(
            name,
            (step) => void (restarted = crash(victimsOf(cluster, step))),
            async () => {
              await cluster.setPolicy('4+2')
              await cluster.until('the crash', () => restarted !== undefined)
              await restarted
            },
          )
          await cluster.ready()
          await cluster.convert()
        }
        await untilStored(cluster, 6 * objects.size)
        assertSpread(cluster, await cluster.stripes())
        for (const node of ['s2', 's4']) cluster.node(node).crash()
        for (const [key, bytes] of objects) await assertContent(cluster.store, key, bytes)
      }),
    )
  }
})

describe('conversion on bad nodes', () => {
  const kernels = {
    zeros: (): void => undefined,
    // It passes the node's own test of its kernel, which uses few bytes.
    'one wrong bit': (...[target, ...rest]: Parameters<typeof plainKernel.addProducts>): void => {
      plainKernel.addProducts(target, ...rest)
      if (target.length > 40_000) target[40_000] = (target[40_000] as number) ^ 1
    },
  }
  for (const [name, addProducts] of Object.entries(kernels)) {
    const env = (base: Env): Env => ({ ...base, erasureKernel: { addProducts } })
    it(
      `never seals with kernels that return ${name}, and backs off`,
      onStripes({ env }, async (cluster) => {
        await cluster.put('a', 4, { write: 'all' })
        await cluster.setPolicy('4+2')
        await cluster.sleep(10_000)
        assert.deepEqual(await cluster.stripes(), [])
        assert.match((await cluster.survey()).blocked, /a conversion failed/)
        assert.equal(logged(cluster, 'conversion to a stripe failed'), 4)
        await cluster.until('the parity is swept', () => stored(cluster).length === 12, 3000)
      }),
    )
  }

  it(
    'does not keep a replica that rots after the proof has begun',
    onStripes({}, async (cluster) => {
      const bytes = await cluster.put('a', 4, { write: 'all' })
      // The proof does not read the first member.
      let first = { chunk: 0, node: '' }
      const note = ({ body }: Step): void => {
        const [member] = body?.combine?.members ?? []
        first = { chunk: member?.chunk ?? 0, node: member?.sources?.[0]?.node ?? '' }
      }
      const rot = (): void => assert.ok(cluster.node(first.node).disks[0]?.rot(first.chunk))
      await atStep('parity', note, () => atStep('proof', rot, () => cluster.convert()))
      assert.equal(logged(cluster, 'conversion put off'), 1)
      await untilStored(cluster, 6)
      assertSpread(cluster, await cluster.stripes())
      await assertContent(cluster.store, 'a', bytes)
    }),
  )
})

describe('conversion that races with a client', () => {
  for (const name of ['parity', 'proof', 'sealStripe', 'delete']) {
    it(
      `leaks no parity if the object changes before ${name}`,
      onStripes({}, async (cluster) => {
        const { store } = cluster
        const race = async (act: () => Promise<unknown>): Promise<void> => {
          await cluster.setPolicy('4+2', { afterMs: 1_000_000 })
          await cluster.put('a', 4, { write: 'all' })
          let isDone = false
          const racing = async (): Promise<void> => void (await act().then(() => (isDone = true)))
          await atStep(name, racing, async () => {
            await cluster.setPolicy('4+2')
            await cluster.until('the race', () => isDone)
            await cluster.converted()
          })
        }
        await race(() => store.delete(bucket, 'a'))
        await race(() => cluster.put('a', 1))
        await race(() => store.copy({ bucket, key: 'a' }, { bucket, key: 'b' }))
        const bytes = await (await store.get(bucket, 'a')).bytes()
        await store.delete(bucket, 'a')
        await store.close()
        await untilStored(cluster, 6)
        const other = cluster.client('c2')
        await assertContent(other, 'b', bytes)
        await other.delete(bucket, 'b')
        await untilStored(cluster, 0)
        assert.deepEqual(await cluster.stripes(), [])
      }),
    )
  }
})

describe('conversion by two leaders', () => {
  it(
    'seals one stripe, and sweeps the parity of the other',
    onStripes({ metas: 3 }, async (cluster) => {
      const bytes = await cluster.put('a', 4, { write: 'all' })
      const old = cluster.leader as MetaHost
      let isHealed = false
      const depose = async (): Promise<void> => {
        for (const { host } of cluster.metas) {
          cluster.net.cut(old.host, host)
          cluster.net.cut(host, old.host)
        }
        const isSealed = async (): Promise<boolean> =>
          ![old, undefined].includes(cluster.leader) && (await cluster.stripes()).length === 1
        await cluster.until('the new leader has sealed', isSealed)
        await cluster.until('both parities are there', () => new Set(stored(cluster)).size === 8, 0)
        cluster.net.heal()
        isHealed = true
      }
      await atStep('sealStripe', depose, async () => {
        await cluster.setPolicy('4+2')
        await cluster.until('the old leader goes on', () => isHealed)
      })
      await untilStored(cluster, 6)
      assertSpread(cluster, await cluster.stripes())
      await assertContent(cluster.store, 'a', bytes)
    }),
  )

  it(
    'keeps its lease through a slow conversion',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4, { write: 'all' })
      await atStep(
        'proof',
        () => cluster.sleep(32_000),
        () => cluster.convert(),
      )
      assert.equal(logged(cluster, 'conversion to a stripe failed'), 0)
    }),
  )
})

describe('conversion and a restored backup', () => {
  it(
    'makes three replicas again of a backup from before the seal, and holds seals',
    onStripes({}, async (cluster) => {
      const bytes = await cluster.put('a', 4, { write: 'all' })
      const data = [...new Set(stored(cluster))]
      const pieces = await backUp(cluster)
      await cluster.convert()
      await restore(cluster, pieces)
      await cluster.until('three replicas', () => data.every((chunk) => cluster.holders(chunk).length === 3))
      await cluster.setPolicy('4+2')
      await untilBlocked(cluster, /deletes are suspended/)
      await cluster.sleep(3000)
      assert.equal(stored(cluster).length, 14, 'the old parity is kept, and no new one is made')
      const store = cluster.client('c2')
      await store.admin.deletes.resume({ giveUp: true })
      assertSpread(cluster, await cluster.convert())
      await untilStored(cluster, 6)
      await assertContent(store, 'a', bytes)
    }),
  )

  it(
    'restores the stripes of a backup from after the seal',
    onStripes({}, async (cluster) => {
      const bytes = await cluster.put('a', 8)
      const before = await cluster.convert()
      await restore(cluster, await backUp(cluster))
      const after = await cluster.stripes()
      assert.deepEqual(
        after.map(({ record }) => record),
        before.map(({ record }) => record),
      )
      // Repair may have rebuilt a member whose node was the last to return.
      await cluster.client('c3').admin.deletes.resume({ giveUp: true })
      await cluster.sleep(3000)
      await untilStored(cluster, 12)
      assertSpread(cluster, after)
      for (const [node = ''] of before[0]?.nodes.slice(0, 2) ?? []) cluster.node(node).crash()
      await assertContent(cluster.client('c2'), 'a', bytes)
    }),
  )
})

describe('conversion after the end of a term', () => {
  it(
    'reads no policies, because the store may be closed and nothing would handle that error',
    onStripes({}, async (cluster) => {
      const term = cluster.leadership
      let reads = 0
      term.context.queries.erasureBuckets = async () => (reads++, [])
      term.erasure.policiesChanged()
      await cluster.until('the policies are read', () => reads === 1)
      term.end()
      term.erasure.start()
      await cluster.sleep(100)
      assert.equal(reads, 1)
    }),
  )
})
