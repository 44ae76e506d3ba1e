/** The cause of a failure and the one step to take first, for `status`, `doctor` and the console. */

import { diskName } from '../../model/disks/name.ts'
import { adviceOf, type HealthCodeName } from '../../model/health-codes.ts'
import { lostChunks } from '../../model/lost.ts'
import { shortList } from '../../model/short-list.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { plural, showSeconds } from '../format.ts'
import { partsOfOlder } from './older-findings.ts'

type Finding = ClusterStatus['codes'][number]

export interface Failure {
  readonly cause: string
  /** What it means for the data and for clients. It may be empty. */
  readonly effect: string
  readonly next: string
}

const ofStoppedNodes: readonly HealthCodeName[] = ['MACHINE_DOWN', 'NODE_DOWN', 'NODE_MAINTENANCE']
const ofDisks: readonly HealthCodeName[] = ['DISK_FAILED', 'DISK_READ_ONLY']
/** These follow from another finding, and clear with it. */
const effects: readonly HealthCodeName[] = [
  'CHUNKS_LOST',
  'PUTS_REFUSED',
  'CHUNKS_LAST_COPY',
  'CHUNKS_SINGLE_MACHINE',
  'CHUNKS_SINGLE_ZONE',
  'STRIPES_NEED_NODE',
  'STORM_BRAKE',
  'CHUNKS_DEGRADED',
  'CHUNKS_POORLY_SPREAD',
  'SPREAD_UNCHECKED',
]

/** These last for weeks without harm, or their step cannot be undone. They must hide no fault. */
const postponable: readonly HealthCodeName[] = [
  'VERSION_BEHIND',
  'DELETES_HELD',
  'META_LEARNER',
  'CERT_EXPIRING',
  'CERT_MISSING',
]

const verdictWords: Readonly<Record<string, string>> = {
  healthy: 'healthy',
  degraded: 'degraded',
  'at-risk': 'at risk',
  // The data may be intact on a machine that is off.
  'data-lost': 'data missing',
}

export function showVerdict(verdict: string): string {
  return verdictWords[verdict] ?? verdict
}

function isOneOf(names: readonly string[], { code }: Finding): boolean {
  return names.includes(code)
}

/** The first test that a finding passes gives its place. */
const order: readonly ((finding: Finding) => boolean)[] = [
  // Outdated meta nodes hear from no machine, so their other findings are wrong.
  (one) => one.code === 'META_OUTDATED',
  (one) => isOneOf(ofStoppedNodes, one),
  (one) => one.severity === 'critical' && !isOneOf([...effects, ...postponable], one),
  (one) => isOneOf([...ofDisks, 'CHUNKS_CHECKING', 'CHUNKS_RESTORING'], one),
  (one) => one.severity === 'critical',
  (one) => isOneOf(['DISK_FAILING', 'DISK_SUSPECT'], one),
  (one) => !isOneOf([...effects, ...postponable], one),
  (one) => isOneOf(effects, one),
  () => true,
]

function rankOf(finding: Finding): number {
  return order.findIndex((passes) => passes(finding))
}

/** The findings for a person: causes before their effects, and none that another covers. */
export function causesFirst<One extends Finding>(findings: readonly One[]): One[] {
  return findings.filter(({ coveredBy }) => coveredBy === undefined).sort((a, b) => rankOf(a) - rankOf(b))
}

/** The advice in a summary is more specific than that of its code, which is therefore only the fallback. */
function splitAdvice(finding: Finding): Pick<Failure, 'cause' | 'next'> {
  const { cause = finding.summary, next } = finding.cause === undefined ? partsOfOlder(finding) : finding
  return { cause, next: next ?? adviceOf(finding.code)?.act.replaceAll('`', '"') ?? 'run "holdfast doctor"' }
}

interface Stopped {
  /** For example "machine b". */
  readonly subject: string
  readonly count: number
  /** In maintenance, which a clean stop begins too. */
  readonly isPlanned: boolean
}

/** The machines on which nothing answers, or else the storage nodes that are down. */
function stoppedOf({ nodes: all, meta }: ClusterStatus): Stopped | undefined {
  const nodes = all.filter(({ mode }) => mode !== 'decommissioned')
  const answering = new Set([
    ...nodes.flatMap(({ machine, health }) => (health === 'up' ? machine : [])),
    ...meta.flatMap(({ machine, reachable }) => (reachable ? (machine ?? []) : [])),
  ])
  const away = nodes.filter(({ health }) => health !== 'up')
  // A machine without a name of its own is known by its node.
  const onMachines = away.filter(({ machine }) => !/^(node:|$)/.test(machine) && !answering.has(machine))
  const isMachine = onMachines.length > 0
  const stopped = isMachine ? onMachines : away.filter(({ health }) => health === 'down')
  const names = [...new Set(stopped.map(({ id, machine }) => (isMachine ? machine : id)))]
  if (names.length === 0) return undefined
  return {
    subject: `${isMachine ? 'machine' : 'storage node'}${names.length > 1 ? 's' : ''} ${shortList(names)}`,
    count: names.length,
    isPlanned: stopped.every(({ mode }) => mode === 'maintenance'),
  }
}

function failedDisksOf({ nodes }: ClusterStatus): string[] {
  return nodes
    .filter(({ mode }) => mode !== 'decommissioned')
    .flatMap(({ machine, disks, faults }) => [
      ...disks
        .filter(({ state, path }) => state === 'failed' && !faults.some((fault) => fault.path === path))
        .map((disk) => diskName({ ...disk, machine })),
      ...faults.map(({ path }) => diskName({ number: 0, machine, path, serial: '' })),
    ])
}

function showEffect({ chunks, repair, codes }: ClusterStatus): string {
  const { lost, lastCopy, degraded, checking = 0, restoring = 0 } = chunks
  const short = degraded - lost - checking - restoring
  const has = (name: HealthCodeName): boolean => codes.some(({ code }) => code === name)
  return [
    lost > 0 && `${lostChunks(lost)} cannot be read`,
    restoring > 0 && `${plural(restoring, 'chunk')} not restored yet`,
    has('PUTS_REFUSED') && 'new objects are refused',
    short > 0 && `${plural(short, 'chunk')} under-replicated${lastCopy > 0 ? `, ${lastCopy} with no spare copy` : ''}`,
    short > 0 && repair.etaSeconds !== null && `repair needs about ${showSeconds(repair.etaSeconds)}`,
  ]
    .filter((part) => part !== false)
    .join('; ')
}

function showStart({ subject, count, isPlanned }: Stopped, isDataMissing: boolean): string {
  if (isDataMissing) {
    return `start ${subject}. ${count > 1 ? 'Their' : 'Its'} disks may hold the missing data, so remove and replace nothing first`
  }
  if (isPlanned) return `start ${subject}, and stop no other`
  return `start ${subject}, and stop no other. If ${count > 1 ? 'one' : 'it'} is lost, see "holdfast help recover"`
}

/** The advice for a disk or a meta node is to replace it, but it may hold the only copy. */
function showRecovery(missing: Finding, findings: readonly Finding[]): string {
  const mounts = findings.flatMap(({ code, summary }) => (code === 'ARCHIVE_NEEDED' ? summary : []))
  return ['keep every drive', ...mounts, splitAdvice(missing).next].join('; ')
}

/** Undefined if the status has no finding. While data is missing, the step never replaces or removes anything. */
export function failureOf(status: ClusterStatus): Failure | undefined {
  const findings = causesFirst(status.codes)
  const [lead] = findings
  if (lead === undefined) return undefined
  const effect = showEffect(status)
  if (lead.code === 'META_OUTDATED') return { ...splitAdvice(lead), effect: '' }
  const missing = findings.find(({ code }) => code === 'CHUNKS_LOST')
  const failed = findings.some(({ code }) => code === 'DISK_FAILED') ? failedDisksOf(status) : []
  const disks = failed.length === 0 ? '' : `${shortList(failed)} ${failed.length > 1 ? 'have' : 'has'} failed`
  const stopped = isOneOf(ofStoppedNodes, lead) ? stoppedOf(status) : undefined
  if (stopped !== undefined) {
    const down = `${stopped.subject} ${stopped.count > 1 ? 'are' : 'is'} ${stopped.isPlanned ? 'stopped' : 'down'}`
    const cause = disks === '' ? down : `${down}, and ${disks}`
    return { cause, effect, next: showStart(stopped, missing !== undefined) }
  }
  if (missing !== undefined)
    return { cause: disks || splitAdvice(missing).cause, effect, next: showRecovery(missing, findings) }
  const { cause, next } = splitAdvice(lead)
  if (lead.code === 'DISK_FAILED' && failed.length > 1) return { cause: disks, effect, next }
  const isAlone = isOneOf(effects, lead) && findings.length === 1
  return { cause, effect: isAlone ? '' : effect, next }
}
