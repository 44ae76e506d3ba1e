/** The Incidents view: the list of incidents, and the timeline of one from T0 (last seen healthy) to T4 (recovered). */

import type { VNode } from 'preact'
import { isRecovering, plural, showBytes, showTime } from '../cli/format.ts'
import type { LiveState } from '../console/protocol.ts'
import { useQuery } from './api.ts'
import { linkTo } from './route.ts'
import { Panel, Pending, StatusIcon, showAgo, showCount, showShare, showSpan, Table, type Tone } from './labels.tsx'
import type { Incident, IncidentsPage, ServiceCheck } from '../sdk/api/incident-types.ts'

export interface Step {
  readonly name: string
  readonly what: string
  readonly atMs: number | null
}

/** T2 and T3 of the failures that need no repair. */
const withoutRepair: Partial<Record<Incident['kind'], readonly [string, string]>> = {
  'meta-leader': ['another machine took charge', 'writes resumed'],
  gateway: ['remaining S3 servers counted', 'S3 answers again'],
  replication: ['delivery resumed', 'caught up'],
  webhook: ['delivery resumed', 'caught up'],
}

function stepsOf(incident: Incident): readonly Step[] {
  const [decided, verified] = withoutRepair[incident.kind] ?? ['repair started', 'copies restored and verified']
  return [
    { name: 'T0', what: 'last seen healthy', atMs: incident.lastGoodMs },
    { name: 'T1', what: 'detected', atMs: incident.detectedMs },
    { name: 'T2', what: decided, atMs: incident.decidedMs },
    { name: 'T3', what: verified, atMs: incident.verifiedMs },
    { name: 'T4', what: 'speed back to normal', atMs: incident.steadyMs },
  ]
}

/** Shows each step with its time since the first. */
export function Timeline({ steps, open }: { readonly steps: readonly Step[]; readonly open: boolean }): VNode {
  const [first] = steps
  const next = steps.findIndex(({ atMs }) => atMs === null)
  return (
    <ol class="timeline" aria-label="Timeline">
      {steps.map(({ name, what, atMs }, at) => {
        const waits = atMs === null && open
        const since =
          atMs === null
            ? open
              ? 'not yet'
              : name === 'T4'
                ? 'not measured'
                : 'not needed'
            : at === 0
              ? showTime(atMs).slice(11)
              : `+${showSpan(atMs - (first?.atMs ?? 0))}`
        return (
          <li key={name} class={atMs !== null ? 'reached' : waits && at === next ? 'next' : undefined}>
            <b>{name}</b>
            <span>{what}</span>
            <time>{since}</time>
          </li>
        )
      })}
    </ol>
  )
}

const kinds: Readonly<Record<Incident['kind'], string>> = {
  node: 'node',
  disk: 'disk',
  zone: 'zone',
  'meta-leader': 'metadata server',
  corruption: 'damaged data on',
  cluster: 'cluster',
  gateway: 'S3 server',
  replication: 'replication rule',
  webhook: 'webhook',
  machine: 'machine',
}

function titleOf({ kind, subject }: Incident): string {
  return `${kinds[kind]} ${subject}`
}

function toneOf({ open, chunksLost }: Incident): Tone {
  if (chunksLost > 0) return 'bad'
  return open ? 'warn' : 'good'
}

function spanOf({ lastGoodMs }: Incident, atMs: number | null, open: boolean): string {
  return atMs === null ? (open ? 'not yet' : '–') : showSpan(atMs - lastGoodMs)
}

interface IncidentTableProps {
  readonly incidents: readonly Incident[]
  readonly nowMs: number
}

export function IncidentTable({ incidents, nowMs }: IncidentTableProps): VNode {
  const rows = incidents.map((incident) => ({
    key: incident.id,
    cells: [
      <a key="what" href={linkTo('incidents', incident.id)}>
        {titleOf(incident)}
      </a>,
      <span key="state" class="state">
        <StatusIcon tone={toneOf(incident)} /> {incident.open ? 'open' : 'closed'}
      </span>,
      showAgo(incident.detectedMs, nowMs),
      spanOf(incident, incident.detectedMs, incident.open),
      spanOf(incident, incident.verifiedMs, incident.open),
      showCount(incident.chunksRepaired),
      showCount(incident.chunksLost),
    ],
  }))
  const head = ['What failed', 'State', 'When', 'Detected after#', 'Recovered after#', 'Repaired#', 'Lost#']
  return <Table label="Incidents" head={head} rows={rows} />
}

function showAvailability(share: number): string {
  if (share === 1) return '100 %'
  const nines = -Math.log10(1 - share)
  return `${(share * 100).toFixed(Math.min(6, Math.max(1, Math.ceil(nines) - 1)))} %`
}

function Summary({ page }: { readonly page: IncidentsPage }): VNode {
  const { windowMs, opened, open, availability, meanDetectMs, meanRecoverMs } = page.summary
  const facts = [
    ['Incidents', `${opened}, ${open} open`],
    ['Availability', showAvailability(availability)],
    ['Mean time to detect', opened === 0 ? '–' : showSpan(meanDetectMs)],
    ['Mean time to recover', opened === 0 ? '–' : showSpan(meanRecoverMs)],
  ]
  return (
    <Panel title={`Last ${showSpan(windowMs)}`} wide>
      <dl class="facts">
        {facts.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </Panel>
  )
}

/** A value that changes whenever an incident does. It triggers a refetch. */
function versionOf(state: LiveState | undefined): string {
  return JSON.stringify(
    (state?.status?.incidents ?? []).map(({ id, closedMs, verifiedMs, chunksVerified }) => [
      id,
      closedMs,
      verifiedMs,
      chunksVerified,
    ]),
  )
}

export function Incidents({ state }: { readonly state: LiveState | undefined }): VNode {
  const { value, error } = useQuery<IncidentsPage>('/api/incidents', versionOf(state))
  return (
    <>
      <h1 tabIndex={-1}>Incidents</h1>
      <Pending value={value} error={error} />
      {value !== undefined && (
        <div class="panels">
          <Summary page={value} />
          <Panel title="Newest first" wide>
            {value.incidents.length === 0 ? (
              <p>No incidents.</p>
            ) : (
              <IncidentTable incidents={value.incidents} nowMs={state?.nowMs ?? Date.now()} />
            )}
          </Panel>
        </div>
      )}
    </>
  )
}

const figures: Readonly<Record<ServiceCheck['name'], readonly [string, (value: number) => string]>> = {
  'response-time': ['Response time', (value) => `${value.toFixed(1)} ms`],
  throughput: ['Throughput', (value) => `${value.toFixed(1)} calls/s`],
  'error-rate': ['Errors', (value) => showShare(value)],
  cpu: ['CPU', (value) => `${showShare(value)} of a core`],
}

const verdictTones: Readonly<Record<ServiceCheck['verdict'], Tone>> = {
  passed: 'good',
  failed: 'bad',
  'not-measured': 'none',
}

/** Service levels before and after an incident, with a verdict for each. */
export function Checks({ checks }: { readonly checks: readonly ServiceCheck[] }): VNode {
  const rows = checks.map(({ name, before, after, verdict }) => {
    const [title, show] = figures[name]
    const measured = verdict !== 'not-measured'
    const word = measured ? verdict : 'no client traffic'
    return {
      key: name,
      cells: [
        title,
        measured ? show(before) : '–',
        measured ? show(after) : '–',
        <span key="verdict" class="state">
          <StatusIcon tone={verdictTones[verdict]} /> {word}
        </span>,
      ],
    }
  })
  return <Table label="Service before and after" head={['Service', 'Before#', 'After#', 'Verdict']} rows={rows} />
}

export function IncidentView({ id, state }: { readonly id: string; readonly state: LiveState | undefined }): VNode {
  const { value, error } = useQuery<Incident>(`/api/incident?id=${encodeURIComponent(id)}`, versionOf(state))
  return (
    <>
      <h1 tabIndex={-1}>{value === undefined ? `Incident ${id}` : `Incident ${id}: ${titleOf(value)}`}</h1>
      <Pending value={value} error={error} />
      {value !== undefined && <IncidentDetails incident={value} />}
    </>
  )
}

function IncidentDetails({ incident }: { readonly incident: Incident }): VNode {
  const { open, cause, lastGoodMs, chunksAtRisk, bytesAtRisk, chunksRepaired, bytesRepaired } = incident
  const ofChunks = [
    ['At risk', `${plural(chunksAtRisk, 'piece')}, about ${showBytes(bytesAtRisk)}`],
    ['Repaired', `${showCount(chunksRepaired)}, ${showBytes(bytesRepaired)}`],
    ['Verified', `${showCount(incident.chunksVerified)}, ${showCount(incident.chunksUnverified)} pending`],
    ['Lost', plural(incident.chunksLost, 'piece')],
  ]
  const facts = [
    ['State', open ? 'open' : 'closed'],
    ...(incident.kind in withoutRepair ? [] : ofChunks),
    ['Outage', incident.outageMs === 0 ? 'none' : showSpan(incident.outageMs)],
  ]
  const decisions = incident.decisions.map(({ atMs, text }, at) => ({
    key: at,
    cells: [`+${showSpan(atMs - lastGoodMs)}`, text],
  }))
  return (
    <div class="panels">
      <Panel title="Timeline" note={`${showTime(lastGoodMs)} UTC`} wide>
        <p>{cause}</p>
        <Timeline steps={stepsOf(incident)} open={isRecovering(incident)} />
        <dl class="facts">
          {facts.map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
      </Panel>
      {incident.checks.length > 0 && (
        <Panel title="Service before and after">
          <Checks checks={incident.checks} />
        </Panel>
      )}
      {decisions.length > 0 && (
        <Panel title="Decisions">
          <Table label="Decisions" head={['After#', 'Decision and reason']} rows={decisions} />
        </Panel>
      )}
    </div>
  )
}
