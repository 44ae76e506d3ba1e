/** Validates the requests that pair buckets and import versions, and converts them for commands. */

import { utf8 } from '../../base/bytes.ts'
import { parseCursor } from '../../core/meta/feed/cursor.ts'
import { checkVersionId } from '../../core/meta/objects/versions.ts'
import {
  type ImportOrigin,
  type ImportRight,
  replaceModes,
  type VersionImport,
} from '../../core/meta/schema/attributes.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import { importKinds, type PairingChange } from '../../core/meta/schema/pairing-records.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketName, checkKey } from '../../model/names.ts'
import { foreignIdVersion, isOwnVersionId, nullVersionId } from '../../model/objects/attributes.ts'
import { bucketRoles, mergeVersion, reportedVersionsMax } from '../../model/replication/pairing.ts'
import { type FieldStamps, makeStamps, releasedStampVersion } from '../../model/replication/stamps.ts'
import { attributesFromWire } from '../../wire/attributes.ts'
import { hexId, nameOf, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'

/** What the leader adds to an import. It is not on the wire. */
export interface LeaderFacts {
  /** From the guard: the rights that the caller lacks. */
  readonly withheld?: readonly ImportRight[]
  /** From `withNearVersion`. */
  readonly near?: number
  /** From `withNearVersion`: the cluster version allows an origin in the command. */
  readonly hasOrigin?: boolean
  /** It also allows `released` in the origin's stamps. */
  readonly hasReleased?: boolean
}

export function factsOfVersion(clusterVersion: number): LeaderFacts {
  return { hasOrigin: clusterVersion >= mergeVersion, hasReleased: clusterVersion >= releasedStampVersion }
}

const peerBytesMax = 512

export function toVersionImport(sent: holdfast.v1.VersionImport | null): VersionImport {
  if (!sent?.versionId) throw new StoreError('INVALID_ARGUMENT', 'the import names no version: give its id, or "null"')
  const { versionId } = sent
  checkVersionId(versionId)
  checkVersionId(sent.follows)
  const { withheld = [], near = 0, hasOrigin } = sent as LeaderFacts
  if (hasOrigin === false) checkNotForeign(sent)
  return {
    epoch: safeCounter(sent.epoch, 'epoch'),
    versionId,
    sequence: safeCounter(sent.sequence, 'sequence'),
    updated: safeCounter(sent.updated, 'updated'),
    modifiedMs: safeCounter(sent.modifiedMs, 'modified_ms'),
    replace: nameOf(sent.replace || 'older', replaceModes, 'replace'),
    near,
    withheld,
    ...(hasOrigin && { origin: toOrigin(sent) }),
  }
}

/** From cluster version 4, an import keeps an ETag of any usual form. */
export function allowsForeignEtag(sent: holdfast.v1.VersionImport | null | undefined): boolean {
  return (sent as LeaderFacts | null | undefined)?.hasOrigin === true
}

/** The error concerns one version, so a replicator parks it and copies the rest. */
function checkNotForeign({ versionId, isForeign, keepsAge }: holdfast.v1.VersionImport): void {
  if (!isForeign && !keepsAge && (versionId === nullVersionId || isOwnVersionId(versionId))) return
  const needs = `a version from another store needs cluster version ${foreignIdVersion}`
  throw new StoreError('INVALID_ARGUMENT', `${needs}: update all nodes, then run "holdfast upgrade"`)
}

function toOrigin(sent: holdfast.v1.VersionImport): ImportOrigin {
  const { stamps, expired, updated, isUnversioned, isForeign, follows, keepsAge } = sent
  // A caller that raises `updated` alone asks to replace all fields.
  const isValid = stamps && (expired > 0 || stamps.updated === updated)
  const checked = (name: keyof FieldStamps): number =>
    safeCounter(stamps?.[name] ?? 0, `stamps.${name}`, safeCounter(stamps?.updated ?? 0, 'stamps.updated'))
  return {
    stamps: isValid ? makeStamps(checked, (sent as LeaderFacts).hasReleased ? checked('released') : 0) : undefined,
    expired: safeCounter(expired, 'expired') || undefined,
    isUnversioned: isUnversioned || undefined,
    isForeign: isForeign || undefined,
    follows: follows || undefined,
    keepsAge: keepsAge || undefined,
  }
}

function toReport(id: string, { generation, cursor, parked }: holdfast.v1.ReportDelivered): PairingChange {
  if (cursor !== '') parseCursor(cursor)
  safeCounter(parked.length, 'parked.length', reportedVersionsMax)
  return { kind: 'reportDelivered', id, generation: safeCounter(generation, 'generation'), cursor, parked }
}

export function toImportChange(
  request: holdfast.v1.ImportChangeRequest,
  nowMs: number,
): Extract<Command, { kind: 'importChange' }> {
  const { bucket, key } = request
  checkBucketName(bucket)
  checkKey(key)
  const { s3Etag, tags, retention, legalHold } =
    attributesFromWire(request.attributes, allowsForeignEtag(request.version)) ?? {}
  return {
    kind: 'importChange',
    nowMs,
    commitId: hexId(request.commitId, 'commit_id'),
    bucket,
    key,
    of: nameOf(request.kind, importKinds, 'kind'),
    imported: toVersionImport(request.version),
    attributes: { s3Etag, tags, retention, legalHold },
  }
}

function toPair({ id, side, role, prefix, twoWay, peer }: holdfast.v1.PairingTerms): PairingChange {
  if (prefix !== '') checkKey(prefix)
  // Error messages show the name as it is.
  if (peer === '' || utf8(peer).length > peerBytesMax || /\p{C}/u.test(peer)) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `field peer is not a name: use 1 to ${peerBytesMax} bytes of printable text`,
    )
  }
  return {
    kind: 'pair',
    id: hexId(id, 'id'),
    side: safeCounter(side, 'side', 1),
    role: nameOf(role, bucketRoles, 'role'),
    prefix,
    twoWay,
    peer,
  }
}

function toChange(request: holdfast.v1.ChangePairingRequest, nowMs: number): PairingChange {
  const { pair, unpair, promote, setRole, open, reportComplete } = request
  const id = (): string => hexId(request.id, 'id')
  if (pair) return toPair(pair)
  if (unpair) return { kind: 'unpair', id: request.id === '' ? '' : id() }
  if (promote) return { kind: 'promote', id: id(), forced: promote.forced }
  if (setRole) {
    return {
      kind: 'setRole',
      id: id(),
      role: nameOf(setRole.role, bucketRoles, 'role'),
      failovers: safeCounter(setRole.failovers, 'failovers', 2 ** 32),
      generation: safeCounter(setRole.generation, 'generation'),
    }
  }
  if (open) {
    return { kind: 'open', id: id(), generation: safeCounter(open.generation, 'generation'), isStranded: open.stranded }
  }
  if (request.reportDelivered) return toReport(id(), request.reportDelivered)
  if (!reportComplete)
    throw new StoreError('INVALID_ARGUMENT', 'the request changes nothing: set one field of "change"')
  return {
    kind: 'reportComplete',
    epoch: safeCounter(reportComplete.epoch, 'epoch'),
    // The stored time never falls, so a peer whose clock is ahead must not raise it beyond the present.
    completeToMs: Math.min(safeCounter(reportComplete.completeToMs, 'complete_to_ms'), nowMs),
  }
}

export function toChangePairing(
  request: holdfast.v1.ChangePairingRequest,
  nowMs: number,
): Extract<Command, { kind: 'changePairing' }> {
  checkBucketName(request.bucket)
  return { kind: 'changePairing', nowMs, bucket: request.bucket, change: toChange(request, nowMs) }
}
