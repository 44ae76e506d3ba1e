/** Turns the cluster status into the conditions that alerts are made of. */

import { timingOf, urgentMs } from '../../model/alerts/code-policy.ts'
import { type Condition, type Observation, syncLimits } from '../../model/alerts/sync.ts'
import type { HealthCodeName, HealthFinding } from '../../model/health-codes.ts'
import type { holdfast } from '../../wire/messages.ts'

type Status = holdfast.v1.StatusReply.$Properties
type Subject = Pick<Condition, 'subject' | 'machine'>

function named({ id, machine }: { readonly id?: string | null; readonly machine?: string | null }): Subject {
  return { subject: id ?? '', machine: machine ?? '' }
}

/** What the codes are about that have one finding for several things. */
function subjectsOf(status: Status): Partial<Record<HealthCodeName, readonly Subject[]>> {
  const nodes = (status.nodes ?? []).filter(({ mode }) => mode !== 'decommissioned')
  const disks = (isMeant: (disk: holdfast.v1.DiskStatus.$Properties) => boolean, withFaults = false): Subject[] =>
    nodes.flatMap(({ id, machine, disks: own, faults }) => {
      const numbers = (own ?? []).filter(isMeant).map(({ number }) => number)
      // After a restart, a failed disk is also a directory that cannot be opened.
      const closed = (faults ?? []).map(
        ({ path }) => own?.findLast((disk) => disk.path === path)?.number ?? path?.slice(-64),
      )
      return [...new Set(withFaults ? [...numbers, ...closed] : numbers)].map((disk) => ({
        subject: `${id}/${disk}`,
        machine: machine ?? '',
      }))
    })
  return {
    NODE_DOWN: nodes.filter(({ health }) => health === 'down').map(named),
    META_DOWN: (status.meta ?? []).filter(({ reachable }) => !reachable).map(named),
    GATEWAY_DOWN: (status.gateways ?? []).filter(({ state }) => state === 'down').map(named),
    DISK_FAILED: disks(({ state }) => state === 'failed', true),
    DISK_READ_ONLY: disks(({ state }) => state === 'read-only'),
    DISK_SUSPECT: disks(({ state }) => state === 'suspect'),
    DISK_FAILING: disks(({ smart }) => smart === 'failing'),
  }
}

/** `down` has the machines of the MACHINE_DOWN findings, in their order. `witnesses` has those in maintenance. */
export function observationOf(status: Status, down: readonly string[], witnesses: readonly string[] = []): Observation {
  const findings = [...(status.codes ?? []), ...(status.notices ?? [])]
  const hasDrill = findings.some(({ code }) => code === 'DRILL_RUNNING')
  const known = subjectsOf(status)
  const conditions = findings.flatMap((finding): Condition[] => {
    const [code, severity] = [finding.code ?? '', finding.severity ?? '']
    const position = findings.filter((other) => other.code === code).indexOf(finding)
    const machine = (code === 'MACHINE_DOWN' && down[position]) || ''
    // Writing alone is as planned as the absence of the other machine.
    const about = (id: string): string | null | undefined =>
      code === 'WRITING_ALONE'
        ? status.nodes?.find((node) => node.machine !== id && node.mode !== 'decommissioned')?.machine
        : ''
    const own = (finding as HealthFinding).subjects?.map((id) =>
      named({ id: id.slice(0, 128), machine: about(id) ?? '' }),
    )
    const listed = own ?? ((position === 0 && known[code as HealthCodeName]) || [])
    const subjects = listed.length > 0 ? listed : [{ subject: machine || String(position), machine }]
    const shared = {
      code,
      severity,
      summary: (finding.summary ?? '').slice(0, syncLimits.summaryMax),
      ...(finding.page && { page: finding.page }),
      ...(finding.coveredBy && { isCovered: true }),
      ...(hasDrill &&
        code !== 'CHUNKS_LOST' &&
        timingOf({ code, severity })?.delayMs === urgentMs && { isDrill: true }),
    }
    return subjects.slice(0, Math.max(0, syncLimits.subjectsMax - position)).map((one) => ({ ...shared, ...one }))
  })
  // The limit must not drop a code, so further subjects come last.
  const isFurther = (one: Condition): number => Number(conditions.find(({ code }) => code === one.code) !== one)
  return {
    summary: (status.summary ?? '').slice(0, syncLimits.summaryMax),
    conditions: conditions.toSorted((a, b) => isFurther(a) - isFurther(b)).slice(0, syncLimits.conditionsMax),
    maintained: [
      ...witnesses,
      ...(status.nodes ?? []).flatMap(({ mode, machine }) => (mode === 'maintenance' && machine) || []),
    ],
    reporting: (status.nodes ?? []).flatMap(
      ({ health, disks, machine }) => (health === 'up' && disks?.some(({ unheard }) => !unheard) && machine) || [],
    ),
    incidents: (status.incidents ?? []).map((one) => ({
      id: one.id ?? 0,
      title: `${one.kind} ${one.subject}`,
      lastGoodMs: one.lastGoodMs ?? 0,
      detectedMs: one.detectedMs ?? 0,
      wholeMs: one.wholeMs ?? 0,
    })),
  }
}

/**
 * The children of a killed server stop cleanly, so the status gives their machine the grace of a planned stop. Only the
 * server's own report shows a plan. The machines in `stopped` therefore count as down.
 */
export function withStoppedServers(observation: Observation, stopped: readonly string[]): Observation {
  const { conditions, maintained } = observation
  const isReported = (name: string): boolean =>
    conditions.some(({ code, machine }) => code === 'MACHINE_DOWN' && machine === name)
  const isCovered = ({ code, machine }: Condition): boolean =>
    /^(META|NODE|GATEWAY)_DOWN$/.test(code) && stopped.includes(machine)
  const severity = conditions.some((one) => isCovered(one) && one.severity === 'critical') ? 'critical' : 'warning'
  const added = stopped
    .filter((name) => !isReported(name))
    .slice(0, syncLimits.subjectsMax)
    .map((machine) => {
      const summary = `machine ${machine} is down, because its server has ended: start it, and read its output for the cause`
      return { code: 'MACHINE_DOWN', subject: machine, machine, severity, summary }
    })
  return {
    ...observation,
    conditions: [...added, ...conditions.map((one) => (isCovered(one) ? { ...one, isCovered: true } : one))],
    maintained: maintained.filter((name) => !stopped.includes(name)),
  }
}
