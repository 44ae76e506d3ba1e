/** The code that runs each kind of job, connected to its drivers. */

import { openPoster } from '../../drivers/net/http-poster.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import type { JobRunners } from '../../replication/jobs/supervisor.ts'
import { ruleRunner } from '../../replication/rule/runner.ts'
import { webhookRunner } from '../../replication/webhook/runner.ts'
import { openRemote } from './open-remote.ts'

export const runners: JobRunners = {
  replication: ruleRunner(openRemote),
  webhook: webhookRunner(openPoster, nodeCrypto),
}
