/** The hourly backups of one machine, on real directories, with a made-up cluster and a clock that the test moves. */

import { execFileSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { dataDirectory, diskDirectory } from '../../../src/main/node/directories.ts'
import { type KeeperOptions, runKeeper } from '../../../src/server/backups/keep-backups.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { HistoryReport, HistoryStanding } from '../../../src/model/history/evidence.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { BackupSummary, ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { until } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { backupBytes, backupFile, clusterId, damage, makeDisk, otherClusterId, putBackup, storedOn } from './kit.ts'

const hasher = await createXxHasher()
const hourMs = 3_600_000
const MiB = 1024 * 1024
/** No wait of the keeper has this length, so it marks the timers of disk requests. */
const timeoutMs = 12_345.678

class Machine {
  readonly clock = new ManualClock()
  readonly #recording = recordingLog()
  readonly logged = this.#recording.events
  /** The index of the last backup that was begun. */
  index = 0
  recorded: { index: number; atMs: number } | undefined
  failure: StoreError | undefined
  records = true
  members = ['m1', 'm2', 'm3']
  deletesHeld = false
  /** The backups that the leader's history lacks, by their index. */
  readonly standings = new Map<number, HistoryStanding>()
  readonly reports: HistoryReport[] = []
  bytes = (index: number): Uint8Array => backupBytes(index)
  space = { free: 10_000 * MiB, total: 10_000 * MiB }
  /** Set while the keeper sleeps. */
  waitMs: number | undefined
  /** The disk requests that are under way. */
  readonly requests = new Set<object>()
  #stop = new AbortController()
  #running: Promise<void> = Promise.resolve()

  readonly #admin: KeeperOptions['store']['admin'] = {
    renewBackup: async () => expect.fail('only a journal renews a backup'),
    reportJournal: async () => expect.fail('a machine without a member has no journal'),
    deletes: {
      report: async (report) => {
        this.reports.push(report)
        return { standing: this.standings.get(report.index) ?? 'contained', deletesHeld: this.deletesHeld }
      },
    },
    status: async () => {
      if (this.failure !== undefined) throw this.failure
      const { index = 0, atMs = 0 } = this.recorded ?? {}
      const machines = this.recorded ? [{ machine: 'one', index, ageMs: this.clock.monotonicMs() - atMs }] : []
      return {
        clusterId,
        clusterVersion: 4,
        meta: this.members,
        codes: [],
        lastBackup: { machines },
      } as unknown as ClusterStatus
    },
    backup: async (take) => {
      const index = ++this.index
      const bytes = this.bytes(index)
      await take(
        (async function* () {
          for (let at = 0; at < bytes.length; at += MiB / 2) yield bytes.subarray(at, at + MiB / 2)
        })(),
      )
      if (this.records) this.recorded = { index, atMs: this.clock.monotonicMs() }
      return { index, claim: this.records ? { state: 'kept' } : null } as BackupSummary
    },
  }

  start(paths: readonly string[], options: Partial<KeeperOptions> = {}): void {
    const clock: Clock = {
      monotonicMs: () => this.clock.monotonicMs(),
      wallMs: () => expect.fail("the machine's date was read"),
      after: (delayMs, handler) => {
        const timer = this.clock.after(delayMs, handler)
        if (delayMs !== timeoutMs) this.waitMs = delayMs
        else this.requests.add(timer)
        return {
          cancel: () => {
            this.requests.delete(timer)
            timer.cancel()
          },
        }
      },
    }
    const { log } = this.#recording
    const env = { clock, timeoutMs, hasher, entropy: createNodeEntropy(), log }
    const space = async () => ({ freeBytes: this.space.free, totalBytes: this.space.total, device: 1 })
    const disks = paths.map((path) => ({ ...diskDirectory(path), space }))
    this.#stop = new AbortController()
    this.waitMs = undefined
    const store = { admin: this.#admin }
    this.#running = runKeeper(env, { store, machine: 'one', disks, ...options }, this.#stop.signal)
  }

  async run(disks: readonly string[]): Promise<number> {
    await this.stop()
    this.start(disks)
    return this.asleep()
  }

  async asleep(): Promise<number> {
    await until('the keeper sleeps', () => this.waitMs !== undefined)
    return this.waitMs ?? 0
  }

  /** Ends the keeper's sleep, and resolves to the length of the next. */
  wake(): Promise<number> {
    const waitMs = this.waitMs ?? 0
    this.waitMs = undefined
    this.clock.advance(waitMs)
    return this.asleep()
  }

  stop(): Promise<void> {
    this.#stop.abort()
    return this.#running
  }
}

describe('the automatic backups of a machine', () => {
  let machine: Machine
  afterEach(() => machine.stop())
  const path = temporaryDirectory()
  const disks = (...names: string[]): string[] => names.map((name) => makeDisk(path(name)))
  beforeEach(() => {
    machine = new Machine()
  })

  it('stores one at once and then hourly, on two disks, in private files, and keeps three', async () => {
    const all = disks('a', 'b', 'c')
    expect(await machine.run(all)).to.equal(hourMs)
    expect(all.map(storedOn)).to.deep.equal([[1], [1], []])
    expect(statSync(path('a', 'meta-backups')).mode & 0o777).to.equal(0o700)
    expect(statSync(backupFile(path('b'), 1)).mode & 0o777).to.equal(0o600)
    for (let hour = 0; hour < 4; hour++) expect(await machine.wake()).to.equal(hourMs)
    expect(all.map(storedOn)).to.deep.equal([[3, 4, 5], [3, 4, 5], []])
    expect(machine.requests.size).to.equal(0)
    expect(machine.logged.filter(({ level }) => level !== 'info')).to.deep.equal([])
  })

  it('takes one within seconds of a burst of changes, and another for a change during a backup', async () => {
    const all = disks('a')
    const changes = new EventTarget()
    const change = (): boolean => changes.dispatchEvent(new Event('change'))
    machine.start(all, { changes })
    await machine.asleep()
    machine.waitMs = undefined
    change()
    expect(await machine.asleep()).to.equal(3000)
    change()
    expect(await machine.wake()).to.equal(hourMs)
    expect(all.map(storedOn)).to.deep.equal([[1, 2]])
    machine.bytes = (index) => {
      if (index === 3) change()
      return backupBytes(index)
    }
    expect(await machine.wake()).to.equal(3000)
    machine.failure = new StoreError('NO_QUORUM', 'no leader')
    expect(await machine.wake()).to.be.below(3000)
    machine.failure = undefined
    expect(await machine.wake()).to.be.closeTo(hourMs, 1)
    expect(all.map(storedOn)).to.deep.equal([[2, 3, 4]])
  })

  it('takes none after a restart while it has a recent one, but replaces a damaged copy and what a kill left', async () => {
    const all = disks('a', 'b')
    await machine.run(all)
    await machine.stop()
    machine.clock.advance(hourMs / 4)
    damage(backupFile(path('a'), 1))
    writeFileSync(path('b', 'meta-backups', 'partial.tmp'), 'cut off')
    expect(await machine.run(all)).to.equal(0.75 * hourMs)
    expect(all.map(storedOn)).to.deep.equal([[1], [1]])
    damage(backupFile(path('b'), 1))
    expect(await machine.run(all)).to.equal(0.75 * hourMs)
    for (const disk of all) damage(backupFile(disk, 1))
    expect(await machine.run(all)).to.equal(hourMs)
    expect(machine.index).to.equal(2)
  })

  it('never writes into an unmounted, missing or foreign disk', async () => {
    mkdirSync(path('unmounted'))
    const bad = [path('unmounted'), path('missing'), makeDisk(path('foreign'), { cluster: otherClusterId })]
    putBackup(path('foreign'), 0)
    expect(await machine.run(bad)).to.be.below(1000)
    expect(machine.logged.at(-1)?.['reason']).to.include('is not mounted').and.include(otherClusterId)
    await machine.run([...bad, ...disks('a')])
    expect(readdirSync(path()).sort()).to.deep.equal(['a', 'foreign', 'unmounted'])
    expect(readdirSync(path('unmounted'))).to.deep.equal([])
    expect(['foreign', 'a'].map((name) => storedOn(path(name)))).to.deep.equal([[0], [1]])
    makeDisk(path('unmounted'))
    await machine.wake()
    expect(storedOn(path('unmounted'))).to.deep.equal([1])
  })

  it('deletes no backup while the new ones do not verify', async () => {
    const all = disks('a')
    await machine.run(all)
    for (let hour = 0; hour < 2; hour++) await machine.wake()
    machine.bytes = (index) => backupBytes(index).subarray(0, 150)
    for (let tries = 0; tries < 4; tries++) expect(await machine.wake()).to.be.below(10_000)
    expect(all.map(storedOn)).to.deep.equal([[1, 2, 3]])
  })

  it('orders by incarnation and index, and keeps at most 1 % of the filesystem beside the newest', async () => {
    const [disk = ''] = disks('a')
    putBackup(disk, 900, { createdMs: 9e12 })
    putBackup(disk, 7, { incarnation: 5 })
    putBackup(disk, 8, { incarnation: 5 })
    machine.index = 8
    machine.bytes = (index) => backupBytes(index, { incarnation: 5, bytes: 2 * MiB })
    await machine.run([disk])
    expect(storedOn(disk)).to.deep.equal([7, 8, 9])
    machine.space = { free: 300 * MiB, total: 300 * MiB }
    await machine.wake()
    expect(storedOn(disk)).to.deep.equal([10])
  })

  it('names a later backup, and prunes only its own new ones until the hold has ended (history rule 1)', async () => {
    const [disk = ''] = disks('a')
    const [, , later] = [1, 2, 900].map((index) => putBackup(disk, index))
    machine.standings.set(900, 'later')
    Object.assign(machine, { deletesHeld: true, index: 9 })
    machine.bytes = (index) => backupBytes(index, { incarnation: 5 })
    machine.start([disk], { data: dataDirectory(path('data')), intervalMs: 1000 })
    await machine.asleep()
    expect(machine.reports[0]).to.include({ path: later, dataDirectory: path('data') })
    while (machine.index < 15) await machine.wake()
    expect(storedOn(disk)).to.deep.equal([1, 2, 900, 13, 14, 15])
    const { space } = machine
    machine.space = { free: 0, total: space.total }
    await machine.wake()
    expect(storedOn(disk)).to.deep.equal([1, 2, 900, 15])
    machine.standings.set(900, 'given-up')
    Object.assign(machine, { deletesHeld: false, space })
    await machine.wake()
    expect(storedOn(disk)).to.deep.equal([2, 15, 16])
  })

  it('never replaces the backup of another history that has the same index', async () => {
    const [disk = ''] = disks('a')
    const file = putBackup(disk, 1, { createdMs: 77 })
    const bytes = readFileSync(file)
    await machine.run([disk])
    await machine.wake()
    expect([storedOn(disk), readFileSync(file)]).to.deep.equal([[1, 2], bytes])
  })

  it('takes one when the only member of a version 4 cluster stops', async () => {
    const all = disks('a')
    machine.members = ['m1']
    await machine.run(all)
    await machine.stop()
    expect(all.map(storedOn)).to.deep.equal([[1, 2]])
  })

  it('leaves a third of the reserve free, and makes room only by deleting older backups', async () => {
    const all = disks('a')
    await machine.run(all)
    await machine.wake()
    // The reserve of this filesystem is 200 MiB.
    machine.space = { free: 66 * MiB, total: 10_000 * MiB }
    await machine.wake()
    expect([machine.index, all.map(storedOn)]).to.deep.equal([2, [[2]]])
    machine.bytes = (index) => backupBytes(index, { bytes: 3 * MiB })
    machine.space = {
      get free() {
        return 68 * MiB - (statSync(path('a', 'meta-backups', 'partial.tmp'), { throwIfNoEntry: false })?.size ?? 0)
      },
      total: 10_000 * MiB,
    }
    await machine.wake()
    expect([machine.index, all.map(storedOn)]).to.deep.equal([3, [[2]]])
    expect(machine.logged.at(-1)?.['reason']).to.include('is full')
  })

  it('uses the other disks when one fails or hangs, and sends a hung one no second request', async () => {
    const [broken = '', good = ''] = disks('broken', 'good')
    writeFileSync(join(broken, 'meta-backups'), 'not a folder')
    mkdirSync(path('hung'))
    // Opening a pipe without a writer blocks, as a request to a hung disk does.
    const pipe = path('hung', 'identity')
    execFileSync('mkfifo', [pipe])
    let isListed = false
    try {
      machine.space = {
        get free() {
          isListed = true
          return 10_000 * MiB
        },
        total: 10_000 * MiB,
      }
      machine.start([path('hung'), broken, good])
      await until('only the hung request is left', () => isListed && machine.requests.size === 1)
      machine.clock.advance(timeoutMs)
      await machine.asleep()
      while (machine.index < 2) await machine.wake()
      expect(storedOn(good)).to.deep.equal([1, 2])
      expect(machine.logged.at(-1)).to.include({ level: 'warn', event: 'metadata backup incomplete' })
      expect(machine.logged.at(-1)?.['reason']).to.include('hangs').and.include('ENOTDIR')
    } finally {
      closeSync(openSync(pipe, 'r+'))
      rmSync(pipe)
    }
  })

  it('backs off during an outage, warns once it lasts, and takes again a backup that the leader missed', async () => {
    const all = disks('a')
    machine.failure = new StoreError('UNAVAILABLE', 'no leader')
    const waits = [await machine.run(all)]
    for (let tries = 0; tries < 10; tries++) waits.push(await machine.wake())
    expect(waits[0]).to.be.at.most(500)
    expect(waits.at(-1)).to.be.within(30_000, 60_000)
    expect([machine.logged[0]?.['level'], machine.logged.at(-1)?.['level']]).to.deep.equal(['info', 'warn'])
    machine.failure = undefined
    machine.records = false
    expect(await machine.wake()).to.be.at.most(500)
    machine.records = true
    expect(await machine.wake()).to.equal(hourMs)
    expect(all.map(storedOn)).to.deep.equal([[1, 2]])
  })

  it('refuses a malformed name or interval', async () => {
    for (const options of [{ machine: 'a b' }, { intervalMs: 0 }, { intervalMs: 25 * hourMs }]) {
      machine.start(disks('a'), options)
      expect(await machine.stop().catch((error: StoreError) => error.code)).to.equal('INVALID_ARGUMENT')
      machine = new Machine()
    }
  })
})
