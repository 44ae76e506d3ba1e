/**
 * `doctor`: a guided diagnosis for operators new to Holdfast, in four parts: scope, logs, impact and advice.
 * It writes only test chunks, which the cluster deletes. The advice comes from src/model/health-codes.ts.
 */

import type { Command } from 'commander'
import { asStoreError, errorTable, isStoreError, StoreError } from '../../model/errors.ts'
import { adviceOf, type HealthAdvice } from '../../model/health-codes.ts'
import type { ClusterStatus, DiskWriteTest } from '../../sdk/api/admin-types.ts'
import type { RefusedRequests } from '../../sdk/usage/types.ts'
import { refusalCaution, showRefusals } from '../access/refusals.ts'
import {
  type CommonOptions,
  ExitWith,
  type LogLine,
  type Run,
  runWithStore,
  type Surroundings,
  withCommon,
} from '../context.ts'
import { archiveVersion } from '../../model/replication/jobs.ts'
import { noArchive } from '../archive/facts.ts'
import { testWriting, type WriteReport } from './doctor-writes.ts'
import { plural, showName, showTime } from '../format.ts'
import { showedWitness } from '../summary/witness.ts'
import { listDisks } from '../../sdk/disks/list.ts'
import { lacksSmart, showDiskProblems, showSmartCoverage } from '../disks/text.ts'
import { type Offer, type SavingOffer, savingOffer, showOffer, speedOffer, undoOf } from '../erasure/offer.ts'
import { showEta } from './repair.ts'
import { hasRepairRoom, showRepairRoom, showSpaceLines } from './space.ts'
import { showFailureTolerance } from '../can-lose.ts'
import { isLeaderless, screenMs, statusWithin } from './status.ts'
import { clusterSections } from '../help/bug-report.ts'
import { causesFirst, type Failure, failureOf, showVerdict } from '../summary/failure.ts'

interface Finding {
  readonly code: string
  readonly severity: string
  readonly summary: string
  /** The code that reports its cause. The text then leaves it out. */
  readonly coveredBy?: string
  /** Null for a health code that only newer versions know. */
  readonly advice: HealthAdvice | null
}

interface Diagnosis {
  readonly verdict: string
  /** The cause and the first step. Absent if the status has no finding. */
  readonly failure?: Failure
  readonly scope: readonly string[]
  readonly logs: readonly LogLine[]
  readonly impact: readonly string[]
  /** The most urgent first. */
  readonly advice: readonly Finding[]
  /** Findings that need no action now. */
  readonly notices: readonly Finding[]
  /** The lines of `scope` and `impact` that name a missing protection. */
  readonly gaps: readonly string[]
  readonly writeTest: readonly DiskWriteTest[]
  /** Of S3 clients. Absent if there are none, or the caller may not see them. */
  readonly refusals?: readonly RefusedRequests[]
  readonly saving?: SavingOffer
  readonly speed?: Offer
}

const readMs = 3000
const reviewMs = 10_000

function scopeOf(status: ClusterStatus): string[] {
  const { meta } = status
  // A removed node stays listed because of the replicas it held. It is not expected to be up.
  const nodes = status.nodes.filter(({ mode }) => mode !== 'decommissioned')
  const silent = meta.filter(({ reachable }) => !reachable).map(({ id }) => id)
  const leader = meta.find(({ role }) => role === 'leader')
  if (silent.length === meta.length && isLeaderless(status)) return [`${status.summary} (asked ${silent.join(', ')})`]
  const leads = leader === undefined ? 'no leader' : `${leader.id} is the leader`
  const missing = silent.length === 0 ? '' : `; no answer from ${silent.join(', ')}`
  const scope = [`meta nodes: ${meta.length - silent.length} of ${meta.length} reachable, ${leads}${missing}`]
  if (isLeaderless(status)) return [...scope, 'storage nodes: unknown until a leader answers']
  for (const { id, logFault } of meta) if (logFault) scope.push(`meta node ${id} cannot append to its log: ${logFault}`)
  const away = nodes.filter(({ health }) => health !== 'up')
  const named = away.map(({ id, zone, health }) => `${id} in zone ${zone} is ${health}`).join(', ')
  scope.push(`storage nodes: ${nodes.length - away.length} of ${nodes.length} up${named === '' ? '' : `; ${named}`}`)
  for (const zone of new Set(away.map((node) => node.zone))) {
    const inZone = nodes.filter((node) => node.zone === zone)
    if (inZone.length > 1 && inZone.every(({ health }) => health !== 'up')) {
      scope.push(`all of zone ${zone} is unavailable: check what its machines share (power, switch, rack)`)
    }
  }
  for (const machine of new Set(away.map((node) => node.machine))) {
    const answers = [
      ...nodes.filter((node) => node.machine === machine).map(({ health }) => health === 'up'),
      ...meta.filter((node) => node.machine === machine).map(({ reachable }) => reachable),
    ]
    if (machine !== '' && answers.length > 1 && !answers.includes(true)) {
      scope.push(`all of machine ${machine} is unavailable: check its power and network`)
    }
  }
  const disks = listDisks(nodes)
  scope.push(...showDiskProblems(disks), ...showSmartCoverage(disks))
  for (const { id, kind, subject, open, cause, lastGoodMs } of status.incidents) {
    if (open) scope.push(`incident ${id} has been open since ${showTime(lastGoodMs)} UTC: ${kind} ${subject}: ${cause}`)
  }
  return scope
}

/** Describes the impact on clients. Performs a real metadata read. */
async function impactOf(run: Run, status: ClusterStatus, writes: WriteReport): Promise<string[]> {
  if (status.verdict === 'no answer')
    return ['this machine can neither write nor read; other clients may be unaffected']
  if (isLeaderless(status)) {
    return ['writes and new reads fail; reads in progress continue', 'this does not cause data loss']
  }
  const { chunks, repair } = status
  const startedMs = performance.now()
  const reading = await run.store.buckets.list({ ...run.limits, timeoutMs: readMs, adaptiveTimeout: true }).then(
    () => `the metadata answered a read in ${Math.round(performance.now() - startedMs)} ms`,
    (error: unknown) => {
      const outcome = isStoreError(error) && error.code === 'PERMISSION_DENIED' ? 'was not tested' : 'failed'
      return `reading the metadata ${outcome}: ${error instanceof Error ? error.message : String(error)}`
    },
  )
  const impact = [reading, ...writes.impact]
  if (chunks.lost > 0)
    impact.push(`${plural(chunks.lost, 'chunk')} cannot be read now: "holdfast fsck" lists the affected objects`)
  const eta = showEta(repair.etaSeconds, chunks.degraded).map((text) => `, about ${text}`)
  const { checking = 0 } = chunks
  if (checking > 0) impact.push(`up to ${plural(checking, 'chunk')} being checked after a restart`)
  const short = chunks.degraded - chunks.lost - checking
  if (chunks.degraded === 0) impact.push('every chunk is fully replicated')
  else if (short > 0) impact.push(`${plural(short, 'chunk')} under-replicated${eta.join('')}`)
  impact.push(...showSpaceLines(status).map((line) => line.join(': ')))
  impact.push(...showFailureTolerance(status).map((line) => line.join(': ')))
  if (chunks.degraded === 0 && hasRepairRoom(status)) impact.push(...showRepairRoom(status))
  return impact
}

async function gapsOf(run: Run, status: ClusterStatus): Promise<string[]> {
  if (isLeaderless(status)) return []
  const gaps = status.chunks.degraded === 0 && !hasRepairRoom(status) ? showRepairRoom(status) : []
  const disks = listDisks(status.nodes)
  if (lacksSmart(disks)) gaps.push(...showSmartCoverage(disks))
  if (status.clusterVersion >= archiveVersion && status.archives === undefined)
    gaps.push(`${noArchive}: see "holdfast help archive"`)
  if (await lacksUndo(run, status))
    gaps.push(
      'deletes and overwrites are final without undo or versioning: "holdfast defaults set --undo 7d" turns undo on',
    )
  return gaps
}

/** True for a cluster of `holdfast server` without the default that a new one gets. */
async function lacksUndo(run: Run, { undo }: ClusterStatus): Promise<boolean> {
  if (undo?.defaultPeriodMs !== 0 || (undo.bucketsOn > 0 && undo.bucketsOff === 0)) return false
  const list = await run.store.admin.machines
    .list({ ...run.limits, timeoutMs: readMs, adaptiveTimeout: true })
    .catch(() => undefined)
  return list?.machines.some(({ role }) => role !== null) === true
}

/** A review that fails must not hide the rest of the diagnosis. */
async function reviewPolicies(run: Run): Promise<{ codes: ClusterStatus['codes']; scope: string[] }> {
  try {
    const findings = await run.store.access.policies.review({
      ...run.limits,
      timeoutMs: reviewMs,
      adaptiveTimeout: true,
    })
    const codes = findings.map(({ kind, isOfKey, name, place, sid, reason }) => {
      const statement = sid === null ? place : `${place} (${showName(sid)})`
      const holder = isOfKey ? 'the policy of key' : kind === 'bucket' ? 'the policy of bucket' : 'policy'
      const summary = `${statement} of ${holder} ${name} can never apply: ${reason}`
      return { code: 'DENY_INEFFECTIVE', severity: 'warning', summary }
    })
    return { codes, scope: [] }
  } catch (error) {
    if (!isStoreError(error)) throw error
    return { codes: [], scope: [`the policies were not checked: ${error.message}`] }
  }
}

/** Stripes survive less than replicas, so they are not offered during a failure. */
async function offersOf(run: Run, status: ClusterStatus): Promise<Pick<Diagnosis, 'saving' | 'speed'>> {
  const { space, chunks, nodes, erasure, clusterVersion } = status
  const isWhole =
    chunks.degraded === 0 && nodes.every(({ health, mode }) => health === 'up' || mode === 'decommissioned')
  if (!isWhole || space?.usable?.erasure === undefined) return {}
  // The impact reports a list that fails.
  const limits = { ...run.limits, timeoutMs: readMs, adaptiveTimeout: true }
  const buckets = await run.store.buckets.list(limits).catch(() => [])
  const policies = erasure ? await run.store.erasure.status(undefined, limits).catch(() => undefined) : undefined
  const saving = savingOffer(space.usable, buckets)
  const speed = speedOffer(policies?.buckets ?? [], clusterVersion)
  return { ...(saving && { saving }), ...(speed && { speed }) }
}

/** Neither an older leader nor a missing right may hide the rest of the diagnosis. */
async function refusalsOf(run: Run): Promise<Pick<Diagnosis, 'refusals'>> {
  const refusals = await run.store.usage
    .refusals({ ...run.limits, timeoutMs: readMs, adaptiveTimeout: true })
    .catch(() => [])
  return refusals.length === 0 ? {} : { refusals }
}

function explained(finding: ClusterStatus['codes'][number]): Finding {
  return { ...finding, advice: adviceOf(finding.code, finding.page) ?? null }
}

/** The diagnosis when a certificate or a key keeps this machine from asking. */
function refused({ message: summary }: StoreError, logs: readonly LogLine[]): Diagnosis {
  return {
    verdict: 'refused',
    scope: [`the clock of this machine shows ${showTime(Date.now())} UTC; certificates are valid only for a period`],
    logs,
    impact: ['this machine cannot read the status; other clients may be unaffected'],
    advice: [explained({ code: 'ACCESS_REFUSED', severity: 'critical', summary })],
    notices: [],
    gaps: [],
    writeTest: [],
  }
}

/** `dir` is null for a remote cluster: any logs on this machine belong to a different cluster. */
async function diagnose(run: Run, dir: string | null | undefined): Promise<Diagnosis> {
  let status: ClusterStatus
  try {
    status = await statusWithin(run, screenMs)
  } catch (error) {
    if (!isStoreError(error) || errorTable[error.code].exit !== errorTable.UNAUTHENTICATED.exit) throw error
    return refused(error, dir === null ? [] : run.surroundings.recentLogs(dir))
  }
  const rank = (severity: string): number => (severity === 'critical' ? 0 : 1)
  const writes: WriteReport = isLeaderless(status) ? { disks: [], impact: [] } : await testWriting(run, status)
  const failed =
    writes.failure === undefined ? [] : [{ code: 'WRITE_TEST_FAILED', severity: 'critical', summary: writes.failure }]
  const policies = isLeaderless(status) ? { codes: [], scope: [] } : await reviewPolicies(run)
  const advice = [...status.codes, ...failed, ...policies.codes]
    .map(explained)
    .sort((a, b) => rank(a.severity) - rank(b.severity))
  const [gaps, failure] = [await gapsOf(run, status), isLeaderless(status) ? undefined : failureOf(status)]
  const scope = [...scopeOf(status), ...policies.scope]
  return {
    verdict: status.verdict === 'healthy' && failed.length > 0 ? 'degraded' : status.verdict,
    scope,
    logs: advice.length === 0 || dir === null ? [] : run.surroundings.recentLogs(dir),
    ...(failure && { failure }),
    impact: [...(await impactOf(run, status, writes)), ...gaps.filter((line) => !scope.includes(line))],
    gaps,
    advice,
    notices: status.notices.map(explained),
    writeTest: writes.disks,
    ...(!isLeaderless(status) && (await refusalsOf(run))),
    ...(failed.length === 0 && (await offersOf(run, status))),
  }
}

function headline(verdict: string): string {
  if (verdict === 'refused') return 'Access to the cluster failed, so its state is not known.'
  if (verdict === 'no answer') return 'The cluster did not answer, so its state is not known.'
  if (verdict === 'data-lost') return 'The cluster has data that cannot be read.'
  return verdict === 'no quorum' ? 'The cluster has no quorum.' : `The cluster is ${showVerdict(verdict)}.`
}

/** "nothing to do" appears only if no part of the diagnosis gives advice. */
function showAdvice({ advice, notices, gaps, refusals, saving, speed }: Diagnosis): string[] {
  const blocks = causesFirst(advice).map(({ code, summary, advice: known }) => {
    const title = `${code}: ${summary}`
    if (known === null) return [title, 'this binary does not know the code: use the version that the cluster runs']
    const { meaning, check, act, verify, undo, page } = known
    const steps = { means: meaning, check, do: act, verify, undo, more: `docs/operating/${page}` }
    return [title, ...Object.entries(steps).map(([step, text]) => `  ${step.padEnd(7)}${text.replaceAll('`', '"')}`)]
  })
  if (refusals !== undefined)
    blocks.push([`S3 requests were refused: ${refusalCaution}`, ...showRefusals(refusals).map((line) => `  ${line}`)])
  const later = notices.flatMap(({ code, summary, advice: known }) => [
    `notice ${code}: ${summary}`,
    ...(known === null ? [] : [`  ${known.act.replaceAll('`', '"')}`]),
  ])
  if (later.length + gaps.length > 0) blocks.push([...later, ...gaps])
  if (blocks.length > 0) return blocks.flatMap((block, at) => (at === 0 ? block : ['', ...block]))
  return [(saving ?? speed) === undefined ? 'nothing to do' : 'nothing is urgent']
}

function show(diagnosis: Diagnosis): string {
  const { verdict, failure, scope, logs, impact, gaps, advice, saving, speed } = diagnosis
  const factsOf = (all: readonly string[]): string[] => all.flatMap((line) => (gaps.includes(line) ? [] : `   ${line}`))
  const lines = [
    headline(verdict),
    ...(failure === undefined ? [] : [`Cause: ${failure.cause}`, `Next step: ${failure.next}`]),
    '',
    '1. Scope: what is affected',
    ...factsOf(scope),
  ]
  lines.push('', '2. Logs: recent warnings and errors')
  for (const { timeMs, node, level, text } of logs) {
    lines.push(`   ${showTime(timeMs).slice(11)}  ${node}  ${level}  ${showName(text).slice(0, 160)}`)
  }
  if (logs.length === 0) {
    lines.push(
      advice.length === 0
        ? '   nothing to check'
        : '   no logs on this machine: search the logs of the nodes named above for "level":"warn" and "error"',
    )
  }
  lines.push('', '3. Impact: what clients notice', ...factsOf(impact))
  lines.push('', '4. Advice', ...showAdvice(diagnosis).map((line) => line && `   ${line}`))
  if (saving !== undefined) lines.push('', '5. Saving: optional', ...showOffer(saving, undoOf.saving))
  if (speed !== undefined) lines.push('', `${saving ? 6 : 5}. Speed: optional`, ...showOffer(speed, undoOf.speed))
  return lines.join('\n')
}

/** `sections` receives the cluster's part of a bug report. */
async function doctor(
  surroundings: Surroundings,
  flags: CommonOptions,
  sections?: Record<string, unknown>,
): Promise<void> {
  if (await showedWitness(surroundings, flags)) return
  return runWithStore(surroundings, flags, async (run) => {
    const diagnosis = await diagnose(run, flags.meta === undefined ? flags.dir : null)
    run.result(diagnosis, show(diagnosis))
    const [isRefused, hasNoLeader] = [diagnosis.verdict === 'refused', isLeaderless({ codes: diagnosis.advice })]
    if (sections !== undefined)
      Object.assign(sections, { diagnosis }, isRefused ? {} : await clusterSections(run, !hasNoLeader))
    if (isRefused) throw new ExitWith(errorTable.UNAUTHENTICATED.exit)
    if (hasNoLeader) throw new ExitWith(errorTable.NO_QUORUM.exit)
  })
}

/** Writes the report also if the diagnosis fails, because it is needed most then. */
async function doctorWithReport(surroundings: Surroundings, flags: CommonOptions, file: string): Promise<void> {
  const write = await surroundings.openReport?.(file, flags)
  if (write === undefined) throw new StoreError('USAGE', '--report is available only on the command line')
  const sections: Record<string, unknown> = {}
  try {
    await doctor(surroundings, flags, sections)
  } catch (error) {
    if (!(error instanceof ExitWith)) sections['diagnosis'] = { error: asStoreError(error, 'diagnose').message }
    throw error
  } finally {
    await write(sections)
    surroundings.stderr.write(
      `holdfast: wrote ${showName(file)}. It has names and addresses, so read it before you share it\n`,
    )
  }
}

export function addDoctorCommand(program: Command, surroundings: Surroundings): void {
  withCommon(
    program.command('doctor').option('--report <file>', 'also write what a bug report needs, as JSON without secrets'),
  )
    .description('diagnose problems: affected nodes, recent log errors, client impact and next steps')
    .action(({ report, ...flags }: CommonOptions & { readonly report?: string }) =>
      report === undefined ? doctor(surroundings, flags) : doctorWithReport(surroundings, flags, report),
    )
}
