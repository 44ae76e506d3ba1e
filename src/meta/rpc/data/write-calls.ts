/**
 * The calls that bring chunks into the metadata: StagePage, Commit and CommitChunks.
 *
 * Before it proposes a command, the leader computes the etag of each put and checks the machines and zones of each chunk.
 * Neither is left to the client. Both happen outside `apply`, so the commands keep their format and members of older
 * versions apply them alike.
 */

import { copiesNeeded } from '../../../model/disks/counted-replicas.ts'
import type { Command, CommitCommand as Commit, CommittedChunk, Operation } from '../../../core/meta/schema/commands.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { rewindVersion } from '../../../model/objects/attributes.ts'
import { hexId } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { withNearVersion } from '../../replica/near-version.ts'
import { requireVersion, withStorableChecksum } from '../proposals.ts'
import { withWriter, writerOf } from '../../usage/writer.ts'
import type { Caller } from '../callers.ts'
import { machineRefusal } from './commit-machines.ts'
import { checkStripes, protectionsOf, replicatedOf } from '../stripes/written-stripes.ts'
import {
  cachedPoints,
  countZones,
  leastZones,
  validAcks,
  validReplicas,
  type WritePolicy,
  zoneRefusal,
} from './commit-zones.ts'
import type { HandlerDeps, MetaCalls, Ticket } from '../deps.ts'
import { type Accepted, finish, proposeTo, requireLeader, unexpected } from '../propose.ts'
import { committedEntry } from './entries.ts'
import { toOptions } from './object-requests.ts'
import { stagedPut } from './recount.ts'
import { toCommit, toCommitChunks, toStagePage } from '../requests.ts'
import { StagedUploads } from './staged-uploads.ts'
import { withSourceIps } from '../../feed/source-ips.ts'
import { limitedCopies } from '../../../model/disks/replica-limit.ts'
import { isKeptId } from '../../../model/objects/undo.ts'
import { requireReadable } from '../../undo/readable.ts'
import { watchCommit } from '../../alerts/mass-delete/calls.ts'

type Write = Extract<Command, { kind: 'stagePage' | 'commitChunks' }> | Commit
type Put = Extract<Operation, { kind: 'put' }>
type StagePage = Extract<Command, { kind: 'stagePage' }>
type CommitReply = holdfast.v1.CommitReply.$Properties

export function createWriteCalls(deps: HandlerDeps): Pick<MetaCalls, 'stagePage' | 'commit' | 'commitChunks'> {
  const { env } = deps
  const uploads = new StagedUploads(deps)
  const sumInto = env.hasher.sumInto.bind(env.hasher)
  return {
    stagePage: async (request, ticket, caller) => {
      const page = toStagePage(request, env.clock.wallMs())
      const { command, refusal } =
        request.stripes.length === 0 ? { command: page } : await codedPage(deps, page, request, caller)
      // A page that is staged again names its unchanged chunks without acknowledgements. The commit checks those.
      const chunks = replicatedOf(command.chunks, command.coded).filter(({ acks }) => acks.length > 0)
      const refused = refusal ?? (await checkDomains(deps, [{ ...command, chunks }], caller))
      return finish(proposeUnless(deps, refused, command, ticket, caller))
    },
    commit: async (request, ticket, caller) => {
      // A longer list is refused below.
      for (const { put, copy } of request.operations.length > limits.commitObjectsMax ? [] : request.operations) {
        if (put?.imported && !put.part) await withNearVersion(deps.machine.queries, put, put.imported)
        if (copy && isKeptId(copy.fromVersionId)) await requireReadable(deps, copy, caller)
      }
      const requested = withOptions(deps, toCommit(request, env.clock.wallMs(), sumInto), request, caller)
      const named = request.operations.map(({ put, copy }) => (put ?? copy)?.sourceIp ?? '')
      const command = withSourceIps(deps, requested, named, caller)
      const staged = stagedPut(command)
      if (staged !== undefined) return commitStaged(deps, uploads, { command, put: staged, request }, ticket, caller)
      const hasStripes = request.operations.some(({ put }) => put?.stripes.length)
      const checked = hasStripes ? await codedCommit(deps, command, request, caller) : undefined
      const puts = checked?.replicated ?? command.operations.filter((operation) => operation.kind === 'put')
      const refusal = checked?.refusal ?? (await checkDomains(deps, puts, caller))
      const reply = await proposeUnless(deps, refusal, checked?.command ?? command, ticket, caller, request.freesSpace)
      watchCommit(deps, reply, caller, request)
      const { points } = deps.machine
      const cached = cachedPoints(points)
      const zones = command.operations.map((operation) => {
        const chunks = operation.kind === 'put' ? operation.chunks.map(({ id }) => points.chunk(id)) : []
        return leastZones(cached, chunks, hasStripes ? protectionsOf(points, chunks) : [])
      })
      return toCommitReply(reply, zones)
    },
    commitChunks: async (request, ticket, caller) => {
      const command = toCommitChunks(request, env.clock.wallMs())
      const reply = await proposeUnless(deps, await checkDomains(deps, [command], caller), command, ticket, caller)
      if (reply.kind !== 'committed') throw unexpected(reply)
      return { durable: reply.durable }
    },
  }
}

/** A commit that uses nothing of cluster version 3 stays the command that older members know. */
function withOptions(
  deps: HandlerDeps,
  command: Commit,
  { operations }: holdfast.v1.CommitRequest,
  caller: Caller,
): Commit {
  const options = operations.map((operation) => {
    const sent = toOptions(operation, caller)
    if (sent?.ifLatest !== undefined) requireVersion(rewindVersion, deps.machine.cluster()?.version)
    const attributes = sent?.attributes && withStorableChecksum(sent.attributes, deps.machine.cluster()?.version)
    const given = attributes === sent?.attributes ? sent : { ...sent, attributes }
    const writer = writerOf(deps, (operation.put ?? operation.copy)?.attributes, caller)
    return writer === undefined ? given : withWriter(given ?? {}, writer)
  })
  if (options.every((one) => one === undefined)) return command
  return { ...command, kind: 'commitObjects', options: options.map((one) => one ?? {}) }
}

async function codedPage(
  deps: HandlerDeps,
  page: StagePage,
  { stripes, bucket: named, uploadId }: holdfast.v1.StagePageRequest,
  caller: Caller,
): Promise<{ readonly command: StagePage; readonly refusal?: StoreError | undefined }> {
  // A stripe counts in its bucket. Another's bucket is treated as a missing one, so the answer shows nothing of it.
  const bucket = caller.rights?.mayPutInto(named) === false ? '' : named
  const manifest = uploadId === '' ? page.commitId : hexId(uploadId, 'upload_id')
  const { coded, refusal } = await checkStripes(deps, { ...page, bucket }, stripes, caller)
  // No bucket has the number 0, and so `apply` finds no policy.
  const owner = { bucket: deps.machine.points.bucket(bucket)?.number ?? 0, manifest }
  return { command: { ...page, coded, owner }, refusal }
}

/** `replicated` has the puts without the members of their stripes. */
async function codedCommit(
  deps: HandlerDeps,
  command: Commit,
  request: holdfast.v1.CommitRequest,
  caller: Caller,
): Promise<{ readonly command: Commit; readonly replicated: Put[]; readonly refusal: StoreError | undefined }> {
  const options = command.kind === 'commitObjects' ? [...command.options] : command.operations.map(() => ({}))
  const replicated: Put[] = []
  let refusal: StoreError | undefined
  for (const [i, operation] of command.operations.entries()) {
    if (operation.kind !== 'put') continue
    const stripes = request.operations[i]?.put?.stripes ?? []
    const checked = stripes.length === 0 ? undefined : await checkStripes(deps, operation, stripes, caller)
    if (checked !== undefined) options[i] = { ...options[i], coded: checked.coded }
    replicated.push({ ...operation, chunks: replicatedOf(operation.chunks, checked?.coded) })
    refusal ??= checked?.refusal
  }
  return { command: { ...command, kind: 'commitObjects', options }, replicated, refusal }
}

async function commitStaged(
  deps: HandlerDeps,
  uploads: StagedUploads,
  { command, put, request }: { command: Commit; put: Put; request: holdfast.v1.CommitRequest },
  ticket: Ticket | undefined,
  caller: Caller,
): Promise<CommitReply> {
  const { commitId } = command
  const policy = limitedPolicy(deps, put)
  const part = command.kind === 'commitObjects' ? command.options[0]?.part : undefined
  const owner = { bucket: deps.machine.points.bucket(put.bucket)?.number, manifest: part?.id ?? commitId }
  const upload = await uploads.prepare({ ...policy, manifest: commitId, owner }, caller)
  // The object of a repeated commit may be deleted by now. Its outcome still has the etag.
  const etag = upload?.etag ?? deps.machine.points.outcome(commitId)?.objects[0]?.etag ?? put.etag
  const refusal =
    upload === undefined
      ? new StoreError('FENCED', `upload ${commitId} is not staged any more: write the object again`)
      : upload.pages !== put.stagedPages
        ? new StoreError('INVALID_ARGUMENT', `upload ${commitId} has ${upload.pages} pages, not ${put.stagedPages}`)
        : (zoneRefusal(upload.replicaZones, policy, deps.minZones) ?? upload.refusal)
  const checked = { ...command, nowMs: deps.env.clock.wallMs(), operations: [{ ...put, etag }] }
  const reply = await proposeUnless(deps, refusal, checked, ticket, caller)
  watchCommit(deps, reply, caller, request)
  return toCommitReply(reply, [upload?.zones ?? 0], upload?.stripeDurable)
}

/** The command keeps what was requested, so that its chunks can grow to that. */
function limitedPolicy({ machine }: HandlerDeps, { copies, concern }: WritePolicy): WritePolicy {
  return { copies: limitedCopies(copies, machine.points.defaults().replicaLimit), concern }
}

async function checkDomains(
  deps: HandlerDeps,
  writes: readonly (WritePolicy & { readonly chunks: readonly CommittedChunk[] })[],
  caller: Caller,
): Promise<StoreError | undefined> {
  if (writes.every(({ chunks }) => chunks.length === 0)) return undefined
  requireLeader(deps)
  const { topology } = await caller.wait(deps.control.loadedLeader())
  const { machine, minZones } = deps
  const points = cachedPoints(machine.points)
  for (const write of writes) {
    const policy = limitedPolicy(deps, write)
    const needed = copiesNeeded(policy.concern, policy.copies)
    for (const chunk of write.chunks) {
      const acks = validAcks(points, chunk)
      // `apply` also counts the replicas that an earlier commit gave the chunk.
      const replicas =
        acks.length >= needed ? acks : [...acks, ...validReplicas(points, machine.points.chunk(chunk.id))]
      const fewZones = minZones > 1 ? zoneRefusal(countZones(points, acks), policy, minZones) : undefined
      const refusal = fewZones ?? machineRefusal(topology, replicas, policy)
      if (refusal !== undefined) return refusal
    }
  }
  return undefined
}

/**
 * Proposes the command, or rejects with `refusal` if there is one.
 *
 * A refusal goes through the log too. An earlier attempt of the same call may be in the log already, and the client must then
 * get that result, not an error that says nothing changed. So the command is proposed under lease 0, which never exists:
 * `apply` answers a repeated command as before and refuses a new one.
 */
async function proposeUnless(
  deps: HandlerDeps,
  refusal: StoreError | undefined,
  command: Write,
  ticket: Ticket | undefined,
  caller: Caller,
  freesSpace = false,
): Promise<Accepted> {
  if (refusal === undefined) return proposeTo(deps, command, ticket, caller, freesSpace)
  try {
    return await proposeTo(deps, { ...command, lease: 0 }, ticket, caller, freesSpace)
  } catch (error) {
    if (!isStoreError(error) || (error.code !== 'FENCED' && error.code !== 'INVALID_ARGUMENT')) throw error
    throw new StoreError(refusal.code, refusal.message, { outcome: error.outcome, details: refusal.details })
  }
}

function toCommitReply(reply: Accepted, zones: number[], durableMax = Number.MAX_SAFE_INTEGER): CommitReply {
  if (reply.kind !== 'committed') throw unexpected(reply)
  return {
    durable: Math.min(reply.durable, durableMax),
    zones,
    objects: reply.objects.map((object, i) => committedEntry(object, reply.facts?.[i])),
  }
}
