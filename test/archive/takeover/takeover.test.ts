/** A cluster that was restored from the archive replaces the original. */

import { expect } from 'chai'
import { newArchiveJob } from '../../../src/model/archive/spec.ts'
import { deletesSteps } from '../../../src/replication/takeover/holds.ts'
import type { Takeover } from '../../../src/replication/takeover/step.ts'
import { failureOf } from '../../support/outcomes.ts'
import { onClusters } from './kit.ts'

const dayMs = 86_400_000
const content = new Uint8Array(5000).fill(3)
const headsOf = (steps: readonly string[]): string[] => steps.map((step) => step.split(':')[0]!)

describe('a takeover', () => {
  it(
    'archive rule 12: resumes all that the restore has suspended, and sends no data again',
    onClusters(async (clusters) => {
      const { original, restored, writes } = clusters
      const hook = { kind: 'webhook', bucket: '', target: 'there', spec: '{}', state: '{}', flows: [] } as const
      for (const name of ['running', 'paused']) await original.store.admin.jobs.create({ ...hook, name })
      await original.store.admin.jobs.change({ kind: 'webhook', name: 'paused' }, { paused: true })
      await original.store.put('photos', 'a', content, { replicas: 1 })
      await clusters.addArchive('second', 'other')
      await clusters.addArchive('main', 'vault', { lockMs: 30 * dayMs, excluded: ['cache'] })
      const earlier = await clusters.makePoint()
      await original.store.remove('photos', [{ key: 'a' }])
      const later = await clusters.makePoint()
      await clusters.restore(earlier)

      const { summary, codes } = await restored.store.admin.status()
      expect(summary).to.match(/^degraded: .* without its archive, webhooks: .*"holdfast takeover"/)
      expect(codes[0]?.code).to.equal('TAKEOVER_PENDING')
      const subjects = ['archive main', 'archive second', 'webhook running', 'clock', 'deletes']
      expect(headsOf(await clusters.takeOver({ dryRun: true }))).to.eql(subjects.map((one) => `planned ${one}`))
      expect(writes, 'a trial writes nothing').to.eql([])

      expect(headsOf(await clusters.takeOver())).to.eql(subjects.map((one) => `done ${one}`))
      const own = await clusters.makePoint(restored)
      const archives = clusters.archivesOf(restored)
      const [main, ...others] = await archives.status()
      expect(main?.settings).to.deep.include({ lockMs: 30 * dayMs, excluded: ['cache'] })
      expect(main?.point).to.include({ objects: 1, state: 'complete' })
      expect(others.map(({ name }) => name)).to.eql(['second'])
      expect((await archives.points()).points.map(({ id }) => id)).to.include.members([earlier, later, own])
      expect(
        clusters.s3.buckets
          .get('vault')!
          .objects()
          .filter(({ key }) => key.startsWith('packs/')),
      ).to.have.length(1)
      const { jobs } = await restored.store.admin.jobs.list()
      expect(jobs.flatMap(({ name, paused }) => (paused ? name : []))).to.eql(['paused'])
      expect(JSON.stringify(await restored.store.admin.status())).not.to.match(/TAKEOVER|DELETES_HELD|CLOCK_|ARCHIVE_/)
      expect(await clusters.takeOver()).to.eql([])
    }),
  )

  it(
    'archive rule 12: stops the original in the middle of a point, which can take the archive back',
    onClusters(async (clusters) => {
      const { original, restored, originalsArchiver, s3, writes } = clusters
      await clusters.addArchive('main', 'vault')
      await clusters.restore(await clusters.makePoint())
      await original.store.put('photos', 'a', content, { replicas: 1 })
      const { intercept } = s3
      s3.intercept = (request) =>
        request.key.startsWith('packs/') ? { kind: 'slow', delayMs: 5000 } : intercept(request)
      originalsArchiver.start()
      const refused = failureOf(clusters.makePoint())
      await clusters.sleep(2000)
      await clusters.takeOver()
      expect((await refused).message).to.include('has taken over this archive')
      s3.intercept = intercept
      await clusters.makePoint(restored)
      expect((await clusters.archivesOf(restored).points()).points.filter(({ objects }) => objects > 0)).to.eql([])
      writes.length = 0
      await clusters.sleep(15_000)
      expect((await original.store.admin.status()).codes.map(({ summary }) => summary).join()).to.include('taken over')
      expect(writes).to.eql([])

      expect((await failureOf(clusters.takeOver({}, original))).message).to.include('--force')
      expect(headsOf(await clusters.takeOver({ force: true }, original))).to.eql(['done archive main'])
      await clusters.makePoint()
      expect((await failureOf(clusters.makePoint(restored))).code).to.equal('WRONG_CLUSTER')
    }),
  )

  it(
    'archive rule 12: stops the original in the middle of pruning',
    onClusters(async (clusters) => {
      const { original, s3, writes } = clusters
      await clusters.addArchive('main', 'vault', { keep: [{ periodMs: 0, forMs: 1 }] })
      await clusters.makePoint()
      await clusters.restore(await clusters.makePoint())
      const { intercept } = s3
      s3.intercept = (request) => {
        // A point of the new owner would stop the pass too.
        if (request.method === 'PUT' && request.key.startsWith('points/')) return { kind: 'slow', delayMs: 20_000 }
        return request.query.get('prefix') === 'packs/' ? { kind: 'slow', delayMs: 5000 } : intercept(request)
      }
      clusters.originalsArchiver.start()
      const refused = failureOf(clusters.archivesOf(original).prune({ wait: true }))
      await clusters.sleep(2000)
      await clusters.takeOver()
      expect((await refused).message).to.include('has taken over this archive')
      expect(writes.filter((write) => /^(DELETE points|PUT marks)/.test(write))).to.eql([])
    }),
  )

  it(
    'is refused if the original has made a point since the restore',
    onClusters(async (clusters) => {
      await clusters.addArchive('main', 'vault')
      await clusters.restore(await clusters.makePoint())
      clusters.originalsArchiver.start()
      await clusters.makePoint()
      expect((await failureOf(clusters.takeOver())).message).to.include('the original may still run')
      await clusters.makePoint()
      expect(headsOf(await clusters.takeOver({ force: true }))).to.include('done archive main')
    }),
  )

  it(
    'notices a running original although the key of the restore has expired, or the store fails at first',
    onClusters(async (clusters) => {
      const { s3 } = clusters
      await clusters.addArchive('main', 'vault')
      const credentials = { accessKeyId: 'expired', secretAccessKey: 'secret' }
      await clusters.restore(await clusters.makePoint(), { ...clusters.access(), credentials })
      clusters.originalsArchiver.start()
      await clusters.makePoint()
      expect((await failureOf(clusters.takeOver())).message).to.include('the original may still run')
      let listings = 0
      s3.intercept = ({ query }) =>
        query.get('prefix') === 'points/' && listings++ === 0 ? { kind: 'refuse', status: 400, code: 'Odd' } : undefined
      expect((await clusters.takeOver())[0]).to.match(/^left archive main: .*the original may still run/)
    }),
  )

  it(
    'archive rule 12: keeps the points by the stronger of the settings at the point and the newest ones',
    onClusters(async (clusters) => {
      const rule = (periodDays: number, days: number) => ({ periodMs: periodDays * dayMs, forMs: days * dayMs })
      await clusters.addArchive('main', 'vault', { keep: [rule(0, 3), rule(1, 30)] })
      const earlier = await clusters.makePoint()
      await clusters.archivesOf(clusters.original).set({ keep: [rule(0, 1), rule(1, 365)] })
      await clusters.makePoint()
      await clusters.restore(earlier)
      await clusters.takeOver()
      const [main] = await clusters.archivesOf(clusters.restored).status()
      expect(main?.settings.keep).to.eql([rule(0, 3), rule(1, 365)])
    }),
  )

  it(
    'says that it cannot continue an archive whose settings are unknown',
    onClusters(async (clusters) => {
      const { original } = clusters
      await original.store.admin.jobs.create(newArchiveJob('source', clusters.access(), { readOnly: true }))
      expect(await clusters.takeOver({}, original)).to.match(/^left archive source: .*archive add/)
    }),
  )

  it(
    "tries the original's key, and leaves an archive that no key opens for the next call",
    onClusters(async (clusters) => {
      const { s3, restored } = clusters
      await clusters.addArchive('main', 'vault')
      const { credentials } = s3
      const expired = { accessKeyId: 'expired', secretAccessKey: 'secret' }
      await clusters.restore(await clusters.makePoint(), { ...clusters.access(), credentials: expired })
      s3.credentials = { accessKeyId: 'new', secretAccessKey: 'secret' }
      expect((await clusters.takeOver())[0]).to.match(/^left archive main: .*--new-key/)
      expect((await restored.store.admin.status()).codes[0]?.code).to.equal('TAKEOVER_PENDING')
      s3.credentials = credentials
      expect(headsOf(await clusters.takeOver())).to.eql(['done archive main', 'done clock'])
    }),
  )

  it(
    'archive rule 13: confirms no time that the store denies, and lets no restored object expire',
    onClusters(async (clusters) => {
      const { original, restored } = clusters
      await original.store.put('photos', 'a', content, { replicas: 1 })
      await clusters.addArchive('main', 'vault')
      await clusters.restore(await clusters.makePoint())
      const expiring = (expireAtMs: number) => [{ id: 'wrong', enabled: true, filter: {}, expireAtMs }]
      const lifecycle = expiring(dayMs)
      await restored.store.buckets.configure('photos', { lifecycle })
      clusters.s3.skewMs = -300_000
      const [, clock, deletes] = await clusters.takeOver()
      expect(clock).to.match(/^left clock: .*differs/)
      expect(deletes).to.match(/^left deletes: .*bucket "photos"/)
      expect(await (await restored.store.get('photos', 'a')).bytes()).to.eql(content)
      // Nothing is due at the confirmed time, but the true time is unknown.
      await restored.store.buckets.configure('photos', { lifecycle: expiring(40_000 * dayMs) })
      expect(headsOf(await clusters.takeOver())).to.eql(['left clock', 'left deletes'])
      await restored.store.buckets.configure('photos', { lifecycle })
      clusters.s3.skewMs = 0
      expect(headsOf(await clusters.takeOver())).to.eql(['done clock', 'left deletes'])
      await restored.store.buckets.configure('photos', { lifecycle: expiring(40_000 * dayMs) })
      expect(headsOf(await clusters.takeOver())).to.eql(['done deletes'])
    }),
  )

  it('archive rule 13: releases no deletes while the disks may hold what the metadata lacks', async () => {
    const clean = { held: true, awaited: [], unknownReplicas: 0 }
    const check = async (change: object): Promise<void> => {
      const admin = { deletes: { status: async () => ({ ...clean, ...change }) } }
      const store = { admin, buckets: { list: async () => [] } }
      const [step] = await deletesSteps({ store, env: { clock: { monotonicMs: () => 0 } } } as unknown as Takeover)
      await step!.check!()
    }
    await check({})
    for (const [change, cause] of [
      [{ evidence: [{ kind: 'disk' }] }, 'later changes'],
      [{ awaited: [{ node: 's2', attached: false }] }, 'a disk of s2'],
      [{ unknownReplicas: 1 }, 'does not know'],
    ] as const)
      expect((await failureOf(check(change))).message).to.include(cause)
  })
})
