/**
 * Users change and revert buckets through crashes, elections, a dead disk, wrong clocks and key rotations. Periods end
 * in leaps of all clocks. Then come a removed bucket, an erase, full disks, both restores, and the end of undo.
 */

import type { ArchiveEnv } from '../../archive/types.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { identityCompressor } from '../archive/fakes.ts'
import { Site } from '../archive/site.ts'
import { type Counts, describeCounts } from '../check/counts.ts'
import { checkSummaries } from '../check/summaries.ts'
import { SimFailure, type SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { spaceDiskSizes } from '../space/plan.ts'
import type { SimProcess } from '../world/clock.ts'
import { SimNet } from '../world/net.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { outageCodes } from './past.ts'
import { needs, Pressure } from './pressure.ts'
import { restoreArchive, restoreBackup } from './restores.ts'
import { Stage } from './stage.ts'
import { UndoUser } from './user.ts'

const hourMs = 3_600_000
const weekMs = 7 * 24 * hourMs
const chaosMs = 40_000
/** Cluster time may be ahead of the true time by this much. */
const toleranceMs = 5000
const quietNet = { delayMinMs: 0.5, delayMeanMs: 2, lossRate: 0, duplicateRate: 0 }
const tuning = { diskSizes: spaceDiskSizes, meta: { gcGraceMs: 900_000, gcGraceYields: true, lifecycleDayMs: 3000 } }

export class UndoScenario extends SimRun {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), quietNet)
  readonly #counts: Counts = {}
  readonly #env: ArchiveEnv
  readonly #users: readonly UndoUser[]
  /** The bucket that keeps for an hour. The others have the default of a week. */
  readonly #brief: string
  #stage: Stage
  #leaptMs = 0
  #hasFaults = false
  #isRestored = false

  constructor(options: SimOptions, crypto: Crypto) {
    super(options)
    this.#env = { ...this.env(bystander('run')), crypto, compressor: identityCompressor }
    this.#stage = new Stage(new Site(this, 0, crypto, this.random.bytes(32), tuning), {
      count: (event) => {
        this.#counts[event] = (this.#counts[event] ?? 0) + 1
      },
      leap: (ms) => {
        this.#leaptMs += ms
      },
    })
    this.#users = ['plain', 'versioned', 'coded'].map((bucket) => this.#userOf(bucket))
    this.#brief = this.random.pick(this.#users).bucket
  }

  override env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env {
    const env = super.env(host, excused)
    return { ...env, clock: { ...env.clock, wallMs: () => env.clock.wallMs() + this.#leaptMs } }
  }

  #userOf(bucket: string): UndoUser {
    return new UndoUser(bucket, this.random.fork(bucket), this.#stage.count)
  }

  async #prepare(): Promise<void> {
    const { site, store, count } = this.#stage
    site.invariants.observer = {
      applied: ({ kind }) => {
        if (kind === 'sealStripe') count('stripes')
        if (kind === 'expire') count('expiries')
      },
      replicaDeleted: () => undefined,
    }
    await site.start()
    await store.admin.version.raise()
    await store.admin.undo.set({ periodMs: weekMs })
    for (const user of this.#users) await user.create(store, user.bucket === 'versioned' ? 'Enabled' : undefined)
    await store.admin.undo.set({ bucket: this.#brief, periodMs: hourMs })
    await store.erasure.set('coded', '2+2', { afterMs: 0 })
  }

  async #repeat(meanMs: number, step: () => Promise<unknown>): Promise<void> {
    for (;;) {
      await this.#stage.sleep(this.random.between(0, 2 * meanMs))
      if (!this.#hasFaults) return
      await step().catch((error: unknown) => {
        if (!isStoreError(error)) throw error
        // A leap can end a writer lease. The SDK starts over, unless its commit may have been applied.
        const isLeaseLost = error.code === 'FENCED' && error.outcome === 'unknown'
        if (!isLeaseLost && !outageCodes.includes(error.code)) throw error
      })
    }
  }

  async #setWrongClock(): Promise<void> {
    const { site, count } = this.#stage
    const meta = (this.random.chance(0.7) && site.leader) || this.random.pick(site.metas)
    const hosts = [meta, site.storages[site.metas.indexOf(meta)]].flatMap((node) => node?.host ?? [])
    const errorMs = this.random.pick([-1, 1, 1]) * this.random.pick([2 * hourMs, 60 * weekMs])
    count('wrong clocks')
    for (const host of hosts) host.wallOffsetMs = errorMs
    await this.#stage.sleep(this.random.between(1000, 8000))
    for (const host of hosts) host.wallOffsetMs = 0
  }

  async #rotate(): Promise<void> {
    const { store, count } = this.#stage
    const key = this.random.bytes(32)
    await this.#stage.until('rotate the master key', async () => void (await store.admin.masterKey.rotate(key)))
    await this.#stage.until('retire the old key', async () => void (await store.admin.masterKey.retire()))
    count('rotations')
  }

  /** While the disks have room, only the true time may move a horizon. */
  async #checkHorizons(): Promise<void> {
    for (const { past, bucket } of this.#users) {
      const horizonMs = await past.horizonMs(this.#stage.store)
      const dueMs = this.#env.clock.wallMs() - (bucket === this.#brief ? hourMs : weekMs) + toleranceMs
      const earlyMs = horizonMs - Math.max(dueMs, past.moments[0]?.atMs ?? 0)
      if (earlyMs > 0) throw new Error(`without pressure, ${bucket} has given up ${Math.round(earlyMs)} ms too much`)
    }
  }

  async #chaos(): Promise<void> {
    const [stage, random] = [this.#stage, this.random]
    const nemesis = stage.site.nemesis(random.fork('nemesis'), random.between(3000, 10_000))
    const leap = async (): Promise<void> => stage.leap(random.pick([12, 25, 40]) * 60_000)
    this.#hasFaults = true
    nemesis.start()
    await Promise.all([
      ...this.#users.map((user) => this.#repeat(400, () => user.step(stage.store))),
      this.#repeat(1500, () => this.#checkHorizons()),
      this.#repeat(6000, leap),
      this.#repeat(6000, () => this.#setWrongClock()),
      stage.sleep(random.between(0, chaosMs)).then(() => this.#rotate()),
      stage.sleep(random.between(0, chaosMs)).then(() => stage.loseDisk().start()),
      stage.sleep(chaosMs).then(() => {
        this.#hasFaults = false
        nemesis.stop()
      }),
    ])
    await stage.untilRepaired()
    await this.#checkHorizons()
    await this.#check(12)
  }

  async #check(most: number): Promise<void> {
    for (const user of this.#users) await user.check(this.#stage.store, most)
    for (const meta of this.#stage.site.metas) await checkSummaries(meta)
  }

  async #work(): Promise<void> {
    for (const user of this.#users) for (let left = 6; left > 0; left--) await user.step(this.#stage.store)
  }

  async #removeBucket(): Promise<void> {
    const { store } = this.#stage
    const user = this.#userOf('removed')
    await user.create(store)
    await user.putAll(store)
    await user.removeAll(store)
    await store.buckets.delete(user.bucket)
    if (this.random.chance(0.5)) await this.#userOf(user.bucket).create(store)
    await this.#rotate()
    const isBack = await user.past.revert(store, this.random.pick(user.past.moments), 'returned')
    if (!isBack) throw new Error('without pressure, a removed bucket was given up')
  }

  async #erase(): Promise<void> {
    const [stage, user, key] = [this.#stage, this.random.pick(this.#users), 'a/']
    const { store } = stage
    const ids: number[] = []
    for (let left = 3; left > 0; left--) {
      await user.put(store, key)
      await user.past.note(store)
      ids.push(...(await stage.chunksOf(user.bucket, key)))
    }
    await store.admin.undo.erase(user.bucket, { prefix: key, exact: true })
    user.past.erased(key)
    stage.restartLeader()
    for (const moment of user.past.moments.slice(-3)) await user.past.read(store, moment)
    await stage.untilErased(ids)
    await this.#checkHorizons()
  }

  async #fillDisks(): Promise<void> {
    await new Pressure(this.#stage).run(needs[this.options.seed % needs.length] ?? 'put')
    await this.#stage.untilRepaired()
    await this.#work()
    await this.#check(2)
  }

  async #restore(): Promise<void> {
    const { store } = this.#stage
    this.#isRestored = true
    const reach = async (): Promise<string> =>
      (await Promise.all(this.#users.map(({ past }) => past.reachable(store)))).map(({ length }) => length).join()
    const before = await reach()
    await restoreBackup(this.#env, this.#stage, this.#users)
    if ((await reach()) !== before) throw new Error('a restore from a backup has moved a horizon')
    await this.#check(4)
    if (this.options.seed % 2 === 1) {
      this.#stage = await restoreArchive(this, this.#env, this.#stage)
      await this.#work()
      await this.#check(4)
    }
    const { admin } = this.#stage.store
    await this.#stage.until('resume deletes', async () => void (await admin.deletes.resume({ giveUp: true })))
  }

  protected async steps(): Promise<void> {
    const steps = {
      'set up the cluster': () => this.#prepare(),
      'undo under faults': () => this.#chaos(),
      'bring back a bucket': () => this.#removeBucket(),
      erase: () => this.#erase(),
      'fill the disks': () => this.#fillDisks(),
      restore: () => this.#restore(),
      'turn undo off': () => this.#stage.checkNoLeak(),
    }
    for (const [what, step] of Object.entries(steps)) {
      this.world.note('run', what)
      await this.during(what, 4 * this.options.healMs, step)
    }
  }

  /** A restore skips log indexes, which the checks of a meta node do not expect. */
  protected checkEvent(): void {
    if (this.#isRestored) return
    const { last } = this.world
    for (const meta of this.#stage.site.metas) if (last === undefined || last === meta.host) meta.check()
  }

  protected failure(cause: Error): Error {
    return new SimFailure(cause, [], { sdkClients: [], storage: 'real' })
  }

  protected summary(): RunSummary {
    const operations = this.#users.reduce((sum, { past }) => sum + past.moments.length, 0)
    const plan = describeCounts(Object.keys(this.#counts).sort(), this.#counts)
    return { operations, applied: this.#stage.site.leader?.node?.applied().index ?? 0, plan, volumeRecoveries: 0 }
  }
}
