/**
 * One simulated run: real meta nodes, storage nodes and clients in one process, in virtual time, from one seed.
 *
 * The run forms the cluster, runs clients while the nemesis injects faults, and heals all faults. The cluster must then
 * recover by itself: it has a leader, accepts a write, serves every acknowledged object, has every chunk fully
 * replicated, and has equal digests. Invariants are checked after every event, and the history at the end.
 * The same seed gives the same events, and so the same `hash`.
 */

import type { Env } from '../../ports/env.ts'
import { ClientHost } from './client-host.ts'
import type { SimProcess } from '../world/clock.ts'
import type { SimContext } from './context.ts'
import { checkHistory, History } from '../check/history.ts'
import { Invariants } from '../check/invariants.ts'
import { MetaCaller } from '../clients/meta-caller.ts'
import { metaAddress, metaConfig } from './meta-config.ts'
import { MetaHost } from './meta-host.ts'
import { ModelClient } from '../clients/model-client.ts'
import { Nemesis } from './nemesis.ts'
import { SimFailure, type SimOptions, type SimResult } from './outcome.ts'
import type { ErasurePlan } from '../erasure/plan.ts'
import { ErasureScenario } from '../erasure/scenario.ts'
import { SimNet } from '../world/net.ts'
import { Operator } from './operator.ts'
import { SdkClient } from '../clients/sdk-client.ts'
import { bystander, type RunSummary, SimRun } from './run.ts'
import { PartitionScenario } from '../partitions/scenario.ts'
import { SitesScenario } from '../sites/scenario.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { localDisksOf, ModelStorageHost, RealStorageHost, type StorageHost } from './storage-host.ts'
import { describeSwarm, drawSwarm, type Swarm } from './swarm.ts'
import { UploadClient } from '../clients/upload-client.ts'
import { Values } from '../clients/values.ts'
import { VersionClient } from '../clients/version-client.ts'
import { SessionClient, SessionMachines } from '../clients/session-client.ts'
import { VolumeClient } from '../clients/volume-client.ts'
import { VolumeLedger } from '../check/volume-ledger.ts'
import type { SimWorker, WorkloadOptions } from '../clients/workload.ts'
import { spaceDiskSizes, type SpacePlan } from '../space/plan.ts'
import { SpaceScenario } from '../space/scenario.ts'
import { MembersScenario } from '../members/scenario.ts'
import { MigrationScenario } from '../migration/scenario.ts'
import { RecoveryScenario } from '../recovery/scenario.ts'
import { simulateAlerts } from '../alerts/scenario.ts'
import { simulateRoll } from '../roll/scenario.ts'
import { ArchiveScenario } from '../archive/scenario.ts'
import { UndoScenario } from '../undo/scenario.ts'
import { ClaimsScenario } from '../claims/scenario.ts'
import { PairScenario } from '../pair/scenario.ts'
import { GrowthScenario } from '../growth/scenario.ts'
import { checkSummaries } from '../check/summaries.ts'

const bucket = 'bucket'
const copies = 3

class Simulation extends SimRun implements SimContext {
  readonly net: SimNet
  readonly invariants: Invariants
  readonly diskSizes: SimContext['diskSizes']
  readonly scrubs: boolean
  readonly #history = new History()
  readonly #values = new Values()
  readonly #swarm: Swarm
  /** Founding members, then those that an operator added. */
  readonly #metas: MetaHost[]
  readonly #storages: readonly StorageHost[]
  readonly #clients: readonly ClientHost[]
  readonly #nemesis: Nemesis
  readonly #operator: Operator
  readonly #keys: readonly string[]
  readonly #volumes: readonly VolumeLedger[]
  readonly #machines = new SessionMachines()
  readonly #erasure: ErasureScenario | undefined
  readonly #space: SpaceScenario | undefined
  #idleEventsPerSecond: number | undefined
  #pulls = 0

  constructor(options: SimOptions) {
    super(options)
    const swarm = drawSwarm(this.random.fork('swarm'), options)
    this.#swarm = swarm
    this.diskSizes = swarm.space && spaceDiskSizes
    this.scrubs = swarm.space === undefined
    this.#keys = Array.from({ length: swarm.keyCount }, (_, at) => `key-${at}`)
    this.net = new SimNet(this.world, this.random.fork('net'), swarm.net)
    this.#metas = Array.from({ length: swarm.metaCount }, (_, i) => this.#meta(i))
    this.#storages = Array.from({ length: swarm.storageCount }, (_, i) => this.#storage(i))
    const disks = this.#storages.flatMap((storage) => storage.disks)
    this.invariants = new Invariants(disks, this.#history, () => this.#newest()?.peek())
    this.#volumes = Array.from({ length: swarm.volumeClients }, (_, i) => new VolumeLedger(`b${i + 1}`))
    this.#erasure = swarm.erasure && this.#createErasure(swarm.erasure)
    this.#space = swarm.space && this.#createSpace(swarm.space)
    this.invariants.observer = (this.#erasure ?? this.#space)?.watch
    this.#clients = [
      ...((this.#erasure ?? this.#space)?.clients ?? []),
      ...swarm.sdkClients.map(
        (sdk, i) => new ClientHost(this, `c${i + 1}`, (env, host) => this.#worker(sdk, env, host)),
      ),
      ...Array.from(
        { length: swarm.versionClients },
        (_, i) => new ClientHost(this, `v${i + 1}`, (env, host) => this.#versionClient(env, host)),
      ),
      // It needs cluster version 3, which only runs with version clients have.
      ...(swarm.versionClients > 0 ? [new ClientHost(this, 'u1', (env, host) => this.#uploadClient(env, host))] : []),
      ...this.#volumes.map((one) => new ClientHost(this, one.name, (env, host) => this.#volumeUser(one, env, host))),
    ]
    this.#nemesis = new Nemesis({
      world: this.world,
      net: this.net,
      random: this.random.fork('nemesis'),
      metas: this.#metas,
      storages: this.#storages,
      clients: this.#clients,
      intactCopies: (id) => this.invariants.intactCopies(id),
      everOn: (id) => disks.filter((disk) => disk.everHad(id)).length,
      kinds: options.faults,
      addedKinds: swarm.volumeClients > 0 ? ['crash-client', 'fill-storage'] : swarm.space ? ['wrong-clock'] : [],
      sites: { strike: (_kind, later) => this.#space?.setWrongClock(later) },
      stripes: this.#erasure,
      leader: () => this.#metas.find((meta) => meta.node?.status().role === 'leader')?.host.id,
      operate: (kind) => this.#operator.strike(kind, (error) => this.fail(error)),
    })
    this.#operator = this.#createOperator()
  }

  #createErasure(plan: ErasurePlan): ErasureScenario {
    return new ErasureScenario({
      context: this,
      plan,
      storages: this.#storages.filter((storage) => storage instanceof RealStorageHost),
      meta: this.#metaAddresses,
      plainBucket: bucket,
      healMs: this.options.healMs,
      state: () => this.#newest()?.peek(),
      provoke: () => this.#nemesis.provoke(),
    })
  }

  #createSpace(plan: SpacePlan): SpaceScenario {
    const storages = this.#storages.filter((storage) => storage instanceof RealStorageHost)
    const { healMs } = this.options
    const space = new SpaceScenario({
      context: this,
      plan,
      metas: this.#metas,
      storages,
      meta: this.#metaAddresses,
      healMs,
    })
    this.invariants.onEntry = (entry) => space.watch.entry(entry)
    return space
  }

  #createOperator(): Operator {
    const { clock, net } = this.env(bystander('operator'))
    const random = this.random.fork('operator')
    return new Operator({
      caller: new MetaCaller({ clock, net, random, meta: this.#metaAddresses }),
      random,
      metas: this.#metas,
      storages: this.#storages.map((storage) => storage.host.id),
      bucket,
      founding: this.#swarm.metaCount,
      spare: () => {
        const meta = this.#meta(this.#metas.length)
        this.#metas.push(meta)
        return meta
      },
      note: (text) => this.world.note('operator', text),
    })
  }

  #meta(i: number): MetaHost {
    const { metaCount, metaTimes, limits, timers, space } = this.#swarm
    const config = {
      ...metaConfig(i, metaCount, timers),
      // The runs have so few chunks that the leader would always scan them.
      ...(this.options.seed % 2 === 1 && { scannedChunksMax: 0 }),
      ...(space && {
        gcGraceMs: space.graceMs ?? 900_000,
        gcGraceYields: space.graceMs === undefined,
        machine: `host${i + 1}`,
      }),
    }
    return new MetaHost(this, config, metaTimes, limits)
  }

  get #metaAddresses(): readonly string[] {
    return Array.from({ length: this.#swarm.metaCount }, (_, at) => metaAddress(at))
  }

  #storage(i: number): StorageHost {
    const meta = this.#metaAddresses
    const zone = `z${(i % (this.#swarm.erasure?.zones ?? (this.#swarm.space ? 1 : 2))) + 1}`
    const { heartbeatMs } = this.#swarm.timers.health
    const place = { id: `s${i + 1}`, zone, address: `10.0.1.${i + 1}:7500`, meta, heartbeatMs }
    if (this.#swarm.storage === 'model') return new ModelStorageHost(this, place)
    return new RealStorageHost(
      this,
      place,
      this.#swarm.storageTimes,
      this.#swarm.disksPerNode,
      this.#swarm.space?.capacityBytes,
    )
  }

  override env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env {
    const env = super.env(host, excused)
    // The first client of each kind shares a machine with a storage node.
    const [beside] = host.id.endsWith('1') ? this.#storages : []
    const localDisks = beside instanceof RealStorageHost ? localDisksOf(beside, env) : undefined
    return { ...env, localDisks, net: this.#erasure?.watch.tap(host.id, env.net) ?? env.net }
  }

  /** A meta node at the highest index that any node has ever applied. */
  #newest(): MetaHost | undefined {
    return this.#metas.find((meta) => meta.node !== undefined && meta.appliedIndex >= this.invariants.highestApplied)
  }

  #workload(host: SimProcess): WorkloadOptions {
    return {
      random: this.random.fork(`${host.id} ${host.incarnation}`),
      bucket,
      keys: this.#keys,
      copies,
      history: this.#history,
      values: this.#values,
      trueMs: () => this.world.nowMs,
      onAcked: (key, version, etag) => this.invariants.acknowledged(key, version, etag),
    }
  }

  #worker(sdk: boolean, env: Env, host: SimProcess): SimWorker {
    const meta = this.#metaAddresses
    const workload = this.#workload(host)
    if (sdk)
      return new SdkClient({ ...workload, env, meta, onPull: this.#swarm.relays ? () => this.#pulls++ : undefined })
    return new ModelClient({ ...workload, clock: env.clock, net: env.net, meta })
  }

  #uploadClient(env: Env, host: SimProcess): UploadClient {
    const ledger = this.invariants.uploads
    return new UploadClient({ ...this.#workload(host), env, meta: this.#metaAddresses, ledger })
  }

  #versionClient(env: Env, host: SimProcess): VersionClient {
    return new VersionClient({
      ...this.#workload(host),
      env,
      meta: this.#metaAddresses,
      ledger: this.invariants.ledger,
    })
  }

  #volumeUser(ledger: VolumeLedger, env: Env, host: SimProcess): VolumeClient | SessionClient {
    if (ledger !== this.#volumes[0]) return this.#volumeClient(ledger, env, host)
    return new SessionClient({
      ...this.#workload(host),
      env,
      meta: this.#metaAddresses,
      ledger,
      machines: this.#machines,
    })
  }

  #volumeClient(ledger: VolumeLedger, env: Env, host: SimProcess): VolumeClient {
    return new VolumeClient({ ...this.#workload(host), env, meta: this.#metaAddresses, ledger })
  }

  async #probeVolumes(what: string, step: (client: VolumeClient) => Promise<boolean>): Promise<void> {
    for (const ledger of this.#volumes) {
      const host = bystander(`probe: ${what} ${ledger.name}`)
      await this.#repeat(what, this.#volumeClient(ledger, this.env(host), host), step)
    }
  }

  /** Skipped in runs without version clients. */
  async #probeVersions(what: string, step: (client: VersionClient) => Promise<boolean>): Promise<void> {
    if (this.#swarm.versionClients === 0) return
    const host = bystander(`probe: ${what}`)
    await this.#repeat(what, this.#versionClient(this.env(host), host), step)
  }

  /** Repeats a step of a client that is exempt from faults, until it succeeds. */
  async #repeat<Client extends VersionClient | VolumeClient>(
    what: string,
    client: Client,
    step: (client: Client) => Promise<boolean>,
  ): Promise<void> {
    await this.during(what, this.options.healMs, async () => {
      while (!(await step(client))) {
        this.world.note('probe', client.trouble)
        await new Promise<void>((resolve) => {
          this.world.after(250, 'probe', undefined, resolve)
        })
      }
      await client.close()
    })
  }

  /** A client that is exempt from faults, for the run's own checks. */
  #probe(): ModelClient {
    const host = bystander('probe')
    const { clock, net } = this.env(host)
    return new ModelClient({ ...this.#workload(host), clock, net, meta: this.#metaAddresses })
  }

  protected checkEvent(): void {
    // A process changes state only in its own events and in events without a process.
    const { last } = this.world
    this.#space?.noteClocks()
    for (const meta of this.#metas) if (last === undefined || last === meta.host) meta.check()
    this.#erasure?.watch.check()
  }

  /** Skipped in runs without erasure coding or space pressure. Each step has its own time limits, and names what it waits for. */
  async #scenarioStep(step: 'prepare' | 'settle' | 'verify'): Promise<void> {
    const scenario = this.#erasure ?? this.#space
    if (scenario !== undefined)
      await this.during(`${step} the scenario`, 4 * this.options.healMs, () => scenario[step]())
  }

  protected failure(cause: Error): Error {
    return new SimFailure(cause, this.#nemesis.kinds, this.#swarm)
  }

  protected async steps(): Promise<void> {
    const { healMs, chaosMs } = this.options
    for (const host of [...this.#metas, ...this.#storages]) host.start()
    const probe = this.#probe()
    const made = await this.during('form the cluster and make a bucket', 60_000, () => probe.makeBucket())
    if (!made) throw new Error('the bucket was not made in a quiet cluster')
    await this.#probeVersions('make a bucket with versions', (client) => client.makeBucket())
    await this.#probeVolumes('create a volume', (client) => client.create())
    await this.#scenarioStep('prepare')
    for (const client of this.#clients) client.start()
    this.world.note('run', this.#plan)
    this.#nemesis.start()
    await this.runFor(chaosMs)
    this.#nemesis.stop()
    this.net.faults = { ...this.net.faults, lossRate: 0, duplicateRate: 0 }
    this.world.note('run', 'faults healed')
    for (const client of this.#clients) client.stop()
    await this.during('the operator brings the members in order', healMs, () => this.#operator.settle())
    await this.during('clients come to their end', healMs, () => this.until(() => this.#clients.every((c) => c.over)))
    await this.#scenarioStep('settle')
    await this.during('the cluster comes back to health', healMs, () => this.#healthy(probe))
    // A run with erasure coding has scrubbed already.
    if (this.#erasure === undefined)
      await this.during('what rotted is found and repaired', healMs, () => this.#scrubbed(probe))
    await this.#probeVersions('read all versions', (client) => client.readAll())
    await this.#probeVolumes('read a volume', (client) => client.takeOver())
    await this.#scenarioStep('verify')
    await this.during('all nodes apply the same', healMs, () => this.until(() => this.#isLevel()))
    checkHistory(this.#history)
    if (this.options.idleMs !== undefined) await this.#idle(this.options.idleMs)
  }

  async #idle(forMs: number): Promise<void> {
    const rates: number[] = []
    for (let ms = 0; ms < forMs; ms += 2000) {
      const before = this.world.events
      await this.runFor(2000)
      rates.push((this.world.events - before) / 2)
    }
    this.#idleEventsPerSecond = rates.sort((a, b) => a - b)[rates.length >> 1]
  }

  get #plan(): string {
    return `${describeSwarm(this.#swarm)}; ${this.#nemesis.plan}`
  }

  protected summary(): RunSummary {
    return {
      operations: this.#clients.reduce((sum, client) => sum + client.done, 0),
      applied: this.invariants.highestApplied,
      plan: this.#plan,
      volumeRecoveries: this.#volumes.reduce((sum, { recoveries }) => sum + recoveries, 0),
      sessions: this.#machines.counts,
      pulls: this.#pulls,
      erasure: this.#erasure?.watch.counts,
      space: this.#space?.claims.counts,
      idleEventsPerSecond: this.#idleEventsPerSecond,
    }
  }

  /** Resolves when a new write is acknowledged, all objects are readable and all chunks are fully replicated. */
  async #healthy(probe: ModelClient): Promise<void> {
    for (;;) {
      await new Promise<void>((resolve) => {
        this.world.after(250, 'probe', undefined, resolve)
      })
      const wrote = await probe.put('fresh')
      let readable = wrote
      for (const key of this.#keys) readable &&= await probe.read(key)
      if (!readable) {
        this.world.note('probe', `${wrote ? 'cannot read' : 'cannot write'}: ${probe.trouble}`)
        continue
      }
      const status = await probe.status()
      if (status === undefined) continue
      const chunks = status.chunks
      const waiting = Object.values(status.repair?.queue ?? {}).reduce((sum, count) => sum + count, 0)
      this.world.note('probe', `full ${chunks?.full} of ${chunks?.total}, waiting ${waiting}, ${status.summary}`)
      if (chunks?.full === chunks?.total && waiting === 0) break
    }
    this.invariants.checkWhole()
    for (const meta of this.#metas) await checkSummaries(meta)
  }

  /** Scrubs every disk, then checks that no corruption remains and all chunks are fully replicated. */
  async #scrubbed(probe: ModelClient): Promise<void> {
    const disks = this.#storages.flatMap((storage) => (storage instanceof RealStorageHost ? storage.disks : []))
    // All chunks can be fully replicated before the last node has restarted.
    await this.until(() => disks.every((disk) => disk.isOpen))
    const over = disks.map((disk) => disk.beginScrub())
    await this.until(() => over.every((done) => done()))
    for (const disk of disks) disk.checkScrubbed()
    if (disks.length > 0) await this.#healthy(probe)
  }

  #isLevel(): boolean {
    const running = this.#metas.filter((meta) => !meta.gone)
    const ends = running.flatMap((meta) => [meta.node?.status().applied, meta.node?.status().commit])
    return new Set(ends).size === 1
  }
}

/** Runs one seed. Rejects with a SimFailure on the first safety or liveness violation. */
export async function simulate(options: SimOptions): Promise<SimResult> {
  if (options.migration !== undefined) return await new MigrationScenario(options, options.migration.crypto).run()
  if (options.recovery !== undefined) return await new RecoveryScenario(options, options.recovery.crypto).run()
  if (options.alerts !== undefined) return await simulateAlerts(options, options.alerts.crypto)
  if (options.roll !== undefined) return await simulateRoll(options, options.roll.crypto)
  if (options.archive !== undefined) return await new ArchiveScenario(options, options.archive.crypto).run()
  if (options.undo !== undefined) return await new UndoScenario(options, options.undo.crypto).run()
  if (options.claims !== undefined) return await new ClaimsScenario(options, options.claims.crypto).run()
  if (options.pair !== undefined) return await new PairScenario(options, options.pair.crypto).run()
  if (options.members === true) return await new MembersScenario(options).run()
  if (options.growth === true) return await new GrowthScenario(options).run()
  if (options.partitions === true) return await new PartitionScenario(options).run()
  const run = options.sites === undefined ? new Simulation(options) : new SitesScenario(options, options.sites.crypto)
  return await run.run()
}
