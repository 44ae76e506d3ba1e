/** Rewraps the sources of copies and the uploads of parts ahead of the scan, because `apply` refuses those until then. */

import { emptyBytes } from '../../base/bytes.ts'
import type { Rewrap } from '../../core/meta/keys/schema.ts'
import { sealedKindAt } from '../../core/meta/keys/sealed-records.ts'
import { sequenceOf } from '../../core/meta/objects/versions.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { uploadKeys } from '../../core/meta/schema/upload-records.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { proposeTo } from '../rpc/propose.ts'
import { rewrapDataKey } from '../state/object-keys.ts'
import type { MetaPoints } from '../state/queries.ts'
import { keyRingOf } from './ring.ts'
import { undoKeys } from '../../core/meta/undo/schema.ts'
import { parseKeptId } from '../../model/objects/undo.ts'

function inheritedFrom(points: MetaPoints, { put, copy }: holdfast.v1.ObjectOperation): Uint8Array | undefined {
  if (put?.part) {
    const bucket = points.bucket(put.bucket)
    return bucket && uploadKeys.upload(bucket.number, put.key, put.part.uploadId)
  }
  const kept = copy && parseKeptId(copy.fromVersionId)
  if (kept) return undoKeys.version(kept, copy.fromKey)
  const bucket = copy && points.bucket(copy.fromBucket)
  const source = bucket && points.version(bucket.number, copy.fromKey, copy.fromVersionId)
  if (!source) return undefined
  if (source.replacedMs === 0) return keys.object(bucket.number, copy.fromKey)
  return keys.history(bucket.number, copy.fromKey, sequenceOf(source.object))
}

/** The operations must be valid. False if none of them inherits an older key. */
export async function rewrapInherited(
  deps: HandlerDeps,
  operations: readonly holdfast.v1.ObjectOperation[],
): Promise<boolean> {
  const { points } = deps.machine
  const ring = keyRingOf(deps.env.security, points)
  const rewraps = operations.flatMap((operation): Rewrap[] => {
    const at = inheritedFrom(points, operation)
    const before = at && sealedKindAt(at)?.read(points.records, at)?.bytes
    const after = before && rewrapDataKey(ring, before)
    return at && before && after ? [{ at, before, after }] : []
  })
  if (rewraps.length === 0) return false
  const check = ring.current()?.check ?? ''
  await proposeTo(deps, { kind: 'rewrapRecords', nowMs: deps.env.clock.wallMs(), check, rewraps, cursor: emptyBytes })
  return true
}
