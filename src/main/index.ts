/**
 * The package's public entry point. `connect` creates an SDK client with the real drivers.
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
export type * from '../sdk/api/access-types.ts'
export type * from '../sdk/api/admin-types.ts'
export type * from '../sdk/api/types.ts'
export type * from '../sdk/api/maintenance-types.ts'

export interface ConnectOptions extends ClusterChoice {
  /** How long failed calls are retried, in milliseconds. Default 20,000. */
  readonly retryMs?: number | undefined
  /** Use a client session for exactly-once calls (see ClientOptions). Default true. */
  readonly sessions?: boolean | undefined
  /** Reads of metadata go to the leader (default), or to any of the nodes that `meta` names. Both are linearizable. */
  readonly reads?: 'leader' | 'any' | undefined
  /** The client's zone. Reads prefer replicas in this zone. */
  readonly zone?: string | undefined
  /** Lowest level that is logged to stderr. Default error. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | undefined
}

/** The meta addresses that `connect` would use. Throws USAGE if no cluster is configured. */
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
