/** The code that runs each kind of job, connected to its drivers. */

import { openHttpClient } from '../../drivers/http/http-client.ts'
import { freePiece } from '../../drivers/http/http-bodies.ts'
import { openPoster } from '../../drivers/http/http-poster.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import type { BackgroundHashing } from '../../ports/compute/digests.ts'
import type { Env } from '../../ports/env.ts'
import type { NetClient } from '../../ports/net.ts'
import type { JobRunners } from '../../replication/jobs/supervisor.ts'
import type { OpenLocal } from '../../replication/jobs/types.ts'
import { migrationRunner } from '../../replication/migration/runner.ts'
import { offsiteRunner } from '../../replication/offsite/runner.ts'
import { specOf } from '../../replication/rule/rule.ts'
import { ruleRunner } from '../../replication/rule/runner.ts'
import { webhookRunner } from '../../replication/webhook/runner.ts'
import { createClient } from '../../sdk/client.ts'
import type { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import { openRemote } from './open-remote.ts'

/** `env`, `meta` and `members` are those of the replicator's own client. */
export function runnersOf(
  env: Env,
  meta: readonly string[],
  members?: MemberAddresses,
  hashing?: BackgroundHashing,
): JobRunners {
  // The connections outlive the client of a rule.
  const net: NetClient = {
    call: env.net.call.bind(env.net),
    open: env.net.open.bind(env.net),
    certificateId: () => env.net.certificateId?.(),
    close: async () => {},
  }
  const openLocal: OpenLocal = (wan) => createClient({ ...env, net }, { meta, members, wan })
  const toCluster = ruleRunner(openRemote, openLocal)
  const toS3 = offsiteRunner({ crypto: nodeCrypto, openHttp: openHttpClient }, openLocal)
  return {
    replication: (run) => (specOf(run.job).s3 === undefined ? toCluster(run) : toS3(run)),
    webhook: webhookRunner(openPoster, nodeCrypto),
    migration: migrationRunner({
      crypto: nodeCrypto,
      openHttp: openHttpClient,
      digests: async () => (await import('../../drivers/digests/digests.ts')).createDigests(),
      largeBodies: hashing && { hashing, free: freePiece },
    }),
  }
}
