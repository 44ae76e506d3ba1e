/** Incident queries: one incident, pages of them (newest first), and an availability summary. */

import { compareService, tolerancesDefault } from '../../../core/health/service.ts'
import { partsMax } from '../../../core/meta/replicas/incidents.ts'
import type { IncidentsRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import { incidentKinds } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type KnownIncident, readIncidents, withParts } from './parts.ts'

export type IncidentsReply = holdfast.v1.IncidentsReply.$Properties

/** Maximum per reply. */
export const incidentsMax = 256
const incidentsDefault = 20
const latestMax = 8
/** Clients of 0.2 know this many kinds. Another one would make their whole status fail. */
const oldKinds = 6
const windowDefaultMs = 30 * 24 * 3_600_000

/** The record of a machine's incident includes what its parts say. */
interface Known extends KnownIncident {
  readonly parts: readonly KnownIncident[]
}

async function complete({ queries }: LeaderContext, { id, record }: KnownIncident): Promise<Known> {
  const parts = await readIncidents(queries, record.parts)
  return { id, record: withParts(record, parts), parts }
}

/** Lists show a part only within the incident of its machine. */
function isListed({ record }: KnownIncident): boolean {
  return record.partOf === undefined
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
    return { incidents: [toIncident(await complete(context, { id: request.id, record }), true)] }
  }
  if (head === undefined) return { incidents: [], summary: {} }
  const stored = await queries.incidentsFrom(0, head.next)
  const all = await Promise.all(stored.filter(isListed).map((one) => complete(context, one)))
  const below = request.before === 0 ? all : all.filter(({ id }) => id < request.before)
  const page = below.slice(-(request.limit || incidentsDefault)).reverse()
  const summary = summaryOf(head, all, context.env.clock.wallMs(), request.windowMs || windowDefaultMs)
  return { incidents: page.map((known) => toIncident(known, false)), summary }
}

/** The open incidents and the newest closed ones, for the status. */
export async function latestIncidents(context: LeaderContext): Promise<holdfast.v1.Incident.$Properties[]> {
  const head = await context.queries.incidents()
  if (head === undefined) return []
  const from = Math.max(head.from, head.next - latestMax - partsMax)
  const olderOpen = head.open.filter((id) => id < from)
  const known = [
    ...(await readIncidents(context.queries, olderOpen)),
    ...(await context.queries.incidentsFrom(from, head.next)),
  ]
  const openFirst = (one: KnownIncident): number => (one.record.closedMs === 0 ? 0 : 1)
  const latest = known
    .filter(isListed)
    .sort((a, b) => openFirst(a) - openFirst(b) || b.id - a.id)
    .slice(0, latestMax)
    .sort((a, b) => b.id - a.id)
  return await Promise.all(latest.map(async (one) => toIncident(await complete(context, one), false)))
}

function toIncident({ id, record, parts }: Known, whole: boolean): holdfast.v1.Incident.$Properties {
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
    checks: figures.closedMs === 0 && after.length === 0 ? [] : compareService(before[0], after[0], tolerancesDefault),
    ...(record.partOf !== undefined && { partOf: record.partOf }),
    ...(parts.length > 0 && { parts: parts.map((part) => toIncident({ ...part, parts: [] }, false)) }),
  }
}

function summaryOf(
  { sinceMs }: IncidentsRecord,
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
    open: incidents.filter(({ record }) => record.closedMs === 0).length,
    outageMs: outageOf(
      incidents.flatMap((one) => (one.parts.length > 0 ? one.parts : [one])),
      fromMs,
      nowMs,
    ),
    meanDetectMs: mean(within.map(({ detectedMs, lastGoodMs }) => detectedMs - lastGoodMs)),
    meanRecoverMs: mean(healed.map(({ verifiedMs, lastGoodMs }) => verifiedMs - lastGoodMs)),
  }
}

function mean(values: readonly number[]): number {
  return values.length === 0 ? 0 : Math.round(values.reduce((sum, value) => sum + value, 0) / values.length)
}

/** Total outage time, with overlaps counted once. Chunks that are still lost are an ongoing outage. */
function outageOf(incidents: readonly KnownIncident[], fromMs: number, nowMs: number): number {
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
