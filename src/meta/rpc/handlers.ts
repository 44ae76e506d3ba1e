/**
 * The handlers of the Meta service, one for each row of the call table (`metaCalls` in wire/methods.ts).
 *
 * Only the leader accepts writes; other nodes answer NOT_LEADER with its addresses. Reads pass a barrier and are
 * linearizable on every node (before cluster version 2, only on the leader). Placement and status come from the
 * leader's memory.
 */

import { spentIdsVersion } from '../../core/meta/replicas/spent-ids.ts'
import { type Rate, RateLimit } from '../common/rate-limit.ts'
import { withNearVersion } from '../replica/near-version.ts'
import { placeOrWait, placeStripesOrWait } from '../control/space/waiting-writers.ts'
import { grantedTtlMs } from '../../core/meta/objects/leases.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { leaseSpan } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import { securityVersion } from '../../model/access/security.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { accountOf, ownerOf } from '../access/principal.ts'
import { createTaskCalls } from '../tasks/calls.ts'
import { createAdminCalls } from './admin/cluster-calls.ts'
import type { Caller } from './callers.ts'
import type { HandlerDeps, MetaCalls, Ticket } from './deps.ts'
import type { ListImage } from '../state/list-images.ts'
import { type Accepted, finish, requireLeader, proposeTo, suggestBucket, unexpected, withLeader } from './propose.ts'
import {
  type DiskLookup,
  isCommitted,
  listBuckets,
  listObjects,
  locateChunks,
  manifestPage,
  openObject,
  type ReadView,
  requireMemberReplica,
  statChunk,
} from './data/reads.ts'
import { createObjectCalls } from './data/object-calls.ts'
import { withObjectKeys } from './data/key-calls.ts'
import { recordDisks } from './data/record-disks.ts'
import {
  chunkId,
  diskNumber,
  toChanges,
  toCloseSession,
  toDeleteBucket,
  toAbandon,
  toExpireLease,
  toGrantLease,
  toKeepSession,
  toOpenSession,
  toRenewLease,
  toUnpinChunk,
} from './requests.ts'
import { checkNotBehindWitness } from './admin/newer-changes.ts'
import { StatusReader } from './admin/status-reader.ts'
import { createMaintenanceCalls } from './admin/maintenance-calls.ts'
import { createErasureCalls } from './admin/erasure-calls.ts'
import { createGatewayTableCalls } from './admin/gateway-table-calls.ts'
import { createAccessCalls } from './admin/access-calls.ts'
import { createSecurityCalls } from './admin/security-calls.ts'
import { createBucketCalls } from './data/bucket-calls.ts'
import { createCallerCalls } from './data/caller-calls.ts'
import { createGatewayCalls } from './data/gateway-calls.ts'
import { createDrillCalls } from '../drills/calls.ts'
import { DrillLease } from '../drills/lease.ts'
import { createReleaseCalls } from '../releases/calls.ts'
import { createEnrollmentCalls } from '../enrollment/calls.ts'
import { createBatchCalls } from '../batch/calls.ts'
import { createFeedCalls } from '../feed/calls.ts'
import { createReplicaCalls } from '../replica/calls.ts'
import { createJobCalls } from '../jobs/calls.ts'
import { createRoleCalls } from '../roles/calls.ts'
import { createAlertCalls } from '../alerts/calls.ts'
import { createUploadCalls } from '../uploads/calls.ts'
import { offerChunk, OverlappedReads } from './overlapped-reads.ts'
import { stripeWidths } from './stripes/stripe-widths.ts'
import { noteWrongParity } from './stripes/wrong-parity.ts'
import { volumeSpace } from './volume-space.ts'
import { createWriteCalls } from './data/write-calls.ts'
import { createClockCalls } from '../time/calls.ts'
import { mayReadObjectChunks } from '../security/raw-chunks.ts'
import { createDiskCalls } from '../control/disks/calls.ts'
import { createMachineCalls } from '../control/members/calls.ts'
import { createClaimCalls } from '../control/claims/calls.ts'
import { createRescueCalls } from '../control/rescue/calls.ts'
import { createUsageCalls } from '../usage/calls.ts'
import { createDefaultsCalls } from './admin/defaults-calls.ts'
import { createMasterKeyCalls } from '../keys/calls.ts'
import { createHistoryCalls } from '../control/history/calls.ts'
import { createRefillCalls } from '../control/refill/calls.ts'
import { createEndpointCalls } from '../endpoint/calls.ts'
import { createUndoCalls } from '../undo/calls.ts'

/**
 * How many replicas each user may report. A report makes a storage node read a whole chunk, and takes a place in a queue
 * that all readers share. An excess report is dropped: the next reader or the scrub finds the replica.
 */
const reportRate: Rate = { burst: 64, refillMs: 5_000, keysMax: 1_024 }

/** Reads are answered by every node from this cluster version on. */
const followerReadsVersion = 2

/** Maximum open writer leases. Each costs the leader memory, and a dead client's lease stays until it expires. */
const leasesMax = 65_536
/** Further leases for writes that free space. */
const freeingLeases = 1024
const leasesRetryMs = 1000
/** Maximum placements per reply. */
const placeChunksMax = 256
/** Maximum length of `exclude` and `have`. */
const placeListMax = 1_024

/** Every handler rejects with a StoreError. */
export function createCalls(deps: HandlerDeps): MetaCalls {
  return withObjectKeys(deps, storedFormCalls(deps))
}

/**
 * A witness has neither a state nor a master key, and a node that is starting has no state yet. Such a node names the
 * leader before a handler can miss either.
 */
export function redirectWithoutState(
  deps: Pick<HandlerDeps, 'machine' | 'replicator' | 'control'>,
  calls: MetaCalls,
): MetaCalls {
  const guarded = Object.entries(calls).map(([name, handler]) => [
    name,
    (request: never, ticket: Ticket | undefined, caller: Caller) => {
      if (deps.machine.cluster() === undefined) requireLeader(deps)
      return handler(request, ticket, caller)
    },
  ])
  return { ...(Object.fromEntries(guarded) as MetaCalls), whoAmI: calls.whoAmI }
}

/** These handlers see data keys only in their stored form. */
function storedFormCalls(deps: HandlerDeps): MetaCalls {
  const { env, control } = deps
  const now = (): number => env.clock.wallMs()
  const write = (command: Command, ticket?: Ticket, caller?: Caller): Promise<Accepted> =>
    proposeTo(deps, command, ticket, caller)
  const barrier = (caller: Caller): Promise<void> => linearizable(deps, caller)
  const reports = new RateLimit(env.clock, reportRate)
  const drills = new DrillLease(deps)
  const statusReader = new StatusReader({ ...deps, drills })
  return {
    ...createAdminCalls(deps),
    ...createMaintenanceCalls(deps),
    ...createErasureCalls(deps),
    ...createGatewayTableCalls(deps),
    ...createAccessCalls(deps),
    ...createSecurityCalls(deps),
    ...createEnrollmentCalls(deps, barrier),
    ...createMasterKeyCalls(deps, barrier),
    ...createClockCalls(deps),
    ...createTaskCalls(deps),
    ...createDefaultsCalls(deps, barrier),
    ...createClaimCalls(deps),
    ...createRescueCalls(deps),
    ...createHistoryCalls(deps),
    ...createUsageCalls(deps, barrier),
    ...createMachineCalls(deps),
    ...createDrillCalls(deps, drills, barrier),
    ...createReleaseCalls(deps, drills),
    ...createDiskCalls(deps),
    ...createRefillCalls(deps),
    ...createJobCalls(deps),
    ...createRoleCalls(deps, barrier),
    ...createEndpointCalls(deps, barrier),
    ...createAlertCalls(deps, barrier),
    ...createCallerCalls(deps),
    ...createObjectCalls(deps, (caller) => newestImage(deps, caller)),
    ...readCalls(deps),
    ...createWriteCalls(deps),
    ...createBucketCalls(deps, barrier),
    ...createGatewayCalls(deps, { barrier, listBuckets: (caller) => bucketList(deps, caller) }),
    ...createUploadCalls(deps, barrier),
    ...createReplicaCalls(deps, { barrier, newestImage: (caller) => newestImage(deps, caller) }),
    ...createUndoCalls(deps, { barrier, newestImage: (caller) => newestImage(deps, caller) }),
    ...createBatchCalls(deps, barrier, createCalls),
    ...createFeedCalls(deps, barrier),
    deleteBucket: (request, ticket, caller) => finish(write(toDeleteBucket(request, now()), ticket, caller)),
    grantLease: async (request, ticket, caller) => {
      if ((control.current?.leases.openCount ?? 0) >= leasesMax + (request.freesSpace ? freeingLeases : 0))
        throw tooManyLeases()
      const grant = owned(deps, toGrantLease(request, now()), caller)
      return toLease(await proposeTo(deps, grant, ticket, caller, request.freesSpace), request.ttlMs)
    },
    renewLease: async (request, ticket, caller) => {
      const abandon = toAbandon(request, now())
      const lease = toLease(await write(toRenewLease(request, now()), ticket, caller), request.ttlMs)
      if (abandon !== undefined && (deps.machine.cluster()?.version ?? 0) >= spentIdsVersion) {
        await write(abandon, undefined)
        control.leader().leases.abandoned(abandon.lease)
      }
      return lease
    },
    // Not cancellable, because a client that releases its lease is often about to disconnect.
    releaseLease: (request, ticket) => finish(write(toExpireLease(request, now()), ticket)),
    place: async (request, _ticket, caller) => {
      checkPlace(request)
      requireLeader(deps)
      await caller.wait(control.loadedLeader())
      if (request.disproved.length > 0) noteWrongParity(control.leader(), request.disproved, caller)
      if (request.stripe) return caller.wait(placeStripesOrWait(control.leader(), request, request.stripe))
      return caller.wait(control.leader().space.advise(placeOrWait(control.leader(), request)))
    },
    unpinChunk: (request, ticket, caller) => finish(write(toUnpinChunk(request, now()), ticket, caller)),
    reportReplica: async (request, _ticket, caller) => {
      chunkId(request.chunk, 'chunk')
      diskNumber(request.disk, 'disk')
      requireLeader(deps)
      const { principal } = caller
      const isAdmitted = principal.kind === 'anonymous' || reports.admits(accountOf(principal))
      if (isAdmitted) control.leader().reported(request.chunk, request.disk, request.code)
      requireMemberReplica(deps.machine.points, request)
      return {}
    },
    status: async (_request, _ticket, { rights }) => {
      if (control.current === undefined) await checkNotBehindWitness(deps, env.net)
      requireLeader(deps)
      return statusReader.read(await control.loadedLeader(), rights)
    },
    ...sessionCalls(deps),
  }
}

function sessionCalls(deps: HandlerDeps): Pick<MetaCalls, 'openSession' | 'keepSession' | 'closeSession'> {
  const now = (): number => deps.env.clock.wallMs()
  return {
    openSession: async (request) => {
      const reply = await proposeTo(deps, toOpenSession(request, now()))
      if (reply.kind !== 'session') throw unexpected(reply)
      return { ttlMs: reply.ttlMs, callsMax: reply.callsMax, receipt: request.session }
    },
    keepSession: (request) => finish(proposeTo(deps, toKeepSession(request, now()))),
    closeSession: (request) => finish(proposeTo(deps, toCloseSession(request, now()))),
  }
}

type ReadCalls = Pick<
  MetaCalls,
  | 'checkCommit'
  | 'listBuckets'
  | 'openObject'
  | 'manifestPage'
  | 'listObjects'
  | 'locateChunks'
  | 'statChunk'
  | 'whyChunk'
>

function readCalls(deps: HandlerDeps): ReadCalls {
  const { queries, points } = deps.machine
  const view: ReadView = { points, queries }
  const overlapped = new OverlappedReads(deps.env.clock, () => deps.machine.applied().index)
  return {
    checkCommit: async (request, _ticket, caller) => ({
      ...(await checkCommit(deps, request, caller)),
      ...stripeWidths(deps, request),
      ...(request.wantsSpace && (await caller.wait(volumeSpace(deps, request)))),
    }),
    listBuckets: (_request, _ticket, caller) => bucketList(deps, caller),
    openObject: (request, _ticket, caller) => {
      if (deps.control.isLoaded && deps.replicator.isCurrent?.() === true) {
        return openObject(view, deps.control, request, deps.env.hasher)
      }
      const barrier = linearizable(deps, caller)
      const read = async (): Promise<holdfast.v1.OpenObjectReply.$Properties> =>
        openObject(view, deps.control.isLoaded ? deps.control : await disksOf(deps, caller), request, deps.env.hasher)
      return deps.control.isLoaded
        ? overlapped.after(barrier, read, (early) => offerChunk(early, caller))
        : barrier.then(read)
    },
    /** Committed pages never change, so they need no barrier. Stripes and errors do, because this node may lag. */
    manifestPage: async (request, _ticket, caller) => {
      if (!followersRead(deps)) requireLeader(deps)
      const disks = await disksOf(deps, caller)
      if (request.stripesOf.length === 0 && isCommitted(view, request)) {
        const page = await manifestPage(view, disks, request).catch(() => undefined)
        if (page !== undefined) return page
      }
      await linearizable(deps, caller)
      return manifestPage(view, disks, request)
    },
    listObjects: (request, _ticket, caller) => listPage(deps, request, caller),
    locateChunks: async (request, _ticket, caller) => {
      await linearizable(deps, caller)
      if (caller.rights !== undefined && !(await mayReadObjectChunks(caller.rights, queries))) {
        throw new StoreError('PERMISSION_DENIED', 'a Deny keeps you from reading some objects: get objects by name')
      }
      return locateChunks(view, await disksOf(deps, caller), request)
    },
    statChunk: async (request, _ticket, caller) => {
      await linearizable(deps, caller)
      const stat = await statChunk(view, await disksOf(deps, caller), request)
      const { rights } = caller
      if (
        (stat.pinned === true && stat.references === 0) ||
        rights === undefined ||
        (await mayReadObjectChunks(rights, deps.machine.queries))
      )
        return stat
      throw new StoreError(
        'PERMISSION_DENIED',
        'the chunk is part of an object, and a Deny keeps you from reading some objects: get the object by its name',
        { details: { reason: 'read-denied' } },
      )
    },
    whyChunk: async (request, _ticket, caller) => {
      requireLeader(deps)
      await linearizable(deps, caller)
      await caller.wait(deps.control.loadedLeader())
      const stat = await statChunk(view, deps.control, { id: request.id, knowsStripes: true })
      const record = points.chunk(request.id)
      return {
        stat,
        ...(record === undefined ? {} : await deps.control.leader().repairReport.whyChunk(request.id, record)),
      }
    },
  }
}

/** A pass is only advisory. A refusal is confirmed after a barrier, because this node may no longer be the leader. */
async function checkCommit(
  deps: HandlerDeps,
  request: holdfast.v1.CheckCommitRequest,
  caller: Caller,
): Promise<holdfast.v1.CheckCommitReply.$Properties> {
  // Without these facts, the version of another store looks invalid.
  for (const { put } of request.operations.slice(0, limits.commitObjectsMax))
    if (put?.imported) await withNearVersion(deps.machine.queries, put, put.imported)
  const changes = toChanges(request)
  requireLeader(deps)
  try {
    return { bytesLeft: deps.machine.dryRunCommit(changes) }
  } catch (error) {
    if (!isStoreError(error)) throw error
  }
  await linearizable(deps, caller)
  try {
    return { bytesLeft: deps.machine.dryRunCommit(changes) }
  } catch (error) {
    if (isStoreError(error) && error.code === 'NOT_FOUND') await suggestBucket(deps.machine.queries, changes)
    throw error
  }
}

function followersRead(deps: Pick<HandlerDeps, 'machine'>): boolean {
  return (deps.machine.cluster()?.version ?? 0) >= followerReadsVersion
}

/** Resolves when everything acknowledged before the call is applied locally. Rejects if the caller leaves. */
export async function linearizable(
  deps: Pick<HandlerDeps, 'machine' | 'replicator' | 'control'>,
  caller?: Caller,
): Promise<void> {
  if (!followersRead(deps)) requireLeader(deps)
  try {
    const passed = deps.replicator.barrier()
    await (caller === undefined ? passed : caller.wait(passed))
  } catch (error) {
    throw withLeader(deps.replicator, error)
  }
}

/** The leader uses its topology. A follower has only the committed records. */
async function disksOf(deps: HandlerDeps, caller: Caller): Promise<DiskLookup> {
  if (deps.control.current !== undefined) {
    try {
      await caller.wait(deps.control.loadedLeader())
      return deps.control
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NOT_LEADER' || !followersRead(deps)) throw error
    }
  }
  return recordDisks(deps.machine.points)
}

async function bucketList(deps: HandlerDeps, caller: Caller): Promise<holdfast.v1.ListBucketsReply.$Properties> {
  const image = await newestImage(deps, caller)
  const { buckets } = await listBuckets(image.queries).finally(() => image.done(false))
  const withOwner = (bucket: holdfast.v1.BucketEntry.$Properties): holdfast.v1.BucketEntry.$Properties => {
    const { owner } = deps.machine.points.bucketSettings(bucket.name ?? '')
    return owner === undefined ? bucket : { ...bucket, owner }
  }
  return { buckets: (buckets ?? []).map(withOwner) }
}

/** A snapshot that includes everything acknowledged before the call. */
async function newestImage(deps: HandlerDeps, caller: Caller): Promise<ListImage> {
  await linearizable(deps, caller)
  // Opening it may wait for the disk.
  const opening = deps.machine.lists.newest()
  return caller.wait(opening).catch((error: unknown) => {
    opening.then((late) => late.done(false)).catch(() => undefined)
    throw error
  })
}

/**
 * The first page uses the current state, and later pages the same snapshot while it is kept. Only the leader answers,
 * because pages from different nodes would show different states.
 */
async function listPage(
  deps: HandlerDeps,
  request: holdfast.v1.ListObjectsRequest,
  caller: Caller,
): Promise<holdfast.v1.ListObjectsReply.$Properties> {
  requireLeader(deps)
  const image = deps.machine.lists.kept(request.index) ?? (await newestImage(deps, caller))
  let more = false
  try {
    const page = await listObjects(image.queries, request, caller)
    more = request.goesOn && page.next !== ''
    return page
  } catch (error) {
    // This node may have stepped down and installed a snapshot, which closes this one.
    requireLeader(deps)
    throw error
  } finally {
    image.done(more)
  }
}

/** Records the caller as the lease's owner, if the cluster version allows it. */
function owned(deps: HandlerDeps, grant: ReturnType<typeof toGrantLease>, { principal }: Caller): Command {
  if (principal.kind === 'anonymous' || (deps.machine.cluster()?.version ?? 0) < securityVersion) return grant
  return { ...grant, kind: 'grantOwnedLease', owner: ownerOf(principal) }
}

function tooManyLeases(): StoreError {
  return new StoreError('OVERLOADED', `the cluster has ${leasesMax} open writer leases: try again later`, {
    details: { retryAfterMs: leasesRetryMs },
  })
}

function toLease(reply: Accepted, wantedMs: number): holdfast.v1.Lease.$Properties {
  if (reply.kind !== 'lease') throw unexpected(reply)
  return { id: reply.id, count: leaseSpan, ttlMs: grantedTtlMs(wantedMs) }
}

function checkPlace(request: holdfast.v1.PlaceRequest): void {
  for (const [field, value, max] of [
    ['chunks', request.chunks, placeChunksMax],
    ['copies', request.copies, limits.replicasMax],
    ['chunk_bytes', request.chunkBytes, limits.chunkBytesMax],
  ] as const) {
    if (safeCounter(value, field, max) === 0) {
      throw new StoreError('INVALID_ARGUMENT', `field ${field} is 0: expected 1 to ${max}`)
    }
  }
  for (const field of ['exclude', 'have', 'slow', 'disproved'] as const) {
    if (request[field].length > placeListMax) {
      throw new StoreError(
        'INVALID_ARGUMENT',
        `field ${field} has ${request[field].length} entries: expected at most ${placeListMax}`,
      )
    }
    for (const disk of request[field]) diskNumber(disk, field)
  }
}
