/** The short form of `status`, which a terminal gets. It answers whether the data is safe. */

import type { HealthCodeName } from '../../model/health-codes.ts'
import { shortList } from '../../model/short-list.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { showName, wrapped } from '../format.ts'
import { showWork } from '../tasks/work.ts'
import { causesFirst, failureOf, showVerdict } from './failure.ts'
import {
  isLocalCluster,
  noticesOfProtection,
  type Protection,
  type ProtectionFacts,
  protectionOf,
  showRoom,
} from './protection.ts'

type Row = readonly [label: string, text: string]

const labelColumns = 8
const lossColumns = 18
const stateColumns = 8
/** A narrower terminal wraps the lines itself. */
const columnsMin = 60
/** The others are only named. */
const noticesShown = 2
const workShown = 2
/** These notices ask for an action soon, so they come first. */
const urgentNotices: readonly string[] = [
  'MASS_DELETE',
  'DRILL_RUNNING',
  'SPACE_LOW',
  'UNDO_SHORT',
  'META_FILLING_UP',
  'INSECURE',
  'WITNESS_SHARES_HOST',
  'JOURNAL_LAGGING',
  'BACKUP_STALE',
  'REHEARSAL_FAILED',
  'MASTER_KEY_NOT_EXPORTED',
  'ALERT_FAILING',
  'ALERTS_MISSING',
] satisfies HealthCodeName[]

const stateWords: Readonly<Record<Protection['state'], string>> = {
  yes: 'yes',
  partly: 'partly',
  no: 'NO',
  unknown: '?',
}

/** The verdict is about the present, and the lines below it are about losses that have not happened. */
const healthyWithGaps = 'the cluster works now, but its protection has gaps'
const localNote = 'this local cluster is for trying Holdfast. To protect real data, see "holdfast help server"'

/** Continues below the start of `text`. A quoted command stays on one line, so that it can be copied. */
function hanging(prefix: string, text: string, columns: number): string {
  const words = showName(text).match(/(?:"[^"]*"|`[^`]*`|\S)+/g) ?? []
  return prefix + wrapped(words, Math.max(columns, columnsMin) - prefix.length).join(`\n${' '.repeat(prefix.length)}`)
}

function showRows(rows: readonly Row[], columns: number): string[] {
  return rows.flatMap(([label, text]) => (text === '' ? [] : hanging(label.padEnd(labelColumns), text, columns)))
}

function noticeRows({ notices }: ClusterStatus): Row[] {
  const rankOf = ({ code }: { readonly code: string }): number =>
    urgentNotices.includes(code) ? urgentNotices.indexOf(code) : urgentNotices.length
  const sorted = notices
    .filter(({ code, coveredBy }) => coveredBy === undefined && !noticesOfProtection.includes(code))
    .sort((a, b) => rankOf(a) - rankOf(b))
  const rest = [...new Set(sorted.slice(noticesShown).map(({ code }) => code))]
  return [
    ...sorted.slice(0, noticesShown).map(({ code, summary }): Row => ['notice', `${code}: ${summary}`]),
    ['notices', rest.length === 0 ? '' : shortList(rest)],
  ]
}

/** Without a leader, only the meta nodes are known. */
export function showLeaderlessSummary({ verdict, summary, meta, codes }: ClusterStatus, columns: number): string {
  const { cause = summary, next } = (verdict === 'no quorum' && codes[0]) || {}
  const silent = meta.flatMap(({ address, reachable }) => (reachable ? [] : address))
  const rows: Row[] = [
    ['silent', silent.join(', ')],
    ['effect', verdict === 'no quorum' ? 'writes and new reads fail; this does not lose data' : ''],
    [
      'next',
      next ??
        'start the missing machines with their directories as they are. If they run, check the network. If two are lost, see "holdfast help recover"',
    ],
  ]
  return [hanging('', `${verdict}: ${cause}`, columns), ...showRows(rows, columns)].join('\n')
}

export function showSummary(facts: ProtectionFacts, columns: number): string {
  const { status } = facts
  const failure = failureOf(status)
  const verdict = showVerdict(status.verdict)
  const ofFailure: Row[] = [
    ['effect', failure?.effect ?? ''],
    ['next', failure?.next ?? ''],
    ['codes', [...new Set(causesFirst(status.codes).map(({ code }) => code))].join(', ')],
  ]
  const ofCluster: Row[] = [
    ['space', showRoom(status)],
    ...(status.work ?? []).slice(0, workShown).map((one): Row => ['running', showWork(one)]),
  ]
  const protection = protectionOf(facts)
  const hasGaps = status.verdict === 'healthy' && protection.some(({ state }) => state === 'no' || state === 'partly')
  const cause = failure?.cause ?? (hasGaps ? healthyWithGaps : undefined)
  const losses = protection.map(({ loss, state, text }) =>
    hanging(`  ${loss}`.padEnd(lossColumns) + stateWords[state].padEnd(stateColumns), text, columns),
  )
  const hasFindings = status.codes.length + status.notices.length > 0
  return [
    hanging('', cause === undefined ? verdict : `${verdict}: ${cause}`, columns),
    ...showRows([...ofFailure, ...ofCluster], columns),
    '',
    'protected against',
    ...losses,
    '',
    ...showRows([['note', isLocalCluster(status) ? localNote : ''], ...noticeRows(status)], columns),
    `"holdfast status --details" shows everything${hasFindings ? ', and "holdfast doctor" gives advice' : ''}`,
  ].join('\n')
}
