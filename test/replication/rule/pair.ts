/** A rule from the bucket `near` to the bucket `far`, with the real replicator and meta nodes in virtual time. */

import type { BucketChange, BucketConfig, LifecycleRule } from '../../../src/model/objects/bucket-config.ts'
import type { JobLag } from '../../../src/model/replication/jobs.ts'
import { addRule, type NewRule } from '../../../src/replication/admin/add.ts'
import { type Operator, plannedFailover, request } from '../../../src/replication/admin/requests.ts'
import { verifyRule } from '../../../src/replication/admin/verify.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { ruleName, sourcesOf } from '../../../src/replication/rule/rule.ts'
import { ruleRunner } from '../../../src/replication/rule/runner.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { lifecycleDayMs, onSite, type Site } from '../../meta/jobs/site.ts'

export const versioned: BucketConfig = { versioning: 'Enabled' }
export const locked: BucketConfig = { objectLock: {} }
export const both = ['near', 'far'] as const

interface Setup extends Partial<Pick<NewRule, 'twoWay' | 'deletes'>> {
  readonly near?: BucketConfig
  readonly far?: BucketConfig
  /** The replicator sees no stamps at `far`, as in a cluster below version 4. */
  readonly isFarOld?: boolean
}

const name = ruleName('near')

function withoutStamps(store: Store): Store {
  const { version, read, open } = { ...store.replica }
  const replica: Partial<Store['replica']> = {
    version: async (...args) => {
      const found = await version(...args)
      return found && { ...found, stamps: undefined }
    },
    read: async (...args) => {
      const found = await read(...args)
      Object.assign(found?.version ?? {}, { stamps: undefined })
      return found
    },
    open: async (...args) => {
      const session = await open(...args)
      const update = session.update.bind(session)
      session.update = (object, options) =>
        update({ ...object, version: { ...object.version, stamps: undefined } }, options)
      return session
    },
  }
  Object.assign(store.replica, replica)
  return store
}

export class Pair {
  readonly site: Site
  readonly store: Store
  readonly #operator: Operator

  constructor(site: Site, signal: AbortSignal) {
    this.site = site
    this.store = site.store
    this.#operator = { store: site.store, clock: site.envOf('operator').clock, signal }
  }

  /** In calendar days from now. */
  date(days: number): number {
    return this.#operator.clock.wallMs() + days * 86_400_000
  }

  /** Waits for days of the lifecycle rules. */
  days(count: number): Promise<void> {
    return this.site.sleep(count * lifecycleDayMs)
  }

  settle(): Promise<void> {
    return this.site.sleep(2500)
  }

  async put(bucket: string, key: string, options?: Parameters<Store['put']>[3]): Promise<string | undefined> {
    await this.store.put(bucket, key, new Uint8Array(), options)
    return (await this.store.head(bucket, key)).versionId
  }

  async configure(bucket: string, change: BucketChange): Promise<void> {
    await this.store.buckets.configure(bucket, change)
  }

  expire(bucket: string, rule: Partial<LifecycleRule> = { expireDays: 1, noncurrentDays: 1 }): Promise<void> {
    return this.configure(bucket, { lifecycle: [{ id: 'rule', enabled: true, filter: {}, ...rule }] })
  }

  async paused(work: () => Promise<unknown>): Promise<void> {
    await this.settle()
    await this.store.admin.jobs.change(name, { paused: true })
    await this.site.sleep(500)
    await work()
    await this.store.admin.jobs.change(name, { paused: false })
    await this.settle()
  }

  /** The key of each version, and `-` before that of a delete marker. */
  async versions(bucket: string): Promise<string> {
    const { entries } = await this.store.listVersions(bucket)
    return entries.map(({ key, isDeleteMarker }) => (isDeleteMarker ? `-${key}` : key)).join(' ')
  }

  async lag(): Promise<JobLag> {
    return (await this.store.admin.jobs.lag())[0]!
  }

  async codes(): Promise<string[]> {
    return (await this.store.admin.status()).codes.map(({ code }) => code)
  }

  async differences(): Promise<number> {
    const job = await this.store.admin.jobs.get(name)
    return (await verifyRule(this.#operator, job, sourcesOf(job, this.store, this.store), () => undefined)).differences
  }

  /** Also resumes a paused rule. */
  async resynchronize(): Promise<void> {
    await request(this.#operator, await this.store.admin.jobs.get(name), 'repair')
  }

  async failOver(): Promise<void> {
    await plannedFailover(this.#operator, await this.store.admin.jobs.get(name))
  }

  async promote(): Promise<void> {
    const { id } = (await this.store.replica.pairing('far'))!
    await this.store.replica.promote('far', { id, forced: true })
  }
}

export function onPair(setup: Setup, work: (pair: Pair) => Promise<void>): () => Promise<void> {
  const { near = {}, far = near, twoWay = false, deletes = true, isFarOld = false } = setup
  return onSite(async (site) => {
    const [{ store }, env, stop] = [site, site.envOf('replicator'), new AbortController()]
    await store.buckets.create('near', { config: near })
    await store.buckets.create('far', { config: far })
    const ends = { source: { store, bucket: 'near' }, destination: { store, bucket: 'far' }, remote: { meta: [] } }
    await addRule({ ...ends, target: 'far', prefix: '', twoWay, deletes, bytesPerSecond: 0 }, env.entropy, stop.signal)
    let runs = 0
    const replication = ruleRunner(
      async () => {
        const remote = site.client(`remote${++runs}`)
        return isFarOld ? withoutStamps(remote) : remote
      },
      () => site.client(`local${runs}`),
    )
    const running = new Supervisor({ env, store, holder: 'one', runners: { replication } }).run(stop.signal)
    await site.sleep(1000)
    await work(new Pair(site, stop.signal)).finally(() => stop.abort())
    await running
  })
}
