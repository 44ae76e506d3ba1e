/** Converts between the types of `store.replica` and their protobuf messages. */

import { StoreError } from '../../model/errors.ts'
import { isVersionId } from '../../model/objects/attributes.ts'
import { bucketRoles, importOutcomes } from '../../model/replication/pairing.ts'
import { type FieldStamps, makeStamps } from '../../model/replication/stamps.ts'
import { nameOf } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Imported, Pairing, ReplicaVersion, VersionName } from '../api/replication/replica-types.ts'
import { withKms } from '../attributes/from-wire.ts'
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

export function pairingOf({ terms, failovers, completeToMs, promotion, expiredTo }: holdfast.v1.PairingReply): Pairing {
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
    ...(expiredTo > 0 && { expiredTo }),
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

/** To spread into a result, which has no `stamps` if the message has none. */
export function withStamps(sent: FieldStamps | null | undefined): { stamps?: FieldStamps } {
  return sent ? { stamps: makeStamps((name) => sent[name], sent.released) } : {}
}

export function replicaVersionOf(entry: holdfast.v1.ReplicaVersionEntry): ReplicaVersion {
  const { key, versionId, sequence, updated, isDeleteMarker, size, etag, s3Etag, isEncrypted, modifiedMs } = entry
  const { parts, expired, isLocal, isForeign } = entry
  const rest = {
    parts,
    ...withKms(entry),
    ...withStamps(entry.stamps),
    ...(expired > 0 && { expired }),
    ...(isLocal && { isLocal }),
    ...(isForeign && { isForeign }),
  }
  return { key, versionId, sequence, updated, isDeleteMarker, size, etag, s3Etag, isEncrypted, modifiedMs, ...rest }
}

export function importedOf(result: holdfast.v1.ImportResult | null | undefined): Imported {
  const { outcome, latestSequence, latestVersionId } = present(result, 'import_result')
  return {
    outcome: nameOf(outcome, importOutcomes, 'outcome'),
    latest: latestSequence === 0 ? undefined : { sequence: latestSequence, versionId: latestVersionId },
  }
}
