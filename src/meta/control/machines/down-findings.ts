/** MACHINE_DOWN, and which other health codes it covers. A covered code stays in the status, for programs. */

import { formatDate } from '../../../core/auth/dates.ts'
import type { MachineProcess } from '../../../core/machines/down.ts'
import type { ProcessRole } from '../../../model/disks/machine.ts'
import { showMetaMargin } from '../../../model/disks/tolerance.ts'
import { type HealthCodeName, type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { type DownMachine, describeProcesses } from './processes.ts'

/** The ids that the codes about processes name. */
export type FailedProcesses = Readonly<Record<'meta' | 'down' | 'suspected' | 'gateways', readonly string[]>>

type Finding = { readonly code?: string | null; readonly severity?: string | null }

/** What follows from the loss of storage. Lost chunks and refused puts keep their own lines, because clients fail. */
const ofStorageLoss: readonly HealthCodeName[] = [
  'CHUNKS_LAST_COPY',
  'CHUNKS_DEGRADED',
  'CHUNKS_SINGLE_ZONE',
  'CHUNKS_SINGLE_MACHINE',
  'CHUNKS_POORLY_SPREAD',
  'SPREAD_UNCHECKED',
  'STRIPES_NEED_NODE',
  'STORM_BRAKE',
]

/** With one of these, the machine is not the only cause of missing replicas. */
const otherCauses: readonly HealthCodeName[] = [
  'NODE_DOWN',
  'NODE_SUSPECTED',
  'NODE_MAINTENANCE',
  'DISK_FAILED',
  'REPLICAS_UNMET',
]

/** The covered codes that change what the operator may do next. */
const cautions: readonly (readonly [HealthCodeName, string])[] = [
  ['META_DOWN', showMetaMargin(0)],
  ['META_ONE_COPY', 'the newest metadata has one full copy'],
  ['GATEWAY_DOWN', 'no gateway is up'],
  ['STORM_BRAKE', 'non-urgent repair is on hold, see "holdfast repair status"'],
]

function coveredCodes(
  processes: readonly MachineProcess[],
  failed: FailedProcesses,
  codes: readonly Finding[],
): Set<string> {
  const explains = (role: ProcessRole, ids: readonly string[]): boolean =>
    ids.length > 0 && ids.every((id) => processes.some((one) => one.role === role && one.id === id))
  const covered = new Set<HealthCodeName>()
  if (explains('meta', failed.meta)) covered.add('META_DOWN').add('META_ONE_COPY')
  if (explains('storage', failed.down)) covered.add('NODE_DOWN')
  if (explains('storage', failed.suspected)) covered.add('NODE_SUSPECTED')
  if (explains('gateway', failed.gateways)) covered.add('GATEWAY_DOWN')
  const hasOtherCause = otherCauses.some((cause) => !covered.has(cause) && codes.some(({ code }) => code === cause))
  if (!hasOtherCause && processes.some(({ role }) => role === 'storage')) {
    for (const code of ofStorageLoss) covered.add(code)
  }
  return covered
}

/** Returns a finding for each machine, and `codes` with the covered ones marked. */
export function coverByMachines<Code extends Finding>(
  down: readonly DownMachine[],
  failed: FailedProcesses,
  codes: readonly Code[],
): { findings: HealthFinding[]; codes: (Code & { coveredBy?: HealthCodeName })[] } {
  const processes = down.flatMap((machine) => machine.processes)
  const covered = coveredCodes(processes, failed, codes)
  const critical = codes.flatMap(({ code, severity }) =>
    severity === 'critical' && covered.has(code ?? '') ? code : [],
  )
  const effects = cautions.flatMap(([code, text]) => (critical.includes(code) ? text : [])).join('; ')
  const findings = down.map(({ name, sinceMs, processes: own }): HealthFinding => {
    const since = sinceMs === undefined ? '' : ` since ${formatDate(sinceMs).slice(0, 19).replace('T', ' ')} UTC`
    const cause = `machine ${name} (${describeProcesses(own)}) is down${since}`
    const next = `start it or, if it is lost, run "holdfast machine remove ${name}"`
    return {
      code: 'MACHINE_DOWN',
      severity: critical.length > 0 ? 'critical' : 'warning',
      ...(effects === '' ? withAdvice(cause, next) : withAdvice(`${cause}: ${effects}`, next, '; ')),
    }
  })
  return {
    findings,
    codes: codes.map((one) => (covered.has(one.code ?? '') ? { ...one, coveredBy: 'MACHINE_DOWN' } : one)),
  }
}
