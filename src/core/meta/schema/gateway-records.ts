/** The table of S3 gateways: one record that only the leader writes, as a whole. Needs cluster version 3. */

import { list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { gatewayStates } from '../../../model/gateways/gateways.ts'

const gatewayRecord = struct({
  id: text,
  address: text,
  version: text,
  startedMs: uint,
  state: oneOf(gatewayStates),
  /** When it entered its state. */
  sinceMs: uint,
  /** Of a gateway that is down: its last sign of life, and how the failure showed. */
  lastSeenMs: uint,
  reason: text,
})
export type GatewayRecord = TypeOf<typeof gatewayRecord>

/** Sorted by id. */
export const gatewaysRecord = struct({ gateways: list(gatewayRecord) })

export const gatewayCommands = {
  setGateways: { tag: 180, body: struct({ nowMs: uint, gateways: list(gatewayRecord) }) },
} as const
