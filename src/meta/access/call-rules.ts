/**
 * What the guard must know about each call beyond the `permission` of its row: the resources that the request names, the
 * ids that belong to a caller, what its reply may show, and what the audit log says about it. A row of the call table
 * that has no rule here does not compile, nor does one that acts on objects without naming them.
 */

import type { ClusterAction, S3Action } from '../../model/access/actions.ts'
import { formatChunkId } from '../../model/ids.ts'
import { taskRules } from '../tasks/call-rules.ts'
import {
  commitNeeds,
  hideDeleted,
  hideUpdated,
  readNeed,
  removeNeeds,
  showOpened,
  updateNeeds,
  versionListNeeds,
  withAllowedSources,
  withAllowedTarget,
} from './object-rules.ts'
import { checkBucketName, checkBucketOrVolumes, keyBytesMax } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { metaCalls } from '../../wire/methods.ts'
import { enrollmentRules } from '../enrollment/call-rules.ts'
import { alertRules } from '../alerts/call-rules.ts'
import { usageRules } from '../usage/call-rules.ts'
import { identityRules, keySubject } from '../identity/call-rules.ts'
import { jobRules } from '../jobs/call-rules.ts'
import { configureNeeds, createConfiguredNeeds, createNeed, hideSettings, readNeeds } from './bucket-rules.ts'
import { replicaRules, withholdRights } from '../replica/access-rules.ts'
import type { CallerScope } from './caller-scope.ts'
import { parseHandle } from './manifest-handles.ts'
import { asGateway, type Need, onBucket, onCluster, onListing, type Rights, toListBuckets, toUndo } from './rights.ts'
import { uploadRules, withManifest } from './upload-rules.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'
import { boundedCount } from '../rpc/requests.ts'

export interface CallRule<Request, Reply> {
  /**
   * Replaces the row's permission. All needs must be allowed. Throws INVALID_ARGUMENT for a malformed name. Without
   * `rights`, the needs that depend on stored objects are left out.
   */
  readonly needs?: (request: Request, nowMs: number, rights?: Rights) => readonly Need[]
  /** The writer lease that the request uses, which must be the caller's. 0: none. */
  readonly lease?: (request: Request) => number
  /** The request as the handler gets it, with its ids in the caller's namespace. May change it in place. */
  readonly request?: (request: Request, scope: CallerScope, nowMs: number) => Request
  /** The reply as the caller gets it. */
  readonly reply?: (reply: Reply, request: Request, scope: CallerScope) => Reply
  /** The reply depends on all of the caller's rights, so they are read again after a barrier. */
  readonly showsRights?: true
  /** What an admin call acts on, for the audit log. It never holds a secret. */
  readonly subject?: (request: Request, reply?: Reply) => string
  /** An admin call that changes nothing although its action could. Its repeats are coalesced in the audit log. */
  readonly readsOnly?: true
  /** A call that the audit log records like an admin call, although it needs no cluster action. */
  readonly isAudited?: true | ((request: Request) => boolean)
}

type Table = typeof metaCalls
type RuleOf<Name extends keyof Table> = CallRule<
  ReturnType<Table[Name]['decodeRequest']>,
  Parameters<Table[Name]['encodeReply']>[0]
>
type CallRules = {
  readonly [Name in keyof Table]: Table[Name]['permission'] extends S3Action | 'per-object'
    ? RuleOf<Name> & Required<Pick<RuleOf<Name>, 'needs'>>
    : RuleOf<Name>
}

function bucketNeed(action: S3Action, bucket: string): Need {
  checkBucketName(bucket)
  return onBucket(action, bucket)
}

function hideBuckets(
  { buckets }: holdfast.v1.ListBucketsReply.$Properties,
  _request: unknown,
  { rights }: CallerScope,
): holdfast.v1.ListBucketsReply.$Properties {
  return {
    buckets: (buckets ?? [])
      .filter(({ name }) => rights.seesBucket(name ?? ''))
      .map((bucket) =>
        rights.allows(onListing(bucket.name ?? '', ''))
          ? bucket
          : { ...bucket, objects: 0, bytes: 0, totalsHidden: true },
      ),
  }
}

/** The handler refuses longer values. Cutting them here bounds the work of matching. */
function listNeeds({ bucket, prefix, delimiter, limit }: holdfast.v1.ListObjectsRequest): Need[] {
  checkBucketOrVolumes(bucket)
  const listing = onListing(bucket, prefix.slice(0, keyBytesMax + 1), delimiter.slice(0, keyBytesMax), limit)
  return [{ ...listing, effect: { listsKeys: true } }]
}

/** A handle is authorized for its object. Any other id can only name an upload of the caller. */
function pageNeeds({ manifest }: { readonly manifest: string }): Need[] {
  const opened = parseHandle(manifest)
  return opened === undefined ? [] : [readNeed(opened.bucket, opened.key, opened.versionId)]
}

/** One download that has lost its right must not end the claims of the client's other downloads. */
function withReadableManifests(
  request: holdfast.v1.ClaimDownloadsRequest,
  scope: CallerScope,
): holdfast.v1.ClaimDownloadsRequest {
  const idsOf = (field: 'keep' | 'release'): string[] => {
    boundedCount(request[field], field, 0, downloadClaimLimits.batchMax)
    return request[field].flatMap((handle) => {
      const opened = scope.openedBy(handle)
      if (opened === undefined || (field === 'keep' && scope.isGone(opened))) return []
      const { id, bucket, key, versionId } = opened
      const read = readNeed(bucket, key, versionId)
      // The ACL and the tags are deleted with their object. A claim gives no access, so the handle is enough then.
      return field === 'release' || opened.isSharedByObject === true || scope.rights.allows(read) ? [id] : []
    })
  }
  return { reader: scope.id(request.reader, 'reader'), keep: idsOf('keep'), release: idsOf('release') }
}

function withCommitId<Request extends { commitId: string }>(request: Request, scope: CallerScope): Request {
  return Object.assign(request, { commitId: scope.id(request.commitId, 'commit_id') })
}

function withSession(request: { session: string }, scope: CallerScope): { session: string } {
  return { session: scope.id(request.session, 'session') }
}

function monitorUnless(changes: boolean): Need[] {
  const operate = onCluster('holdfast:Operate')
  return [changes ? operate : { ...onCluster('holdfast:Monitor'), otherwise: operate }]
}

const chunkSubject = ({ id }: { readonly id: number }): string => `chunk/${formatChunkId(id)}`
const byPermission = {}

export const callRules: CallRules = {
  createBucket: { needs: ({ name }) => [createNeed(name)], request: withCommitId },
  createConfiguredBucket: { needs: createConfiguredNeeds, request: withCommitId, isAudited: true },
  getBucket: { needs: readNeeds, reply: hideSettings },
  configureBucket: { needs: configureNeeds, reply: hideSettings, isAudited: true },
  getSigningKey: { subject: ({ name }, reply) => keySubject(name, reply), readsOnly: true, isAudited: true },
  findUser: {
    needs: () => [{ ...onCluster('holdfast:ReadAccess'), otherwise: asGateway }],
    subject: ({ name }) => `user/${name}`,
  },
  listUserBuckets: byPermission,
  deleteBucket: { needs: ({ name }) => [bucketNeed('s3:DeleteBucket', name)] },
  listBuckets: {
    needs: () => [toListBuckets],
    reply: hideBuckets,
    showsRights: true,
  },
  grantLease: byPermission,
  renewLease: {
    lease: ({ id }) => id,
    request: (request, scope) =>
      Object.assign(request, {
        abandonedUpload: request.abandonedUpload && scope.id(request.abandonedUpload, 'abandoned_upload'),
      }),
  },
  releaseLease: { lease: ({ id }) => id },
  place: byPermission,
  stagePage: { lease: ({ lease }) => lease, request: withCommitId },
  commit: {
    needs: commitNeeds,
    lease: ({ lease }) => lease,
    request: (request, scope, nowMs) => {
      for (const { put } of request.operations) {
        if (put?.imported) withholdRights(put, put.imported, put.attributes, { rights: scope.rights, nowMs })
      }
      return withCommitId(withAllowedSources(request, scope.rights), scope)
    },
    reply: hideDeleted,
  },
  checkCommit: { needs: commitNeeds },
  openObject: {
    needs: ({ bucket, key, versionId, forCopy, part }) => {
      if (part) return [asGateway]
      const read = readNeed(bucket, key, versionId)
      return [forCopy ? { ...read, effect: { actions: ['s3:GetObjectVersionForReplication'] } } : read]
    },
    request: (request) => {
      const known = parseHandle(request.knownManifest)
      return known === undefined ? request : Object.assign(request, { knownManifest: known.id })
    },
    reply: showOpened,
  },
  manifestPage: {
    needs: pageNeeds,
    request: ({ manifest, page, stripesOf, firstChunk, chunkCount, offset }, scope) => ({
      manifest: scope.manifestOf(manifest),
      page,
      stripesOf,
      firstChunk,
      chunkCount,
      offset,
    }),
    reply: (reply, { manifest }, scope) => {
      if (parseHandle(manifest) === undefined) scope.requireUpload(manifest)
      return reply
    },
  },
  listObjects: {
    needs: listNeeds,
    request: (request, scope) =>
      scope.ownsCursor(request, request.index) ? request : Object.assign(request, { index: 0 }),
    reply: (reply, request, scope) => {
      if (request.goesOn && reply.next) scope.keepCursor(request, reply.index ?? 0)
      return reply
    },
  },
  listVersions: { needs: (request) => [...(request.withKeptOf ? [toUndo] : []), ...versionListNeeds(request)] },
  readChanges: {
    needs: ({ bucket, prefix, limit }) =>
      versionListNeeds({ bucket, prefix, limit, delimiter: '', after: '', afterVersionId: '' }),
  },
  updateObject: {
    needs: updateNeeds,
    request: (request, scope, nowMs) => withCommitId(withAllowedTarget(request, scope.rights, nowMs), scope),
    reply: hideUpdated,
  },
  removeObjects: { needs: removeNeeds, request: withCommitId },
  ...uploadRules,
  ...jobRules,
  ...alertRules,
  ...replicaRules,
  manifestParts: { needs: pageNeeds, request: withManifest },
  seekManifest: { needs: pageNeeds, request: withManifest },
  claimDownloads: { needs: () => [], request: withReadableManifests },
  claimBackup: { subject: ({ step }) => `backup ${step.slice(0, 16)}` },
  reportJournal: { readsOnly: true },
  directRescue: { readsOnly: true },
  commitChunks: {
    lease: ({ lease }) => lease,
    request: withCommitId,
    subject: ({ chunks }) => chunks.slice(0, 1).map(chunkSubject).join(''),
  },
  statChunk: { subject: chunkSubject, readsOnly: true },
  locateChunks: { readsOnly: true },
  unpinChunk: { subject: chunkSubject },
  reportReplica: byPermission,
  status: byPermission,
  openSession: { request: withSession },
  keepSession: { request: withSession },
  closeSession: { request: withSession },

  setQuota: { subject: ({ bucket }) => (bucket === '' ? 'cluster' : `bucket/${bucket}`) },
  listQuotas: { readsOnly: true },
  setErasure: { subject: ({ bucket, scheme }) => `bucket/${bucket} ${scheme}` },
  clearErasure: { subject: ({ name }) => `bucket/${name}` },
  erasureStatus: byPermission,
  addMetaMember: { subject: ({ id, address }) => `meta/${id} ${address}` },
  removeMetaMember: { subject: ({ id }) => `meta/${id}` },
  transferLeadership: { subject: ({ to }) => `meta/${to || '*'}` },
  versionStatus: byPermission,
  raiseVersion: { subject: ({ version }) => `version/${version}` },
  deletesStatus: byPermission,
  resumeDeletes: byPermission,
  // A server that is no member has only the certificate of its gateway.
  reportHistory: {
    needs: (_request, _nowMs, rights) => [
      rights?.allows(asGateway) === true ? asGateway : onCluster('holdfast:Backup'),
    ],
    readsOnly: true,
  },
  clockStatus: byPermission,
  confirmClock: byPermission,
  correctClock: byPermission,
  batch: {
    needs: ({ startFile }) => (startFile ? [onCluster('holdfast:ManageAccess')] : []),
    showsRights: true,
  },
  compareSecrets: { readsOnly: true },
  getEndpoint: byPermission,
  checkEndpoint: byPermission,
  setEndpoint: byPermission,
  installCertificate: byPermission,
  getDefaults: byPermission,
  setDefaults: byPermission,
  getUndo: { readsOnly: true },
  setUndo: {
    subject: ({ bucket, periodMs, useDefault }) => `bucket/${bucket || '*'} ${useDefault ? 'default' : periodMs}`,
  },
  erase: {
    subject: ({ bucket, prefix, exact, dryRun }) => `${dryRun ? 'plan ' : ''}${bucket}/${prefix}${exact ? '' : '*'}`,
  },
  ...usageRules,
  ...taskRules,
  scrubStatus: byPermission,
  directScrub: { subject: ({ action, node }) => `storage/${node || '*'} ${action}` },
  repairStatus: byPermission,
  pauseRepair: byPermission,
  resumeRepair: byPermission,
  setRepair: byPermission,
  listRefills: { readsOnly: true },
  refill: {
    needs: () => [onCluster('holdfast:Backup'), onCluster('holdfast:Chunks')],
    subject: ({ step, chunks }) => [...chunks.slice(0, 1).map(chunkSubject), step.slice(0, 16)].join(' '),
  },
  whyChunk: { subject: chunkSubject },
  listMachines: byPermission,
  directDisk: { subject: ({ node, disk, path, action }) => `storage/${node} ${action} disk ${disk || path}` },
  directMachine: { subject: ({ name, action }) => `machine/${name} ${action}` },
  drillStatus: byPermission,
  directDrill: {
    subject: ({ id, action, scenario, fault, storage, meta, gateways }) =>
      [`drill/${id}`, action, scenario, fault, ...new Set([...storage, ...meta, ...gateways])]
        .filter(Boolean)
        .join(' '),
  },
  listReleases: byPermission,
  directRoll: { subject: ({ id, action, machine, release }) => `roll/${id} ${action} ${machine} ${release}`.trim() },
  removeMachine: { subject: ({ name }) => `machine/${name}` },
  setMemberCount: { subject: ({ count }) => `meta/* ${count}` },
  directNode: {
    needs: ({ action }) => monitorUnless(action !== 'show'),
    subject: ({ action, node, disk }) => `storage/${node}${disk === 0 ? '' : `/${disk}`} ${action}`,
  },
  balance: { needs: ({ change }) => monitorUnless(change) },
  checkChunks: { readsOnly: true },
  checkObjects: { readsOnly: true },
  incidents: byPermission,
  // Its row names no cluster action, so that heartbeats stay out of the audit log.
  announceGateway: { needs: () => [{ ...onCluster('holdfast:Membership'), otherwise: asGateway }] },
  compareGateway: { needs: () => [{ ...onCluster('holdfast:Membership'), otherwise: asGateway }] },
  forgetGateway: { subject: ({ name }) => `gateway/${name}` },

  findLeader: byPermission,
  diskGenerations: byPermission,
  whoAmI: {
    reply: (reply, _request, { rights }) => ({
      ...reply,
      actions: (reply.actions ?? []).filter((action) => rights.allows(onCluster(action as ClusterAction))),
    }),
    showsRights: true,
  },
  createUser: {
    subject: ({ name, key, policies }, reply) =>
      [`user/${name}`, keySubject(key?.id, reply), ...policies.slice(0, 16).map((policy) => `policy/${policy}`)].join(
        ' ',
      ),
  },
  deleteUser: { subject: ({ name }) => `user/${name}` },
  listUsers: byPermission,
  createKey: { subject: ({ user, key }, reply) => `user/${user} ${keySubject(key?.id, reply)}` },
  ...identityRules,
  putPolicy: { subject: ({ name }) => `policy/${name}` },
  getPolicy: { subject: ({ name }) => `policy/${name}` },
  deletePolicy: { subject: ({ name }) => `policy/${name}` },
  listPolicies: byPermission,
  attachPolicy: {
    subject: ({ user, policy, detach }) => `user/${user} policy/${policy} ${detach ? 'detach' : 'attach'}`,
  },
  setGrant: {
    subject: ({ user, grant }) => `user/${user} ${grant?.level ?? ''} ${grant?.bucket ?? ''}/${grant?.prefix ?? ''}`,
  },
  checkPolicy: {
    needs: ({ own }) => (own ? [] : [onCluster('holdfast:ReadAccess')]),
    subject: ({ user, own }) => (own ? 'own rights' : `user/${user}`),
    readsOnly: true,
    showsRights: true,
  },
  ...enrollmentRules,
  putRole: { subject: ({ name }) => `role/${name}` },
  deleteRole: { subject: ({ name }) => `role/${name}` },
  listRoles: byPermission,
  // Its handler writes the audit entry, because only the token says who calls.
  exchangeToken: byPermission,
  securityStatus: byPermission,
  setSecurityMode: { subject: ({ mode }) => `mode/${mode}` },
  revokeCertificate: { subject: ({ role, node }) => `${role}/${node}` },
}
