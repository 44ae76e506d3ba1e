/** The archiver's job on real meta nodes in virtual time, with a store in memory. */

import { expect } from 'chai'
import type { Rehearse } from '../../../src/archive/job/ports.ts'
import { archiveRunner } from '../../../src/archive/job/runner.ts'
import { isDiscarding } from '../../../src/core/archive/schedule.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { checkProposal } from '../../../src/meta/rpc/proposals.ts'
import { archiveJobName, type ArchiveSpec, archiveSpecOf, newArchiveJob } from '../../../src/model/archive/spec.ts'
import { archiveStateOf } from '../../../src/model/archive/state.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { createArchives } from '../../../src/replication/archive/admin/archives.ts'
import { changeArchive } from '../../../src/replication/archive/admin/configure.ts'
import type { Operator } from '../../../src/replication/archive/admin/operator.ts'
import { requestTask } from '../../../src/replication/archive/admin/request.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { sleep } from '../../../src/sdk/call/scope.ts'
import { identityCompressor, MemoryArchiveFiles, MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import { onSite, type Site } from '../../meta/jobs/site.ts'

const access = {
  place: { origin: 'http://store.test', bucket: 'vault', prefix: '' },
  credentials: { accessKeyId: 'id', secretAccessKey: 'secret' },
}
const passed = {
  outcome: 'passed',
  cause: '',
  point: '',
  readBytes: 1,
  shareRead: 1,
  tookMs: 1,
  fullRestoreMs: 9000,
  damagedFiles: [],
  cursor: '',
} as const

async function start(site: Site, settings: Partial<ArchiveSpec> = {}, rehearse?: Rehearse) {
  const env = { ...site.envOf('archiver'), crypto: nodeCrypto, compressor: identityCompressor }
  const files = new MemoryArchiveFiles(() => Math.floor(env.clock.wallMs()))
  const hooks = { beforePut: async (): Promise<void> => undefined }
  const put = files.put.bind(files)
  files.put = (...given) => hooks.beforePut().then(() => put(...given))
  const archive = archiveRunner({
    env,
    masterKeys: async () => [site.keys.masterKey!],
    openFiles: () => files,
    scratch: () => new MemoryScratch(),
    rehearse,
  })
  const stopping = new AbortController()
  const ended = new Supervisor({ env, store: site.client('a1'), holder: 'a1', runners: { archive } }).run(
    stopping.signal,
  )
  await site.store.admin.jobs.create(newArchiveJob('main', access, settings))
  const archives = createArchives(site.store, async () => ({
    ...env,
    openHttp: () => expect.fail('no request is expected'),
  }))
  const stop = (): Promise<void> => {
    stopping.abort()
    return ended
  }
  return { archives, files, hooks, stop, status: async () => (await archives.status())[0]! }
}

async function codesOf({ store }: Site): Promise<string[]> {
  const { codes, notices } = await store.admin.status()
  return [...codes, ...notices].map(({ code }) => code).filter((code) => /^(ARCHIVE|REHEARSAL|REPLICAT)/.test(code))
}

const failureOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'no failure',
    (error: StoreError) => `${error.code}: ${error.message}`,
  )

describe('the job of an archive', () => {
  it('needs cluster version 5', () => {
    for (const of of ['archive', 'archive-get'] as const) {
      const propose = (version: number) => () =>
        checkProposal({ kind: 'removeJob', nowMs: 1, of, name: 'main' }, { version, lowSpace: false, told: 1, own: 1 })
      expect(propose(4)).to.throw('holdfast upgrade')
      expect(propose(5)).not.to.throw()
    }
  })

  it(
    'answers requests with a point that begins after them, and lets the running one end',
    onSite(async (site) => {
      const { archives, hooks } = await start(site)
      hooks.beforePut = () => site.sleep(2000)
      await site.sleep(3500)
      await site.store.put('photos', 'late', new Uint8Array())
      const answers = await Promise.all([archives.run({ wait: true }), archives.run({ wait: true })])
      expect(answers.map((point) => point?.objects)).to.eql([1, 1])
      expect((await archives.points()).points.map(({ objects }) => objects)).to.eql([0, 1])
    }),
  )

  it(
    "fails a waiting request with the store's cause, reports it, and recovers by itself",
    onSite(async (site) => {
      const { archives, hooks, status } = await start(site)
      hooks.beforePut = () => Promise.reject(new StoreError('NO_SPACE', 'the store is full'))
      expect(await failureOf(archives.run({ wait: true }))).to.equal('NO_SPACE: the store is full')
      expect(await codesOf(site)).to.eql(['ARCHIVE_FAILING'])
      hooks.beforePut = async () => undefined
      await site.sleep(40_000)
      expect([await codesOf(site), (await status()).point?.state]).to.eql([[], 'complete'])
    }),
  )

  it(
    'does not answer with an older point if the store drops the new one',
    onSite(async (site) => {
      const { archives, files } = await start(site)
      await archives.run({ wait: true })
      const { put } = files
      files.put = async (name, ...rest) => (name.startsWith('points/') ? undefined : put(name, ...rest))
      expect(await failureOf(archives.run({ wait: true }))).to.include('does not return the point')
    }),
  )

  it(
    'reports an emptied store and forgets its proven restore, but takes pruning for no loss',
    onSite(async (site) => {
      const { archives, files, status } = await start(
        site,
        { keep: [{ periodMs: 0, forMs: 1 }] },
        async ({ point }) => ({ ...passed, point: point.id }),
      )
      for (let runs = 0; runs < 3; runs++) await archives.run({ wait: true })
      await archives.rehearse({ wait: true })
      const operator = {
        store: site.store,
        env: site.envOf('cli'),
        signal: new AbortController().signal,
        wait: true,
      } as unknown as Operator
      await requestTask(operator, await site.store.admin.jobs.get(archiveJobName()), 'prune')
      expect([await codesOf(site), (await archives.points()).points.length]).to.eql([[], 1])
      files.stored.clear()
      await archives.run({ wait: true })
      expect([await codesOf(site), (await status()).proven]).to.eql([['ARCHIVE_POINTS_LOST'], null])
    }),
  )

  it(
    'reports a lifecycle rule that the store gets later, and still makes points',
    onSite(async (site) => {
      const { archives, files } = await start(site)
      await archives.run({ wait: true })
      files.checkLifecycle = () => Promise.reject(new StoreError('CONDITION_FAILED', 'a rule would delete files'))
      const operator = { store: site.store, env: site.envOf('cli'), signal: new AbortController().signal, wait: true }
      const job = await site.store.admin.jobs.get(archiveJobName())
      expect(await failureOf(requestTask(operator as unknown as Operator, job, 'prune'))).to.include('would delete')
      expect((await archives.run({ wait: true }))?.state).to.equal('complete')
      await site.sleep(60_000)
      expect(await codesOf(site)).to.eql(['ARCHIVE_FAILING'])
    }),
  )

  it(
    'gives up a first point that has filled the store only on request, and then starts again',
    onSite(async (site) => {
      const { archives, files, hooks } = await start(site)
      const { put } = files
      const full = (): Promise<void> => Promise.reject(new StoreError('NO_SPACE', 'the store is full'))
      files.put = (name, ...rest) => (name.startsWith('points/') ? full() : put(name, ...rest))
      await failureOf(archives.run({ wait: true }))
      hooks.beforePut = full
      expect(await failureOf(archives.prune({ wait: true }))).to.include('--unfinished')
      expect(files.stored.size).to.be.above(1)
      await archives.prune({ wait: true, unfinished: true })
      expect([...files.stored.keys()].filter((name) => !name.startsWith('owners/'))).to.eql([])
      ;[files.put, hooks.beforePut] = [put, async () => undefined]
      expect((await archives.run({ wait: true }))?.state).to.equal('complete')
      // A scheduled pruning has the same request number, and its failure must not give up a later point.
      const job = await site.store.admin.jobs.get({ kind: 'archive', name: 'main' })
      const { prune } = archiveStateOf(job).runs!
      const failed = { ...prune!, failure: { code: 'UNAVAILABLE', message: '', count: 1 } } as const
      expect(isDiscarding(archiveSpecOf(job), { runs: { prune: failed } })).to.equal(false)
      expect(isDiscarding(archiveSpecOf(job), { runs: { prune: { ...failed, isUnanswered: true } } })).to.equal(true)
    }),
  )

  it(
    'reports weaker settings until they are set back',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      const job = await jobs.create(newArchiveJob('main', access, { lockMs: 1000 }))
      for (const change of [
        { lockMs: 0 },
        { everyMs: 1e9 },
        { excluded: ['photos'] },
        { keep: [{ periodMs: 0, forMs: 1 }] },
      ]) {
        await jobs.change(job, { spec: newArchiveJob('main', access, { lockMs: 1000, ...change }).spec })
        expect(await codesOf(site)).to.eql(['ARCHIVE_WEAKENED'])
        await jobs.change(job, { spec: job.spec })
        expect(await codesOf(site)).to.eql([])
      }
    }),
  )

  it(
    'reports a weakened and a removed archive after an election',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      const job = await jobs.create(newArchiveJob('main', access, { lockMs: 1000 }))
      const codesOfNextLeader = async (): Promise<string[]> => {
        const { leader } = site
        await site.sleep(1000)
        leader.crash()
        await site.sleep(8000)
        const codes = await codesOf(site)
        leader.start()
        await site.sleep(4000)
        return codes
      }
      await jobs.change(job, { spec: newArchiveJob('main', access).spec })
      expect(await codesOfNextLeader()).to.eql(['ARCHIVE_WEAKENED'])
      await jobs.remove(job)
      expect(await codesOfNextLeader()).to.eql(['ARCHIVE_REMOVED'])
    }),
  )

  it(
    'gives up its lease if it lacks the master key of the points',
    onSite(async (site) => {
      const { archives } = await start(site)
      await archives.run({ wait: true })
      site.keys = { masterKey: new Uint8Array(32).fill(9) }
      expect(await failureOf(archives.run({ wait: true }))).to.include('check value')
      await site.sleep(2000)
      expect(await site.store.admin.jobs.acquire(archiveJobName(), 'a2')).not.to.equal(undefined)
    }),
  )

  it(
    'rehearses by itself while points are always due, and requests do not restart the rehearsal',
    onSite(async (site) => {
      let rehearsals = 0
      const { archives, hooks, status } = await start(site, { everyMs: 1000 }, async ({ point, signal }) => {
        rehearsals++
        await sleep(site.envOf('rehearsal').clock, 15_000, signal)
        return { ...passed, point: point.id }
      })
      hooks.beforePut = () => site.sleep(1000)
      while ((await status()).proven === null) await archives.run({ wait: true })
      expect([rehearsals, (await status()).fullRestoreMs]).to.eql([1, 9000])
      const job = await site.store.admin.jobs.get(archiveJobName())
      const spec = JSON.parse(job.spec) as ArchiveSpec
      await site.store.admin.jobs.change(job, {
        spec: JSON.stringify({ ...spec, requests: { ...spec.requests, prune: 1 } }),
      })
      await site.sleep(15_000)
      expect(archiveStateOf(await site.store.admin.jobs.get(job)).runs?.prune)
        .to.include({ request: 1 })
        .and.not.have.property('failure')
    }),
  )

  it(
    'archive rule 10: reports a failed rehearsal, and keeps its damaged files and cursor over a restart',
    onSite(async (site) => {
      const { archives, status } = await start(site, {}, async ({ archive, point, cursor }) => {
        const names: string[] = []
        for await (const batch of archive.filesOf([point])) names.push(...batch)
        if (cursor !== '' && !names.includes(cursor)) return { ...passed, cursor }
        const damaged = names.find((name) => name.startsWith('tables/'))!
        return { ...passed, outcome: 'failed', cause: 'a file is damaged', damagedFiles: [damaged], cursor: damaged }
      })
      await archives.run({ wait: true })
      expect(await failureOf(archives.rehearse({ wait: true }))).to.include('a file is damaged')
      expect([await codesOf(site), (await status()).damagedFiles]).to.eql([['REHEARSAL_FAILED', 'ARCHIVE_DAMAGED'], 1])
      await archives.pause()
      expect(await codesOf(site)).to.eql(['ARCHIVE_PAUSED'])
      await archives.resume()
      await archives.run({ wait: true })
      await archives.rehearse({ wait: true })
      expect([await codesOf(site), (await status()).damagedFiles]).to.eql([['ARCHIVE_DAMAGED'], 0])
    }),
  )

  it(
    'archive rule 10: marks an older point that has lost a table, for as long as it is lost, although the rehearsal passes',
    onSite(async (site) => {
      const limits: number[] = []
      const { archives, files, status } = await start(site, {}, async ({ point, readBytesMax }) => {
        limits.push(Math.round(readBytesMax / 2 ** 20))
        return { ...passed, point: point.id }
      })
      await archives.run({ wait: true })
      const older = [...files.stored].filter(([name]) => name.startsWith('tables/'))
      for (const [name] of older) files.stored.delete(name)
      // The archiver finds the loss, and sends the tables again.
      await archives.run({ wait: true })
      const states = async () => (await archives.points()).points.map(({ state }) => state)
      expect(await archives.rehearse({ wait: true })).to.include({ outcome: 'passed' })
      const marked = await states()
      expect([marked[0], marked.at(-1), (await status()).point?.state]).to.eql(['damaged', 'complete', 'complete'])
      const { notices } = await site.store.admin.status()
      expect(notices.find(({ code }) => code === 'ARCHIVE_DAMAGED')?.summary).to.match(/has \d damaged point/)
      for (const [name, file] of older) files.stored.set(name, file)
      await archives.rehearse({ wait: true })
      expect([(await states()).includes('damaged'), (await status()).damagedPoints]).to.eql([false, 0])
      expect(limits).to.eql([15_292, 512])
    }),
  )

  it(
    'archive rule 9: the leader finds the point late while no archiver reports',
    onSite(async (site) => {
      const { archives, stop, status } = await start(site, { everyMs: 10_000 })
      await archives.run({ wait: true })
      await stop()
      expect(await failureOf(archives.run({ wait: true }))).to.include('no archiver runs')
      expect(await codesOf(site)).to.eql([])
      await site.sleep(230_000)
      expect(await codesOf(site)).to.eql(['ARCHIVE_LATE'])
      expect((await status()).point?.ageMs).to.be.within(320_000, 330_000)
      await archives.remove()
      expect(await codesOf(site)).to.eql(['ARCHIVE_REMOVED'])
    }),
  )

  it(
    'archive rule 8: writes nothing to a read-only archive',
    onSite(async (site) => {
      const { archives, files } = await start(site, { readOnly: true })
      expect(await archives.points()).to.eql({ points: [], unreadable: 0 })
      await site.sleep(5000)
      expect([files.stored.size, await codesOf(site)]).to.eql([0, ['ARCHIVE_MISSING']])
    }),
  )

  it(
    'refuses bad settings, and survives a job that is not readable',
    onSite(async (site) => {
      const { archives } = await start(site)
      for (const change of [
        {},
        { everyMs: 5 },
        { keep: [] },
        { keep: [{ periodMs: 9, forMs: 1 }] },
        { lockMs: -1 },
        { rehearsalBytes: 5 },
        { excluded: ['a/b'] },
      ]) {
        expect(
          await failureOf(
            changeArchive({ store: site.store } as Operator, await site.store.admin.jobs.get(archiveJobName()), change),
          ),
        ).to.match(/^INVALID_ARGUMENT/)
      }
      await site.store.admin.jobs.change(archiveJobName(), { spec: 'null' })
      expect(await codesOf(site)).to.eql(['ARCHIVE_FAILING'])
      await archives.remove()
    }),
  )
})
