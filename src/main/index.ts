/**
 * The package's public entry: `connect` joins the SDK with the real world's drivers.
 *
 *     import { connect } from 'holdfast'
 *     const store = await connect({ meta: ['127.0.0.1:7400'] })
 *     await store.put('photos', 'cat.jpg', bytes)
 *     await store.close()
 */

import { createClient } from '../sdk/client.ts'
import type { Store } from '../sdk/api/types.ts'
import { createNodeEnv } from './compose.ts'
import { type ClusterChoice, findCluster } from './find-cluster.ts'

export { type ErrorCode, type ErrorDetails, isStoreError, type Outcome, StoreError } from '../model/errors.ts'
export type * from '../sdk/api/admin-types.ts'
export type * from '../sdk/api/types.ts'
export type * from '../sdk/api/maintenance-types.ts'

export interface ConnectOptions extends ClusterChoice {
  /** How long failed calls are retried, in milliseconds. Default 20,000. */
  readonly retryMs?: number | undefined
  /** Exactly-once calls by a session in the cluster (see ClientOptions). Default true. */
  readonly sessions?: boolean | undefined
  /** Reads of metadata go to the leader (default), or to any of the nodes that `meta` names. Both are linearizable. */
  readonly reads?: 'leader' | 'any' | undefined
  /** Zone that this program runs in, named as those of the nodes: replicas there are read first. */
  readonly zone?: string | undefined
  /** Events to log on stderr. Default error. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | undefined
}

/** Addresses of meta nodes by the rules of `ConnectOptions`. Throws USAGE when none is named anywhere. */
export function findMeta(options: ConnectOptions): readonly string[] {
  return findCluster(options, process.env)
}

/** Opens a client of one cluster. Nothing is sent before the first call. Throws USAGE or INVALID_ARGUMENT. */
export async function connect(options: ConnectOptions = {}): Promise<Store> {
  const meta = findMeta(options)
  const env = await createNodeEnv({ level: options.logLevel ?? 'error' })
  const { retryMs, sessions, reads, zone } = options
  return createClient(env, { meta, retryMs, sessions, reads, zone })
}
