/**
 * Admin calls for quotas, meta membership, cluster versions and held deletes. The handlers check preconditions, and the
 * replicator and controllers do the work. A slow change answers before the caller times out, and continues.
 */

import { withTimeout } from '../../../base/async/timeout.ts'
import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { isAddress } from '../../../model/address.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { newestVersion } from '../../../model/version.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../callers.ts'
import type { Leadership } from '../../control/leadership.ts'
import type { AwaitedDisk } from '../../control/reconcile/reconcile.ts'
import { notLeader } from '../../control/runtime/leader-context.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { finish, requireLeader, proposeTo } from '../propose.ts'
import { checkNode, toSetQuota } from '../requests.ts'
import { revokeRemoved, revokesOnRemoval } from './security-calls.ts'
import { membersStatus, storageVersions } from './status.ts'
import { diskName } from '../../../model/disks/name.ts'

/** Maximum number of disks named in an error. */
const namedMax = 8
/** A caller waits this long for a membership change. The change itself continues. */
const memberChangeMs = 40_000

export function createAdminCalls(deps: HandlerDeps) {
  const now = (): number => deps.env.clock.wallMs()
  return {
    setQuota: (request, ticket, caller) => finish(proposeTo(deps, toSetQuota(request, now()), ticket, caller)),
    listQuotas: (_request, _ticket, caller) => listQuotas(deps, caller),
    addMetaMember: (request) => addMember(deps, request),
    removeMetaMember: (request) => removeMember(deps, request),
    transferLeadership: (request) => transfer(deps, request),
    versionStatus: async () => {
      requireLeader(deps)
      await deps.control.loadedLeader()
      return versionStatus(deps)
    },
    raiseVersion: (request) => raiseVersion(deps, request),
    deletesStatus: async () => {
      requireLeader(deps)
      await deps.control.loadedLeader()
      return deletesStatus(deps)
    },
    resumeDeletes: async ({ giveUp }, ticket) => {
      requireLeader(deps)
      await deps.control.loadedLeader()
      if (!giveUp) checkReported(deps)
      await proposeTo(deps, { kind: 'resumeDeletes', nowMs: now() }, ticket)
      return deletesStatus(deps)
    },
  } satisfies Partial<MetaCalls>
}

async function listQuotas(deps: HandlerDeps, caller: Caller): Promise<holdfast.v1.ListQuotasReply.$Properties> {
  requireLeader(deps)
  await caller.wait(deps.replicator.barrier())
  const image = await deps.machine.snapshotQueries()
  try {
    const [cluster, applied, buckets] = [
      await image.cluster(),
      await image.applied(),
      // The reserved bucket may have a quota too.
      await image.buckets('', bucketsMax + 1),
    ]
    const quota = (
      bucket: string,
      from: Omit<holdfast.v1.Quota.$Properties, 'bucket'>,
    ): holdfast.v1.Quota.$Properties => {
      const { bytesMax = 0, objectsMax = 0, bytes = 0, objects = 0 } = from
      return { bucket, bytesMax, objectsMax, bytes, objects }
    }
    const bounded = buckets.filter(({ record }) => record.bytesMax > 0 || record.objectsMax > 0)
    const totals = { bytes: applied?.bytes ?? 0, objects: applied?.objects ?? 0 }
    const bounds = { bytesMax: cluster?.bytesMax ?? 0, objectsMax: cluster?.objectsMax ?? 0 }
    return { quotas: [quota('', { ...bounds, ...totals }), ...bounded.map(({ name, record }) => quota(name, record))] }
  } finally {
    await image.close()
  }
}

async function addMember(
  deps: HandlerDeps,
  request: holdfast.v1.AddMetaMemberRequest,
): Promise<holdfast.v1.MetaMembersReply.$Properties> {
  const { id, address } = request
  checkNode(id, 'id')
  if (!isAddress(address)) {
    throw new StoreError('INVALID_ARGUMENT', `field address ${quote(address)} is not host:port`)
  }
  requireLeader(deps)
  const counts = await withTimeout(deps.env.clock, memberChangeMs, deps.replicator.addMember(id, address), () => false)
  return { members: membersStatus(deps.replicator.status(), deps.control.current), catchingUp: !counts }
}

async function removeMember(
  deps: HandlerDeps,
  request: holdfast.v1.RemoveMetaMemberRequest,
): Promise<holdfast.v1.MetaMembersReply.$Properties> {
  const { id, force } = request
  checkNode(id, 'id')
  requireLeader(deps)
  const { id: own, peers } = deps.replicator.status()
  const doing = `remove meta node ${id}`
  const leaving = peers.find((peer) => peer.id === id)
  if (leaving === undefined) {
    throw new StoreError('NOT_FOUND', `${doing}: it is not a member: "holdfast meta ls" lists them`)
  }
  const voting = peers.filter((peer) => peer.role !== 'learner' && peer.id !== id)
  if (leaving.role !== 'learner' && voting.length < 3 && !force) {
    throw new StoreError(
      'CONDITION_FAILED',
      `${doing}: the remaining ${voting.length} would not tolerate a failure: add another meta node first, or force it`,
    )
  }
  const late = new StoreError('TIMEOUT', `${doing}: not committed yet: "holdfast meta ls" shows the progress`)
  // A leader that removed itself could not revoke its certificate, so its successor answers the call.
  if (id === own && revokesOnRemoval(deps)) {
    await deps.replicator.transfer(undefined)
    throw notLeader(deps.replicator)
  }
  const members = peers.some(({ role }) => role === 'witness') ? deps.control.current?.members : undefined
  const removing = members?.changing.run(() => members.remove(id)) ?? deps.replicator.removeMember(id)
  const removed = removing.then(() => revokeRemoved(deps, id))
  await withTimeout(deps.env.clock, memberChangeMs, removed, () => {
    throw late
  })
  return { members: membersStatus(deps.replicator.status(), deps.control.current), catchingUp: false }
}

async function transfer(
  deps: HandlerDeps,
  request: holdfast.v1.TransferLeadershipRequest,
): Promise<holdfast.v1.TransferLeadershipReply.$Properties> {
  const { to, from } = request
  if (to !== '') checkNode(to, 'to')
  requireLeader(deps)
  const startedMs = deps.env.clock.monotonicMs()
  const { id } = deps.replicator.status()
  if (to === '' && from !== '' && from !== id) return { leader: id, tookMs: 0 }
  const leader = await deps.replicator.transfer(to === '' ? undefined : to)
  // A transfer to the current leader takes no time.
  return { leader, tookMs: leader === id ? 0 : Math.round(deps.env.clock.monotonicMs() - startedMs) }
}

function versionStatus(deps: HandlerDeps): holdfast.v1.VersionStatusReply.$Properties {
  const meta = deps.replicator.status().peers.map(({ id, versionMax }) => ({ id, kind: 'meta', versionMax }))
  const storage = storageVersions(deps.control.current).map(({ id, versionMax }) => ({
    id,
    kind: 'storage',
    versionMax,
  }))
  const nodes = [...meta, ...storage]
  const possible = Math.min(newestVersion, ...nodes.map((node) => node.versionMax))
  return { version: deps.machine.cluster()?.version ?? 0, possible, nodes }
}

async function raiseVersion(
  deps: HandlerDeps,
  request: holdfast.v1.RaiseVersionRequest,
): Promise<holdfast.v1.VersionStatusReply.$Properties> {
  const wanted = safeCounter(request.version, 'version')
  requireLeader(deps)
  // Wait for the topology, or storage nodes would be missing from the version check.
  await deps.control.loadedLeader()
  const status = versionStatus(deps)
  const [active, possible] = [status.version ?? 0, status.possible ?? 0]
  // While some nodes lack the newest version, an earlier one may still be possible.
  const version = wanted !== 0 ? wanted : possible > active ? possible : newestVersion
  const doing = `raise the cluster version to ${version}`
  if (version > newestVersion) {
    throw new StoreError('INVALID_ARGUMENT', `${doing}: this binary supports versions up to ${newestVersion}`)
  }
  if (version <= active) return status
  const old = (status.nodes ?? []).filter((node) => (node.versionMax ?? 0) < version)
  if (old.length > 0) {
    const named = old.map(({ id, kind, versionMax }) =>
      versionMax === 0 ? `${kind} ${id} has not reported its version` : `${kind} ${id} supports ${versionMax}`,
    )
    throw new StoreError('CONDITION_FAILED', `${doing}: ${named.join(', ')}: start and upgrade every node first`)
  }
  const problem = await deps.releases?.raiseProblem(version)
  if (problem !== undefined)
    throw new StoreError('CONDITION_FAILED', `${doing}: ${problem}: finish "holdfast upgrade --roll" first`)
  await proposeTo(deps, { kind: 'raiseVersion', nowMs: deps.env.clock.wallMs(), version })
  return versionStatus(deps)
}

function deletesStatus(deps: HandlerDeps): holdfast.v1.DeletesStatusReply.$Properties {
  const cluster = deps.machine.cluster()
  const own = deps.replicator.clusterIncarnation()
  const incarnation = Math.max(own, cluster?.incarnation ?? 1)
  const held = cluster?.deletesHeld === true || own > (cluster?.incarnation ?? 1)
  const leader = deps.control.current
  const disks = leader?.reconcile.strays.heldBack ?? []
  const awaited = held && leader !== undefined ? awaitedDisks(leader) : []
  const evidence = [...(leader?.histories.hold.evidence ?? [])]
  return {
    held,
    incarnation,
    evidence,
    lastWriteMs: leader?.histories.hold.lastWriteMs ?? 0,
    disks,
    unknownReplicas: disks.reduce((sum, { replicas }) => sum + replicas, 0),
    awaited,
  }
}

/** Disks that have not sent a full report since deletes were held. Meaningful only while deletes are held. */
export function awaitedDisks({ topology, reconcile, sessions }: Leadership): AwaitedDisk[] {
  const awaited: AwaitedDisk[] = []
  for (const { number: disk, record } of topology.disks.values()) {
    if (record.removed || reconcile.isCompared(disk)) continue
    awaited.push({ disk, node: record.node, attached: record.live && sessions.ofDisk(disk) !== undefined })
  }
  return awaited.sort((a, b) => a.disk - b.disk)
}

/**
 * Throws CONDITION_FAILED while a known disk has not reported. No operator can have reviewed its orphans, and they
 * would all be deleted when it returns.
 */
function checkReported(deps: HandlerDeps): void {
  const { awaited = [] } = deletesStatus(deps)
  if (awaited.length === 0) return
  const views = [...(deps.control.current?.topology.disks.values() ?? [])]
  const named = awaited.slice(0, namedMax).map(({ disk, node }) => {
    const view = views.find(({ number }) => number === disk)
    return view?.path ? diskName(view) : `disk ${disk} of ${node}`
  })
  const more = awaited.length > namedMax ? ` and ${awaited.length - namedMax} more` : ''
  throw new StoreError(
    'CONDITION_FAILED',
    `resume deletes: ${named.join(', ')}${more} did not report yet, and may hold the only replicas of chunks that this metadata does not know: start their nodes, mount them and wait, or pass --give-up if they will never return`,
  )
}
