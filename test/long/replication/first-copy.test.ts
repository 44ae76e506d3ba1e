/** A first copy shows its progress, and copies nothing twice after an election (scale rule 10). In the simulator. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { Env } from '../../../src/ports/env.ts'
import { addRule } from '../../../src/replication/admin/add.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { startMigration } from '../../../src/replication/migration/admin/start.ts'
import { migrationRunner } from '../../../src/replication/migration/runner.ts'
import { addOffsiteRule } from '../../../src/replication/offsite/add.ts'
import { offsiteRunner } from '../../../src/replication/offsite/runner.ts'
import { ruleRunner } from '../../../src/replication/rule/runner.ts'
import type { S3Env } from '../../../src/replication/s3/connection.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { masterKeyOnly } from '../../../src/sim/cluster/meta-config.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { elect, three, underWay, workOf } from '../../meta/control/work/kit.ts'
import { bucket, onStripes, type StripeCluster } from '../../support/stripes.ts'

const keys = Array.from({ length: 350 }, (_, i) => `k${1000 + i}`)
const settings = { prefix: '', deletes: true, bytesPerSecond: 0 }
const { signal } = new AbortController()

interface Setup {
  readonly c: StripeCluster
  readonly env: Env & S3Env
  readonly s3: MemoryS3
  readonly connect: () => Store
}

type Runners = ConstructorParameters<typeof Supervisor>[0]['runners']

/** Each read of an object at the source is counted, and takes its turn on a slow link. */
function acrossElection(kind: string, start: (setup: Setup) => Promise<Runners>): () => Promise<void> {
  const security = masterKeyOnly(nodeCrypto, new Seeded(1))
  const envs = new Map<string, Env>()
  const envOf = (env: Env, host: string): Env => {
    envs.set(host, env)
    return { ...env, crypto: nodeCrypto, ...(/^m\d$/.test(host) && { security }) }
  }
  return onStripes({ ...three, env: envOf }, async (c) => {
    const store = c.client('replicator')
    const bare = { ...envs.get('replicator')!, crypto: nodeCrypto }
    const s3 = new MemoryS3(bare)
    let [reads, freeMs, clients] = [0, 0, 0]
    const slowly = <T>(read: () => Promise<T>): Promise<T> => {
      reads++
      freeMs = Math.max(freeMs, c.world.nowMs) + 100
      return c.sleep(freeMs - c.world.nowMs).then(read)
    }
    const connect = (): Store => {
      const client = c.client(`job${clients++}`)
      const { read, current } = { ...client.replica }
      client.replica.read = (...args) => slowly(() => read(...args))
      client.replica.current = (...args) => slowly(() => current(...args))
      return client
    }
    const openHttp: S3Env['openHttp'] = (options) => {
      const http = s3.openHttp(options)
      const send: typeof http.send = (...args) =>
        args[0].method === 'GET' && /^\/old\/k\d+(\?versionId=\w+)?$/.test(args[0].target)
          ? slowly(() => http.send(...args))
          : http.send(...args)
      return { ...http, send }
    }
    const env = { ...bare, openHttp }
    await Promise.all(keys.map((key) => c.store.put(bucket, key, key)))
    const stop = new AbortController()
    const running = new Supervisor({ env, store, holder: 'one', runners: await start({ c, env, s3, connect }) }).run(
      stop.signal,
    )
    await c.sleep(8000)
    const before = await underWay(c, kind)
    await elect(c)
    expect(await underWay(c, kind, before.done)).to.include({ total: before.total })
    await c.until('it has ended', async () => (await store.admin.jobs.lag())[0]?.state === 'following', 120_000, 1000)
    expect(await workOf(c, kind)).to.equal(undefined)
    expect(reads).to.equal(keys.length)
    stop.abort()
    await running
  })
}

describe('a first copy across an election', () => {
  it(
    'continues to another bucket',
    acrossElection('first copy', async ({ c: { store }, env, connect }) => {
      await store.buckets.create('far')
      const ends = { source: { store, bucket }, destination: { store, bucket: 'far' }, remote: { meta: [] } }
      await addRule({ ...ends, ...settings, target: 'far', twoWay: false }, env.entropy, signal)
      return { replication: ruleRunner(async () => connect(), connect) }
    }),
  )

  it(
    'continues to an S3 store',
    acrossElection('first copy', async ({ c: { store }, env, s3, connect }) => {
      s3.createBucket('copy', 'Enabled')
      const spec = { origin: s3.origin, bucket: 'copy', prefix: '', allowsUnencrypted: false, copiesTags: true }
      const ends = { source: { store, bucket }, s3: spec, credentials: s3.credentials }
      await addOffsiteRule({ ...ends, ...settings, allowsExisting: false, onWarning: () => undefined }, env, signal)
      return { replication: offsiteRunner(env, connect) }
    }),
  )

  it(
    'continues from an S3 store',
    acrossElection('migration', async ({ c, env, s3 }) => {
      const old = s3.createBucket('old')
      for (const key of keys) old.put(key, c.content(5))
      const source = { origin: s3.origin, bucket: 'old', restore: 'no' } as const
      await startMigration(
        { store: c.store, env, signal },
        { source, credentials: s3.credentials, bucket: 'moved', intervalMs: 3_600_000 },
      )
      return { migration: migrationRunner(env) }
    }),
  )
})
