/** The handlers of the calls on pairings and imports. A version with content is committed like any other. */

import { toHex } from '../../base/bytes.ts'
import {
  checkVersionId,
  plainSizeOf,
  s3EtagOf,
  sequenceOf,
  type Version,
  versionIdOf,
} from '../../core/meta/objects/versions.ts'
import { pairingKey, pairingRecord, type StoredPairing } from '../../core/meta/schema/pairing-records.ts'
import { checkBucketName, checkKey } from '../../model/names.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import { mergeVersion } from '../../model/replication/pairing.ts'
import { stampsOf } from '../../model/replication/stamps.ts'
import { kmsToWire } from '../../wire/attributes.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import { checkListing } from '../rpc/data/reads.ts'
import { bucketNotFound } from '../rpc/data/suggest.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { proposeTo, requireLeader, unexpected } from '../rpc/propose.ts'
import type { ListImage } from '../state/list-images.ts'
import { listVersions } from '../state/version-list.ts'
import { withNearVersion } from './near-version.ts'
import { factsOfVersion, toChangePairing, toImportChange } from './requests.ts'

type VersionsReply = holdfast.v1.ListReplicaVersionsReply.$Properties

/** Both include everything that was acknowledged before the call. */
interface Reads {
  barrier(caller: Caller): Promise<void>
  newestImage(caller: Caller): Promise<ListImage>
}

export function createReplicaCalls(
  deps: HandlerDeps,
  reads: Reads,
): Pick<MetaCalls, 'getPairing' | 'changePairing' | 'importChange' | 'listReplicaVersions'> {
  const { env, machine } = deps
  const bucketNumber = async (name: string, caller: Caller): Promise<number> => {
    checkBucketName(name)
    await reads.barrier(caller)
    requireVersion(s3Version, machine.cluster()?.version)
    const bucket = machine.points.bucket(name)
    if (bucket === undefined) throw await bucketNotFound(machine.queries, name)
    return bucket.number
  }
  return {
    getPairing: async ({ name }, _ticket, caller) => {
      const number = await bucketNumber(name, caller)
      const record = machine.points.records.get(pairingKey(number), pairingRecord)
      return { ...pairingReply(record?.pairing), expiredTo: record?.expiredTo ?? 0 }
    },
    changePairing: async (request, ticket, caller) => {
      if (request.reportDelivered) {
        requireLeader(deps)
        requireVersion(mergeVersion, machine.cluster()?.version ?? 0)
      }
      const reply = await proposeTo(deps, toChangePairing(request, env.clock.wallMs()), ticket, caller)
      if (reply.kind !== 'paired') throw unexpected(reply)
      const [pairing] = reply.pairing
      return { ...pairingReply(pairing), epoch: request.open ? (pairing?.session[0]?.epoch ?? 0) : 0 }
    },
    importChange: async (request, ticket, caller) => {
      if (request.kind === 'marker' && request.version) await withNearVersion(machine.queries, request, request.version)
      else if (request.version) Object.assign(request.version, factsOfVersion(machine.cluster()?.version ?? 0))
      const reply = await proposeTo(deps, toImportChange(request, env.clock.wallMs()), ticket, caller)
      const result = reply.kind === 'committed' ? reply.facts?.[0]?.imported : undefined
      if (result === undefined) throw unexpected(reply)
      return result
    },
    listReplicaVersions: async (request, _ticket, caller) => {
      const { prefix: key, versionId } = request
      if (versionId === '') return versionPage(deps, reads, request, caller)
      checkKey(key)
      checkVersionId(versionId, machine.cluster()?.version)
      const found = machine.points.version(await bucketNumber(request.bucket, caller), key, versionId)
      return { entries: found === undefined ? [] : [entryOf(key, found, merges(deps))] }
    },
  }
}

function merges({ machine }: HandlerDeps): boolean {
  return (machine.cluster()?.version ?? 0) >= mergeVersion
}

function pairingReply(pairing: StoredPairing | undefined): holdfast.v1.PairingReply.$Properties {
  if (pairing === undefined) return {}
  const { id, side, role, prefix, twoWay, peer, failovers, completeToMs } = pairing
  const [promotion] = pairing.promotion
  return { terms: { id, side, role, prefix, twoWay, peer }, failovers, completeToMs, ...(promotion && { promotion }) }
}

async function versionPage(
  deps: HandlerDeps,
  reads: Reads,
  request: holdfast.v1.ListReplicaVersionsRequest,
  caller: Caller,
): Promise<VersionsReply> {
  const { prefix, after } = request
  const afterSequence = safeCounter(request.afterSequence, 'after_sequence')
  requireLeader(deps)
  const image = await reads.newestImage(caller)
  try {
    requireVersion(s3Version, deps.machine.cluster()?.version)
    const { bucket, limit } = await checkListing(image.queries, {
      bucket: request.bucket,
      prefix,
      after,
      limit: request.limit,
      delimiter: '',
    })
    const listed = await listVersions(image.queries, bucket, { prefix, after, afterSequence, limit: limit + 1 })
    return {
      entries: listed.slice(0, limit).map((one) => entryOf(one.key, one, merges(deps))),
      hasMore: listed.length > limit,
    }
  } catch (error) {
    // This node may have stepped down and installed a snapshot, which closes this one.
    requireLeader(deps)
    throw error
  } finally {
    image.done(false)
  }
}

function entryOf(
  key: string,
  { object, isMarker }: Version,
  hasStamps: boolean,
): holdfast.v1.ReplicaVersionEntry.$Properties {
  return {
    key,
    versionId: versionIdOf(object),
    sequence: sequenceOf(object),
    updated: object.updated ?? 0,
    isDeleteMarker: isMarker,
    size: plainSizeOf(object),
    etag: isMarker ? '' : toHex(object.etag),
    s3Etag: isMarker ? '' : s3EtagOf(object),
    isEncrypted: object.attributes?.encryption !== undefined,
    ...(object.attributes?.encryption?.kms && { kms: kmsToWire(object.attributes.encryption.kms) }),
    parts: object.attributes?.parts ?? 0,
    modifiedMs: object.modifiedMs,
    ...(hasStamps && { stamps: stampsOf(object) }),
    expired: object.expired ?? 0,
    isLocal: object.isLocal === true,
    isForeign: object.foreignId !== undefined,
  }
}
