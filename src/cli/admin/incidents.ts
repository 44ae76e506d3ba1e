/** `incident`: lists failures with their timelines and the cluster's availability. */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { isOfJob } from '../../model/states.ts'
import type { Incident, IncidentsPage, IncidentSummary, ServiceCheck } from '../../sdk/api/incident-types.ts'
import { type CommonOptions, parseTime, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, isRecovering, plural, showBytes, showSeconds, showTime, table } from '../format.ts'

/** Ten years. */
const windowMaxMs = 3650 * 86_400_000

/** Shows tenths of a second below 10 s. */
function showSpan(ms: number): string {
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)}s` : showSeconds(ms / 1000)
}

function since(incident: Incident, atMs: number | null): string {
  return atMs === null ? '-' : showSpan(Math.max(0, atMs - incident.lastGoodMs))
}

/** `99.995 %`, with as many digits as the outage needs. */
function showAvailability({ availability, outageMs, windowMs }: IncidentSummary): string {
  if (outageMs === 0 || windowMs === 0) return '100 % available'
  const nines = -Math.log10(1 - availability)
  const digits = Math.min(6, Math.max(1, Math.ceil(nines) - 1))
  return `${(availability * 100).toFixed(digits)} % available (${nines.toFixed(1)} nines)`
}

function showSummary(summary: IncidentSummary): string {
  const { windowMs, opened, open, meanDetectMs, meanRecoverMs } = summary
  const over = `over the last ${showSeconds(windowMs / 1000)}`
  if (opened === 0 && open === 0) return `no incident ${over}`
  const means = `detected after ${showSpan(meanDetectMs)} and recovered after ${showSpan(meanRecoverMs)} on average`
  return `${plural(opened, 'incident')} ${over}, ${open} open; ${showAvailability(summary)}; ${means}`
}

/** One line per incident. Also used by `status`. */
export function showIncidents(incidents: readonly Incident[]): string {
  const rows = incidents.map((incident) => [
    String(incident.id),
    showTime(incident.detectedMs),
    `${incident.kind} ${incident.subject}`,
    incident.open ? 'open' : 'closed',
    since(incident, incident.detectedMs),
    since(incident, incident.verifiedMs),
    String(incident.chunksRepaired),
    String(incident.chunksLost),
  ])
  const header = ['INCIDENT', 'DETECTED (UTC)', 'FAILURE', 'STATE', 'DETECTION', 'RECOVERY', 'REPAIRED', 'LOST']
  return table(header, rows, ['INCIDENT', 'REPAIRED', 'LOST'])
}

function showPage({ incidents, summary }: IncidentsPage): string {
  const line = showSummary(summary)
  return incidents.length === 0 ? line : `${line}\n\n${showIncidents(incidents)}`
}

const units: Readonly<Record<ServiceCheck['name'], (value: number) => string>> = {
  'response-time': (value) => `${value.toFixed(1)} ms`,
  throughput: (value) => `${value.toFixed(1)} calls/s`,
  'error-rate': (value) => `${(value * 100).toFixed(2)} %`,
  cpu: (value) => `${(value * 100).toFixed(0)} % of a core`,
}

function showChecks(checks: readonly ServiceCheck[]): string {
  const rows = checks.map(({ name, before, after, verdict }) => {
    const show = units[name]
    return verdict === 'not-measured' ? [name, '-', '-', verdict] : [name, show(before), show(after), verdict]
  })
  return table(['SERVICE', 'BEFORE', 'AFTER', 'VERDICT'], rows)
}

export function showIncident(incident: Incident): string {
  const { id, kind, subject, open, cause, chunksAtRisk, bytesAtRisk, chunksLost } = incident
  const isRunning = isRecovering(incident)
  const at = (ms: number | null): string =>
    ms === null ? (isRunning ? 'not yet' : 'not needed') : `+${since(incident, ms)}`
  const repairs = [
    ['T2', at(incident.decidedMs), 'first repair started'],
    ['', at(incident.wholeMs), 'all chunks replicated as far as the available nodes allow'],
    ['T3', at(incident.verifiedMs), 'repaired replicas verified'],
  ]
  const election = [
    ['T2', at(incident.decidedMs), 'another meta node was elected'],
    ['T3', at(incident.verifiedMs), 'writes resumed'],
  ]
  const failover = [
    ['T2', at(incident.decidedMs), 'the remaining gateways were counted'],
    ['T3', at(incident.verifiedMs), 'a gateway confirmed that it serves'],
  ]
  const delivery = [
    ['T2', at(incident.decidedMs), 'delivery resumed'],
    ['T3', at(incident.verifiedMs), 'caught up'],
  ]
  const steps = kind === 'meta-leader' ? election : kind === 'gateway' ? failover : isOfJob(kind) ? delivery : repairs
  const times = [
    ['T0', new Date(incident.lastGoodMs).toISOString().slice(0, 23).replace('T', ' '), 'last seen healthy (UTC)'],
    ['T1', at(incident.detectedMs), 'detected'],
    ...steps,
    [
      'T4',
      incident.steadyMs === null && !isRunning ? 'not measured' : at(incident.steadyMs),
      'client latency back to normal',
    ],
  ]
  const repaired = `${plural(incident.chunksRepaired, 'replica')}, ${showBytes(incident.bytesRepaired)}`
  const ofChunks = [
    ['at risk', `${plural(chunksAtRisk, 'chunk')}, about ${showBytes(bytesAtRisk)}`],
    [
      'repaired',
      `${repaired}; ${incident.chunksVerified} verified, ${incident.chunksUnverified} awaiting verification`,
    ],
    ['lost', `${plural(chunksLost, 'chunk')}${chunksLost > 0 ? ' without a replica' : ''}`],
  ]
  const facts = [
    ...(steps === repairs ? ofChunks : []),
    ['outage', incident.outageMs === 0 ? 'none' : showSpan(incident.outageMs)],
  ]
  const within = incident.partOf === undefined ? '' : `, part of incident ${incident.partOf}`
  const parts = [
    `incident ${id}: ${kind} ${subject}${within}, ${open ? 'open' : 'closed'}: ${cause}`,
    '',
    table([], times),
  ]
  parts.push('', table([], facts))
  if (open && kind === 'machine')
    parts.push('', 'It stays open until the machine is back or removed, and its data is whole.')
  if (incident.parts !== undefined) parts.push('', 'It consists of:', showIncidents(incident.parts))
  if (incident.checks.length > 0) parts.push('', showChecks(incident.checks))
  const rows = incident.decisions.map(({ atMs, text }) => [`+${since(incident, atMs)}`, text])
  if (rows.length > 0) parts.push('', table(['DECISIONS', ''], rows))
  return parts.join('\n')
}

export function addIncidentCommands(program: Command, surroundings: Surroundings): void {
  const incident = program
    .command('incident')
    .description('list failures and show their timelines, from failure (T0) to recovery (T4)')
  withCommon(incident.command('ls'))
    .description('list failures, newest first, and the availability of the cluster')
    .option('--window <time>', 'period that the statistics cover (default: 30d)')
    .option('--before <id>', 'list only incidents older than this one')
    .addHelpText('after', examples('holdfast incident ls --window 24h'))
    .action((flags: CommonOptions & { window?: string; before?: string }) =>
      runWithStore(surroundings, flags, async (run) => {
        const windowMs = flags.window === undefined ? 0 : parseTime(flags.window, '--window', windowMaxMs)
        const before = flags.before === undefined ? 0 : parseId(flags.before)
        const page = await run.store.admin.incidents.list({ ...run.limits, windowMs, before })
        run.result(page, showPage(page))
      }),
    )
  withCommon(incident.command('show <id>'))
    .description('show the timeline of one failure, the decisions taken, and service levels before and after')
    .action((id: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const shown = await run.store.admin.incidents.get(parseId(id), run.limits)
        run.result(shown, showIncident(shown))
      }),
    )
}

function parseId(text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text)
  throw new StoreError('USAGE', `${quote(text)} is not an incident number: "holdfast incident ls" lists them`)
}
