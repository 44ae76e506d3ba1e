/** The drivers with which a command reaches another S3 store. */

import { openHttpClient } from '../../drivers/http/http-client.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import type { S3Env } from '../../replication/s3/connection.ts'

export function s3Env(): S3Env {
  return { clock: createNodeClock(), entropy: createNodeEntropy(), crypto: nodeCrypto, openHttp: openHttpClient }
}
