/**
 * Implements `store.admin`. A membership change waits as long as the cluster does for the node to catch up, and reports
 * if it is still in progress.
 */

import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { repairPresets } from '../../model/states.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import { createTaskAdmin } from '../tasks/admin.ts'
import { backup } from './backup.ts'
import { renewBackup, withBackupClaim } from './backup-claim.ts'
import { historyOf, impactOf, membersOf, quotaOf, repairOf, scrubOf, statusOf, versionsOf } from '../entries.ts'
import type { BalanceAdmin, BalanceStatus, ForceOptions, NodeDirected, NodesAdmin } from '../api/maintenance-types.ts'
import { createDeletesAdmin } from './deletes.ts'
import { fsck } from '../fsck/fsck.ts'
import { createGateways } from './gateways.ts'
import { createIncidents } from './incidents.ts'
import { createJobs } from './jobs.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { checkAddress, checkWholeNumber, checkBucket, checkText } from '../call/validate.ts'
import { within } from '../call/scope.ts'
import { probeClusterId, probeMembers } from './probe-members.ts'
import type { Admin, MetaAdmin, QuotaAdmin, RepairAdmin, ScrubAdmin } from '../api/admin-types.ts'
import { createDisksAdmin } from '../disks/admin.ts'
import { createMachinesAdmin } from '../machines/admin.ts'
import { createEnrollmentAdmin } from '../enrollment/admin.ts'
import { createClockAdmin } from '../clock/admin.ts'
import { createAlertsAdmin } from '../alerts/admin.ts'
import { createDrillsAdmin } from '../drills/admin.ts'
import { createDefaultsAdmin } from '../defaults/admin.ts'
import { createMasterKeyAdmin } from '../master-key/admin.ts'
import { isInStatus } from '../call/existence.ts'
import { forLongWork } from '../call/long-work.ts'
import { createEndpointAdmin } from '../endpoint/admin.ts'
import { createRescueAdmin } from '../rescue/admin.ts'
import { createUndoAdmin } from '../undo/admin.ts'

/** The cluster answers a membership change within this time, even if the node has not caught up. */
const changeMs = 80_000
/** Covers the leader's wait for its successor. */
const transferMs = 15_000
/** Covers the leader's wait for storage nodes to accept an admin action. */
const adminActionMs = 15_000
/** How long the leader's scan of a node's chunks may go without progress. */
const impactMs = 60_000

function checkNode(id: unknown): asserts id is string {
  checkText(id, 'the node id')
  if (!isNodeId(id)) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(id.slice(0, 80))} is not a node name: use a-z, 0-9, ".", "_" and "-", at most 63`,
    )
  }
}

/** A version 1 node's reply to an unknown call. */
const unknownCall = 'a session request without a known call'

function isUnknownCall({ code, message }: StoreError): boolean {
  return code === 'INVALID_ARGUMENT' && message.startsWith(unknownCall)
}

/** Reports INCOMPATIBLE_VERSION when the leader is too old to know a call. */
export function withVersionErrors(meta: MetaCaller): MetaCaller {
  return {
    call: async (kind, request, options) => {
      try {
        return await meta.call(kind, request, options)
      } catch (error) {
        if (!isUnknownCall(asStoreError(error, kind))) throw error
      }
      // An older follower does not redirect unknown calls. Find the leader with a call that every version knows.
      await meta.call('status', {}, { signal: options.signal })
      try {
        return await meta.call(kind, request, options)
      } catch (error) {
        const failure = asStoreError(error, kind)
        if (!isUnknownCall(failure)) throw failure
        throw new StoreError(
          'INCOMPATIBLE_VERSION',
          `${kind}: the leader runs an older version that does not know this call: upgrade every meta node first`,
          { cause: failure },
        )
      }
    },
  }
}

/** `addresses`: the meta nodes given to the client. */
export function createAdmin(
  env: Env,
  caller: MetaCaller,
  addresses: readonly string[],
): Omit<Admin, 'testWrites' | 'releases'> {
  const meta = withVersionErrors(caller)
  const { clock } = env
  return {
    status: (options = {}) =>
      within(clock, options, 'status', async (signal) => statusOf(await meta.call('status', {}, { signal }))),
    clusterId: (options = {}) =>
      within(clock, options, 'identify the cluster', async (signal) => {
        try {
          return (await meta.call('status', {}, { signal })).clusterId
        } catch (error) {
          const isDenied = asStoreError(error, 'status').code === 'PERMISSION_DENIED'
          const id = isDenied ? await probeClusterId(env, addresses, signal) : undefined
          if (id === undefined) throw error
          return id
        }
      }),
    survey: (options = {}) => probeMembers(env, addresses, options),
    meta: createMetaAdmin(env, meta),
    quotas: createQuotas(env, meta),
    version: {
      status: (options = {}) =>
        within(clock, options, 'versions', async (signal) =>
          versionsOf(await meta.call('versionStatus', {}, { signal })),
        ),
      raise: (version = 0, options = {}) =>
        within(clock, options, 'raise the version', async (signal) => {
          checkWholeNumber(version, 'the version')
          return versionsOf(await meta.call('raiseVersion', { version }, { signal }))
        }),
    },
    deletes: createDeletesAdmin(env, meta),
    ...createClockAdmin(env, meta),
    ...createTaskAdmin(env, meta),
    ...createEnrollmentAdmin(env, meta),
    masterKey: createMasterKeyAdmin(env, meta),
    endpoint: createEndpointAdmin(env, meta),
    alerts: createAlertsAdmin(env, meta),
    drills: createDrillsAdmin(env, meta),
    defaults: createDefaultsAdmin(env, meta),
    undo: createUndoAdmin(env, meta),
    rescue: createRescueAdmin(clock, meta),
    scrub: createScrub(env, meta),
    repair: createRepair(env, meta),
    nodes: createNodes(env, meta),
    disks: createDisksAdmin(env, meta),
    machines: createMachinesAdmin(env, meta),
    balance: createBalance(env, meta),
    gateways: createGateways(env, meta),
    incidents: createIncidents(env, meta),
    history: (options = {}) =>
      within(clock, options, 'read the history', async (signal) =>
        historyOf((await meta.call('incidents', { history: true, limit: 1 }, { signal })).history),
      ),
    jobs: createJobs(env, meta),
    backup: (take, options = {}) =>
      within(clock, options, 'back up the metadata', (signal) =>
        withBackupClaim(env, meta, { ...options, signal }, (progressed) =>
          backup(env, meta, { seeds: addresses, from: options.from, progressed }, take, signal),
        ),
      ),
    renewBackup: (stored, options = {}) =>
      within(clock, options, 'renew a backup', (signal) => renewBackup(meta, stored, signal)),
    reportJournal: ({ machine, index, timeMs, digest }, options = {}) =>
      within(clock, options, 'report a journal', async (signal) => {
        checkText(machine, 'the machine')
        checkWholeNumber(index, 'the index')
        checkWholeNumber(timeMs, 'the time')
        checkWholeNumber(digest, 'the digest')
        await meta.call('reportJournal', { machine, index, timeMs, digest }, { signal })
      }),
    fsck: (options = {}) =>
      within(clock, options, 'fsck', (signal) => fsck(forLongWork(clock, meta), options, signal, clock)),
  }
}

function createNodes(env: Env, meta: MetaCaller): NodesAdmin {
  const runAction = (
    action: 'show' | 'maintenance' | 'activate' | 'drain' | 'remove',
    node: string,
    options: ForceOptions & { readonly forMs?: number | undefined; readonly disk?: number | undefined },
  ): Promise<NodeDirected> =>
    within(env.clock, options, `${action} node ${node}`, async (signal) => {
      checkNode(node)
      const { forMs = 0, disk = 0, force = false } = options
      checkWholeNumber(forMs, 'forMs')
      checkWholeNumber(disk, 'disk')
      let isRepeated = false
      const failing = ({ outcome }: StoreError): void => void (isRepeated ||= outcome === 'unknown')
      // The record of a removed disk is deleted, but that of a removed node stays.
      const hadDisk =
        disk !== 0 &&
        (await isInStatus(meta, signal, ({ nodes }) =>
          nodes.some((one) => one.id === node && one.disks.some((own) => own.number === disk)),
        ))
      const afterUnknown = ({ code }: StoreError): holdfast.v1.DirectNodeReply | undefined =>
        code === 'NOT_FOUND' && hadDisk
          ? Object.assign(new v1.DirectNodeReply(), { done: true, impact: new v1.NodeImpact() })
          : undefined
      const reply = await meta.call(
        'directNode',
        { node, action, forMs, disk, force },
        { signal, attemptMs: impactMs, afterUnknown, failing },
      )
      const isLossUnknown = isRepeated && force && action === 'remove'
      return { done: reply.done, impact: impactOf(reply.impact), ...(isLossUnknown ? { isLossUnknown } : {}) }
    })
  return {
    impact: async (node, options = {}) => (await runAction('show', node, options)).impact,
    maintenance: (node, options = {}) => runAction('maintenance', node, options),
    activate: (node, options = {}) => runAction('activate', node, options),
    drain: (node, options = {}) => runAction('drain', node, options),
    remove: (node, options = {}) => runAction('remove', node, options),
  }
}

function checkedTolerance(tolerance: number): number {
  if (Number.isInteger(tolerance) && tolerance >= 1 && tolerance <= 50) return tolerance
  throw new StoreError('INVALID_ARGUMENT', `a tolerance of ${tolerance} percent is out of range: use 1 to 50`)
}

function createBalance(env: Env, meta: MetaCaller): BalanceAdmin {
  const ask = async (request: { change: boolean; tolerance: number }, signal: AbortSignal): Promise<BalanceStatus> => {
    const { tolerance, share, moving, movedBytes, leftBytes, disks } = await meta.call('balance', request, { signal })
    const shown = disks.map(({ disk, node, capacityBytes, usedBytes, toMoveBytes }) => ({
      disk,
      node,
      capacityBytes,
      usedBytes,
      toMoveBytes,
    }))
    return { tolerance: tolerance || null, share: share / 1000, moving, movedBytes, leftBytes, disks: shown }
  }
  return {
    status: (options = {}) =>
      within(env.clock, options, 'balance status', async (signal) =>
        ask(
          { change: false, tolerance: options.tolerance === undefined ? 0 : checkedTolerance(options.tolerance) },
          signal,
        ),
      ),
    set: (tolerance, options = {}) =>
      within(env.clock, options, 'set the balance', async (signal) =>
        ask({ change: true, tolerance: tolerance === null ? 0 : checkedTolerance(tolerance) }, signal),
      ),
  }
}

function createScrub(env: Env, meta: MetaCaller): ScrubAdmin {
  const runAction =
    (action: 'start' | 'pause' | 'resume'): ScrubAdmin['start'] =>
    (node, options = {}) =>
      within(env.clock, options, `${action} the scrub`, async (signal) => {
        if (node !== undefined) checkNode(node)
        const { disks, refused } = await meta.call(
          'directScrub',
          { action, node: node ?? '' },
          { signal, attemptMs: adminActionMs },
        )
        return { disks, refused: [...refused] }
      })
  return {
    status: (options = {}) =>
      within(env.clock, options, 'scrub status', async (signal) =>
        scrubOf(await meta.call('scrubStatus', {}, { signal })),
      ),
    start: runAction('start'),
    pause: runAction('pause'),
    resume: runAction('resume'),
  }
}

function createRepair(env: Env, meta: MetaCaller): RepairAdmin {
  return {
    status: (options = {}) =>
      within(env.clock, options, 'repair status', async (signal) =>
        repairOf(await meta.call('repairStatus', {}, { signal })),
      ),
    pause: (options = {}) =>
      within(env.clock, options, 'pause repair', async (signal) => {
        const { forMs = 0, all = false, force = false } = options
        checkWholeNumber(forMs, 'forMs')
        const reply = await meta.call('pauseRepair', { forMs, all, force }, { signal })
        return { ...repairOf(reply), done: !reply.refused }
      }),
    resume: (options = {}) =>
      within(env.clock, options, 'resume repair', async (signal) =>
        repairOf(await meta.call('resumeRepair', {}, { signal })),
      ),
    set: ({ preset, rateMax }, options = {}) =>
      within(env.clock, options, 'set the repair rate', async (signal) => {
        if (preset !== undefined && !repairPresets.includes(preset)) {
          throw new StoreError('INVALID_ARGUMENT', `preset ${quote(String(preset))}: use ${repairPresets.join(', ')}`)
        }
        const bytesPerSecond = rateMax ?? 0
        checkWholeNumber(bytesPerSecond, 'rateMax')
        const request = { preset: preset ?? '', bytesPerSecond, keepRate: rateMax === undefined }
        return repairOf(await meta.call('setRepair', request, { signal }))
      }),
  }
}

function createMetaAdmin(env: Env, meta: MetaCaller): MetaAdmin {
  const members = async (signal: AbortSignal): Promise<ReturnType<typeof membersOf>> =>
    membersOf((await meta.call('status', {}, { signal })).meta)
  return {
    ls: (options = {}) => within(env.clock, options, 'list meta nodes', members),
    add: (id, address, options = {}) =>
      within(env.clock, options, `add meta node ${id}`, async (signal) => {
        checkNode(id)
        checkAddress(address)
        // Find the leader with a quick call, so that the long timeout is not spent on a dead node.
        await members(signal)
        const reply = await meta.call('addMetaMember', { id, address }, { signal, attemptMs: changeMs })
        return { members: membersOf(reply.members), catchingUp: reply.catchingUp }
      }),
    remove: (id, options = {}) =>
      within(env.clock, options, `remove meta node ${id}`, async (signal) => {
        checkNode(id)
        const wasMember = (await members(signal)).some((member) => member.id === id)
        const reply = await meta.call(
          'removeMetaMember',
          { id, force: options.force === true },
          {
            signal,
            attemptMs: changeMs,
            // An earlier attempt or another client already removed the node.
            afterUnknown: (error) => (error.code === 'NOT_FOUND' && wasMember ? new v1.MetaMembersReply() : undefined),
          },
        )
        return reply.members.length > 0 ? membersOf(reply.members) : members(signal)
      }),
    transfer: (to, options = {}) =>
      within(env.clock, options, 'transfer leadership', async (signal) => {
        if (to !== undefined) checkNode(to)
        const from = (await members(signal)).find(({ role }) => role === 'leader')?.id ?? ''
        const reply = await meta.call('transferLeadership', { to: to ?? '', from }, { signal, attemptMs: transferMs })
        // A successor that is too slow loses the election, and the old leader can win it.
        if (to === undefined ? reply.leader === from : reply.leader !== to) {
          throw new StoreError('TIMEOUT', `transfer leadership: ${reply.leader} won the election instead: try again`, {
            outcome: 'definite',
          })
        }
        return { leader: reply.leader, tookMs: reply.tookMs }
      }),
  }
}

function createQuotas(env: Env, meta: MetaCaller): QuotaAdmin {
  return {
    list: (options = {}) =>
      within(env.clock, options, 'list quotas', async (signal) =>
        (await meta.call('listQuotas', {}, { signal })).quotas.map(quotaOf),
      ),
    set: (bucket, bounds, options = {}) =>
      within(env.clock, options, 'set a quota', async (signal) => {
        if (bucket !== null) checkBucket(bucket)
        const { bytesMax = 0, objectsMax = 0 } = bounds
        checkWholeNumber(bytesMax, 'bytesMax')
        checkWholeNumber(objectsMax, 'objectsMax')
        await meta.call('setQuota', { bucket: bucket ?? '', bytesMax, objectsMax }, { signal })
      }),
  }
}
