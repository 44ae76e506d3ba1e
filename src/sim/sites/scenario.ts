/**
 * A run of two sites with all features drawn at random. Users, the operator and the real replicator work while each
 * site's nemesis injects faults. The oracle judges every committed change. After healing, the sites must converge, due
 * rules must expire, and every version and volume must be readable.
 */

import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { Supervisor } from '../../replication/jobs/supervisor.ts'
import { ruleRunner } from '../../replication/rule/runner.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import type { WanLink } from '../../sdk/wan/wan-link.ts'
import { pollMs, retryUntilSolved } from '../check/retry.ts'
import { VolumeLedger } from '../check/volume-ledger.ts'
import { chunkBytes, type StoreWorkerOptions } from '../clients/store-worker.ts'
import { Values } from '../clients/values.ts'
import { VolumeClient } from '../clients/volume-client.ts'
import type { SimWorker } from '../clients/workload.ts'
import type { ClientHost } from '../cluster/client-host.ts'
import { type FaultKind, Nemesis } from '../cluster/nemesis.ts'
import { SimFailure, type SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { epochMs } from '../world/clock.ts'
import { SimNet } from '../world/net.ts'
import type { SiteCounts, SiteEvent } from './counts.ts'
import { MachineFaults } from './faults.ts'
import { SitesOperator } from './operator.ts'
import { Ledger } from './oracle/ledger.ts'
import { checkSameOrder, hiddenWrites, overdueVersions, owedChanges } from './oracle/progress.ts'
import { WireWatch } from './oracle/wire.ts'
import { describeSitesPlan, drawSitesPlan, objectKeys } from './plan.ts'
import { Site } from './site.ts'
import { User } from './user.ts'

/** The operator looks at the clocks whenever the sites have not converged for 5 s. */
const confirmPolls = 5000 / pollMs
const quietNet = { delayMinMs: 0.5, delayMeanMs: 3, lossRate: 0, duplicateRate: 0 }

function replicator(env: Env, site: Site, { plan, count }: Ledger): SimWorker {
  const connect = (meta: readonly string[], wan?: WanLink): Store => {
    const wire = new WireWatch({
      ...env,
      bytesPerSecond: plan.bytesPerSecond,
      count,
      fail: (error) => site.fail(error),
    })
    return createClient({ ...env, net: wire.watch(env.net) }, { meta, chunkBytes, wan })
  }
  const runners = {
    replication: ruleRunner(
      async ({ meta }, wan) => connect(meta, wan),
      (wan) => connect(site.meta, wan),
    ),
  }
  const supervisor = new Supervisor({ env, store: connect(site.meta), holder: 'replicator', runners })
  return { stopped: false, done: 0, trouble: '', run: () => supervisor.run(new AbortController().signal) }
}

export class SitesScenario extends SimRun {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), quietNet)
  readonly #counts: SiteCounts = {}
  readonly #values = new Values()
  readonly #ledger: Ledger
  readonly #faults: readonly FaultKind[]
  readonly #sites: readonly [Site, Site]
  readonly #operator: SitesOperator
  readonly #volumes = new Map<Site, { readonly ledger: VolumeLedger; readonly client: ClientHost }>()
  /** All clients but the replicator. */
  readonly #users: ClientHost[]

  constructor(options: SimOptions, crypto: Crypto) {
    super(options)
    const plan = drawSitesPlan(this.random.fork('plan'))
    const count = (event: SiteEvent): void => {
      this.#counts[event] = (this.#counts[event] ?? 0) + 1
    }
    this.#faults = options.faults ?? plan.faults
    this.#ledger = new Ledger(plan, () => Math.floor(epochMs + this.world.nowMs), count)
    const [a, b] = [new Site(this, 'a', this.#ledger, crypto), new Site(this, 'b', this.#ledger, crypto)]
    this.#sites = [a, b]
    this.#operator = new SitesOperator({ a, b }, this.#ledger)
    this.#users = this.#sites.map((site) => site.addClient('user', (env) => this.#user(site, env)))
    a.addClient('repl', (env) => replicator(env, a, this.#ledger))
    for (const site of this.#sites.filter((one) => one.plan.hasVolume)) {
      const ledger = new VolumeLedger('disk')
      const client = site.addClient(
        'volume',
        (env) => new VolumeClient({ ...this.#worker(site, env), ledger, pauseRate: 1 }),
      )
      this.#volumes.set(site, { ledger, client })
      this.#users.push(client)
    }
  }

  /** Without `env`, the client is exempt from faults. */
  #worker(site: Site, env = site.env(bystander(`${site.name}-probe`))): StoreWorkerOptions {
    return { env, meta: site.meta, random: site.random.fork('client'), copies: 3, values: this.#values }
  }

  #user(site: Site, env?: Env): User {
    return new User({ ...this.#worker(site, env), site: site.name, ledger: this.#ledger })
  }

  #nemesis(site: Site, peer: Site): Nemesis {
    const { world, net, metas, storages, clients, invariants } = site
    return new Nemesis({
      world,
      net,
      metas,
      storages,
      clients,
      random: site.random.fork('nemesis'),
      kinds: this.#faults,
      addedKinds: [],
      meanMs: site.random.between(1000, 3000),
      sites: new MachineFaults(site, peer, this.#ledger),
      leader: () => site.leader?.host.id,
      intactCopies: (id) => invariants.intactCopies(id),
      everOn: (id) => storages.flatMap(({ disks }) => disks).filter((disk) => disk.everHad(id)).length,
      operate: (kind) => this.fail(new Error(`a run of two sites has no fault ${kind}`)),
    })
  }

  protected async steps(): Promise<void> {
    const [a, b] = this.#sites
    // Each step has its own time limit, and names what it waits for.
    const limitMs = 3 * this.options.healMs
    this.world.note('run', JSON.stringify(this.#ledger.plan))
    await this.during('set up both sites', limitMs, async () => {
      await Promise.all(this.#sites.map((site) => this.#prepare(site)))
      await this.#operator.addRules()
    })
    const nemeses = [this.#nemesis(a, b), this.#nemesis(b, a)]
    if (this.random.chance(0.3)) this.net.faults = { ...quietNet, lossRate: 0.002, duplicateRate: 0.03 }
    for (const part of [...a.clients, ...b.clients, this.#operator, ...nemeses]) part.start()
    await this.runFor(this.options.chaosMs)
    for (const part of [...nemeses, ...this.#users]) part.stop()
    this.net.faults = quietNet
    this.world.note('run', 'faults healed')
    await this.during('the sites come to rest', limitMs, () => this.#settle())
    await this.during('read everything', limitMs, () => Promise.all(this.#sites.map((site) => this.#readAll(site))))
  }

  async #prepare(site: Site): Promise<void> {
    for (const node of [...site.metas, ...site.storages]) node.start()
    await this.#retry('create the bucket', () => this.#operator.createBucket(site))
    await this.#onVolume(site, 'create')
    if (site.name === 'b') return
    // The rule's first copy takes these.
    const user = this.#user(site)
    await Promise.all(objectKeys.filter(() => site.random.chance(0.5)).map((key) => user.put(key)))
    await user.close()
  }

  async #settle(): Promise<void> {
    const healedMs = this.#ledger.nowMs()
    await this.#operator.stop()
    await Promise.all(this.#sites.map((site) => this.#retry('lift the limits', () => this.#operator.release(site))))
    await this.#retry('stop the users', async () => this.#users.find(({ over }) => !over)?.host.id)
    let polls = 0
    await this.#retry('converge', async () => {
      await this.#operator.checkLag()
      if (++polls % confirmPolls === 0) for (const site of this.#sites) await this.#operator.confirmClock(site)
      return owedChanges(this.#ledger)[0] ?? hiddenWrites(this.#ledger)[0] ?? overdueVersions(this.#ledger, healedMs)[0]
    })
    checkSameOrder(this.#ledger)
  }

  async #readAll(site: Site): Promise<void> {
    const user = this.#user(site)
    const lives = this.#ledger.allPresent().filter((life) => life.site === site.name && !life.version.isMarker)
    await Promise.all(lives.map((life) => this.#retry('read', () => user.read(life))))
    await this.#onVolume(site, 'takeOver')
  }

  async #onVolume(site: Site, step: 'create' | 'takeOver'): Promise<void> {
    const ledger = this.#volumes.get(site)?.ledger
    if (ledger === undefined) return
    const client = new VolumeClient({ ...this.#worker(site), ledger })
    await this.#retry('use the volume', async () => ((await client[step]()) ? undefined : client.trouble))
    await client.close()
  }

  #retry(what: string, step: () => Promise<string | undefined>): Promise<void> {
    return retryUntilSolved(this.world, { who: 'run', what, forMs: this.options.healMs }, step)
  }

  protected checkEvent(): void {
    const { last } = this.world
    for (const { metas } of this.#sites)
      for (const meta of metas) if (last === undefined || last === meta.host) meta.check()
  }

  protected failure(cause: Error): Error {
    return new SimFailure(cause, this.#faults, { sdkClients: [], storage: 'real' })
  }

  protected summary(): RunSummary {
    const volumes = [...this.#volumes.values()]
    return {
      operations: this.#users.reduce((sum, { done }) => sum + done, 0),
      applied: Math.max(...this.#sites.map(({ invariants }) => invariants.highestApplied)),
      plan: `${describeSitesPlan(this.#ledger.plan)}; ${this.#faults.join(',')}`,
      volumeRecoveries: volumes.reduce((sum, { ledger }) => sum + ledger.recoveries, 0),
      sites: { ...this.#counts, 'volume operations': volumes.reduce((sum, { client }) => sum + client.done, 0) },
    }
  }
}
