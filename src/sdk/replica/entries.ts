/** Converts between the types of `store.replica` and their protobuf messages. */

import { StoreError } from '../../model/errors.ts'
import { isVersionId } from '../../model/objects/attributes.ts'
import { bucketRoles, importOutcomes } from '../../model/replication/pairing.ts'
import { nameOf } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Imported, Pairing, ReplicaVersion, VersionName } from '../api/replication/replica-types.ts'
import { present } from '../call/required-fields.ts'
import { checkRecord } from '../call/shapes.ts'
import { checkObjectName, checkText } from '../call/validate.ts'

export function checkVersionName(bucket: string, name: VersionName): void {
  checkRecord(name as unknown, 'the version')
  checkObjectName(bucket, name.key)
  checkText(name.versionId, 'the version id')
  if (!isVersionId(name.versionId)) {
    throw new StoreError('INVALID_ARGUMENT', 'the version id is not valid: use "null", or one from a list of versions')
  }
}

export function pairingOf({ terms, failovers, completeToMs, promotion }: holdfast.v1.PairingReply): Pairing {
  const { id, side, role, prefix, twoWay, peer } = present(terms, 'terms')
  return {
    id,
    side: side === 0 ? 0 : 1,
    role: nameOf(role, bucketRoles, 'role'),
    prefix,
    twoWay,
    peer,
    failovers,
    completeToMs,
    promotion: promotion
      ? {
          atMs: promotion.atMs,
          completeToMs: promotion.completeToMs,
          cursor: promotion.cursor,
          forced: promotion.forced,
        }
      : undefined,
  }
}

export function replicaVersionOf(entry: ReplicaVersion): ReplicaVersion {
  const { key, versionId, sequence, updated, isDeleteMarker, size, etag, s3Etag, isEncrypted, modifiedMs } = entry
  const parts = entry.parts ?? 0
  return { key, versionId, sequence, updated, isDeleteMarker, size, etag, s3Etag, isEncrypted, modifiedMs, parts }
}

export function importedOf(result: holdfast.v1.ImportResult | null | undefined): Imported {
  const { outcome, latestSequence, latestVersionId } = present(result, 'import_result')
  return {
    outcome: nameOf(outcome, importOutcomes, 'outcome'),
    latest: latestSequence === 0 ? undefined : { sequence: latestSequence, versionId: latestVersionId },
  }
}
