/** Incident queries: one incident, pages of them (newest first), and an availability summary. */

import { compareService, tolerancesDefault } from '../../../core/health/service.ts'
import type { IncidentRecord, IncidentsRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import { incidentKinds } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export type IncidentsReply = holdfast.v1.IncidentsReply.$Properties

/** Maximum per reply. */
export const incidentsMax = 256
const incidentsDefault = 20
const latestMax = 8
/** Clients of 0.2 know this many kinds. Another one would make their whole status fail. */
const oldKinds = 6
const windowDefaultMs = 30 * 24 * 3_600_000

interface Known {
  readonly id: number
  readonly record: IncidentRecord
}

export async function listIncidents(
  context: LeaderContext,
  request: holdfast.v1.IncidentsRequest,
): Promise<IncidentsReply> {
  const { queries } = context
  const head = await queries.incidents()
  if (request.id > 0) {
    const record = await queries.incident(request.id)
    if (record === undefined) {
      const known =
        head === undefined || head.next === head.from
          ? 'there are no incidents'
          : `the recorded ids are ${head.from} to ${head.next - 1}`
      throw new StoreError('NOT_FOUND', `incident ${request.id} is not recorded: ${known}`)
    }
    return { incidents: [toIncident({ id: request.id, record }, true)] }
  }
  if (head === undefined) return { incidents: [], summary: {} }
  const all = await queries.incidentsFrom(0, head.next)
  const below = request.before === 0 ? all : all.filter(({ id }) => id < request.before)
  const page = below.slice(-(request.limit || incidentsDefault)).reverse()
  const summary = summaryOf(head, all, context.env.clock.wallMs(), request.windowMs || windowDefaultMs)
  return { incidents: page.map((known) => toIncident(known, false)), summary }
}

/** The open incidents and the newest closed ones, for the status. */
export async function latestIncidents(context: LeaderContext): Promise<holdfast.v1.Incident.$Properties[]> {
  const head = await context.queries.incidents()
  if (head === undefined) return []
  const oldestOpen = head.open.slice(-latestMax)
  const newest = await context.queries.incidentsFrom(Math.max(head.from, head.next - latestMax), head.next)
  const known = new Map(newest.map((one) => [one.id, one]))
  for (const id of oldestOpen) {
    const record = known.has(id) ? undefined : await context.queries.incident(id)
    if (record !== undefined) known.set(id, { id, record })
  }
  const openFirst = (one: Known): number => (one.record.closedMs === 0 ? 0 : 1)
  return [...known.values()]
    .sort((a, b) => openFirst(a) - openFirst(b) || b.id - a.id)
    .slice(0, latestMax)
    .sort((a, b) => b.id - a.id)
    .map((one) => toIncident(one, false))
}

function toIncident({ id, record }: Known, whole: boolean): holdfast.v1.Incident.$Properties {
  const { kind, subject, cause, unverified, decisions, before, after, ...figures } = record
  return {
    id,
    ...(incidentKinds.indexOf(kind) < oldKinds ? { kind } : { kind: 'node', newerKind: kind }),
    subject,
    cause,
    lastGoodMs: figures.lastGoodMs,
    detectedMs: figures.detectedMs,
    decidedMs: figures.decidedMs,
    wholeMs: figures.wholeMs,
    verifiedMs: figures.verifiedMs,
    steadyMs: figures.steadyMs,
    closedMs: figures.closedMs,
    chunksAtRisk: figures.chunksAtRisk,
    bytesAtRisk: figures.bytesAtRisk,
    chunksRepaired: figures.chunksRepaired,
    bytesRepaired: figures.bytesRepaired,
    chunksVerified: figures.chunksVerified,
    chunksUnverified: unverified,
    chunksLost: figures.chunksLost,
    outageMs: figures.outageMs,
    decisions: whole ? [...decisions] : [],
    checks: figures.closedMs === 0 ? [] : compareService(before[0], after[0], tolerancesDefault),
  }
}

function summaryOf(
  { sinceMs, open }: IncidentsRecord,
  incidents: readonly Known[],
  nowMs: number,
  wantedMs: number,
): holdfast.v1.IncidentSummary.$Properties {
  const fromMs = Math.max(sinceMs, nowMs - wantedMs)
  const within = incidents.map(({ record }) => record).filter(({ detectedMs }) => detectedMs >= fromMs)
  const healed = within.filter(({ verifiedMs }) => verifiedMs > 0)
  return {
    windowMs: Math.max(0, nowMs - fromMs),
    opened: within.length,
    open: open.length,
    outageMs: outageOf(incidents, fromMs, nowMs),
    meanDetectMs: mean(within.map(({ detectedMs, lastGoodMs }) => detectedMs - lastGoodMs)),
    meanRecoverMs: mean(healed.map(({ verifiedMs, lastGoodMs }) => verifiedMs - lastGoodMs)),
  }
}

function mean(values: readonly number[]): number {
  return values.length === 0 ? 0 : Math.round(values.reduce((sum, value) => sum + value, 0) / values.length)
}

/** Total outage time, with overlaps counted once. Chunks that are still lost are an ongoing outage. */
function outageOf(incidents: readonly Known[], fromMs: number, nowMs: number): number {
  const spans = incidents
    .map(({ record: { lastGoodMs, outageMs, chunksLost, closedMs } }) => {
      const goesOn = closedMs === 0 && outageMs === 0 && chunksLost > 0
      return { start: Math.max(fromMs, lastGoodMs), end: goesOn ? nowMs : lastGoodMs + outageMs }
    })
    .sort((a, b) => a.start - b.start)
  let sum = 0
  let reachedMs = fromMs
  for (const { start, end } of spans) {
    sum += Math.max(0, end - Math.max(start, reachedMs))
    reachedMs = Math.max(reachedMs, end)
  }
  return sum
}
