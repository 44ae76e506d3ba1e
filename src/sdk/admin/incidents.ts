/** Implements `store.admin.incidents`. */

import { StoreError } from '../../model/errors.ts'
import { checkVerdicts, incidentKinds, serviceFigures } from '../../model/states.ts'
import type { Env } from '../../ports/env.ts'
import { nameOf } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Incident, IncidentsAdmin, IncidentSummary, ServiceCheck } from '../api/incident-types.ts'
import { pick, present } from '../call/required-fields.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { checkWholeNumber } from '../call/validate.ts'
import { within } from '../call/scope.ts'

/** Times that are not reached are 0 on the wire. */
function reached(timeMs: number): number | null {
  return timeMs === 0 ? null : timeMs
}

/** Divisors from wire units to milliseconds and fractions. */
const unitsOf: Readonly<Record<ServiceCheck['name'], number>> = {
  'response-time': 1000,
  throughput: 1,
  'error-rate': 1_000_000,
  cpu: 1_000_000,
}

function checkOf({ name: wireName, before, after, verdict }: holdfast.v1.ServiceCheck): ServiceCheck {
  const name = nameOf(wireName, serviceFigures, 'name')
  const unit = unitsOf[name]
  return { name, before: before / unit, after: after / unit, verdict: nameOf(verdict, checkVerdicts, 'verdict') }
}

export function incidentOf(incident: holdfast.v1.Incident): Incident {
  return {
    id: incident.id,
    kind: incidentKinds.find((kind) => kind === incident.newerKind) ?? nameOf(incident.kind, incidentKinds, 'kind'),
    subject: incident.subject,
    open: incident.closedMs === 0,
    ...pick(incident, 'cause', 'lastGoodMs', 'detectedMs'),
    decidedMs: reached(incident.decidedMs),
    wholeMs: reached(incident.wholeMs),
    verifiedMs: reached(incident.verifiedMs),
    steadyMs: reached(incident.steadyMs),
    closedMs: reached(incident.closedMs),
    ...pick(incident, 'chunksAtRisk', 'bytesAtRisk', 'chunksRepaired', 'bytesRepaired'),
    ...pick(incident, 'chunksVerified', 'chunksUnverified', 'chunksLost', 'outageMs'),
    decisions: incident.decisions.map((decision) => pick(decision, 'atMs', 'text')),
    checks: incident.checks.map(checkOf),
    ...(incident.parts.length > 0 && { parts: incident.parts.map(incidentOf) }),
    ...(incident.partOf > 0 && pick(incident, 'partOf')),
  }
}

function summaryOf(summary: holdfast.v1.IncidentSummary | null | undefined): IncidentSummary {
  const { windowMs, opened, open, outageMs, meanDetectMs, meanRecoverMs } = present(summary, 'summary')
  const availability = windowMs === 0 ? 1 : Math.max(0, 1 - outageMs / windowMs)
  return { windowMs, opened, open, outageMs, availability, meanDetectMs, meanRecoverMs }
}

export function createIncidents(env: Env, meta: MetaCaller): IncidentsAdmin {
  return {
    list: (options = {}) =>
      within(env.clock, options, 'list incidents', async (signal) => {
        const { before = 0, limit = 0, windowMs = 0 } = options
        checkWholeNumber(before, 'before')
        checkWholeNumber(limit, 'limit')
        checkWholeNumber(windowMs, 'windowMs')
        const reply = await meta.call('incidents', { before, limit, windowMs }, { signal })
        return { incidents: reply.incidents.map(incidentOf), summary: summaryOf(reply.summary) }
      }),
    get: (id, options = {}) =>
      within(env.clock, options, `show incident ${id}`, async (signal) => {
        checkWholeNumber(id, 'id')
        if (id === 0) throw new StoreError('INVALID_ARGUMENT', 'incidents are numbered from 1')
        const [incident] = (await meta.call('incidents', { id }, { signal })).incidents
        if (incident === undefined) throw new StoreError('INTERNAL', 'the answer has no incident')
        return incidentOf(incident)
      }),
  }
}
