/** The statement of what can fail now, for `status`, `doctor` and the console's page. */

import { showDomainCounts } from '../model/disks/tolerance.ts'
import type { ClusterStatus } from '../sdk/api/admin-types.ts'

/** Labelled lines that say what can fail now without loss of data or of the metadata service. The first holds for both. */
export function showFailureTolerance({ canLose, tolerance, chunks, meta, nodes }: ClusterStatus): string[][] {
  const storage =
    chunks.total === 0 || (nodes.length > 0 && canLose >= nodes.length)
      ? 'nothing is stored yet'
      : `${canLose === 0 ? 'no' : `any ${canLose}`} storage node${canLose > 1 ? 's' : ''}`
  const voters = meta.filter(({ role }) => role !== 'learner')
  const spare = voters.filter(({ reachable }) => reachable).length - Math.floor(voters.length / 2) - 1
  const metaSpare = Math.min(spare, tolerance?.metadata.disks ?? spare)
  const quorum = `${metaSpare > 0 ? `any ${metaSpare}` : 'no'} meta node${metaSpare > 1 ? 's' : ''}`
  if (!tolerance) return [['can lose', `${storage}; ${quorum}`]]
  return [
    ['can lose', showDomainCounts(tolerance)],
    ['  data', `${showDomainCounts(tolerance.data)} (${storage})`],
    ['  metadata', `${showDomainCounts(tolerance.metadata)} (${quorum})`],
  ]
}
