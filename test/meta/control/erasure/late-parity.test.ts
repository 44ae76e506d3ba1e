/** Unsealed parity that the sweep of its lease cannot see. */

import assert from 'node:assert/strict'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { onStripes } from '../../../support/stripes.ts'
import { atStep, logged, type Step, stored } from './kit.ts'

describe('conversion under a lease that has lapsed', () => {
  it(
    'deletes the parity that it could not seal, without waiting for a scrub',
    onStripes({}, async (cluster) => {
      const { context, sessions } = cluster.leadership
      await cluster.put('a', 4, { write: 'all' })
      // The end of a scrub pass would find the parity too.
      for (const { number: disk } of cluster.leadership.topology.disks.values()) {
        await sessions.ofDisk(disk)?.orders.send({ scrub: { disk, action: 'pause' } }, 1000)
      }
      let parity: number[] = []
      const lapse = async ({ body }: Step): Promise<void> => {
        parity = (body?.combine?.members ?? []).slice(4).map(({ chunk }) => chunk ?? 0)
        const [first = 0] = parity
        await context.propose({ kind: 'expireLease', id: first - (first % leaseSpan) })
        await cluster.sleep(500)
      }
      await atStep('parity', lapse, () => cluster.convert())
      assert.equal(logged(cluster, 'conversion to a stripe failed'), 1)
      await cluster.until('the parity is deleted', () => !stored(cluster).some((id) => parity.includes(id)), 20_000)
    }),
  )
})

describe('conversion whose parity is damaged before the proof', () => {
  it(
    'has the quarantined parity deleted after a scrub',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4, { write: 'all' })
      const disks = cluster.storages.flatMap((storage) => storage.disks)
      let parity = 0
      const damage = async ({ body }: Step): Promise<void> => {
        parity = body?.combine?.members?.[4]?.chunk ?? 0
        await cluster.until('the parity is damaged', () =>
          disks.some((disk) => disk.intact(parity) && disk.rot(parity)),
        )
      }
      await atStep('proof', damage, () => cluster.convert())
      assert.ok(cluster.logged.some(({ event }) => event === 'corrupt replica'))
      for (const disk of disks) disk.beginScrub()
      await cluster.until('the parity is deleted', () => !disks.some((disk) => disk.holds(parity)), 20_000)
    }),
  )
})
