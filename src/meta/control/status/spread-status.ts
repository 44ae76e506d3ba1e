/** Describes data that is spread worse than the cluster allows, for `status` and `chunk why`. */

import { spanOf } from '../../../core/placement/spread.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'
import { type ExposureCounts, exposureOf } from '../repair/spread/exposure.ts'

const risks = [
  {
    count: 'singleZone',
    code: 'CHUNKS_SINGLE_ZONE',
    severity: 'critical',
    state: 'in one zone only',
    effect: 'a failure of that zone would lose data',
  },
  {
    count: 'singleMachine',
    code: 'CHUNKS_SINGLE_MACHINE',
    severity: 'critical',
    state: 'dependent on one machine',
    effect: 'a failure of that machine would lose data',
  },
  {
    count: 'poorlySpread',
    code: 'CHUNKS_POORLY_SPREAD',
    severity: 'warning',
    state: 'poorly spread',
    effect:
      'replicas or stripe members share a node, machine or zone until repair has moved them, which needs another node with free space',
  },
] as const

function risksIn(counts: ExposureCounts): ((typeof risks)[number] & { readonly phrase: string })[] {
  return risks.flatMap((risk) => {
    const chunks = counts[risk.count]
    return chunks === 0 ? [] : [{ ...risk, phrase: `${chunks} chunk${chunks === 1 ? '' : 's'} ${risk.state}` }]
  })
}

/** For the summary line. */
export function spreadPhrases(counts: ExposureCounts): string[] {
  return risksIn(counts).map(({ phrase }) => phrase)
}

export function spreadCodes(counts: ExposureCounts): HealthFinding[] {
  return risksIn(counts).map(({ code, severity, phrase, effect }) => ({
    code,
    severity,
    summary: `${phrase}: ${effect}`,
  }))
}

/** The finding for a cluster whose chunks are not all checked yet. None if every placement is as good as any other. */
export function uncheckedCodes({ members: { count } }: Topology): HealthFinding[] {
  if (![count.zone, count.machine].some((domains) => domains > 1 && domains < count.disk)) return []
  const summary = 'the leader is checking that the data is spread over machines and zones'
  return [{ code: 'SPREAD_UNCHECKED', severity: 'warning', summary }]
}

/** What is wrong with the spread of a replicated chunk. Empty if nothing is. */
export function spreadProblem(topology: Topology, facts: ChunkFacts): string {
  const counted = topology.counted(facts.replicas)
  const { singleMachine, singleZone, poorlySpread } = exposureOf(topology, facts, counted)
  if (singleMachine) return `all available replicas are on machine ${counted[0]?.machine}`
  if (singleZone && counted.length >= facts.wanted) return `all available replicas are in zone ${counted[0]?.zone}`
  if (!poorlySpread) return ''
  const isShared = (level: 'machine' | 'node' | 'zone'): boolean =>
    spanOf(counted, level) < Math.min(facts.wanted, topology.live.count[level])
  const shared = (['machine', 'node', 'zone'] as const).find(isShared)
  return shared === undefined ? 'the replicas are spread unevenly' : `replicas share a ${shared} while another has none`
}
