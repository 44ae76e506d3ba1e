/**
 * What space pressure adds to a simulated run. Clients overwrite a cluster that is 70 % full while faults occur. After
 * healing, the cluster must take overwrites without an error, fill up completely, and take puts soon after deletes.
 */

import type { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { retryUntilSolved } from '../check/retry.ts'
import { Values } from '../clients/values.ts'
import { ClientHost } from '../cluster/client-host.ts'
import type { SimContext } from '../cluster/context.ts'
import type { ScheduleHeal } from '../cluster/disk-faults.ts'
import type { MetaHost } from '../cluster/meta-host.ts'
import { bystander } from '../cluster/run.ts'
import type { RealStorageHost } from '../cluster/storage-host.ts'
import type { Seeded } from '../world/seed.ts'
import { Claims, type Life } from './claims.ts'
import { largeKey, lockedBucket, spaceBucket, SpaceClient, type SpaceClientOptions } from './client.ts'
import { conversionBytes, objectBytes, spaceChunkBytes, type SpacePlan, usableDiskBytes } from './plan.ts'
import { SpaceWatch } from './watch.ts'

const copies = 3
const liveShare = 0.7
/** The large object and the locked one, in units of `objectBytes`. */
const otherObjects = 6
const resumeMs = 15_000
/** A cluster may follow a clock with a smaller error (docs/RULES.md, rule 26). */
const undetectedMaxMs = 300_000
const clockErrorsMs = [3_600_000, -3_600_000, 365 * 86_400_000, -365 * 86_400_000]

interface SpaceScenarioOptions {
  readonly context: SimContext
  readonly plan: SpacePlan
  readonly metas: readonly MetaHost[]
  readonly storages: readonly RealStorageHost[]
  readonly meta: readonly string[]
  readonly healMs: number
}

function mustSucceed(what: string, error: StoreError | undefined): void {
  if (error !== undefined) throw new Error(`${what} failed: ${error.code} ${error.message}`)
}

export class SpaceScenario {
  readonly claims: Claims
  readonly watch: SpaceWatch
  readonly clients: readonly ClientHost[]
  readonly #options: SpaceScenarioOptions
  readonly #random: Seeded
  readonly #values = new Values()
  readonly #keys: string[]
  #user: SpaceClient | undefined
  #hasWrongClock = false

  constructor(options: SpaceScenarioOptions) {
    const { context, plan, storages } = options
    this.#options = options
    this.#random = context.random.fork('space')
    const fitting = (plan.nodes * usableDiskBytes) / copies / objectBytes
    const length = plan.isRoomy ? 8 : Math.round(liveShare * fitting) - otherObjects
    this.#keys = Array.from({ length }, (_, at) => `k${at}`)
    const disks = storages.flatMap((storage) => storage.disks)
    const isOnEveryDisk = ({ chunks }: Life): boolean => disks.every((disk) => chunks.some((id) => disk.holds(id)))
    this.claims = new Claims(plan.graceMs, () => context.world.nowMs, isOnEveryDisk)
    this.watch = new SpaceWatch(context.world, this.claims, disks)
    this.clients = (['writer', 'writer', 'reader', 'operator'] as const).map(
      (role, at) => new ClientHost(context, `p${at + 1}`, (env) => this.#client(env, role)),
    )
  }

  #client(env: Env, role: SpaceClientOptions['role']): SpaceClient {
    const shared = { meta: this.#options.meta, copies, values: this.#values, keys: this.#keys, claims: this.claims }
    const chunkBytes = role === 'reader' ? undefined : spaceChunkBytes
    return new SpaceClient({ ...shared, env, role, chunkBytes, random: this.#random.fork('client') })
  }

  /** A client that is exempt from faults. Its writer lease stays open. */
  get #admin(): SpaceClient {
    return (this.#user ??= this.#client(this.#options.context.env(bystander('user')), 'operator'))
  }

  async #asReader<T>(work: (reader: SpaceClient) => Promise<T>): Promise<T> {
    const reader = this.#client(this.#options.context.env(bystander('reader')), 'reader')
    const result = await work(reader)
    await reader.sdk.close()
    return result
  }

  #until(what: string, step: () => Promise<string | undefined>, forMs = this.#options.healMs): Promise<void> {
    return retryUntilSolved(this.#options.context.world, { who: 'user', what, forMs }, step)
  }

  /** Called after every event. */
  noteClocks(): void {
    for (const { host } of this.#options.metas) {
      const { nowMs } = this.#options.context.world
      const errorMs = Math.abs(host.wallOffsetMs + host.clockMs(nowMs) - nowMs)
      // One leader may be behind by this much, and the next one ahead.
      if (errorMs <= undetectedMaxMs) this.claims.toleranceMs = Math.max(this.claims.toleranceMs, 2 * errorMs)
    }
  }

  /** Moves the clock of one meta node, mostly the leader's, far enough to end every claim. */
  setWrongClock(later: ScheduleHeal): void {
    if (this.#hasWrongClock) return
    const { metas } = this.#options
    const leader = metas.find(({ node }) => node?.status().role === 'leader')
    const { host } = leader !== undefined && this.#random.chance(0.7) ? leader : this.#random.pick(metas)
    this.#hasWrongClock = true
    this.claims.count('wrong clocks')
    host.wallOffsetMs = this.#random.pick(clockErrorsMs)
    later(1000, 6000, () => {
      host.wallOffsetMs = 0
      this.#hasWrongClock = false
    })
  }

  async prepare(): Promise<void> {
    const { plan } = this.#options
    const admin = this.#admin
    const { buckets } = admin.sdk
    await this.#until('raise the cluster version', async () => void (await admin.sdk.admin.version.raise()))
    await this.#until('make the buckets', async () => {
      const names = (await buckets.list()).map(({ name }) => name)
      const config = { versioning: 'Enabled', objectLock: {} } as const
      if (!names.includes(spaceBucket)) await buckets.create(spaceBucket)
      if (!names.includes(lockedBucket)) await buckets.create(lockedBucket, { config })
      return (await admin.put('held', lockedBucket))?.message
    })
    await this.#until('put', async () => (await this.#asReader((reader) => reader.put(largeKey)))?.message)
    for (const key of this.#keys) await this.#until('put', async () => (await admin.put(key))?.message)
    if (plan.hasStripes) await this.#convert()
    if (plan.holdsDeletes) await this.#holdDeletes()
  }

  async #convert(): Promise<void> {
    const { erasure } = this.#admin.sdk
    const devices = this.#options.storages.flatMap(({ disks }) => disks.map(({ device }) => device))
    for (const device of devices) device.capacityBytes += conversionBytes
    await this.#until('set the policy', async () => void (await erasure.set(spaceBucket, '2+2', { afterMs: 1000 })))
    await this.#until('convert the objects', async () => {
      const { codedBytes } = await erasure.status()
      return codedBytes < this.#keys.length * objectBytes ? `only ${codedBytes} bytes are coded` : undefined
    })
    for (const device of devices) device.capacityBytes -= conversionBytes
  }

  /** A disk that is newer than the metadata suspends deletes when its node registers (docs/RULES.md, rule 2). */
  async #holdDeletes(): Promise<void> {
    const storage = this.#random.pick(this.#options.storages)
    await storage.disks[0]?.plant(this.watch.nextChunk + 2 ** 24)
    // The write resolved inside an event of the node.
    await this.#admin.sleep(0)
    storage.crash()
    storage.start()
    await this.#until('hold deletes', async () => (this.claims.areDeletesHeld ? undefined : 'they are not held'))
  }

  /** Does what the status asks of an operator after the faults. */
  async settle(): Promise<void> {
    const { admin } = this.#admin.sdk
    await this.#until('resume deletes and confirm the time', async () => {
      if (this.claims.areDeletesHeld) await admin.deletes.resume({ giveUp: true })
      const { codes, notices } = await admin.status()
      if ([...codes, ...notices].some(({ code }) => code === 'CLOCK_UNCONFIRMED')) await admin.confirmClock()
      return undefined
    })
  }

  async verify(): Promise<void> {
    const { context, plan } = this.#options
    const admin = this.#admin
    await this.#until('delete the chunks of failed writes', async () => this.watch.leak())
    this.claims.quietSinceMs = context.world.nowMs
    await this.#until('back up', async () => (await admin.backUp())?.message)
    const [cut] = await Promise.all([this.#asReader((reader) => reader.downloadReplaced(1500)), this.#overwrite()])
    mustSucceed('a steady download of a replaced object', cut)
    if (!plan.isRoomy) await this.#fillAndDelete()
    for (const key of [largeKey, ...this.#keys]) await this.#until('read', () => admin.read(key))
    await this.#until('read', () => admin.read('held', lockedBucket))
    await admin.sdk.close()
    await this.#until('delete the chunks of refused writes', async () => this.watch.leak())
  }

  /** Returns the refusal of a full cluster. Other errors, which slow disks cause, are retried. */
  async #put(key: string): Promise<StoreError | undefined> {
    let error: StoreError | undefined
    await this.#until(`put ${key}`, async () => {
      error = await this.#admin.put(key)
      return error?.code === 'NO_SPACE' ? undefined : error?.message
    })
    await this.#admin.checkStatus()
    return error
  }

  /** One key is rewritten first, which makes garbage outside the backup. Rewriting all then needs the backup's space. */
  async #overwrite(): Promise<void> {
    for (const keys of [['k0', 'k0', 'k0', 'k0'], this.#keys]) {
      for (const key of keys) mustSucceed('an overwrite with 70 % live data', await this.#put(key))
      if (keys !== this.#keys) await this.#admin.sleep(11_000)
    }
  }

  async #fillAndDelete(): Promise<void> {
    const { context, plan } = this.#options
    const admin = this.#admin
    const download = this.#asReader((reader) => reader.downloadReplaced(1500))
    while ((await this.#put(`k${this.#keys.length}`)) === undefined) this.#keys.push(`k${this.#keys.length}`)
    this.claims.count('puts refused on full disks')
    const unused = this.watch.unusedSpace()
    if (unused !== undefined) throw new Error(`${admin.trouble}, but ${unused}`)
    if ((await download) !== undefined) this.claims.count('downloads cut on full disks')
    await admin.removeLocked()
    await this.#until('read on full disks', () => admin.read('k0'), resumeMs)
    const all = this.#random.shuffle(this.#keys.splice(0))
    this.#keys.push(...all.splice(0, all.length / 2))
    await Promise.all(all.map((key) => admin.sdk.delete(spaceBucket, key)))
    const startMs = context.world.nowMs
    for (const key of all.slice(0, 4)) mustSucceed('a put after deleting half', await this.#put(key))
    const tookMs = Math.round(context.world.nowMs - startMs)
    if (tookMs > resumeMs + (plan.graceMs ?? 0)) throw new Error(`puts resumed ${tookMs} ms after deleting half`)
  }
}
