/** What the leader and the servers tell each other about the floating address (docs/design/address.md). */

/** Each candidate sends heartbeats to all others, so their number is limited. */
export const candidatesMax = 9

export interface Candidate {
  readonly name: string
  readonly host: string
  /** The machine's first port. Heartbeats use it with UDP. */
  readonly port: number
}

/** For a server that may hold the address. */
export interface AddressPlan {
  readonly address: string
  /** Includes this machine. All get the same order. */
  readonly candidates: readonly Candidate[]
  /** Signs the heartbeats. */
  readonly key: Uint8Array
  readonly isInMaintenance: boolean
}

export interface AddressReport {
  readonly address: string
  readonly holds: boolean
  /** It holds the address, or would take it. */
  readonly canHold: boolean
  /** What an operator must repair on this machine, or empty. */
  readonly problem: string
  /** It has no interface on the network of the address. */
  readonly isElsewhere: boolean
  /** The candidates whose heartbeats do not arrive. */
  readonly unheard: readonly string[]
}
