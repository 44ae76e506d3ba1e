/**
 * The course of a gateway's incident. T2: the leader has recorded how many gateways remain. T3: some gateway has sent a
 * heartbeat since the detection. The leader does not see a load balancer, so an outage is the time without any gateway.
 */

import type { IncidentRecord } from '../../../core/meta/schema/records.ts'
import type { Gateways } from '../gateways/gateways.ts'

export type GatewayFacts = Pick<Gateways, 'list' | 'heardMs'>

interface GatewayNote {
  readonly decisions?: readonly string[]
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
  const up = known.filter(({ state }) => state === 'up').sort((a, b) => a.sinceMs - b.sinceMs)
  if (record.decidedMs === 0) {
    return { decidedMs: wallMs, decisions: [`gateways that are up: ${up.length} of ${known.length}`] }
  }
  // A gateway that was up all along shows that there was no outage. Until it is heard, it may have failed too.
  const earlier = up.filter(({ sinceMs }) => sinceMs <= record.lastGoodMs)
  const serving = (earlier.length > 0 ? earlier : up).find(({ id }) => gateways.heardMs(id) >= record.detectedMs)
  if (serving === undefined) {
    if (up.length > 0 || known.some(({ id }) => id === record.subject)) return undefined
    return { close: true, decisions: ['the gateway was forgotten before any gateway served again'] }
  }
  return {
    verifiedMs: Math.max(record.decidedMs, gateways.heardMs(serving.id)),
    outageMs: Math.max(0, serving.sinceMs - record.lastGoodMs),
    decisions: [`gateway ${serving.id} confirmed that it serves`],
  }
}

const staysOpen = 'the incident stays open until the gateway is back or forgotten'

export function isGatewayDown(gateways: GatewayFacts, { kind, subject }: IncidentRecord): boolean {
  return kind === 'gateway' && gateways.list().some(({ id, state }) => id === subject && state === 'down')
}

/**
 * Continues a gateway's incident after T3. `measure` gives the note with T4, which would close it. A gateway that is
 * still down keeps its incident open, unless that is part of a machine's, which stays open instead.
 */
export function gatewayEnding(
  gateways: GatewayFacts,
  record: IncidentRecord,
  measure: () => GatewayNote | undefined,
): GatewayNote | undefined {
  const mustWait = record.partOf === undefined && isGatewayDown(gateways, record)
  if (record.decisions.at(-1)?.text === staysOpen) return mustWait ? undefined : { close: true }
  const note = measure()
  return note !== undefined && mustWait
    ? { ...note, close: false, decisions: [...(note.decisions ?? []), staysOpen] }
    : note
}
