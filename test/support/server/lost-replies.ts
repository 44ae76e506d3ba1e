/** Clients of real servers that lose replies. */

import type { Surroundings } from '../../../src/cli/context.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { findConnection } from '../../../src/main/find-cluster.ts'
import { loadClientSecurity } from '../../../src/main/open-store.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { type ChooseLoss, losingReplies } from '../clients/lost-replies.ts'

/** `plan` is called for each client. */
export function lossyConnect(plan: () => ChooseLoss, changeLeader?: () => unknown): Surroundings['connect'] {
  return async (options) => {
    const connection = findConnection(options, {})
    const env = await createNodeEnv({ level: 'error', clientSecurity: await loadClientSecurity(connection) })
    const net = losingReplies(env.net, plan(), changeLeader)
    return createClient({ ...env, net }, { meta: connection.meta, sessions: options.sessions })
  }
}
