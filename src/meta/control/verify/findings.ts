/**
 * Determines the current state of corruption findings.
 *
 * A finding records a repair, but not other ways in which a replica can go, such as a disk removal. So a finding is
 * open only while the chunk's record lists the replica as corrupt.
 */

import { storedCopies } from '../../../core/meta/replicas/chunks.ts'
import type { FindingRecord } from '../../../core/meta/schema/records.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import type { MetaQueries } from '../../state/queries.ts'
import { discardedOf } from '../repair/discarded.ts'

interface FindingWithState {
  readonly finding: FindingRecord
  /** `deleted`: the chunk is unreferenced, or the replica was removed with its disk and not yet replaced. */
  readonly state: 'quarantined' | 'repaired' | 'deleted'
}

export async function withStates(
  queries: MetaQueries,
  findings: readonly FindingRecord[],
): Promise<FindingWithState[]> {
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

/** Recovers the nodes of forgotten disks from the retained incidents. */
export async function formerNodes(
  queries: MetaQueries,
  disks: ReadonlySet<DiskNumber>,
): Promise<ReadonlyMap<DiskNumber, NodeId>> {
  const nodes = new Map<DiskNumber, NodeId>()
  const head = disks.size === 0 ? undefined : await queries.incidents()
  if (head === undefined) return nodes
  for (const { record } of await queries.incidentsFrom(head.from, head.next)) {
    const [disk] = record.disks
    // A node or zone incident may list the disks of other nodes.
    if (disk === undefined || !disks.has(disk) || (record.kind !== 'corruption' && record.kind !== 'disk')) continue
    nodes.set(disk, record.subject.slice(0, record.subject.lastIndexOf('/')))
  }
  return nodes
}

/** The findings whose replica has not been replaced yet. */
export async function openOf(
  queries: MetaQueries,
  findings: readonly FindingRecord[],
): Promise<ReadonlySet<FindingRecord>> {
  const unrepaired = findings.filter(({ repaired }) => !repaired)
  const judged = await withStates(queries, unrepaired)
  return new Set(judged.flatMap(({ finding, state }) => (state === 'quarantined' ? [finding] : [])))
}
