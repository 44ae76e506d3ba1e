/** One soak: runs the load and the faults for the given time, and judges the result. */

import { setTimeout as delay } from 'node:timers/promises'
import { Prng } from '../../src/base/prng.ts'
import { falseAlarms } from './checks/alerts.ts'
import { type FailedRequest, outageMs, unexplained } from './checks/availability.ts'
import { isHealthyUnderLoad } from './checks/health.ts'
import type { Interval } from './checks/object-model.ts'
import { aboveCeilings, type Judged, judgedRunMinMs, judgeResources, type Series } from './checks/resources.ts'
import { type FaultKind, faultOrder, faults, openingFaults, victimOf } from './faults.ts'
import { checkBucket, checkCluster, checkCoded, checkCopies, checkLifecycle, makeRoomForMoves } from './final-checks.ts'
import { createBuckets, setLifecycleRules } from './load/buckets.ts'
import { buckets, Gateway } from './load/gateway.ts'
import { Journal } from './load/journal.ts'
import { busyShare } from './load/pace.ts'
import { createRewoundBucket, rewindOnce } from './load/rewind-load.ts'
import { S3Load } from './load/s3-load.ts'
import { VolumeLoad } from './load/volume-load.ts'
import { addArchive, makeLastPoint, restoreFromArchive, restoreFromJournal } from './restores.ts'
import { Sampler } from './sampler.ts'
import { diskMiB, diskPaths, eventually, floatingAddress, type Server, type Sites } from './sites.ts'

export interface Settings {
  readonly runMs: number
  readonly seed: number
  readonly faultEveryMs: number
  readonly kinds: readonly FaultKind[]
}

/** From the injection until the cluster is healthy and every client is served again. */
export interface FaultRecord extends Interval {
  readonly kind: FaultKind
  readonly s3OutageMs: number
  readonly addressOutageMs: number
  readonly volumeOutageMs: number
}

export interface Result {
  readonly settings: Settings
  /** Empty if the soak has passed. */
  readonly failures: readonly string[]
  readonly counts: Readonly<Record<string, number>>
  /** The bytes that clients wrote, in sizes of a machine's disks. Each machine gets a replica of them all. */
  readonly diskFills: number
  /** The factor by which the load was slowed for this host. */
  readonly slowdown: number
  readonly faults: readonly FaultRecord[]
  readonly failedRequests: readonly FailedRequest[]
  /** Empty if the run is too short. */
  readonly growth: readonly Judged[]
  readonly series: readonly Series[]
}

const sampleEveryMs = { short: 5000, long: 15_000 }
/** The least time between the recovery from a fault and the next one. */
const calmMs = 5000
/** A fault lasts a quarter of the time between two, within these bounds. A node is declared down after 10 s. */
const holdMs = { min: 13_000, max: 40_000 }
const paceWindowMs = 15_000
const diskFillsMin = 1.5

export class Soak {
  readonly #settings: Settings
  readonly #sites: Sites
  readonly #say: (line: string) => void
  readonly #random: Prng
  readonly #journal = new Journal()
  readonly #sampler: Sampler
  readonly #gateways: readonly Gateway[]
  readonly #floating: Gateway
  readonly #second: Gateway
  readonly #s3: S3Load
  readonly #volume: VolumeLoad
  readonly #faults: (Interval & { readonly kind: FaultKind })[] = []
  readonly #failures: string[] = []

  /** The sites must be running. */
  constructor(settings: Settings, sites: Sites, say: (line: string) => void) {
    this.#settings = settings
    this.#sites = sites
    this.#say = say
    this.#random = new Prng(settings.seed)
    this.#sampler = new Sampler(sites)
    this.#floating = new Gateway(sites.dialer, sites.servers[0], floatingAddress)
    this.#gateways = [...sites.servers.map((server) => new Gateway(sites.dialer, server)), this.#floating]
    this.#second = new Gateway(sites.dialer, sites.second)
    this.#s3 = new S3Load(this.#gateways, this.#journal, this.#random.fork('s3'))
    this.#volume = new VolumeLoad(sites, this.#journal, this.#random.fork('volume'))
  }

  async run(): Promise<Result> {
    await this.#prepare()
    this.#say('the load starts')
    const stop = new AbortController()
    const signal = AbortSignal.any([stop.signal, this.#sites.signal])
    const sampling = this.#attempt(async () => {
      const everyMs = this.#settings.runMs < 3 * judgedRunMinMs ? sampleEveryMs.short : sampleEveryMs.long
      const pause = (): Promise<void> => delay(everyMs, undefined, { signal }).catch(() => undefined)
      while (!signal.aborted) await Promise.all([this.#sampler.sample(), pause()])
    })
    const random = this.#random.fork('rewind')
    const rewind = (): Promise<number> => rewindOnce(this.#sites, this.#floating, this.#journal, random)
    const rewinding = this.#journal.repeat('rewind', signal, rewind)
    const load = Promise.all([rewinding, this.#s3.run(signal), this.#volume.run(signal), sampling])
    const isComplete = await this.#attempt(() => this.#injectFaults())
    stop.abort()
    await load
    this.#say('the load has stopped')
    this.#failures.push(...falseAlarms(this.#sites.chat.messages(), this.#faults))
    await this.#verify()
    return this.#result(isComplete)
  }

  /** A failure counts against the soak, and the other checks still run. */
  async #attempt(step: () => Promise<unknown>): Promise<boolean> {
    try {
      await step()
      return true
    } catch (error) {
      this.#failures.push(error instanceof Error ? error.message : String(error))
      return false
    }
  }

  async #prepare(): Promise<void> {
    const sites = this.#sites
    const { s3, security } = sites.second.file
    for (const gateway of [this.#gateways[0]!, this.#second]) await createBuckets(gateway)
    await setLifecycleRules(this.#gateways[0]!)
    for (const bucket of Object.values(buckets)) {
      const remote = `--remote-ca ${security!.ca} --remote-access-key ${s3!.accessKeyId}`
      await sites.run(
        `replication add ${bucket} --to ${sites.second.address}:7400/${bucket} ${remote}`,
        s3!.secretAccessKey,
      )
    }
    await createRewoundBucket(this.#gateways[0]!)
    await sites.run(`erasure set ${buckets.plain} 4+2 --after 10s`)
    await sites.run(`address set ${floatingAddress}`)
    sites.nbd.machine.write('/run/chat.url', sites.chat.url, 0o600)
    await sites.run('alert add chat --url-file /run/chat.url')
    await Promise.all([this.#s3.prepare(), this.#volume.prepare()])
    await addArchive(sites, this.#settings.runMs)
    await sites.untilHealthy()
  }

  async #injectFaults(): Promise<void> {
    const { runMs, faultEveryMs, kinds } = this.#settings
    const [sites, random] = [this.#sites, this.#random.fork('victims')]
    const wait = (ms: number): Promise<void> => delay(Math.max(0, ms), undefined, { signal: sites.signal })
    const hold = (): Promise<void> => wait(Math.min(Math.max(faultEveryMs / 4, holdMs.min), holdMs.max))
    const spared = sites.servers[random.below(sites.servers.length)]!
    const endMs = Date.now() + runMs
    await this.#journal.pace.fit(() => busyShare(() => wait(paceWindowMs)))
    this.#say(`the load runs at ${Math.round(100 / this.#journal.pace.slowdown)}% of its full rate`)
    let nextMs = Date.now() + faultEveryMs
    for (const kind of faultOrder(kinds, this.#random.fork('faults'))) {
      // On a slow host, the roll alone outlasts a short run.
      if (openingFaults.includes(kind)) nextMs = Math.min(nextMs, Date.now() + calmMs)
      else if (nextMs + calmMs > endMs) break
      await wait(nextMs - Date.now())
      const { meta } = await sites.untilHealthy(sites.servers, isHealthyUnderLoad)
      const leader = meta.find(({ role }) => role === 'leader')?.address ?? ''
      const victim = victimOf(kind, sites, leader, spared, random)
      const startMs = Date.now()
      const hasVictim = !openingFaults.includes(kind) && kind !== 'cut-second-site'
      this.#say(`${kind}${hasVictim ? ` on ${victim.machine.name} (${victim.address})` : ''}; the leader is ${leader}`)
      try {
        const loads = { s3: this.#s3, volume: this.#volume }
        await faults[kind].inject({ sites, ...loads, sampler: this.#sampler, victim, random, hold })
        await this.#untilRecovered()
      } catch (error) {
        throw new Error(`${kind}: ${(error as Error).message}`, { cause: error })
      } finally {
        this.#faults.push({ kind, startMs, endMs: Date.now() })
      }
      const unexcused = this.#unexcused()
      if (unexcused.length > 0) this.#say(`FAILED ${unexcused.length} times so far: ${unexcused.at(-1)}`)
      nextMs = Math.max(startMs + faultEveryMs, Date.now() + calmMs)
    }
    await wait(endMs - Date.now())
  }

  async #untilRecovered(): Promise<void> {
    for (const gateway of this.#gateways) gateway.closeIdleConnections()
    const sinceMs = Date.now()
    await eventually('all clients are served', this.#sites.signal, () => {
      if (!this.#s3.servesSince(sinceMs)) throw new Error('a gateway stores nothing')
      if ((this.#journal.successes.volume.at(-1) ?? 0) < sinceMs) throw new Error('the volume flushes nothing')
    })
    await this.#sites.untilHealthy(this.#sites.servers, isHealthyUnderLoad)
    // The fault may have moved the floating address meanwhile.
    this.#floating.closeIdleConnections()
  }

  async #verify(): Promise<void> {
    const [sites, first, checked] = [this.#sites, this.#gateways[0]!, [this.#s3.plain, this.#s3.versioned]]
    const steps = [
      () => this.#volume.close(),
      () => this.#volume.verify(sites.servers),
      () => checkLifecycle(sites, first, checked),
      () => this.#s3.checkLock(first),
      ...checked.map((bucket) => () => checkCopies(sites, first, this.#second, bucket)),
      () => checkCoded(sites),
      () => makeLastPoint(sites),
      () => makeRoomForMoves(sites),
      () => checkCluster(sites, sites.servers),
      () => checkCluster(sites, [sites.second]),
      () => this.#verifyRestore('journal', restoreFromJournal),
      () => this.#verifyRestore('archive', restoreFromArchive),
    ]
    for (const step of steps) {
      sites.signal.throwIfAborted()
      await this.#attempt(step)
    }
  }

  async #verifyRestore(source: string, restore: (sites: Sites) => Promise<readonly Server[]>): Promise<void> {
    this.#say(`restore from the ${source}`)
    const sites = this.#sites
    const servers = await restore(sites)
    const gateway = new Gateway(sites.dialer, sites.servers[0], servers[0]!.address)
    for (const bucket of [this.#s3.plain, this.#s3.versioned]) await checkBucket(gateway, bucket)
    await this.#s3.checkLock(gateway)
    await this.#volume.verify(servers)
    this.#journal.count(`restores from the ${source}`)
  }

  /** The failed requests that no fault explains. */
  #unexcused(): string[] {
    // A roll excuses only the clients that use a machine's own address.
    const isUnaffectedByRoll = ({ what }: FailedRequest): boolean =>
      [`probe-${floatingAddress}:`, 'rewind:', 'volume:', 'snapshots:'].some((client) => what.startsWith(client))
    const unplanned = this.#faults.filter(({ kind }) => kind !== 'roll')
    return this.#journal.failed
      .flatMap((one) => unexplained([one], isUnaffectedByRoll(one) ? unplanned : this.#faults))
      .map(({ what, endMs }) => `a request failed without a fault at ${new Date(endMs).toISOString()}: ${what}`)
  }

  #result(isComplete: boolean): Result {
    const { findings, failed, successes, counts, writtenBytes } = this.#journal
    const { series, crashes } = this.#sampler
    const models = [this.#s3.plain.model, this.#s3.versioned.model]
    const { runMs } = this.#settings
    const isJudged = isComplete && runMs >= judgedRunMinMs
    const resources = isJudged ? judgeResources(series, runMs) : { judged: [], failures: [] }
    const diskFills = writtenBytes / 2 ** 20 / diskMiB / diskPaths.length
    const failures = [
      ...findings,
      ...models.flatMap((model) => model.findings),
      ...this.#failures,
      ...crashes,
      ...aboveCeilings(series),
      ...resources.failures,
      ...(isJudged && diskFills < diskFillsMin ? [`the load filled the disks fewer than ${diskFillsMin} times`] : []),
      ...this.#unexcused(),
    ]
    return {
      settings: this.#settings,
      failures,
      counts: { ...counts, expiries: models.reduce((sum, { expired }) => sum + expired, 0) },
      diskFills,
      slowdown: this.#journal.pace.slowdown,
      faults: this.#faults.map((fault) => ({
        ...fault,
        s3OutageMs: outageMs(successes.s3, fault),
        addressOutageMs: outageMs(successes.address, fault),
        volumeOutageMs: outageMs(successes.volume, fault),
      })),
      failedRequests: failed,
      growth: resources.judged,
      series,
    }
  }
}
