/** `store.apply` with archives, a simulated S3 store and a simulated disk. */

import { expect } from 'chai'
import { parseApplyFile } from '../../../src/config/apply/file.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { newTestJob, testStateOf } from '../../../src/model/archive/directory-test.ts'
import { createArchiveChecks } from '../../../src/replication/archive/admin/apply-checks.ts'
import type { ApplyOptions, ApplyResult } from '../../../src/sdk/apply/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Site } from '../../../src/sim/archive/site.ts'
import { type Clusters, onClusters } from '../../archive/takeover/kit.ts'
import { failureOf } from '../../support/outcomes.ts'

// Virtual time would run out while the client loads them.
await import('../../../src/sdk/apply/apply.ts')
await import('../../../src/replication/archive/admin/configure.ts')

type Apply = (text: string, options?: ApplyOptions) => Promise<ApplyResult>

/** In a text, `S3` stands for the store's origin, and `KEY` for its key. */
function applierOf(clusters: Clusters, site: Site = clusters.original): Apply {
  const { origin, credentials, openHttp } = clusters.s3
  const env = site.env(site.operator)
  const store = createClient(env, {
    meta: site.meta,
    archiveChecks: async (own) => createArchiveChecks(own, { ...env, crypto: nodeCrypto, openHttp }),
  })
  const environment = { SECRET: credentials.secretAccessKey }
  const key = `key: { id: ${credentials.accessKeyId}, secret: { env: SECRET } }`
  return (text, options) => {
    const whole = text.replaceAll('S3', origin).replaceAll('KEY', key)
    return store.apply(parseApplyFile(whole, { name: 'team.yaml', environment }), options)
  }
}

async function stateOf({ store }: Site): Promise<unknown> {
  const { jobs } = await store.admin.jobs.list()
  return [jobs.map(({ name, spec }) => [name, spec]), (await store.buckets.list()).map(({ name }) => name)]
}

describe('apply: archives', () => {
  it(
    'adds a store and a directory in one step, after a dry run that writes to neither',
    onClusters(async (clusters) => {
      const { s3, mountPoint, original, writes } = clusters
      const apply = applierOf(clusters)
      s3.createBucket('vault').enableObjectLock()
      const disk = s3.createBucket('usb')
      mountPoint.mount(disk)
      const text = `buckets: { cache: {} }
archives:
  main: { to: S3/vault/site, KEY, lock: 30d, keep: [2d, weekly:90d], rate: 20MiB, exclude: [cache, typo] }
  usb: { to: ${mountPoint.path}/, away: 14d, every: 6h, rehearsalTraffic: unlimited }`
      const before = await stateOf(original)
      const dry = await apply(text, { dryRun: true })
      expect([await stateOf(original), writes, disk.objects()]).to.eql([before, [], []])
      expect(dry.warnings).to.eql(['team.yaml, line 3: archives.main.exclude: the excluded bucket typo does not exist'])
      expect(JSON.stringify(dry)).to.include('2d,weekly:90d').and.not.include(s3.credentials.secretAccessKey)
      expect(await apply(text)).to.eql({ ...dry, dryRun: false })
      const archives = clusters.archivesOf(original)
      const [main, usb] = await archives.status()
      expect(main?.settings).to.deep.include({
        lockMs: 30 * 86_400_000,
        rate: 20 * 2 ** 20,
        excluded: ['cache', 'typo'],
      })
      expect(usb?.settings).to.include({ awayMs: 14 * 86_400_000, everyMs: 6 * 3_600_000, rehearsalBytes: 0 })
      for (const name of ['main', 'usb']) expect((await archives.run({ name, wait: true }))?.state).to.equal('complete')
      mountPoint.unmount()
      const after = await stateOf(original)
      expect(await apply(text)).to.eql({ dryRun: false, changes: [], warnings: [] })
      expect(await stateOf(original)).to.eql(after)
    }),
  )

  it(
    'applies nothing and marks no store if a part is refused, and names its line',
    onClusters(async (clusters) => {
      const { s3, mountPoint, original } = clusters
      const apply = applierOf(clusters)
      await clusters.addArchive('main', 'vault')
      await clusters.makePoint()
      const fresh = s3.createBucket('fresh')
      s3.createBucket('plain')
      const before = await stateOf(original)
      for (const [line, message] of [
        ['  main: { to: S3/plain }', 'its points cannot move'],
        ['  main: { to: S3/vault, lock: 1d }', 'needs object lock'],
        ['  main: { to: S3/vault, key: { id: wrong, secret: { env: SECRET } } }', 'InvalidAccessKeyId'],
        ['  other: { to: S3/vault, KEY }\n  main: none', 'already exists at'],
        ['  other: { to: S3/fresh, KEY }', 'is there too'],
        ['  other: { to: S3/absent, KEY }', 'NoSuchBucket'],
        ['  other: { to: S3/plain }', 'key is missing'],
        [`  other: { to: ${mountPoint.path} }`, 'root filesystem'],
        ['users: { eve: { groups: [nobody] } }', 'does not exist'],
      ] as const) {
        for (const dryRun of [true, false]) {
          const text = `buckets: { more: {} }\narchives:\n  first: { to: S3/fresh, KEY }\n${line}`
          const error = await failureOf(apply(text, { dryRun }))
          expect(error.message)
            .to.match(/^team.yaml, line 4: /)
            .and.include(message)
        }
      }
      expect([await stateOf(original), fresh.objects()]).to.eql([before, []])
    }),
  )

  it(
    'keeps what the file leaves out, warns of less protection, and removes no file',
    onClusters(async (clusters) => {
      const apply = applierOf(clusters)
      const archives = clusters.archivesOf(clusters.original)
      await clusters.addArchive('main', 'vault', { lockMs: 86_400_000, rate: 2 ** 20 })
      await clusters.makePoint()
      const { changes, warnings } = await apply('archives: { main: { to: S3/vault, lock: none, keep: "daily:30d" } }')
      expect(changes[0]?.fields).to.eql([
        { name: 'keep', before: '2d,daily:30d', after: 'daily:30d' },
        { name: 'lock', before: '1d', after: 'none' },
      ])
      expect(warnings.join()).to.include('a shorter lock').and.include('pruning will delete')
      expect((await archives.status())[0]?.settings).to.include({ lockMs: 0, rate: 2 ** 20 })
      await clusters.makePoint()
      await archives.pause()
      await clusters.sleep(5000)
      clusters.writes.length = 0
      expect((await apply('archives: { main: none }')).warnings.join()).to.include('gets no more points')
      expect((await apply('archives: { main: none }')).changes).to.eql([])
      expect([await archives.status(), clusters.writes]).to.eql([[], []])
    }),
  )

  it(
    'stores a new key',
    onClusters(async (clusters) => {
      const { s3 } = clusters
      await clusters.addArchive('main', 'vault')
      s3.credentials = { accessKeyId: 'next-key', secretAccessKey: 'the-next-secret' }
      const { changes } = await applierOf(clusters)('archives: { main: { to: S3/vault, KEY } }')
      expect(changes[0]?.fields).to.eql([{ name: 'key', before: '(old key)', after: '(new key)' }])
      await clusters.makePoint()
    }),
  )

  it(
    "does not give a restored cluster the original's archive",
    onClusters(async (clusters) => {
      await clusters.addArchive('main', 'vault')
      await clusters.restore(await clusters.makePoint())
      const apply = applierOf(clusters, clusters.restored)
      for (const name of ['main', 'source']) {
        const error = await failureOf(apply(`archives: { ${name}: { to: S3/vault, KEY } }`))
        expect(error.message).to.include('holdfast takeover')
      }
      expect(clusters.writes).to.eql([])
    }),
  )

  it(
    'marks a directory once if the tests of two servers wait for the archiver',
    onClusters(async (clusters) => {
      const { mountPoint, s3, original, originalsArchiver } = clusters
      const { jobs } = original.store.admin
      mountPoint.mount(s3.createBucket('usb'))
      originalsArchiver.crash()
      for (const name of ['a', 'b'])
        await jobs.create(newTestJob(name, { place: { path: mountPoint.path }, use: 'write' }))
      originalsArchiver.start()
      await clusters.sleep(20_000)
      const [first, second] = (await jobs.list()).jobs.map((job) => testStateOf(job).passed?.place.id)
      expect(first).to.be.a('string').and.equal(second)
    }),
  )
})
