/**
 * T2 and T3 of a gateway's incident. T2: the leader has recorded how many gateways remain. T3: some gateway has sent a
 * heartbeat since the detection. The leader does not see a load balancer, so an outage is the time without any gateway.
 */

import type { IncidentRecord } from '../../../core/meta/schema/records.ts'
import type { Gateways } from '../gateways/gateways.ts'

export type GatewayFacts = Pick<Gateways, 'list' | 'heardAfter'>

interface GatewayNote {
  readonly decisions: readonly string[]
  readonly decidedMs?: number
  readonly verifiedMs?: number
  readonly outageMs?: number
  readonly close?: boolean
}

/** The next update to an incident that has not reached T3, if any. */
export function gatewayProgress(
  gateways: GatewayFacts,
  record: IncidentRecord,
  wallMs: number,
): GatewayNote | undefined {
  const known = gateways.list()
  if (record.decidedMs === 0) {
    const up = known.filter(({ state }) => state === 'up').length
    return { decidedMs: wallMs, decisions: [`gateways that are up: ${up} of ${known.length}`] }
  }
  const serving = gateways.heardAfter(record.detectedMs)
  const [first] = serving.toSorted((a, b) => a.sinceMs - b.sinceMs)
  if (first === undefined) {
    if (known.some(({ id }) => id === record.subject)) return undefined
    return { close: true, decisions: ['the gateway was forgotten before any gateway served again'] }
  }
  const outageMs = Math.max(0, first.sinceMs - record.lastGoodMs)
  return { verifiedMs: wallMs, outageMs, decisions: [`gateway ${first.id} confirmed that it serves`] }
}
