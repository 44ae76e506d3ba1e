/**
 * What became of corrupt replicas that were found.
 *
 * A finding says whether its replica was repaired, but not when the replica left its chunk in another way, as with a disk that
 * was removed. So the chunk's record is asked: a finding is open for as long as it lists the replica as corrupt.
 */

import { storedCopies } from '../../../core/meta/replicas/chunks.ts'
import type { FindingRecord } from '../../../core/meta/schema/records.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import type { MetaQueries } from '../../state/queries.ts'
import { discardedOf } from '../repair/discarded.ts'

interface JudgedFinding {
  readonly finding: FindingRecord
  /** `deleted`: nobody needs its chunk, or the replica went with its disk and the chunk lacks copies. */
  readonly state: 'quarantined' | 'repaired' | 'deleted'
}

/** The findings in their order, each with its state. */
export async function judge(queries: MetaQueries, findings: readonly FindingRecord[]): Promise<JudgedFinding[]> {
  if (findings.length === 0) return []
  const records = await queries.chunks(findings.map(({ chunk }) => chunk))
  const discarded = await discardedOf(
    queries,
    findings.map(({ chunk }, i) => ({ chunk, record: records[i] })),
  )
  return findings.map((finding, i) => {
    if (discarded.has(finding.chunk)) return { finding, state: 'deleted' }
    if (finding.repaired) return { finding, state: 'repaired' }
    const { replicas = [], copies = 0 } = records[i] ?? {}
    const replica = replicas.find(({ disk }) => disk === finding.disk)
    if (replica === undefined) return { finding, state: storedCopies(replicas) < copies ? 'deleted' : 'repaired' }
    return { finding, state: replica.state === 'corrupt' ? 'quarantined' : 'repaired' }
  })
}

/** The nodes that had disks which are forgotten, as far as an incident on them is kept. */
export async function formerNodes(
  queries: MetaQueries,
  disks: ReadonlySet<DiskNumber>,
): Promise<ReadonlyMap<DiskNumber, NodeId>> {
  const nodes = new Map<DiskNumber, NodeId>()
  const head = disks.size === 0 ? undefined : await queries.incidents()
  if (head === undefined) return nodes
  for (const { record } of await queries.incidentsFrom(head.from, head.next)) {
    const [disk] = record.disks
    // That of a node or a zone may name disks of others.
    if (disk === undefined || !disks.has(disk) || (record.kind !== 'corruption' && record.kind !== 'disk')) continue
    nodes.set(disk, record.subject.slice(0, record.subject.lastIndexOf('/')))
  }
  return nodes
}

/** Those of the findings whose replica is still to be replaced. */
export async function openOf(
  queries: MetaQueries,
  findings: readonly FindingRecord[],
): Promise<ReadonlySet<FindingRecord>> {
  const unrepaired = findings.filter(({ repaired }) => !repaired)
  const judged = await judge(queries, unrepaired)
  return new Set(judged.flatMap(({ finding, state }) => (state === 'quarantined' ? [finding] : [])))
}
