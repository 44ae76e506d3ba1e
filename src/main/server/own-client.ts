/** The clients with which `holdfast server` itself calls the cluster. */

import { watchMaterial } from '../../drivers/tls/reloading-material.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import type { NodeFiles } from '../certs/directory.ts'
import { createNodeEnv } from '../compose.ts'

/** Runs `use` with a client that follows the renewals of its certificate. */
export async function withOwnClient<T>(
  env: Pick<Env, 'clock' | 'log'>,
  meta: readonly string[],
  files: NodeFiles,
  use: (store: Store, net: Env['net']) => Promise<T>,
): Promise<T> {
  const material = await watchMaterial(env, files, undefined, () => undefined)
  const clientSecurity = { material: () => material.current(), allowsPlainText: () => false }
  const own = await createNodeEnv({ level: 'error', fields: { by: 'server' }, clientSecurity })
  const store = createClient(own, { meta, sessions: false })
  try {
    return await use(store, own.net)
  } finally {
    material.stop()
    await store.close()
  }
}
