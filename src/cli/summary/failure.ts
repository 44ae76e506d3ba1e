/** The cause of a failure and the one step to take first, for `status`, `doctor` and the console. */

import { diskName } from '../../model/disks/name.ts'
import { adviceOf, type HealthCodeName } from '../../model/health-codes.ts'
import { lostChunks } from '../../model/lost.ts'
import { shortList } from '../../model/short-list.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { plural, showSeconds } from '../format.ts'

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

function rankOf(finding: Finding): number {
  // Outdated meta nodes hear from no machine, so their other findings are wrong.
  if (finding.code === 'META_OUTDATED') return 0
  if (isOneOf(ofStoppedNodes, finding)) return 1
  if (finding.severity === 'critical' && !isOneOf(effects, finding)) return 2
  if (isOneOf(ofDisks, finding) || finding.code === 'CHUNKS_CHECKING') return 3
  if (finding.severity === 'critical') return 4
  return isOneOf(effects, finding) ? 6 : 5
}

/** The findings for a person: causes before their effects, and none that another covers. */
export function causesFirst<One extends Finding>(findings: readonly One[]): One[] {
  return findings.filter(({ coveredBy }) => coveredBy === undefined).sort((a, b) => rankOf(a) - rankOf(b))
}

/** A summary that names a command ends with its advice. Any other gets the advice of its code. */
export function splitAdvice({ code, summary }: Finding): Pick<Failure, 'cause' | 'next'> {
  const beforeCommand = summary.slice(0, Math.max(0, summary.indexOf('"holdfast ')))
  const at = Math.max(beforeCommand.lastIndexOf('; '), beforeCommand.lastIndexOf(': '))
  if (at > 0) return { cause: summary.slice(0, at), next: summary.slice(at + 2) }
  return { cause: summary, next: adviceOf(code)?.act.replaceAll('`', '"') ?? 'run "holdfast doctor"' }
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

function showFailedDisks({ nodes }: ClusterStatus): string {
  const names = nodes
    .filter(({ mode }) => mode !== 'decommissioned')
    .flatMap(({ machine, disks, faults }) => [
      ...disks
        .filter(({ state, path }) => state === 'failed' && !faults.some((fault) => fault.path === path))
        .map((disk) => diskName({ ...disk, machine })),
      ...faults.map(({ path }) => diskName({ number: 0, machine, path, serial: '' })),
    ])
  return names.length === 0 ? '' : `${shortList(names)} ${names.length > 1 ? 'have' : 'has'} failed`
}

function showEffect({ chunks, repair, codes }: ClusterStatus): string {
  const { lost, lastCopy, degraded, checking = 0, restoring = 0 } = chunks
  const short = degraded - lost - checking - restoring
  const has = (name: HealthCodeName): boolean => codes.some(({ code }) => code === name)
  return [
    lost > 0 && `${lostChunks(lost)} cannot be read`,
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

/** Undefined if the status has no finding. While data is missing, the step never replaces or removes anything. */
export function failureOf(status: ClusterStatus): Failure | undefined {
  const findings = causesFirst(status.codes)
  const [lead] = findings
  if (lead === undefined) return undefined
  const effect = showEffect(status)
  const missing = findings.find(({ code }) => code === 'CHUNKS_LOST')
  const disks = findings.some(({ code }) => code === 'DISK_FAILED') ? showFailedDisks(status) : ''
  const stopped = isOneOf(ofStoppedNodes, lead) ? stoppedOf(status) : undefined
  if (stopped !== undefined) {
    const down = `${stopped.subject} ${stopped.count > 1 ? 'are' : 'is'} ${stopped.isPlanned ? 'stopped' : 'down'}`
    return {
      cause: disks === '' ? down : `${down}, and ${disks}`,
      effect,
      next: showStart(stopped, missing !== undefined),
    }
  }
  const { cause, next } = splitAdvice(lead)
  const isEffect = isOneOf(effects, lead)
  // The advice for a disk is to replace it, but it may hold the only copy.
  const keepsDisks = missing !== undefined && isOneOf(ofDisks, lead)
  return {
    cause: cause.replace(/^failed: /, 'a disk has failed: '),
    effect: isEffect && findings.length === 1 ? '' : effect,
    next: keepsDisks ? `keep every drive; ${missing.summary.replace(/^.*?: /, '')}` : next,
  }
}
