/** The Overview view. It leads with the verdict, the usable space and the protection against each loss. The details follow. */

import type { VNode } from 'preact'
import { showBytes } from '../../cli/format.ts'
import { causesFirst, failureOf } from '../../cli/summary/failure.ts'
import { noticesOfProtection } from '../../cli/summary/protection.ts'
import type { LiveState } from '../../console/protocol.ts'
import { CodeList } from '../codes.tsx'
import { IncidentTable } from '../incidents.tsx'
import { Panel, StatusIcon, showCount, showSpan, type Tone } from '../labels.tsx'
import type { Live } from '../live.ts'
import { linkTo } from '../route.ts'
import { Charts, useHistory } from './activity.tsx'
import { Capacity } from './capacity.tsx'
import { MachineMap, MetaNodes } from './map.tsx'
import { Refusals } from './refusals.tsx'
import { Backup, CanLose, Copies } from './safety.tsx'
import { Endpoint } from './endpoint.tsx'
import { Summary, withQuotedCommands } from './summary.tsx'

type Status = NonNullable<LiveState['status']>

const verdicts: Readonly<Record<string, readonly [Tone, string]>> = {
  healthy: ['good', 'Healthy'],
  degraded: ['warn', 'Degraded'],
  'at-risk': ['bad', 'At risk'],
  'data-lost': ['bad', 'Data missing'],
}

const contacts: Readonly<Record<Exclude<LiveState['contact'], 'live'>, readonly [Tone, string]>> = {
  starting: ['busy', 'Connecting'],
  'no-quorum': ['bad', 'Not serving'],
  unreachable: ['bad', 'No answer'],
}

function asSentence(text: string): string {
  return text === '' ? '' : `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
}

/** The line below the verdict. */
function sentenceOf(status: Status): string {
  const { verdict, summary } = status
  const failure = failureOf(status)
  if (failure !== undefined) return `${asSentence(failure.cause)} ${asSentence(failure.effect)}`.trim()
  if (verdict !== 'healthy') return asSentence(summary.replace(/^[a-z-]+: /, ''))
  return 'Nothing has failed. The lines below say which losses your data would survive.'
}

function troubleOf({ contact, reason, choice }: LiveState): string {
  if (contact === 'no-quorum') {
    if (choice !== undefined) return `Writes and new reads are blocked. Machine ${choice}.`
    return 'Writes and new reads are blocked. More than half of the machines below must be up and reach each other.'
  }
  return contact === 'unreachable' ? asSentence(reason) : ''
}

export function verdictOf(state: LiveState): readonly [Tone, string] {
  if (state.contact !== 'live') return contacts[state.contact]
  const { verdict = '' } = state.status ?? {}
  return verdicts[verdict] ?? ['none', verdict]
}

/** A probe of a non-leader yields only its address, so take its id from the last status. */
function named(survey: LiveState['survey'], status: Status | null): LiveState['survey'] {
  return survey.map((node) => ({
    ...node,
    id: status?.meta.find(({ address }) => address === node.address)?.id ?? node.id,
  }))
}

/** False if another finding or a line about protection says the same. */
function isNews({ code, coveredBy }: Status['notices'][number]): boolean {
  return coveredBy === undefined && !noticesOfProtection.includes(code)
}

function Verdict({ state }: { readonly state: LiveState }): VNode {
  const { contact, status, sinceMs, statusMs, nowMs, survey } = state
  const [tone, word] = verdictOf(state)
  const isLive = contact === 'live'
  const silentMs = nowMs - (statusMs || sinceMs)
  const current = isLive ? status : null
  const codes = current === null ? [] : [...causesFirst(current.codes), ...current.notices.filter(isNews)]
  const next = current === null ? undefined : failureOf(current)?.next
  return (
    <section class={`verdict ${tone}`} aria-label="Verdict">
      <div class="word">
        <StatusIcon tone={tone} />
        <div>
          <h1 tabIndex={-1}>{word}</h1>
          <p>{current === null ? troubleOf(state) : sentenceOf(current)}</p>
          {next !== undefined && (
            <p>
              <b>Next step:</b> {withQuotedCommands(next)}
            </p>
          )}
        </div>
      </div>
      {!isLive && contact !== 'starting' && (
        <>
          <p>
            The cluster gives no status {silentMs < 1000 ? 'now' : `for ${showSpan(silentMs)}`}. This page keeps
            retrying
            {status === null ? '.' : '; the last known state is shown below.'}
          </p>
          <MetaNodes meta={named(survey, status)} />
        </>
      )}
      {current !== null && <Summary status={current} nowMs={nowMs} />}
      {codes.length > 0 && <CodeList codes={codes} />}
    </section>
  )
}

function Redundancy({ chunks }: Pick<Status, 'chunks'>): VNode {
  const { total, full, lastCopy, lost, checking = 0, restoring = 0 } = chunks
  const parts = [
    { name: 'lost', kind: 'lost', count: lost },
    { name: 'with one copy left', kind: 'last', count: lastCopy },
    {
      name: 'short of copies',
      kind: 'short',
      count: Math.max(0, total - full - lastCopy - lost - checking - restoring),
    },
    ...(checking > 0 ? [{ name: 'being checked', kind: 'checking', count: checking }] : []),
    ...(restoring > 0 ? [{ name: 'still to restore', kind: 'checking', count: restoring }] : []),
    { name: 'with all copies', kind: 'full', count: full },
  ]
  return (
    <Panel
      title="Copies in the cluster"
      note={`files are stored in ${showCount(total)} ${total === 1 ? 'piece' : 'pieces'}`}
    >
      <div class="bar" aria-hidden="true">
        {parts.map(({ name, kind, count }) => count > 0 && <i key={name} class={kind} style={{ flexGrow: count }} />)}
      </div>
      <ul class="legend">
        {parts.map(({ name, kind, count }) => (
          <li key={name} class={count === 0 ? 'zero' : undefined}>
            <i class={kind} aria-hidden="true" />
            <b>{showCount(count)}</b> {name}
          </li>
        ))}
      </ul>
    </Panel>
  )
}

const parkTexts: Readonly<Record<string, string>> = {
  'source-busy': 'for a busy source node',
  'target-busy': 'for a busy target node',
  budget: 'for the repair rate limit',
  'source-away': 'for a node with a good copy to return',
  'no-target': 'for a new node: no existing node is eligible',
  'no-space': 'for free space: all eligible nodes are full',
  'no-better-zone': 'for a disk in another zone',
  'being-deleted': 'for an old copy on the target to be deleted',
  'list-full': 'for a copy to be deleted: the piece has the maximum number',
}

function listed(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([name, count]) => `${showCount(count)} ${name}`)
    .join(', ')
}

function Repair({ repair }: Pick<Status, 'repair'>): VNode {
  const { queue, running, parked, bytesPerSecond, etaSeconds, repaired, repairedBytes } = repair
  const waiting = Object.values(queue).reduce((sum, count) => sum + count, 0)
  const isIdle = waiting + running === 0
  const progress = etaSeconds === null ? (running > 0 ? 'running' : 'waiting') : `${showSpan(etaSeconds * 1000)} to go`
  const note = isIdle ? 'idle' : progress
  return (
    <Panel title="Repair" note={note}>
      <p class="figures">
        <span>
          <b>{showCount(waiting)}</b> waiting
        </span>
        <span>
          <b>{running}</b> being copied
        </span>
        <span>
          <b>{showBytes(Math.round(bytesPerSecond))}/s</b>
        </span>
      </p>
      {waiting > 0 && <p class="note">Most urgent first: {listed(queue)}.</p>}
      {Object.entries(parked).map(
        ([reason, count]) =>
          count > 0 && (
            <p key={reason} class="note">
              {showCount(count)} waiting {parkTexts[reason] ?? reason}.
            </p>
          ),
      )}
      <p class="note">
        {showCount(repaired)} copies repaired ({showBytes(repairedBytes)}). A restart can reset this count.
      </p>
    </Panel>
  )
}

export function Overview({ live }: { readonly live: Live }): VNode {
  const { state } = live
  const { points, growth } = useHistory(live)
  if (state === undefined) return <p class="note">Waiting for the console’s server.</p>
  const { status, contact, nowMs } = state
  const marks = (status?.incidents ?? []).map(({ lastGoodMs, subject }) => ({ atMs: lastGoodMs, text: subject }))
  return (
    <div class="overview">
      <Verdict state={state} />
      {status !== null && (
        <div class={contact === 'live' ? 'panels' : 'panels past'}>
          <div class="stack">
            <Backup status={status} nowMs={nowMs} />
            <CanLose status={status} />
          </div>
          <Capacity state={state} status={status} growth={growth} />
          <Endpoint status={status} />
          <Copies status={status} />
          <Refusals nowMs={nowMs} />
          <Charts points={points} marks={marks} />
          <MachineMap status={status} nowMs={nowMs} />
          <Redundancy chunks={status.chunks} />
          <Repair repair={status.repair} />
          {status.incidents.length > 0 && (
            <Panel title="Incidents" note={<a href={linkTo('incidents')}>view all</a>} wide>
              <IncidentTable incidents={status.incidents} nowMs={nowMs} />
            </Panel>
          )}
        </div>
      )}
    </div>
  )
}
