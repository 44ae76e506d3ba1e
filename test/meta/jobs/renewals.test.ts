/** The lease of an archive is renewed without an entry, so that the journal leaves idle disks alone. */

import { expect } from 'chai'
import { jobLimits } from '../../../src/model/replication/jobs.ts'
import type { JobLease } from '../../../src/sdk/api/replication/job-types.ts'
import { codeOf } from '../../support/outcomes.ts'
import { onSite, type Site } from './site.ts'

const archive = { kind: 'archive', name: 'main' } as const

async function acquired({ store }: Site): Promise<JobLease> {
  await store.admin.jobs.create({ ...archive, bucket: '', target: 'far/vault', spec: '{}', state: '{}', flows: [] })
  return (await store.admin.jobs.acquire(archive, 'a'))!
}

async function renewFor(site: Site, lease: JobLease, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 2500) {
    await site.sleep(2500)
    await site.store.admin.jobs.save(lease, {})
  }
}

describe('the lease of an archive', () => {
  it(
    'stays in force without an entry, and passes on when its holder stops',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      const lease = await acquired(site)
      await renewFor(site, lease, 10_000)
      const before = site.leader.node.status().commit
      await renewFor(site, lease, 30_000)
      expect(site.leader.node.status().commit - before).to.equal(0)
      expect([(await jobs.get(archive)).holder, await jobs.acquire(archive, 'b')]).to.eql(['a', undefined])
      await site.sleep(jobLimits.leaseMs)
      expect((await jobs.acquire(archive, 'b'))?.generation).to.be.above(lease.generation)
      expect(await codeOf(jobs.save(lease, {}))).to.equal('FENCED')
    }),
  )

  it(
    'is not given away by a new leader, which has seen no renewal',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      const lease = await acquired(site)
      await renewFor(site, lease, 20_000)
      site.leader.crash()
      expect(await jobs.acquire(archive, 'b')).to.equal(undefined)
      await renewFor(site, lease, 30_000)
      await jobs.release(lease)
      expect(await codeOf(jobs.save(lease, {}))).to.equal('FENCED')
      expect(await jobs.acquire(archive, 'b')).not.to.equal(undefined)
    }),
  )
})
