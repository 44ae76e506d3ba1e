/** Commands of several calls, most of them on two stores: replication, migration and webhooks. */

import { utf8 } from '../../../../src/base/bytes.ts'
import { nodeCrypto } from '../../../../src/drivers/system/crypto.ts'
import { Supervisor } from '../../../../src/replication/jobs/supervisor.ts'
import { migrationRunner } from '../../../../src/replication/migration/runner.ts'
import { ruleRunner } from '../../../../src/replication/rule/runner.ts'
import { newRule, rule } from '../../../meta/jobs/site.ts'
import type { Script, Terminal } from '../terminal.ts'

/** It ends with the simulated world. */
function startReplicator(t: Terminal): void {
  const runners = {
    replication: ruleRunner(
      async () => t.connect(t.far, {}),
      () => t.connect(t.near, {}),
    ),
    migration: migrationRunner({ crypto: nodeCrypto, openHttp: t.s3.openHttp }),
  }
  const parts = { env: t.near.process({ tls: true }), store: t.connect(t.near, {}), holder: 'replicator', runners }
  new Supervisor(parts).run(new AbortController().signal).catch((error: unknown) => t.near.fail(error))
}

const replication: Script = {
  name: 'replication',
  since: 3,
  hasFarSite: true,
  run: async (t) => {
    startReplicator(t)
    await t.near.admin.put('photos', 'a', 'content')
    await t.change('replication add photos --to far:7400/photos')
    await t.change('replication add photos --to far:7400/photos', { code: 4 })
    await t.change('replication add photos --to far:7400/photos --replace --rate 1MiB')
    await t.change('replication pause photos')
    await t.change('replication resume photos --force')
    await t.until(async () => (await t.far.admin.listVersions('photos')).entries.length === 1)
    await t.change('replication verify photos --repair')
    await t.change('replication conflicts photos --clear')
    await t.change('replication failover photos')
    await t.change('replication failover photos --force', { says: /photos is now writable/ })
    await t.change('replication rm photos')
    await t.show('replication ls')
    await t.change('mv photos/a holdfast://far:7400/photos/b')
    await t.show('ls photos')
    await t.show('ls photos --meta far:7400')
  },
}

const migration: Script = {
  name: 'migrations and copies to S3',
  since: 4,
  run: async (t) => {
    const { origin } = t.s3
    t.s3.createBucket('source').put('a', utf8('content'))
    t.s3.createBucket('offsite')
    await t.change(`replication add photos --to ${origin}/offsite`)
    await t.change('replication rm photos')
    await t.change(`migrate start copy --from ${origin}/source`)
    await t.change('migrate cancel copy')
    await t.change(`migrate start copy --from ${origin}/source`)
    await t.change(`migrate start copy --from ${origin}/source`)
    startReplicator(t)
    await t.change('migrate finish copy')
    await t.show('migrate status')
    await t.show('cp copy/a copy/b')
  },
}

const webhooks: Script = {
  name: 'webhooks and the leases of jobs',
  since: 3,
  storages: 0,
  run: async (t) => {
    await t.change('webhook add hook --url http://receiver.invalid/ --bucket photos')
    await t.change('webhook pause hook')
    await t.show('bucket show photos')
    await t.change('webhook rm hook')
    await t.show('webhook ls')
    await t.sdk(async ({ admin: { jobs } }) => {
      await jobs.create(newRule)
      const lease = (await jobs.acquire(rule, 'holder'))!
      await jobs.save(lease, { state: '{"saved":true}' })
      await jobs.release(lease)
      const { state, holder } = await jobs.get(rule)
      t.transcript.push(`${state} ${holder}`)
    })
  },
}

export const jobScripts: readonly Script[] = [replication, migration, webhooks]
