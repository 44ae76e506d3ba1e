/** Describes the rehearsals of export. The console uses it too. */

import type { RescueProof, RescueRun } from '../../model/rescue/rescue.ts'
import { showAge } from '../../model/tasks/tasks.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'

type Cluster = Pick<ClusterStatus, 'nodes' | 'tolerance'>

/** It rounds down, so that "100 %" means every object. */
function showShare({ objects, heldObjects }: RescueProof, { nodes, tolerance }: Cluster): string {
  const held = `its disks alone hold ${objects === 0 ? 100 : Math.floor((100 * heldObjects) / objects)} % of the objects`
  if (heldObjects === objects || tolerance === null) return held
  const machines = new Set(nodes.filter(({ mode }) => mode !== 'decommissioned').map(({ machine }) => machine)).size
  const needed = machines - tolerance.data.machines
  if (needed <= 1) return held
  return `${held}, and a full export needs those of ${needed < machines ? 'any' : 'all'} ${needed} machines`
}

export function showProof(proof: RescueProof, cluster: Cluster): string {
  const times = `metadata ${showAge(Math.max(1000, proof.metadataMs))}, all files about ${showAge(Math.max(1000, proof.filesMs))}`
  return `${showShare(proof, cluster)}; ${times}`
}

function showProven({ ageMs, machine, proof }: RescueRun, cluster: Cluster): string {
  return `proven ${showAge(ageMs)} ago on ${machine}${proof === null ? '' : `: ${showProof(proof, cluster)}`}`
}

/** Undefined if the cluster cannot rehearse. */
export function showRescue(status: Cluster & Pick<ClusterStatus, 'rescue'>): string | undefined {
  if (status.rescue === undefined) return undefined
  const { proven, runs, running } = status.rescue
  const failed = runs.flatMap(({ machine, outcome }) => (outcome === 'failed' ? machine : []))
  const first =
    runs.length === 0 && running === null ? '; a rehearsal runs after a day, or with "holdfast rehearse"' : ''
  return [
    ...(failed.length > 0 ? [`FAILED on ${failed.join(', ')}`] : []),
    proven === null ? `not proven yet${first}` : showProven(proven, status),
    ...(running === null ? [] : [`${running} rehearses now`]),
  ].join('; ')
}
