/** Public types for the S3 gateways that a cluster knows. */

import type { GatewayState } from '../../model/gateways/gateways.ts'
import type { CallLimits } from './call-limits.ts'

export interface GatewayStatus {
  readonly id: string
  /** The URL of its S3 port. */
  readonly address: string
  readonly state: GatewayState
  /** When it entered its state, in milliseconds since 1970 UTC. */
  readonly sinceMs: number
  /** The version of its program. */
  readonly version: string
  /** Why it is down. Empty while it is up. */
  readonly reason: string
  /** Absent if the gateway or the meta leader is too old to tell. */
  readonly machine?: string
}

export interface GatewaysAdmin {
  /** Sorted by id. */
  list(options?: CallLimits): Promise<readonly GatewayStatus[]>
  /** The URLs of the gateways that are up. Every user may ask. Empty if the meta node is too old to tell. */
  endpoints(options?: CallLimits): Promise<readonly string[]>
  /** Removes a gateway that is down. NOT_FOUND if it is unknown, CONDITION_FAILED if it is up. */
  forget(id: string, options?: CallLimits): Promise<void>
}
