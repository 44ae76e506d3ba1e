/**
 * Two archivers keep the archive of a busy cluster, through crashes, pauses, elections, store faults, key rotations and
 * wrong clocks. Days pass in leaps of all clocks, so that points expire and packs are pruned.
 *
 * Every third seed keeps the archive in a directory, whose disk comes and goes (medium.ts). In half of the other runs, a
 * restored cluster takes the archive over (succession.ts).
 *
 * Then the cluster is destroyed. Every point that was ever listed is restored into a new cluster and compared with the
 * model. The restore gets only the point's master key, and the files that were there for the point's whole life and
 * had the lock that it claims.
 */

import { openArchive } from '../../archive/store/open.ts'
import type { Archive, ArchiveEnv, Point } from '../../archive/types.ts'
import { assert } from '../../base/assert.ts'
import { utf8 } from '../../base/bytes.ts'
import { isDataFile, temporaryFolder } from '../../core/archive/names.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { type ArchiveAccess, newArchiveJob } from '../../model/archive/spec.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { type Counts, describeCounts } from '../check/counts.ts'
import { judgeResult } from '../claims/result.ts'
import { Values } from '../clients/values.ts'
import type { ClientHost } from '../cluster/client-host.ts'
import { SimFailure, type SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import type { MemoryRequest } from '../s3/answers.ts'
import { type Fault, MemoryS3 } from '../s3/store.ts'
import type { SimProcess } from '../world/clock.ts'
import { SimNet } from '../world/net.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { archiverHost, openFiles } from './archiver.ts'
import { buckets, readFacts } from './facts.ts'
import { identityCompressor } from './fakes.ts'
import { Medium } from './medium.ts'
import { Model } from './model.ts'
import { restoreInto, Site } from './site.ts'
import { Succession } from './succession.ts'
import { User } from './user.ts'
import { type PointLife, WatchedBucket } from './watched-bucket.ts'

const hourMs = 3_600_000
const dayMs = 24 * hourMs
const chaosMs = 60_000
const quietNet = { delayMinMs: 0.5, delayMeanMs: 2, lossRate: 0, duplicateRate: 0 }
const foreignFiles = ['notes.txt', 'packs/notes.txt']

export class ArchiveScenario extends SimRun {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), quietNet)
  readonly #isDirectory = this.options.seed % 3 === 0
  readonly #plan = {
    keepMs: this.random.pick([hourMs, hourMs, 2 * dayMs]),
    lockMs: this.random.pick([0, 0, this.#isDirectory ? 0 : dayMs]),
    // A slow run meets deletes, elections and rotations between its image and its point.
    rate: this.random.pick([0, 20_000]),
    storeFaultRate: this.random.pick([0, 0.01, 0.05]),
    archiverFaultRate: this.random.pick([0.003, 0.015]),
  }
  readonly #counts: Counts = {}
  /** Those that the operator has made, oldest first. */
  readonly #masterKeys = [this.random.bytes(32)]
  readonly #signal = new AbortController().signal
  readonly #env: ArchiveEnv
  readonly #site: Site
  readonly #s3: MemoryS3
  readonly #bucket: WatchedBucket
  readonly #medium: Medium | undefined
  readonly #archivers: readonly ClientHost[]
  readonly #model: Model
  readonly #user: User
  #succession: Succession | undefined
  #leaptMs = 0
  #hasFaults = false
  #isStoreFull = false
  #isDiskAway = false

  constructor(options: SimOptions, crypto: Crypto) {
    super(options)
    this.#env = { ...this.env(bystander('run')), crypto, compressor: identityCompressor }
    const site = new Site(this, 0, crypto, this.random.pick(this.#masterKeys))
    this.#site = site
    this.#s3 = new MemoryS3(this.#env)
    this.#bucket = new WatchedBucket(this.#env)
    if (this.#isDirectory) this.#medium = new Medium(this.#env, this.#bucket, (error) => this.fail(error))
    this.#archivers = [0, 1].map((index) => archiverHost(site, index, this.#s3, crypto, this.#medium))
    this.#model = new Model(() => site.invariants.highestApplied)
    const client = { env: site.env(site.operator), meta: site.meta, random: this.random.fork('user'), copies: 3 }
    this.#user = new User({ ...client, values: new Values(), model: this.#model })
  }

  override env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env {
    const env = super.env(host, excused)
    return { ...env, clock: { ...env.clock, wallMs: () => env.clock.wallMs() + this.#leaptMs } }
  }

  #count(event: string): number {
    this.world.note('run', event)
    this.#counts[event] = (this.#counts[event] ?? 0) + 1
    return this.#counts[event]
  }

  #sleep(delayMs: number): Promise<void> {
    return sleep(this.#env.clock, delayMs, this.#signal)
  }

  #access(bucket: string): ArchiveAccess {
    return { place: { origin: this.#s3.origin, bucket, prefix: '' }, credentials: this.#s3.credentials }
  }

  #open(bucket: string, masterKeys: readonly Uint8Array[]): Archive {
    return openArchive(this.#env, {
      files: openFiles(this.#env, this.#s3, this.#access(bucket), this.#signal),
      masterKeys,
    })
  }

  #keyOf({ image }: Point): Uint8Array {
    const key = this.#masterKeys.find((one) => masterKeyCheck(this.#env.crypto, one) === image.masterKeyCheck)
    assert(key !== undefined, 'a point names a key of the operator')
    return key
  }

  async #prepare(): Promise<void> {
    const [s3, bucket, { admin }] = [this.#s3, this.#bucket, this.#site.store]
    const { keepMs, lockMs, rate } = this.#plan
    bucket.skewMs = () => s3.skewMs
    bucket.trueMs = () => this.#env.clock.wallMs()
    bucket.versioning = this.#isDirectory ? undefined : this.random.pick([undefined, 'Enabled'] as const)
    if (lockMs > 0) bucket.enableObjectLock()
    for (const name of foreignFiles) bucket.put(name, utf8(name))
    s3.buckets.set('archive', bucket)
    s3.pageSize = this.random.pick([20, 1000])
    s3.intercept = (request) => this.#faultOf(request)
    if (this.#medium) this.#medium.mountPoint.before = (call, name) => this.#beforeCall(call, name)
    await this.#site.start()
    await admin.version.raise()
    if (this.options.seed % 2 === 1) await admin.undo.set({ periodMs: 7 * dayMs })
    await this.#user.prepare()
    const settings = {
      everyMs: 8000,
      keep: [{ periodMs: 0, forMs: keepMs }],
      lockMs,
      rate,
      excluded: [buckets.leftOut],
    }
    const away = this.#isDirectory && { awayMs: this.random.pick([0, 14 * dayMs]) }
    const access = this.#medium ? { place: this.#medium.place } : this.#access('archive')
    await admin.jobs.create(newArchiveJob('main', access, { ...settings, ...away }))
    for (const archiver of this.#archivers) archiver.start()
  }

  #faultOf(request: MemoryRequest): Fault | undefined {
    const { method, key } = request
    const { random, world } = this
    if (foreignFiles.includes(key)) this.fail(new Error(`${method} of the foreign file ${key}`))
    if (method !== 'GET') world.note('store', `${method} ${key} by ${world.last?.id}`)
    this.#succession?.observe(request)
    if (!this.#hasFaults) return undefined
    if (method !== 'GET') this.#mayStrike(key)
    if (this.#isStoreFull && method === 'PUT') return { kind: 'refuse', status: 507, code: 'XMinioStorageFull' }
    if (!random.chance(this.#plan.storeFaultRate)) return undefined
    this.#count('store faults')
    return random.pick<Fault>([
      { kind: 'refuse', status: 503, code: 'SlowDown' },
      { kind: 'refuse', status: 500, code: 'InternalError' },
      { kind: random.pick(['lose-request', 'lose-response'] as const) },
      { kind: random.pick(['slow', 'late'] as const), delayMs: random.between(100, 4000) },
      // Nothing protects the XML of S3 but the transport.
      { kind: method === 'GET' && isDataFile(key) ? 'damage-body' : 'cut-body' },
    ])
  }

  #beforeCall(call: string, name: string): void {
    const { world } = this
    if (foreignFiles.includes(name)) this.fail(new Error(`${call} of the foreign file ${name}`))
    if (call === 'rename' || call === 'remove') world.note('store', `${call} ${name} by ${world.last?.id}`)
    if (!this.#hasFaults) return
    if (call === 'rename' || (call === 'remove' && !name.startsWith(temporaryFolder))) this.#mayStrike(name)
    if (this.#isStoreFull && call === 'write') throw new StoreError('NO_SPACE', 'the directory is full')
    // Most of the time no call runs, so the disk also leaves in the middle of one.
    if (this.random.chance(0.002)) this.#takeDiskAway().catch((error: unknown) => this.fail(error))
  }

  async #takeDiskAway(): Promise<void> {
    if (this.#medium === undefined || this.#isDiskAway) return
    this.#isDiskAway = true
    this.#count(this.#medium.takeAway(this.random))
    await this.#sleep(this.random.pick([20, 1000, 12_000]) * this.random.between(0, 1))
    this.#medium.bringBack()
    this.#isDiskAway = false
  }

  #mayStrike(key: string): void {
    const { random, world } = this
    const sender = this.#archivers.find(({ host }) => host === world.last)
    // The few writes of points and marks are the ones that decide.
    const strikeRate = this.#plan.archiverFaultRate * (isDataFile(key) ? 1 : 10)
    if (sender !== undefined && random.chance(strikeRate)) {
      world.after(random.between(0, 30), 'strike', undefined, () => this.#strike(sender))
    }
  }

  /** A pause outlasts the lease. The monotonic clock may stand still meanwhile, as in a suspended virtual machine. */
  #strike(archiver: ClientHost): void {
    const { random, world } = this
    const { host } = archiver
    if (!host.alive || host.paused) return
    if (random.chance(0.4) || this.#archivers.some((other) => other.host.paused)) {
      this.#count('archiver crashes')
      archiver.crash()
      world.after(random.between(10, 2000), 'restart', undefined, () => archiver.start())
      return
    }
    this.#count('archiver pauses')
    host.paused = true
    host.setRate(world.nowMs, random.pick([1, 0.001]))
    world.after(random.between(11_000, 35_000), 'resume', undefined, () => {
      host.setRate(world.nowMs, 1)
      world.resume(host)
    })
  }

  async #repeat(meanMs: number, step: () => Promise<void> | void): Promise<void> {
    for (;;) {
      await this.#sleep(this.random.between(0, 2 * meanMs))
      if (!this.#hasFaults) return
      await step()
    }
  }

  #leap(ms: number): void {
    this.#count('leaps')
    this.#leaptMs += ms
  }

  async #rotate(): Promise<void> {
    const key = this.random.bytes(32)
    this.#masterKeys.push(key)
    try {
      await this.#site.store.admin.masterKey.rotate(key, { wait: false })
      this.#count('rotations')
    } catch (error) {
      if (asStoreError(error, 'rotate').code === 'INTERNAL') throw error
    }
  }

  /** One at a time: a wrong clock of the store or of a machine, or a full store. */
  async #disturb(): Promise<void> {
    const { random } = this
    const kind = random.pick(['wrong store clocks', 'wrong machine clocks', 'full stores'] as const)
    const machine = random.below(3)
    const hosts = [this.#site.metas, this.#site.storages, this.#archivers].flatMap((all) => all[machine]?.host ?? [])
    const set = (errorMs: number): void => {
      if (kind === 'full stores') this.#isStoreFull = errorMs !== 0
      else if (kind === 'wrong store clocks') this.#s3.skewMs = errorMs
      else for (const host of hosts) host.wallOffsetMs = errorMs
    }
    this.#count(kind)
    set(random.pick([-1, 1]) * random.pick([2 * hourMs, 3 * dayMs, 400 * dayMs]))
    await this.#sleep(random.between(1000, 8000))
    if (this.#hasFaults) set(0)
  }

  async #chaos(): Promise<void> {
    const { random, world } = this
    const nemesis = this.#site.nemesis(random.fork('nemesis'), random.between(4000, 15_000))
    this.#hasFaults = true
    nemesis.start()
    const running = Promise.all([
      this.#user.run(),
      this.#repeat(6000, () => this.#leap(random.pick([2, 25, 25, 50, 60 * 24]) * hourMs)),
      this.#repeat(20_000, () => this.#rotate()),
      this.#repeat(10_000, () => this.#disturb()),
      this.#isDirectory && this.#repeat(20_000, () => this.#takeDiskAway()),
    ])
    running.catch((error: unknown) => this.fail(error))
    await this.#sleep(chaosMs)
    this.#hasFaults = false
    this.#user.stopped = true
    this.#s3.skewMs = 0
    nemesis.stop()
    for (const { host } of this.#archivers) host.wallOffsetMs = 0
    world.note('run', 'faults healed')
  }

  /** The job must make a new point by itself, and that point's key must open all others. */
  async #awaitNewPoint(): Promise<void> {
    await this.until(() => this.#archivers.every(({ host }) => host.alive && !host.paused))
    const index = this.#site.invariants.highestApplied
    for (;;) {
      await this.#sleep(2000)
      const newest = (await this.#open('archive', this.#masterKeys).points()).points.at(-1)
      if (newest?.state !== 'complete' || newest.image.index < index) continue
      for (const archiver of this.#archivers) archiver.crash()
      const keys = this.#masterKeys.slice(this.#masterKeys.indexOf(this.#keyOf(newest)))
      const [closed] = (await this.#open('archive', keys).points()).unreadable
      if (closed !== undefined) throw new Error(`the newest master key does not open point ${closed.id}`)
      return
    }
  }

  async #succeed(): Promise<void> {
    const [random, [archiver]] = [this.random.fork('succession'), this.#archivers]
    if (archiver === undefined || this.#isDirectory || random.chance(0.5)) return
    const parts = {
      run: this,
      env: this.#env,
      original: this.#site,
      archiver,
      s3: this.#s3,
      access: this.#access('archive'),
      archive: this.#open('archive', this.#masterKeys),
      keyOf: (point: Point) => this.#keyOf(point),
      leap: (ms: number) => this.#leap(ms),
      count: (event: string) => void this.#count(event),
    }
    this.#succession = new Succession(parts, random)
    await this.#succession.run()
  }

  /** Returns what is wrong with the point. */
  async #judge({ files, removedMs = Infinity }: PointLife): Promise<string | undefined> {
    const bucket = this.#s3.createBucket('remains')
    for (const [key, { bytes }] of files) bucket.put(key, bytes)
    const [point] = (await this.#open('remains', this.#masterKeys).points()).points
    if (point?.state === 'draft') return void this.#count('drafts')
    if (point?.state !== 'complete') return `it is ${point?.state ?? 'unreadable'}`
    if (removedMs < Math.max(point.image.timeMs + this.#plan.keepMs, point.lockedUntilMs)) return 'it expired early'
    if (removedMs < Infinity) this.#count('expired points')
    if (this.#plan.lockMs > 0 && point.lockedUntilMs === 0) return 'it has no lock'
    for (const [key, { lockedUntilMs }] of files) if (lockedUntilMs < point.lockedUntilMs) bucket.delete(key)
    const archive = this.#open('remains', [this.#keyOf(point)])
    const { points } = await archive.points()
    if (points.length === 0) return 'its own file has too short a lock, or needs another key'
    const from = { archive, point, points, signal: this.#signal }
    const site = new Site(this, this.#count('restored points'), this.#env.crypto, this.#keyOf(point))
    const failure = await restoreInto(this.#env, site, from)
    // No user writes to the restored cluster.
    const base = this.#succession?.restored?.image
    const { index } = base === undefined || base.clusterId === point.image.clusterId ? point.image : base
    const difference = async (): Promise<string | undefined> => this.#model.compare(index, await readFacts(site.store))
    await judgeResult({ command: 'the restore', failure, difference }, 'the point is complete')
    site.destroy()
    return undefined
  }

  protected async steps(): Promise<void> {
    const { healMs } = this.options
    this.world.note('run', JSON.stringify(this.#plan))
    this.#site.invariants.observer = {
      applied: ({ kind }) => void (kind === 'sealStripe' && this.#count('stripes')),
      replicaDeleted: () => undefined,
    }
    await this.during('set up the cluster', healMs, () => this.#prepare())
    await this.during('archive under faults', 2 * chaosMs, () => this.#chaos())
    await this.during('make a point after the faults', 2 * healMs, () => this.#awaitNewPoint())
    await this.during('restore a point and take over', 4 * healMs, () => this.#succeed())
    this.#site.destroy()
    this.#medium?.check()
    for (const life of this.#bucket.lives) {
      const problem = await this.during(`restore point ${life.id}`, healMs, () => this.#judge(life).catch(String))
      if (problem !== undefined) throw new Error(`point ${life.id}: ${problem}`)
    }
  }

  protected override logged({ host, event, fields }: LoggedEvent): void {
    if (fields['code'] === 'INTERNAL') this.fail(new Error(`${host}: ${event} ${JSON.stringify(fields)}`))
  }

  protected checkEvent(): void {
    const { last } = this.world
    for (const meta of this.#site.metas) if (last === undefined || last === meta.host) meta.check()
  }

  protected failure(cause: Error): Error {
    return new SimFailure(cause, [], { sdkClients: [], storage: 'real' })
  }

  protected summary(): RunSummary {
    const counts = { ...this.#counts, 'pruned files': this.#bucket.removedFiles }
    return {
      operations: this.#user.done,
      applied: this.#site.invariants.highestApplied,
      plan: `${this.#plan.lockMs > 0 ? 'locked' : 'unlocked'} archive${this.#isDirectory ? ' in a directory' : ''}, ${describeCounts(Object.keys(counts).sort(), counts)}`,
      volumeRecoveries: 0,
    }
  }
}
