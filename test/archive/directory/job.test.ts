/** An archive in a directory, with a real meta node, storage node and archiver in virtual time. */

import { expect } from 'chai'
import { markerName } from '../../../src/core/archive/names.ts'
import { directoryTestMs } from '../../../src/model/archive/directory-test.ts'
import type { ArchiveSettings } from '../../../src/model/archive/spec.ts'
import type { ArchiveStatus } from '../../../src/model/archive/status.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Site } from '../../../src/sim/archive/site.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Clusters, onClusters } from '../takeover/kit.ts'

const dayMs = 86_400_000

/** Mounts a new disk, whose bucket has the archive's name. */
async function add(clusters: Clusters, name: string, settings: Partial<ArchiveSettings> = {}): Promise<void> {
  const { mountPoint, s3, original } = clusters
  mountPoint.unmount()
  mountPoint.mount(s3.createBucket(name))
  await clusters.archivesOf(original).add({ place: { path: mountPoint.path }, ...settings }, { name })
}

/** One machine cannot confirm a leap by itself. */
async function passDays(clusters: Clusters, days: number): Promise<void> {
  clusters.leap(days * dayMs)
  await clusters.sleep(3000)
  await clusters.original.store.admin.confirmClock()
}

async function codesOf({ store }: Site): Promise<string[]> {
  const { codes, notices } = await store.admin.status()
  return [...codes, ...notices].map(({ code }) => code).filter((code) => /^(ARCHIVE|REHEARSAL_FAILED|TASK)/.test(code))
}

async function statusOf(clusters: Clusters, name: string, site = clusters.original): Promise<ArchiveStatus> {
  return (await clusters.archivesOf(site).status({ name }))[0]!
}

describe('an archive in a directory', () => {
  it(
    'archive rule 14: add names the machine and the cause, and leaves no job',
    onClusters(async (clusters) => {
      const { mountPoint, original } = clusters
      const archives = clusters.archivesOf(original)
      const place = { path: mountPoint.path }
      expect((await failureOf(archives.add({ place }))).message).to.match(/^on r1-a1: .*root filesystem/)
      expect((await failureOf(archives.add({ place, lockMs: dayMs }))).message).to.include('has no locks')
      expect((await failureOf(archives.add({ place: { path: 'usb' } }))).message).to.include('relative')
      expect((await failureOf(archives.add({ ...clusters.access(), awayMs: dayMs }))).message).to.include('--away')
      expect([(await original.store.admin.jobs.list()).jobs, await codesOf(original)]).to.eql([[], []])
      await add(clusters, 'usb')
      expect((await failureOf(archives.add({ place }, { name: 'again' }))).code).to.equal('ALREADY_EXISTS')
    }),
  )

  it(
    'archive rule 14: a test whose command has gone marks no directory later',
    onClusters(async (clusters) => {
      const { mountPoint, original, originalsArchiver, s3 } = clusters
      originalsArchiver.crash()
      const spec = JSON.stringify({ place: { path: mountPoint.path }, use: 'write' })
      const job = { kind: 'archive-test', name: 'left', bucket: '', target: '', spec, state: '{}', flows: [] } as const
      await original.store.admin.jobs.create(job)
      await clusters.sleep(directoryTestMs + 1000)
      const disk = s3.createBucket('usb')
      mountPoint.mount(disk)
      originalsArchiver.start()
      await clusters.sleep(5000)
      expect([(await original.store.admin.jobs.list()).jobs, disk.objects()]).to.eql([[], []])
    }),
  )

  it(
    'archive rule 17: gives the job up without the share, reports that, and continues with it',
    onClusters(async (clusters) => {
      const { mountPoint, original, s3 } = clusters
      await add(clusters, 'nas')
      await clusters.makePoint()
      mountPoint.before = (call, name) =>
        void (call === 'rename' && name.startsWith('tables/') && mountPoint.unmount('empty'))
      await original.store.put('photos', 'a', new Uint8Array(100), { replicas: 1 })
      expect((await failureOf(clusters.makePoint())).message).to.include('mount its disk or share')
      expect(await statusOf(clusters, 'nas')).to.include({ state: 'waiting', lost: null, damagedFiles: 0 })
      expect([await codesOf(original), mountPoint.filesOf(mountPoint.beneath)]).to.eql([['ARCHIVE_FAILING'], []])
      mountPoint.before = () => undefined
      mountPoint.mount(s3.buckets.get('nas')!)
      await clusters.makePoint()
      expect(await codesOf(original)).to.eql([])
    }),
  )

  it(
    'archive rule 17: takes a disk that was pulled for absent, although the page cache has its marker',
    onClusters(async (clusters) => {
      const { mountPoint, original } = clusters
      await add(clusters, 'usb', { awayMs: 14 * dayMs })
      await clusters.makePoint()
      mountPoint.before = () => {
        throw new StoreError('UNAVAILABLE', 'the device is gone')
      }
      await failureOf(clusters.makePoint())
      await clusters.sleep(120_000)
      expect([(await statusOf(clusters, 'usb')).directory?.state, await codesOf(original)]).to.eql(['absent', []])
      mountPoint.before = () => undefined
      await clusters.sleep(20_000)
      await clusters.makePoint()
    }),
  )

  it(
    'archive rule 17: is absent if no archiver has seen it since a restart',
    onClusters(async (clusters) => {
      await add(clusters, 'nas')
      await clusters.makePoint()
      clusters.originalsArchiver.crash()
      clusters.mountPoint.unmount()
      clusters.originalsArchiver.start()
      await clusters.sleep(20_000)
      expect(await codesOf(clusters.original)).to.eql([])
      await clusters.sleep(30_000)
      expect((await statusOf(clusters, 'nas')).failures[0]?.message).to.include('no archiver sees /mnt/archive')
    }),
  )

  it(
    'archive rule 19: a disk in rotation gets a point when it returns, and is late only after its time away',
    onClusters(async (clusters) => {
      const { mountPoint, original, s3 } = clusters
      await add(clusters, 'usb1', { awayMs: 14 * dayMs, everyMs: 7 * dayMs })
      await clusters.sleep(5000)
      const first = (await statusOf(clusters, 'usb1')).point!
      await add(clusters, 'usb2', { awayMs: 14 * dayMs })
      await clusters.sleep(40_000)
      const states = async (): Promise<unknown[]> =>
        (await clusters.archivesOf(original).status()).map(({ directory }) => directory?.state)
      expect([await states(), await codesOf(original)]).to.eql([['absent', 'idle'], []])
      mountPoint.unmount()
      mountPoint.mount(s3.buckets.get('usb1')!)
      await clusters.sleep(40_000)
      expect(await states()).to.eql(['idle', 'absent'])
      expect((await statusOf(clusters, 'usb1')).point?.sequence).to.equal(first.sequence + 1)
      await passDays(clusters, 13)
      expect((await statusOf(clusters, 'usb2')).late).to.equal(false)
      await passDays(clusters, 2)
      expect((await statusOf(clusters, 'usb2')).late).to.equal(true)
    }),
  )

  it(
    'archive rule 19: is in use from a request until its task has ended, and then has no open file',
    onClusters(async (clusters) => {
      await add(clusters, 'usb', { awayMs: dayMs })
      await clusters.makePoint()
      await clusters.archivesOf(clusters.original).prune()
      expect((await statusOf(clusters, 'usb')).directory?.state).to.equal('busy')
      await clusters.sleep(5000)
      expect([(await statusOf(clusters, 'usb')).directory?.state, clusters.mountPoint.openCount]).to.eql(['idle', 0])
    }),
  )

  it(
    'archive rule 15: a restore waits for its disk, refills nothing from another one, and takes both over',
    onClusters(async (clusters) => {
      const { mountPoint, original, restored, s3 } = clusters
      const swapTo = (name: string): void => {
        mountPoint.unmount()
        mountPoint.mount(s3.buckets.get(name)!)
      }
      await add(clusters, 'old', { awayMs: dayMs })
      await clusters.sleep(5000)
      await add(clusters, 'vault', { awayMs: 2 * dayMs })
      await original.store.put('photos', 'a', new Uint8Array(100).fill(1), { replicas: 1 })
      const { id } = (await clusters.archivesOf(original).run({ name: 'vault', wait: true }))!
      swapTo('old')
      await clusters.restore(id, { place: { path: mountPoint.path } })
      await clusters.sleep(50_000)
      expect((await restored.store.admin.status()).chunks.lost).to.equal(0)
      expect(await codesOf(restored)).to.include('ARCHIVE_NEEDED')
      swapTo('vault')
      await clusters.sleep(10_000)
      expect(await (await restored.store.get('photos', 'a')).bytes()).to.have.length(100)
      const steps = (await clusters.takeOver()).filter((step) => step.includes(' archive '))
      expect(steps.map((step) => step.split(':')[0])).to.eql(['done archive vault', 'left archive old'])
      swapTo('old')
      await restored.store.admin.confirmClock()
      await clusters.takeOver()
      const archives = await clusters.archivesOf(restored).status()
      expect(archives.map(({ name, settings }) => [name, settings.awayMs])).to.eql([
        ['vault', 2 * dayMs],
        ['old', dayMs],
      ])
      expect(s3.buckets.get('old')?.versionsOf(markerName)).to.have.length(1)
    }),
  )
})
