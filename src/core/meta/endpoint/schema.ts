/** The record and the commands of the endpoint setting. They exist from cluster version 5. */

import { utf8 } from '../../../base/bytes.ts'
import { list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'

export const endpointKey: Uint8Array = utf8('1e')

const setting = struct({ address: text, name: text, url: text, consoleUrl: text, trustedProxies: list(text) })

/** The setting is suspended unless the id and the incarnation are the cluster's. `places` says where its servers ran. */
export const endpointRecord = struct({ setting, clusterId: text, incarnation: uint, places: list(text) })
export type EndpointRecord = TypeOf<typeof endpointRecord>

export const endpointCommands = {
  /** An empty setting removes the record. */
  setEndpoint: { tag: 930, body: struct({ nowMs: uint, setting, clusterId: text, incarnation: uint }) },
  /** Binds the setting to this incarnation and to the present servers. Ignored without a record. */
  confirmEndpoint: { tag: 931, body: struct({ nowMs: uint, incarnation: uint }) },
}
