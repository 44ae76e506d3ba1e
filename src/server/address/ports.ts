/** The ports through which a server holds the floating address. */

import type { Candidate } from '../../model/address/plan.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'

/** A TCP connection to the floating address, as `PORT CLIENT CLIENT_PORT`. */
export type Connection = string

export interface UnitSocket {
  send(line: string): void
  /** No handler is called afterwards. */
  close(): void
}

export interface PeerSocket {
  /** The datagram may be lost. */
  send(to: Candidate, datagram: Uint8Array): void
  close(): void
}

export interface AddressNetwork {
  /** Connects to the unit `holdfast-address`. A failure calls `onClose` later. */
  connectUnit(onLine: (line: string) => void, onClose: () => void): UnitSocket
  /** After `onError`, the socket is closed. */
  listen(onDatagram: (datagram: Uint8Array) => void, onError: (reason: string) => void): PeerSocket
  /** The addresses of this machine, each with the length of its prefix, as in `10.0.0.1/24`. */
  interfaces(): readonly string[]
  /** Those that are open, or have not delivered all their data. Never rejects. */
  connections(address: string, ports: readonly number[]): Promise<readonly Connection[]>
}

export interface AddressGateway {
  /** The S3 port first. */
  readonly ports: readonly number[]
  /** Why the gateway can never answer at this address, or empty. */
  obstacle(address: string): string
  /** True once its certificate names the address. Never rejects. */
  isCertified(address: string): Promise<boolean>
  /** Asks /readyz. A passive check lets the gateway's own probes rest. Never rejects. */
  isReady(isPassive: boolean): Promise<boolean>
  /** For the next second, the gateway closes each connection after its answer, or when it stays idle. */
  shedConnections(): void
}

export interface AddressEnv extends Pick<Env, 'clock' | 'tasks'> {
  readonly crypto: Pick<Crypto, 'hmac' | 'equal'>
  readonly network: AddressNetwork
  readonly gateway: AddressGateway
  readonly say: (line: string) => void
}
