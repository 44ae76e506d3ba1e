/** A rule from the bucket `photos` to an S3 store in memory, with the real replicator and meta nodes in virtual time. */

import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { JobLag } from '../../../src/model/replication/jobs.ts'
import { type Operator, request } from '../../../src/replication/admin/requests.ts'
import { repairRule } from '../../../src/replication/admin/verify.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { addOffsiteRule, type NewOffsiteRule } from '../../../src/replication/offsite/add.ts'
import { Destination } from '../../../src/replication/offsite/destination.ts'
import { offsiteRunner } from '../../../src/replication/offsite/runner.ts'
import { verifyOffsiteRule } from '../../../src/replication/offsite/verify.ts'
import type { S3Destination } from '../../../src/replication/rule/rule.ts'
import type { S3Env } from '../../../src/replication/s3/connection.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { MemoryBucket } from '../../../src/sim/s3/bucket.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { onSite, rule, type Site } from '../../meta/jobs/site.ts'

export const settleMs = 20_000

export class Copy {
  readonly site: Site
  readonly store: Store
  readonly s3: MemoryS3
  readonly bucket: MemoryBucket
  /** The keys that the replicator cannot open. */
  readonly unreadable: Set<string> = new Set()
  readonly #env: S3Env
  readonly #operator: Operator
  #spec: S3Destination
  #replicators = 0
  #kill: (() => void) | undefined

  constructor(site: Site) {
    const env = { ...site.envOf('operator'), crypto: nodeCrypto }
    this.site = site
    this.store = createClient(env, { meta: this.#meta })
    this.s3 = new MemoryS3(env)
    this.bucket = this.s3.createBucket('copy', 'Enabled')
    this.#env = { ...env, openHttp: this.s3.openHttp }
    this.#operator = { store: this.store, clock: env.clock, signal: new AbortController().signal }
    this.#spec = { origin: this.s3.origin, bucket: 'copy', prefix: '', allowsUnencrypted: false, copiesTags: true }
  }

  get #meta(): string[] {
    return this.site.metas.map(({ address }) => address)
  }

  async add(settings: Partial<NewOffsiteRule> = {}, spec: Partial<S3Destination> = {}): Promise<void> {
    this.#spec = { ...this.#spec, ...spec }
    const ends = { source: { store: this.store, bucket: 'photos' }, s3: this.#spec, credentials: this.s3.credentials }
    const defaults = { prefix: '', deletes: true, bytesPerSecond: 0, allowsExisting: false, onWarning: () => undefined }
    await addOffsiteRule({ ...ends, ...defaults, ...settings }, this.#env, this.#operator.signal)
    this.restart()
    await this.settle()
  }

  /** Kills the replicator, and starts one that takes the lease at once. */
  restart(): void {
    this.#kill?.()
    const { env: bare, kill } = this.site.process(`replicator${++this.#replicators}`)
    const env = { ...bare, crypto: nodeCrypto }
    const net = { call: env.net.call.bind(env.net), open: env.net.open.bind(env.net), close: async () => {} }
    const connect = (): Store => {
      const store = createClient({ ...env, net }, { meta: this.#meta })
      const current = store.replica.current.bind(store.replica)
      const refusal = new StoreError('CONDITION_FAILED', 'it cannot be opened', { outcome: 'definite' })
      store.replica.current = (bucket, key, options) =>
        this.unreadable.has(key) ? Promise.reject(refusal) : current(bucket, key, options)
      return store
    }
    let isAlive = true
    const openHttp: S3Env['openHttp'] = (options) => {
      const http = this.s3.openHttp(options)
      return { ...http, send: (...args) => (isAlive ? http.send(...args) : new Promise(() => undefined)) }
    }
    this.#kill = () => {
      isAlive = false
      kill()
    }
    const runners = { replication: offsiteRunner({ crypto: nodeCrypto, openHttp }, connect, settleMs) }
    // A rejection is thrown in the simulated world, where it fails the test.
    new Supervisor({ env, store: connect(), holder: 'one', runners })
      .run(this.#operator.signal)
      .catch((error: unknown) => {
        this.site.world.after(0, 'test', undefined, () => {
          throw error
        })
      })
  }

  settle(): Promise<void> {
    return this.site.sleep(3000)
  }

  /** The meta nodes have no storage nodes, so the metadata entry `mark` stands for the content. */
  async put(key: string, mark = '1', options?: Parameters<Store['put']>[3]): Promise<void> {
    await this.store.put('photos', key, new Uint8Array(), { ...options, metadata: { mark } })
  }

  /** `KEY=MARK` for each current object of the store. */
  copies(): string {
    return this.bucket
      .objects()
      .map(({ key, headers }) => `${key}=${headers['x-amz-meta-mark']}`)
      .join(' ')
  }

  async lag(): Promise<JobLag> {
    return (await this.store.admin.jobs.lag())[0]!
  }

  async parked(): Promise<string[]> {
    const lines: string[] = []
    for await (const { key, reason } of this.store.admin.jobs.notes(rule, 'parked')) lines.push(`${key}: ${reason}`)
    return lines
  }

  async differences(): Promise<string[]> {
    const found: string[] = []
    const destination = new Destination(this.#env, this.#spec, '', { credentials: this.s3.credentials })
    const job = await this.store.admin.jobs.get(rule)
    await verifyOffsiteRule(this.#operator, job, destination, ({ kind, key }) => found.push(`${kind} ${key}`))
    return found.sort()
  }

  async repair(deletes: boolean): Promise<void> {
    await repairRule(this.#operator, await this.store.admin.jobs.get(rule), deletes)
  }

  async force(): Promise<void> {
    await request(this.#operator, await this.store.admin.jobs.get(rule), 'force')
    await this.settle()
  }
}

export function onCopy(work: (copy: Copy) => Promise<void>): () => Promise<void> {
  return onSite((site) => work(new Copy(site)))
}
