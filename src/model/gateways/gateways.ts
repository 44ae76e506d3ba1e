/** The states, limits and times of the table of S3 gateways (docs/operating/monitoring.md#failing-gateways). */

import type { CertificateValidity } from '../access/certificate-expiry.ts'
import type { MachineReport } from '../disks/machine.ts'
import { StoreError } from '../errors.ts'
import { isNodeId } from '../ids.ts'
import { quote } from '../names.ts'

/** Append-only, because positions are stored. */
export const gatewayStates = ['up', 'down'] as const
export type GatewayState = (typeof gatewayStates)[number]

export const gatewaysMax = 256

export const gatewayTimes = {
  heartbeatMs: 2000,
  /** A gateway without a heartbeat for this long is down. */
  silenceMs: 6000,
  /** A running gateway whose connection has closed sends a heartbeat on a new one within this time. */
  reconnectMs: 500,
  /** How long a new leader waits for the gateways that its predecessor knew. */
  newLeaderMs: 10_000,
  /** A gateway that is down for this long is forgotten, because its replacement may have another id. */
  forgetMs: 3_600_000,
} as const

export const gatewayIdRule = 'use a-z, 0-9, ".", "_" and "-", at most 63'

/** Throws INVALID_ARGUMENT. */
export function checkGatewayId(id: string): void {
  if (!isNodeId(id)) throw new StoreError('INVALID_ARGUMENT', `${quote(id)} is not a gateway id: ${gatewayIdRule}`)
}

/** What a gateway says about itself. All its worker processes say the same. */
export interface GatewayIdentity {
  readonly id: string
  /** The URL of its S3 port. */
  readonly address: string
  /** The version of its program. */
  readonly version: string
  /** Tells a gateway from an earlier one with the same id. By the gateway's clock. */
  readonly startedMs: number
  readonly machine?: MachineReport
}

/** What a gateway says about its security in each heartbeat. It is not stored. */
export interface GatewaySecurity {
  readonly certificates: readonly CertificateValidity[]
  /** It serves plain HTTP beyond loopback, and its options name neither a proxy nor that this is intended. */
  readonly isExposed: boolean
  /** The address of a proxy that is not trusted and has lately forwarded signed requests. */
  readonly untrustedProxy?: string
}

export const gatewayWorkersMax = 64
