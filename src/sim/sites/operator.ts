/** The operator of both sites. It sets them up, changes quotas and versioning, pauses the rule, and reads the lag. */

import { asStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { addRule } from '../../replication/admin/add.ts'
import { ruleName } from '../../replication/rule/rule.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { createClient } from '../../sdk/client.ts'
import { bystander } from '../cluster/run.ts'
import type { Seeded } from '../world/seed.ts'
import type { Ledger } from './oracle/ledger.ts'
import { checkLag, owedChanges } from './oracle/progress.ts'
import { bucket, objectKeys, type SiteName, siteNames } from './plan.ts'
import type { Site } from './site.ts'

export class SitesOperator {
  readonly #sites: Readonly<Record<SiteName, Site>>
  readonly #stores: Readonly<Record<SiteName, Store>>
  readonly #ledger: Ledger
  readonly #env: Env
  readonly #random: Seeded
  readonly #stopped = new AbortController()
  readonly #loops: Promise<void>[] = []

  constructor(sites: Readonly<Record<SiteName, Site>>, ledger: Ledger) {
    this.#sites = sites
    this.#ledger = ledger
    this.#env = sites.a.env(bystander('operator'))
    this.#random = sites.a.random.fork('operator')
    this.#stores = {
      a: createClient(this.#env, { meta: sites.a.meta }),
      b: createClient(this.#env, { meta: sites.b.meta }),
    }
  }

  /** Returns what the site still lacks for that. */
  async createBucket({ name, plan, storages }: Site): Promise<string | undefined> {
    const { admin, buckets, erasure } = this.#stores[name]
    if ((await admin.status()).nodes.length < storages.length) return 'a storage node has yet to register'
    await admin.version.raise()
    await buckets.create(bucket, { config: plan.config })
    if (plan.hasStripes) await erasure.set(bucket, '2+2', { afterMs: 0 })
    return undefined
  }

  async addRules(): Promise<void> {
    const { plan } = this.#ledger
    const ends = { source: { store: this.#stores.a, bucket }, destination: { store: this.#stores.b, bucket } }
    const terms = { prefix: plan.prefix, twoWay: plan.rule === 'two-way', deletes: plan.rule !== 'no-deletes' }
    const remote = { meta: this.#sites.b.meta }
    await addRule(
      { ...ends, ...terms, remote, target: `b/${bucket}`, bytesPerSecond: plan.bytesPerSecond },
      this.#env.entropy,
      this.#stopped.signal,
    )
    for (const site of siteNames) {
      const { lifecycle } = plan[site]
      if (lifecycle.length > 0) await this.#stores[site].buckets.configure(bucket, { lifecycle })
    }
  }

  start(): void {
    const { plan } = this.#ledger
    this.#repeat(1000, () => this.checkLag())
    if (plan.hasPauses) this.#repeat(5000, (isOn) => this.#pause(isOn))
    for (const site of siteNames) {
      if (plan[site].hasQuotas) this.#repeat(site === 'a' ? 3000 : 8000, (isOn) => this.#limit(site, isOn))
    }
    if (!plan.switchesVersioning) return
    this.#repeat(4000, (isOn) =>
      this.#stores.a.buckets.configure(bucket, { versioning: isOn ? 'Suspended' : 'Enabled' }),
    )
  }

  async stop(): Promise<void> {
    this.#stopped.abort()
    await Promise.all(this.#loops)
  }

  /** Removes what keeps the rules from finishing their work. */
  async release({ name, plan }: Site): Promise<undefined> {
    if (plan.hasQuotas) await this.#limit(name, false)
    if (name === 'a' && this.#ledger.plan.hasPauses) await this.#pause(false)
  }

  /** For after healing, when all clocks are right. It acts only if the status asks for it. */
  async confirmClock({ name }: Site): Promise<void> {
    const { admin } = this.#stores[name]
    const { codes, notices } = await admin.status()
    if (![...codes, ...notices].some(({ code }) => code === 'CLOCK_UNCONFIRMED')) return
    await admin.confirmClock()
    this.#ledger.count('clocks confirmed')
  }

  async checkLag(): Promise<void> {
    const owed = owedChanges(this.#ledger)
    for (const lag of await this.#stores.a.admin.jobs.lag()) {
      this.#env.log.debug('lag', { state: lag.state, seconds: lag.lagSeconds, parked: lag.parked, error: lag.error })
      checkLag(this.#ledger, owed, lag)
    }
  }

  /** Switches something on and off until `stop`. A call may fail. */
  #repeat(gapMaxMs: number, action: (isOn: boolean) => Promise<unknown>): void {
    const { signal } = this.#stopped
    const loop = async (): Promise<void> => {
      for (let turn = 0; !signal.aborted; turn++) {
        try {
          await sleep(this.#env.clock, this.#random.between(100, turn === 0 ? 2000 : gapMaxMs), signal)
          await action(turn % 2 === 0)
        } catch (error) {
          if (asStoreError(error, 'operate').code === 'INTERNAL') this.#sites.a.fail(error)
        }
      }
    }
    this.#loops.push(loop())
  }

  async #pause(paused: boolean): Promise<void> {
    await this.#stores.a.admin.jobs.change(ruleName(bucket), { paused })
    this.#env.log.debug('rule', { paused })
    if (paused) this.#ledger.count('pauses of the rule')
  }

  async #limit(site: SiteName, isOn: boolean): Promise<void> {
    const objects = objectKeys.flatMap((key) => this.#ledger.present(site, key)).length
    const bounds = isOn ? this.#random.pick([{ objectsMax: objects + 1 }, { bytesMax: 1 + 300 * objects }]) : {}
    await this.#stores[site].admin.quotas.set(bucket, bounds)
    this.#env.log.debug('quota', { site, bounds: JSON.stringify(bounds) })
  }
}
