/** The drivers of a long-running client. It runs for longer than a certificate is valid, so it follows the files. */

import { createNodeClock } from '../../drivers/system/clock.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { watchMaterial } from '../../drivers/tls/reloading-material.ts'
import { createNodeEnv, type NodeEnv, type NodeEnvOptions } from '../compose.ts'
import type { Connection } from '../find-cluster.ts'
import { loadClientSecurity } from '../open-store.ts'

/** `close` stops following the files. */
export async function openServerEnv(
  connection: Connection,
  options: Required<Pick<NodeEnvOptions, 'role' | 'fields'>>,
): Promise<{ readonly env: NodeEnv; readonly close: () => void }> {
  const { ca, certificate } = connection
  const loaded = await loadClientSecurity(connection)
  const watching = { clock: createNodeClock(), log: createJsonLog({ level: 'info', fields: options.fields }) }
  const material = certificate && (await watchMaterial(watching, { ca, ...certificate }, undefined, () => undefined))
  const clientSecurity = material ? { material: () => material.current(), allowsPlainText: () => false } : loaded
  return { env: await createNodeEnv({ ...options, clientSecurity }), close: () => material?.stop() }
}
