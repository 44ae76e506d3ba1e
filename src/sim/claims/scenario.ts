/**
 * One or three servers, or two and a witness, run the code of `holdfast server` on disks of any fill. In each round, users work, a first
 * fault may strike, and a moment later the judge tests a claim of `status`.
 */

import { openArchive } from '../../archive/store/open.ts'
import { assert } from '../../base/assert.ts'
import { newArchiveJob } from '../../model/archive/spec.ts'
import { StoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { archiverHost, openFiles } from '../archive/archiver.ts'
import { identityCompressor } from '../archive/fakes.ts'
import { restoreInto, Site } from '../archive/site.ts'
import { type Counts, describeCounts } from '../check/counts.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { bucket, type RecoveryContext } from '../recovery/context.ts'
import { createCluster, SimServer } from '../recovery/server.ts'
import { MemoryS3 } from '../s3/store.ts'
import { spaceChunkBytes, spaceDiskSizes } from '../space/plan.ts'
import { SimNet } from '../world/net.ts'
import { Judge } from './judge.ts'
import { type ClaimsPlan, drawClaimsPlan, type FirstFault, type Round } from './plan.ts'
import { Servers } from './servers.ts'
import type { Repair } from './testbed.ts'

const MiB = 2 ** 20
const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
const objectBytes = 256 * 1024
const roundMs = 1_200_000
const settings = { everyMs: 20_000, keep: [{ periodMs: 0, forMs: 86_400_000 }], lockMs: 0, rate: 0, excluded: [] }

export class ClaimsScenario extends SimRun implements RecoveryContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly crypto: Crypto
  readonly masterKey: Uint8Array = this.random.bytes(32)
  readonly backupMs: number
  readonly compactEntries: number = 20_000
  readonly tuning: RecoveryContext['tuning'] = {
    diskSizes: spaceDiskSizes,
    meta: { gcGraceMs: 900_000, gcGraceYields: true },
  }
  readonly #plan: ClaimsPlan
  readonly #servers: readonly SimServer[]
  readonly #steps: string[]
  readonly #counts: Counts = {}
  readonly #testbed: Servers
  readonly #judge: Judge
  readonly #s3: MemoryS3
  #restoredSites = 0

  constructor(options: SimOptions, crypto: Crypto, plan: ClaimsPlan = drawClaimsPlan(options.seed)) {
    super(options)
    this.#plan = plan
    this.backupMs = plan.backupMs
    this.#servers = plan.disks.map((disks, at) => new SimServer(this, at, disks))
    this.#steps = [`servers with ${plan.disks.join('+')} disks`]
    this.crypto = crypto
    this.#s3 = new MemoryS3({ ...this.env(bystander('store')), crypto })
    this.#testbed = new Servers(this, this.#servers)
    this.#testbed.withRestoredSite = (use) => this.#withRestoredSite(use)
    const count = (event: string): void => void (this.#counts[event] = (this.#counts[event] ?? 0) + 1)
    const { isCoded = false } = plan
    if (isCoded) this.#steps.push('4+2')
    this.#judge = new Judge(this.#testbed, { bucket, objectBytes, isCoded, random: this.random.fork('judge'), count })
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'the operator waits', undefined, resolve))
  }

  tell(step: string): void {
    this.world.note('operator', step)
    this.#steps.push(step)
  }

  connect(): Store {
    const env = { ...this.env(bystander('user')), crypto: this.crypto }
    return createClient(env, { meta: this.#meta, chunkBytes: spaceChunkBytes })
  }

  get #meta(): string[] {
    return this.#servers.flatMap(({ isWitness, address }) => (isWitness ? [] : address))
  }

  protected async steps(): Promise<void> {
    await this.during('create the cluster', roundMs, () => this.#create())
    for (const round of this.#plan.rounds) await this.during(round.claim.loss, roundMs, () => this.#round(round))
  }

  async #create(): Promise<void> {
    await createCluster(this, this.#servers)
    await this.#testbed.untilUp()
    await this.#judge.bucket.create()
    await this.#judge.volume.create()
    if (this.#plan.rounds.some(({ claim }) => claim.needs === 'withRestoredSite')) await this.#addArchive()
    this.#fill(this.#plan)
    await this.sleep(5000)
  }

  /** Most of the fill belongs to another program, which saves the time to write it. */
  #fill({ roomMiB, percent }: ClaimsPlan): void {
    this.tell(`${percent} % full with ${roomMiB} MiB of room`)
    const freeBytes = roomMiB * MiB + spaceDiskSizes.reserveBytes
    for (const { directory } of this.#servers.flatMap(({ disks }) => disks)) {
      const { device } = directory
      const usedBytes = device.capacityBytes - device.freeBytes()
      device.capacityBytes = Math.max(Math.round(freeBytes / (1 - percent / 100)), usedBytes + freeBytes)
      device.fill(freeBytes)
    }
  }

  get #access(): Parameters<typeof openFiles>[2] {
    return { place: { origin: this.#s3.origin, bucket: 'archive', prefix: '' }, credentials: this.#s3.credentials }
  }

  async #addArchive(): Promise<void> {
    const { net, random, masterKey } = this
    this.#s3.createBucket('archive')
    await this.#testbed.store.admin.jobs.create(newArchiveJob('main', this.#access, settings))
    const meta = this.#meta
    const calls = { env: this.env.bind(this), fail: this.fail.bind(this) }
    archiverHost({ ...calls, net, random, meta, prefix: '', keyFiles: [[masterKey]] }, 0, this.#s3, this.crypto).start()
    await this.#testbed.until('a first point', ({ archives }) => Boolean(archives?.[0]?.point))
  }

  /** The restore gets only the archive and the key, so the original may go on. */
  async #withRestoredSite<T>(use: (store: Store) => Promise<T>): Promise<T> {
    const { crypto, masterKey } = this
    const env = { ...this.env(bystander('restore')), crypto, compressor: identityCompressor }
    const { signal } = new AbortController()
    const archive = openArchive(env, { files: openFiles(env, this.#s3, this.#access, signal), masterKeys: [masterKey] })
    const { points } = await archive.points()
    const point = points.findLast(({ state }) => state === 'complete')
    assert(point !== undefined, 'an archive that protects the site has a complete point')
    this.tell('restore the archive')
    const site = new Site(this, ++this.#restoredSites, crypto, masterKey, { diskSizes: spaceDiskSizes })
    try {
      const missing = await restoreInto(env, site, { archive, point, points, signal })
      if (missing !== undefined) throw new StoreError('DATA_LOST', missing)
      return await use(site.store)
    } finally {
      site.destroy()
    }
  }

  async #round({ changes, fault, waitMs, claim }: Round): Promise<void> {
    const testbed = this.#testbed
    testbed.exports.keepJournals()
    await this.#judge.bucket.work(changes)
    const repair = await this.#strike(fault)
    await this.sleep(waitMs)
    this.tell(`test ${claim.loss}`)
    await this.#judge.test(claim)
    await repair?.()
  }

  /** Only a fault that the cluster says it survives. */
  async #strike(fault: FirstFault): Promise<Repair | undefined> {
    const testbed = this.#testbed
    const { tolerance } = await testbed.store.admin.status()
    const server = this.random.pick(this.#servers)
    let repair: Repair | undefined
    if (fault === 'disk' && tolerance?.data.disks) repair = await testbed.loseDisks(1)
    if (fault === 'machine' && tolerance?.machines) repair = await testbed.loseMachines(1)
    if (fault === 'restart') {
      this.tell(`${server.name} restarts`)
      await server.end('kill')
      server.start()
      await testbed.untilUp()
    }
    await testbed.untilNoticed()
    return repair
  }

  protected checkEvent(): void {}

  protected summary(): RunSummary {
    const counts = describeCounts(Object.keys(this.#counts).sort(), this.#counts)
    return {
      operations: this.#plan.rounds.length,
      applied: 0,
      plan: `${this.#steps.join(', ')}; ${counts}`,
      volumeRecoveries: 0,
    }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} (${this.#steps.join(', ')})`, { cause })
  }
}
