/** The first copy to an S3 store, and every later resynchronization. A listing shows no metadata, so each key gets a step. */

import { nullVersionId } from '../../model/objects/attributes.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import type { ReplicaListOptions } from '../../sdk/api/replication/replica-types.ts'
import type { Site } from '../copy/types.ts'
import { Checkpoints } from '../flow/checkpoints.ts'
import { checkpointBytes, estimate } from '../flow/synchronize.ts'
import { isPending } from '../rule/rule.ts'
import type { OffsiteDelivery } from './delivery.ts'
import type { KeyStep } from './step.ts'

/** Keys between two checkpoints. */
const checkpointEvery = 100

/** The latest version of each key, unless it is a delete marker. */
export async function* currentVersions(
  { store, bucket }: Site,
  options: ReplicaListOptions,
): AsyncGenerator<ReplicaVersion, void> {
  let lastKey: string | undefined
  for await (const version of store.replica.versions(bucket, options)) {
    if (version.key !== lastKey && !version.isDeleteMarker) yield version
    lastKey = version.key
  }
}

async function copyAll(delivery: OffsiteDelivery, replace: KeyStep['replace']): Promise<void> {
  const { rule, signal } = delivery
  const { progress, source, spec } = rule
  const after = progress.state.copiedTo.out
  if (after === '') progress.setFlow('out', await estimate(source, signal))
  let { copyObjects, copyBytes } = progress.flow('out')
  const checkpoints = new Checkpoints<{ key: string; copyObjects: number; copyBytes: number }>(({ key, ...left }) => {
    progress.setState({ copiedTo: { out: key, in: '' } })
    progress.setFlow('out', left)
  })
  let keys = 0
  let markedBytes = copyBytes
  for await (const version of currentVersions(source, { prefix: spec.prefix, after, signal })) {
    const { key, size: bytes, modifiedMs: timeMs } = version
    await delivery.add({ key, versionId: nullVersionId, action: 'copy', replace, bytes, timeMs }, checkpoints.begin())
    copyObjects = Math.max(0, copyObjects - 1)
    copyBytes = Math.max(0, copyBytes - bytes)
    if (++keys % checkpointEvery !== 0 && markedBytes - copyBytes < checkpointBytes) continue
    markedBytes = copyBytes
    checkpoints.mark({ key, copyObjects, copyBytes })
  }
}

/** The listing only proposes keys. Each step reads the source before it deletes. */
async function removeExtras(delivery: OffsiteDelivery, replace: KeyStep['replace']): Promise<void> {
  const { rule, signal } = delivery
  const timeMs = rule.progress.flow('out').completeToMs || rule.job.createdMs
  for await (const key of rule.destination.keys({ signal })) {
    await delivery.add({ key, versionId: nullVersionId, action: 'remove', replace, bytes: 0, timeMs })
  }
}

/** Continues after the last finished key, and ends with the flow in the phase `following`. */
export async function synchronize(delivery: OffsiteDelivery): Promise<void> {
  const { progress, spec } = delivery.rule
  const { isMirror } = progress.state
  const isRepair = isPending(spec, progress.state, 'repair')
  const removes = isRepair ? spec.repairDeletes : isMirror && spec.deletes
  const replace = isRepair ? 'always' : isMirror ? undefined : 'older'
  await copyAll(delivery, replace)
  if (removes) await removeExtras(delivery, replace)
  await delivery.drain()
  progress.setState({ copiedTo: { out: '', in: '' }, isMirror: isMirror || removes })
  progress.setFlow('out', { phase: 'following', copyObjects: 0, copyBytes: 0 })
  if (isRepair) progress.answer(spec, 'repair')
}
