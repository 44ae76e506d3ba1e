/** Tells the writer of a volume how much room is left, because only its merges can free the dead bytes in its layers. */

import { volumesBucket } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { HandlerDeps } from './deps.ts'

/** Empty unless the request asks for it and only deletes objects of volumes. The caller's right to that is checked. */
export function volumeSpace(
  { machine: { points } }: HandlerDeps,
  { wantsSpace, operations }: holdfast.v1.CheckCommitRequest,
): holdfast.v1.CheckCommitReply.$Properties {
  const bucket = wantsSpace ? points.bucket(volumesBucket) : undefined
  if (bucket === undefined || operations.some((operation) => operation.delete?.bucket !== volumesBucket)) return {}
  const shared = operations.map((operation) => {
    const object = points.object(bucket.number, operation.delete?.key ?? '')
    return object !== undefined && (points.manifest(object.manifest)?.references ?? 0) > 1
  })
  return { shared }
}
