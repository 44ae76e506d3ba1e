/** A cluster of one meta node in this process, in mode `off`, on a real directory and a loopback port. */

import { loadConfig } from '../../../src/config/load.ts'
import { metaConfig } from '../../../src/config/node-config.ts'
import { securityConfig } from '../../../src/config/node-security.ts'
import { metaOptions } from '../../../src/config/options.ts'
import { createGrpcServer } from '../../../src/drivers/grpc/server.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { connect, type Store } from '../../../src/main/index.ts'
import { metaStores } from '../../../src/main/node/meta-stores.ts'
import { openSecurity } from '../../../src/main/node/node-security.ts'
import { createMetaNode, type MetaNode } from '../../../src/meta/meta.ts'
import { silentLog } from '../fakes/sinks.ts'

export interface LocalNode {
  readonly node: MetaNode
  readonly store: Store
  stop(): Promise<void>
}

export interface LocalNodeOptions {
  readonly directory: string
  readonly address: string
  /** 64 hex digits. */
  readonly masterKey?: string | undefined
  readonly flags?: Readonly<Record<string, string>>
}

/** Resolves once the node leads. Rejects if it does not start. */
export async function startLocalNode({ directory, address, masterKey, flags }: LocalNodeOptions): Promise<LocalNode> {
  const place = { id: 'm1', listen: address, data: directory, peers: `m1=${address}`, reserve: '0' }
  const values = loadConfig(metaOptions, { flags: { ...place, ...flags }, environment: {} })
  const env = { ...(await createNodeEnv({ level: 'error' })), log: silentLog }
  const environment = { HOLDFAST_MASTER_KEY: masterKey }
  const setup = {
    kind: 'meta',
    id: 'm1',
    directories: [directory],
    config: securityConfig(values),
    environment,
  } as const
  const security = await openSecurity(env, setup)
  const node = createMetaNode({ ...env, security: security.node }, metaStores(directory), metaConfig(values))
  const server = createGrpcServer({ log: env.log, metrics: env.metrics })
  const store = await connect({ meta: [address], securityFromEnvironment: false })
  const stop = async (): Promise<void> => {
    await store.close()
    await node.stop()
    await server.close(0)
    await env.net.close()
    await security.close()
  }
  try {
    node.bind(server)
    await server.listen(address)
    await node.start()
    await store.admin.status()
  } catch (error) {
    await stop()
    throw error
  }
  return { node, store, stop }
}
