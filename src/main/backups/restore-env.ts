/** Connects a restore to the real clock and network. */

import { createGrpcClient } from '../../drivers/grpc/client.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { issueCertificate } from '../../drivers/tls/issue.ts'
import { loadMaterial } from '../../drivers/tls/material.ts'
import type { Presence } from '../../meta/recovery/recover.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { NetClient } from '../../ports/net.ts'
import type { Authority } from '../../ports/security/enrollment.ts'
import { restoreNodeId } from '../../server/restore/overrule-witness.ts'
import type { RestoreEnv } from '../../server/restore/restore-node.ts'
import { doing } from '../../server/restore/survey.ts'
import { checkNoLiveLeader, presenceAt } from '../commands/presence.ts'
import { createNodeEnv } from '../compose.ts'

/** The certificate for asking the other machines is valid this long before and after now, because clocks may differ. */
const validMs = 86_400_000

const refusals: Readonly<Record<Presence, string>> = {
  runs: 'is still running the cluster of this backup: add nodes with "holdfast meta add ID=HOST:PORT", permanently stop every node that you are replacing',
  'does not answer': 'accepts connections but does not answer: stop that process',
  'answers and requires a certificate':
    'answers and requires a certificate, so it may hold metadata that is newer than any backup: use "holdfast meta recover --data DIR --id ID" on it, or else stop that process',
}

const serverRefusal = [
  'is running, so its metadata may be newer than any backup. A cluster that has a leader needs no restore',
  'If it has none, run this command on that machine. To restore from here all the same, stop the other servers first',
].join('. ')

/** Throws if one of the meta nodes is still present. */
async function checkGone(clusterId: string, members: Assignment['members'], isServer: boolean): Promise<void> {
  const { net } = await createNodeEnv({ level: 'error' })
  const found = await Promise.all(members.map(({ address }) => presenceAt(net, address, clusterId)))
  await net.close()
  for (const [at, { id, address }] of members.entries()) {
    const presence = found[at]
    if (presence === undefined) continue
    const other = `${refusals[presence]}, or give --copy to "holdfast restore" for a separate copy to inspect`
    throw new StoreError(
      'CONDITION_FAILED',
      `${doing}: meta node ${id} at ${address} ${isServer ? serverRefusal : other}`,
    )
  }
}

async function connect(authority: Authority): Promise<NetClient> {
  const validity = { notBeforeMs: Date.now() - validMs, notAfterMs: Date.now() + validMs }
  const issued = await issueCertificate(authority, { role: 'meta', node: restoreNodeId, hosts: [], ...validity })
  const material = await loadMaterial({ ca: authority.cert, ...issued })
  const security = { material: () => material, allowsPlainText: () => false }
  return createGrpcClient({ log: createJsonLog({ level: 'error' }), security })
}

/** `tell` gets a line for each storage node that is ignored. */
export async function restoreEnv(tell: (line: string) => void, command: 'server' | 'restore'): Promise<RestoreEnv> {
  return {
    clock: createNodeClock(),
    hasher: await createXxHasher(),
    crypto: nodeCrypto,
    connect,
    checkStopped: async (clusterId, members, storage) => {
      await checkGone(clusterId, members, command === 'server')
      await checkNoLiveLeader(doing, storage, clusterId, tell)
    },
  }
}
