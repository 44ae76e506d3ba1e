/** The code that runs each kind of job, connected to its drivers. */

import { openPoster } from '../../drivers/net/http-poster.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import type { JobRunners } from '../../replication/jobs/supervisor.ts'
import { webhookRunner } from '../../replication/webhook/runner.ts'

export const runners: JobRunners = {
  webhook: webhookRunner(openPoster, nodeCrypto),
}
