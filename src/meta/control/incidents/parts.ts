/** The timeline of a machine's incident, derived from its parts: the incidents of the machine's processes. */

import type { IncidentRecord } from '../../../core/meta/schema/records.ts'
import type { MetaQueries } from '../../state/queries.ts'

export interface KnownIncident {
  readonly id: number
  readonly record: IncidentRecord
}

type Figure = { [K in keyof IncidentRecord]-?: IncidentRecord[K] extends number ? K : never }[keyof IncidentRecord]

export async function readIncidents(
  queries: Pick<MetaQueries, 'incident'>,
  ids: readonly number[] = [],
): Promise<KnownIncident[]> {
  const known: KnownIncident[] = []
  for (const id of ids) {
    const record = await queries.incident(id)
    if (record !== undefined) known.push({ id, record })
  }
  return known
}

/** `machine` with the times, counts and decisions of its parts. */
export function withParts(machine: IncidentRecord, known: readonly KnownIncident[]): IncidentRecord {
  const parts = known.map(({ record }) => record)
  if (parts.length === 0) return machine
  const all = (of: readonly IncidentRecord[], figure: Figure): number[] => of.map((part) => part[figure])
  // An election or a gateway's failover says nothing about the data.
  const timed = machine.disks.length > 0 ? parts.filter(({ disks }) => disks.length > 0) : parts
  const reached = (figure: Figure): number => (all(timed, figure).includes(0) ? 0 : Math.max(0, ...all(timed, figure)))
  const decided = all(timed, 'decidedMs').filter((atMs) => atMs > 0)
  // A zone's incident counts the same chunks as those of its nodes.
  const [ofZones, ofOthers] = [parts.filter(({ kind }) => kind === 'zone'), parts.filter(({ kind }) => kind !== 'zone')]
  const sum = (of: readonly IncidentRecord[], figure: Figure): number => all(of, figure).reduce((a, b) => a + b, 0)
  const count = (figure: Figure): number => Math.max(sum(ofZones, figure), sum(ofOthers, figure))
  const measured = parts.filter(({ after }) => after.length > 0).sort((a, b) => b.closedMs - a.closedMs)[0]
  const isSettled = reached('verifiedMs') > 0 && parts.every(({ closedMs }) => closedMs > 0)
  const decisions = parts.flatMap(({ kind, subject, cause, detectedMs, decisions: own }) =>
    [{ atMs: detectedMs, text: cause }, ...own].map(({ atMs, text }) => ({
      atMs,
      text: `${kind} ${subject}: ${text}`,
    })),
  )
  return {
    ...machine,
    decidedMs: decided.length === 0 ? 0 : Math.min(...decided),
    wholeMs: reached('wholeMs'),
    verifiedMs: reached('verifiedMs'),
    steadyMs: isSettled ? Math.max(...all(parts, 'steadyMs')) : 0,
    chunksAtRisk: count('chunksAtRisk'),
    bytesAtRisk: count('bytesAtRisk'),
    chunksRepaired: count('chunksRepaired'),
    bytesRepaired: count('bytesRepaired'),
    chunksVerified: count('chunksVerified'),
    unverified: count('unverified'),
    chunksLost: Math.max(...all(parts, 'chunksLost')),
    outageMs: Math.max(...all(parts, 'outageMs')),
    decisions: [...decisions, ...machine.decisions].sort((a, b) => a.atMs - b.atMs),
    before: measured?.before ?? [],
    after: measured?.after ?? [],
  }
}
