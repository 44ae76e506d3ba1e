/** `status`: a summary for a terminal, and the details for a pipe. Both start with the verdict. */

import { archiveRows } from '../archive/facts.ts'
import type { Command } from 'commander'
import { onAbort } from '../../base/async/on-abort.ts'
import { asStoreError, errorTable, StoreError } from '../../model/errors.ts'
import { lostCountedMax } from '../../model/lost.ts'
import type { ClusterStatus, MetaSurvey } from '../../sdk/api/admin-types.ts'
import { abortReason } from '../../sdk/call/scope.ts'
import {
  type CommonOptions,
  describeError,
  ExitWith,
  parseTime,
  type Run,
  runWithStore,
  type Surroundings,
  withCommon,
} from '../context.ts'
import { showSaving } from '../erasure/text.ts'
import { plural, showBytes, showTime, table } from '../format.ts'
import { showJobLags, showPairedBuckets } from '../replication/lag-tables.ts'
import { showFailureTolerance } from '../can-lose.ts'
import { showGateways } from './gateways.ts'
import { showIncidents } from './incidents.ts'
import { describeLeaderless } from './leaderless.ts'
import { showMeta } from './meta.ts'
import { showNodes } from './nodes.ts'
import { columnsDefault } from '../progress.ts'
import { showEta, showLastCopies } from './repair.ts'
import { showScrubLine } from './scrub.ts'
import { showSpaceLines } from './space.ts'
import { showShare } from '../tasks/work.ts'
import { endpointRows } from '../endpoint/rows.ts'
import { showedWitness } from '../summary/witness.ts'
import { showLeaderlessSummary, showSummary } from '../summary/text.ts'

const watchMs = 1000
const rowsDefault = 24
/** `status` prints within this time, with or without a leader, unless the hosts are slow. */
export const screenMs = 5000
const leaderShare = 0.6
const surveyShare = 0.3
const drillsMs = 1000

/** True if no leader answered. Only the `meta` field of the status is then valid. */
export function isLeaderless({ codes }: Pick<ClusterStatus, 'codes'>): boolean {
  return codes.some(({ code }) => code === 'NO_QUORUM')
}

function sumOf(counts: Readonly<Record<string, number>>): number {
  return Object.values(counts).reduce((sum, count) => sum + count, 0)
}

function showCounts(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([name, count]) => `${name} ${count}`)
    .join(', ')
}

/** The status without a leader: only the reachability of the meta nodes. All other fields are zero, meaning unknown. */
function withoutLeader(survey: MetaSurvey, waitedMs: number): ClusterStatus {
  const { meta } = survey
  const { verdict, summary, cause = summary, next } = describeLeaderless(survey, waitedMs)
  return {
    verdict,
    summary,
    codes: [{ code: 'NO_QUORUM', severity: 'critical', summary, cause, ...(next && { next }) }],
    notices: [],
    canLose: 0,
    tolerance: null,
    clusterId: '',
    clusterVersion: 0,
    objects: 0,
    bytes: 0,
    meta,
    nodes: [],
    chunks: {
      total: 0,
      full: 0,
      degraded: 0,
      lastCopy: 0,
      lastCopyBytes: 0,
      lastCopyBytesExact: false,
      lost: 0,
      singleZone: 0,
      singleMachine: 0,
      poorlySpread: 0,
    },
    repair: { queue: {}, running: 0, parked: {}, bytesPerSecond: 0, etaSeconds: null, repaired: 0, repairedBytes: 0 },
    corruptions: [],
    scrub: null,
    gateways: [],
    replication: [],
    pairedBuckets: [],
    erasure: null,
    backup: null,
    lastBackup: null,
    space: null,
    incidents: [],
    service: null,
  }
}

function showWithoutLeader(status: ClusterStatus): string {
  const rows = status.meta.map((node) => [node.address, node.reachable ? 'yes' : 'NO'])
  const unknown = 'Nodes, chunks and repair are unknown until a leader answers.'
  return `${status.verdict}: ${status.summary}\n\n${table(['META', 'REACHABLE'], rows)}\n\n${unknown}`
}

function isInterrupted({ limits: { signal } }: Run): boolean {
  return signal.aborted && abortReason(signal).code !== 'TIMEOUT'
}

/** Fetches the status within `allowedMs`. Falls back to probing the meta nodes if no leader answers. */
export async function statusWithin(run: Run, allowedMs: number, adaptiveTimeout = true): Promise<ClusterStatus> {
  const startMs = performance.now()
  try {
    return await run.store.admin.status({ ...run.limits, timeoutMs: allowedMs * leaderShare, adaptiveTimeout })
  } catch (error) {
    const failure = asStoreError(error, 'status')
    const leaderless = failure.code === 'NO_QUORUM' || failure.code === 'UNAVAILABLE' || failure.code === 'TIMEOUT'
    if (!leaderless || isInterrupted(run)) throw failure
    // On a slow host, the first call can use up --timeout. The survey still gets its share, so that there is a result.
    const interrupt = new AbortController()
    const stopListening = onAbort(run.limits.signal, () => isInterrupted(run) && interrupt.abort())
    const limits = { signal: interrupt.signal, timeoutMs: allowedMs * surveyShare, adaptiveTimeout }
    const survey = await run.store.admin.survey(limits).finally(stopListening)
    if (isInterrupted(run)) throw failure
    return survey.status ?? withoutLeader(survey, performance.now() - startMs)
  }
}

export function showStatus(status: ClusterStatus): string {
  if (isLeaderless(status)) return showWithoutLeader(status)
  const { chunks, repair } = status
  const { checking = 0, restoring = 0 } = chunks
  const parts: string[] = [
    status.summary === ''
      ? status.verdict
      : status.summary.startsWith(status.verdict)
        ? status.summary
        : `${status.verdict}: ${status.summary}`,
  ]
  for (const { code, severity, summary } of status.codes.filter(({ coveredBy }) => coveredBy === undefined))
    parts.push(`  ${severity === 'critical' ? '!!' : '! '} ${code}: ${summary}`)
  for (const { code, summary } of status.notices) parts.push(`  i  ${code}: ${summary}`)
  if (status.codes.length > 0) parts.push('     "holdfast doctor" says what to do')
  parts.push('')
  const waiting = sumOf(repair.queue)
  const working = `${repair.running} running, ${waiting} waiting${waiting > 0 ? ` (${showCounts(repair.queue)})` : ''}`
  const parked = sumOf(repair.parked) > 0 ? `, blocked: ${showCounts(repair.parked)}` : ''
  const speed = repair.bytesPerSecond > 0 ? `, ${showBytes(repair.bytesPerSecond)}/s` : ''
  const eta = showEta(repair.etaSeconds, chunks.degraded).map((text) => `, ${text}`)
  const lastCopies = showLastCopies(String(chunks.lastCopy), chunks.lastCopyBytes, chunks.lastCopyBytesExact)
  parts.push(
    table(
      [],
      [
        ['cluster', `${status.clusterId}, version ${status.clusterVersion}`],
        ...(status.endpoint ? endpointRows(status.endpoint) : []),
        ['stored', `${plural(status.objects, 'object')}, ${showBytes(status.bytes)}`],
        ...showSpaceLines(status),
        ...(status.erasure === null ? [] : [['erasure', showSaving(status.erasure)]]),
        [
          'chunks',
          `${chunks.total}: ${chunks.full} healthy, ${checking > 0 ? `${checking} being checked, ` : ''}${restoring > 0 ? `${restoring} still to restore, ` : ''}${chunks.degraded - chunks.lost - checking - restoring} under-replicated${chunks.lastCopy > 0 ? ` (${lastCopies})` : ''}, ${chunks.lost} lost${chunks.lost >= lostCountedMax ? ', possibly more: "holdfast fsck" counts them' : ''}`,
        ],
        ...showFailureTolerance(status),
        ...(status.work ?? []).map((one) => [one.work, showShare(one)]),
        ['scrub', status.scrub === null ? 'unknown' : showScrubLine(status.scrub)],
        [
          'repair',
          `${working}${parked}${speed}${eta.join('')}; ${repair.repaired} repaired (${showBytes(repair.repairedBytes)})`,
        ],
      ],
    ),
  )
  if (status.archives) parts.push('', table([], status.archives.flatMap(archiveRows)))
  parts.push('', showMeta(status.meta))
  parts.push('', status.nodes.length === 0 ? 'no storage node has registered' : showNodes(status.nodes))
  if (status.gateways.length > 0) parts.push('', showGateways(status.gateways))
  if (status.replication.length > 0) parts.push('', showJobLags(status.replication))
  if (status.pairedBuckets.length > 0) parts.push('', showPairedBuckets(status.pairedBuckets))
  if (status.incidents.length > 0) {
    parts.push('', showIncidents(status.incidents), '"holdfast incident show ID" shows the details')
  }
  if (status.corruptions.length > 0) {
    const rows = status.corruptions.map((one) => [
      showTime(one.foundMs),
      one.chunk,
      one.node,
      one.repaired ? 'repaired' : 'not repaired',
      one.finding,
    ])
    parts.push('', table(['FOUND (UTC)', 'CORRUPT CHUNK', 'NODE', 'STATE', 'FINDING'], rows))
  }
  return parts.join('\n')
}

async function textOf(run: Run, status: ClusterStatus, isSummary: boolean): Promise<string> {
  if (!isSummary) return showStatus(status)
  const columns = run.surroundings.stdout.columns || columnsDefault
  if (isLeaderless(status)) return showLeaderlessSummary(status, columns)
  // Neither an older leader nor an election may hide the status.
  const drills = await run.store.admin.drills.status({ ...run.limits, timeoutMs: drillsMs }).catch(() => undefined)
  return showSummary({ status, drills, nowMs: Date.now() }, columns)
}

/** Truncates `text` to fit the terminal, so that the verdict at the top does not scroll away in a large cluster. */
export function fitScreen(text: string, rows: number, columns: number): string {
  const lines = text.split('\n')
  let free = rows
  const fits = lines.findIndex((line) => (free -= Math.max(1, Math.ceil(line.length / columns))) < 0)
  if (fits < 0) return text
  const shown = Math.max(1, fits - 1)
  return [
    ...lines.slice(0, shown),
    `... and ${plural(lines.length - shown, 'line')} more: "holdfast status --details"`,
  ].join('\n')
}

/** Redraws the screen on a terminal. Otherwise appends to the output. */
function draw({ print, surroundings: { stdout } }: Run, text: string): void {
  const { isTTY = false, rows = rowsDefault, columns = columnsDefault } = stdout
  if (isTTY) print(`\x1b[2J\x1b[H${fitScreen(text, rows - 3, columns)}\n\n(Ctrl-C to quit)`)
  else print(`${text}\n`)
}

async function watch(run: Run, isSummary: boolean): Promise<void> {
  for (;;) {
    let text: string
    try {
      text = await textOf(run, await statusWithin(run, screenMs), isSummary)
    } catch (error) {
      if (run.limits.signal.aborted) throw error
      text = describeError(asStoreError(error, 'status'), false)
    }
    draw(run, text)
    await new Promise<void>((resolve) => {
      const timer = setTimeout(done, watchMs)
      function done(): void {
        clearTimeout(timer)
        run.limits.signal.removeEventListener('abort', done)
        resolve()
      }
      run.limits.signal.addEventListener('abort', done, { once: true })
    })
    if (run.limits.signal.aborted) return
  }
}

interface StatusFlags extends CommonOptions {
  readonly watch?: boolean
  readonly details?: boolean
  readonly summary?: boolean
}

export function addStatusCommands(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('status'))
    .description('show whether the data is safe, and what protects it')
    .option('--details', 'show all findings, nodes and disks; the default in a pipe')
    .option('--summary', 'show only the summary; the default on a terminal')
    .option('--watch', 'refresh every second')
    .action(async (flags: StatusFlags) => {
      if (await showedWitness(surroundings, flags)) return
      await runWithStore(surroundings, flags, async (run) => {
        if (flags.details === true && flags.summary === true)
          throw new StoreError('USAGE', 'give either --details or --summary')
        const isSummary = !run.json && flags.details !== true && (flags.summary ?? surroundings.stdout.isTTY === true)
        if (flags.watch === true) {
          if (run.json) throw new StoreError('USAGE', '--json prints one document: leave out --watch')
          return watch(run, isSummary)
        }
        const allowedMs = flags.timeout === undefined ? screenMs : parseTime(flags.timeout, '--timeout')
        const status = await statusWithin(
          run,
          Math.min(screenMs, allowedMs),
          allowedMs > screenMs || flags.timeout === undefined,
        )
        run.result(status, await textOf(run, status, isSummary))
        if (isLeaderless(status)) throw new ExitWith(errorTable.NO_QUORUM.exit)
      })
    })
}
