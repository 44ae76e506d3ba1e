/** Converts decoded protobuf messages to the SDK's public types: validated, copied, and with ids in hex. */

import type { ArchiveStatus } from '../model/archive/status.ts'
import { smartStateOf } from '../model/drives/drive.ts'
import type { NodeImpact } from './api/maintenance-types.ts'
import { toHex } from '../base/bytes.ts'
import { combineTolerance, type FailureTolerance } from '../model/disks/tolerance.ts'
import { formatChunkId } from '../model/ids.ts'
import {
  diskStates,
  healthStates,
  modeStates,
  parkReasons,
  repairClasses,
  repairHolds,
  repairPresets,
  replicaStates,
  scrubStates,
} from '../model/states.ts'
import { nameOf, safeCounter } from '../wire/checks.ts'
import type { holdfast } from '../wire/messages.ts'
import { stripeOf } from './admin/stripes.ts'
import { pick, present } from './call/required-fields.ts'
import { type Targets, targetsOf } from './write/placements.ts'
import type {
  ClientCalls,
  ClusterHistory,
  ClusterStatus,
  DeletesStatus,
  DiskScrub,
  QuotaEntry,
  RepairDetails,
  RepairSummary,
  ScrubDetails,
  ScrubFinding,
  ScrubSummary,
  ServiceStatus,
  StatusMeta,
  VersionStatus,
} from './api/admin-types.ts'
import { gatewayOf } from './admin/gateways.ts'
import { incidentOf } from './admin/incidents.ts'
import { lagOf, pairedBucketOf } from './admin/job-entries.ts'
import type { BucketEntry, ChunkEntry, ChunkExplained, ObjectEntry } from './api/types.ts'
import type { BackupClaim, LastBackup, SpaceUsage } from './api/space-types.ts'
import { evidenceKinds } from '../model/history/evidence.ts'
import { logFaultOf } from '../model/members/log-faults.ts'
import { workOf } from '../wire/task-reports.ts'
import { scrubProgress } from '../model/disks/scrub.ts'
import { endpointOf } from './endpoint/admin.ts'
import { rescueStatusOf } from './rescue/admin.ts'
import { undoStatusOf } from './undo/admin.ts'

const metaRoles = ['leader', 'follower', 'learner', 'witness'] as const

export function objectOf(entry: holdfast.v1.ObjectEntry, bucket: string): ObjectEntry {
  return {
    bucket,
    key: entry.key,
    size: safeCounter(entry.size, 'size'),
    etag: entry.etag,
    version: safeCounter(entry.version, 'version'),
    modifiedMs: safeCounter(entry.modifiedMs, 'modified_ms'),
    contentType: entry.contentType,
    chunks: safeCounter(entry.chunks, 'chunks'),
  }
}

export function bucketOf(entry: holdfast.v1.BucketEntry): BucketEntry {
  return { name: entry.name, createdMs: entry.createdMs, objects: entry.objects, bytes: entry.bytes }
}

/** A replica on a disk that the reply does not describe shows its disk number as the node. */
export function chunkOf(ref: holdfast.v1.ChunkRef, targets: Targets): ChunkEntry {
  return {
    id: formatChunkId(ref.id),
    size: ref.length,
    root: toHex(ref.root),
    replicas: ref.replicas.map(({ disk, state }) => ({
      node: targets.get(disk)?.node ?? `disk ${disk}`,
      disk,
      state: nameOf(state, replicaStates, 'state'),
    })),
    ...(ref.stripe > 0 && { stripe: formatChunkId(ref.stripe) }),
  }
}

export function chunksOf(page: holdfast.v1.ManifestPageReply | null | undefined): ChunkEntry[] {
  if (page === null || page === undefined) return []
  const targets = targetsOf(page.disks)
  return page.chunks.map((chunk) => chunkOf(chunk, targets))
}

export function nodeOf(node: holdfast.v1.NodeStatus): ClusterStatus['nodes'][number] {
  return {
    id: node.id,
    address: node.addresses[0] ?? '',
    zone: node.zone,
    machine: node.machine,
    health: nameOf(node.health, healthStates, 'health'),
    mode: nameOf(node.mode, modeStates, 'mode'),
    silentMs: node.silentMs,
    disks: node.disks.map((disk) => ({
      id: disk.id,
      number: disk.number,
      state: nameOf(disk.state, diskStates, 'state'),
      reason: disk.reason,
      capacityBytes: disk.capacityBytes,
      usedBytes: disk.usedBytes,
      ...pick(disk, 'storedBytes', 'filesystem', 'sharedWith', 'path', 'serial', 'smartReason', 'draining'),
      smart: smartStateOf(disk.smart),
      freeForNewBytes: disk.freeForNewBytes,
      syncMs: disk.syncUs / 1000,
      readMs: disk.readUs / 1000,
      chunks: disk.chunks,
      heard: !disk.unheard,
      reconciled: disk.reconciled,
    })),
    faults: node.faults.map(({ path, reason }) => ({ path, reason })),
    reason: node.reason,
    addressProblem: node.addressProblem,
  }
}

export function membersOf(members: readonly holdfast.v1.MetaStatus[]): StatusMeta[] {
  return members.map(
    ({ id, addresses, role, reachable, term, applied, versionMax, lowSpace, logFault, machine, zone }) => ({
      id,
      address: addresses[0] ?? '',
      role: nameOf(role, metaRoles, 'role'),
      reachable,
      term,
      applied,
      versionMax,
      lowSpace,
      ...(logFault && { logFault: logFaultOf(logFault) }),
      ...(machine !== '' && { machine }),
      ...(zone !== '' && { zone }),
    }),
  )
}

export function quotaOf(quota: holdfast.v1.Quota): QuotaEntry {
  return { bucket: quota.bucket || null, ...pick(quota, 'bytesMax', 'objectsMax', 'bytes', 'objects') }
}

export function versionsOf(reply: holdfast.v1.VersionStatusReply): VersionStatus {
  return {
    ...pick(reply, 'version', 'possible'),
    nodes: reply.nodes.map((node) => pick(node, 'id', 'kind', 'versionMax')),
  }
}

export function deletesOf(reply: holdfast.v1.DeletesStatusReply): DeletesStatus {
  const evidence = reply.evidence.map((one) => ({
    kind: nameOf(one.kind, evidenceKinds, 'kind'),
    ...pick(one, 'machine', 'place', 'timeMs', 'index', 'dataDirectory'),
  }))
  return {
    ...pick(reply, 'held', 'incarnation', 'unknownReplicas'),
    disks: reply.disks.map((disk) => ({
      ...pick(disk, 'node', 'disk', 'replicas'),
      lowest: formatChunkId(disk.lowest),
      highest: formatChunkId(disk.highest),
    })),
    awaited: reply.awaited.map((disk) => pick(disk, 'node', 'disk', 'attached')),
    ...(evidence.length > 0 && { evidence, lastWriteMs: reply.lastWriteMs }),
  }
}

function diskScrubOf({ node, disk, report }: holdfast.v1.DiskScrub): DiskScrub {
  const message = present(report, 'report')
  return {
    node,
    disk,
    state: nameOf(message.state, scrubStates, 'state'),
    ...pick(message, 'pass', 'scannedBytes', 'totalBytes', 'bytesPerSecond', 'debtSeconds', 'startedMs', 'finishedMs'),
    ...pick(message, 'findings', 'healed', 'suspects', 'direct'),
    notes: [...message.notes],
  }
}

function scrubSummaryOf(reply: holdfast.v1.ScrubStatusReply): ScrubSummary {
  const disks = reply.disks.map(diskScrubOf)
  const progress = scrubProgress(disks)
  return {
    ...pick(reply, 'scannedBytes', 'totalBytes', 'bytesPerSecond', 'debtSeconds', 'found', 'open'),
    disks,
    ...(progress && { progress }),
  }
}

const findingStates = ['quarantined', 'repaired', 'deleted'] as const

export function impactOf(impact: holdfast.v1.NodeImpact | null | undefined): NodeImpact {
  const message = present(impact, 'impact')
  return {
    ...pick(message, 'chunks', 'lost', 'lastCopy', 'belowFloor', 'stuck', 'members', 'erasureRefused'),
    ...pick(message, 'fewerZones', 'lessSpread', 'putsRefused', 'moveBytes', 'roomBytes'),
    examples: message.examples.map(formatChunkId),
  }
}

export function scrubOf(reply: holdfast.v1.ScrubStatusReply): ScrubDetails {
  const findings = reply.findings.map(({ finding: entry, state, source }): ScrubFinding => {
    const { chunk, node, disk, foundMs, finding } = present(entry, 'finding')
    const what = nameOf(state, findingStates, 'state')
    return { chunk: formatChunkId(chunk), node, disk, foundMs, finding, state: what, source: source || null }
  })
  return { ...scrubSummaryOf(reply), findings }
}

function repairSummaryOf(repair: holdfast.v1.RepairStatus): RepairSummary {
  return {
    queue: { ...repair.queue },
    running: repair.running,
    parked: { ...repair.parked },
    bytesPerSecond: repair.bytesPerSecond,
    etaSeconds: repair.etaSeconds || null,
    ...pick(repair, 'repaired', 'repairedBytes'),
  }
}

export function repairOf(reply: holdfast.v1.RepairStatusReply): RepairDetails {
  return {
    ...repairSummaryOf(present(reply.repair, 'repair')),
    copies: reply.copies.map((copy) => ({
      chunk: formatChunkId(copy.chunk),
      class: nameOf(copy.class, repairClasses, 'class'),
      ...pick(copy, 'from', 'to', 'runningMs', 'attempts'),
    })),
    holds: reply.holds.map(({ hold, from, endsInMs, reason }) => ({
      hold: nameOf(hold, repairHolds, 'hold'),
      from: nameOf(from, repairClasses, 'from'),
      endsInMs,
      reason,
    })),
    preset: nameOf(reply.preset, repairPresets, 'preset'),
    rateMax: reply.rateMax || null,
    budget: reply.budget || null,
    ...pick(reply, 'budgetReason', 'lastCopies', 'lastCopyBytes', 'lastCopyBytesExact'),
    ...pick(reply, 'lost', 'ruined', 'short', 'shortBytes', 'belowFloor'),
    belowFloorExamples: reply.belowFloorExamples.map(formatChunkId),
    waits: reply.waits.map((wait) => pick(wait, 'node', 'chunks', 'endsInMs', 'untilMs')),
  }
}

const chunkNeeds = ['none', 'lost', ...repairClasses] as const
const chunkStates = ['idle', 'waiting', 'ready', 'running', 'parked'] as const

export function explainedOf(reply: holdfast.v1.WhyChunkReply): ChunkExplained {
  const stat = present(reply.stat, 'stat')
  const worth = new Map(reply.worth.map(({ disk, counts, reason }) => [disk, { counts, reason }]))
  const chunk = chunkOf(present(stat.chunk, 'chunk'), targetsOf(stat.disks))
  return {
    ...chunk,
    ...pick(stat, 'copies', 'references', 'pinned'),
    ...(stat.stripe && { stripeDetails: stripeOf(stat.stripe, reply.memberSummaries) }),
    replicas: chunk.replicas.map((one) => ({ ...one, ...(worth.get(one.disk) ?? { counts: false, reason: '' }) })),
    need: nameOf(reply.need, chunkNeeds, 'need'),
    state: nameOf(reply.state, chunkStates, 'state'),
    parked: reply.reason === '' ? null : nameOf(reply.reason, parkReasons, 'reason'),
    ...pick(reply, 'summary', 'ahead', 'readyInMs', 'attempts'),
    lastError: reply.lastError || null,
    heldUntilMs: reply.heldUntilMs || null,
  }
}

function toleranceOf({ data, metadata }: holdfast.v1.FailureTolerance): FailureTolerance {
  const fields = ['disks', 'machines', 'zones'] as const
  return combineTolerance(pick(present(data, 'data'), ...fields), pick(present(metadata, 'metadata'), ...fields))
}

function findingOf(finding: holdfast.v1.HealthCode): ClusterStatus['codes'][number] {
  return {
    ...pick(finding, 'code', 'severity', 'summary'),
    ...(finding.cause !== '' && pick(finding, 'cause')),
    ...(finding.next !== '' && pick(finding, 'next')),
    ...(finding.page !== '' && pick(finding, 'page')),
  }
}

export function statusOf(reply: holdfast.v1.StatusReply): ClusterStatus {
  const chunks = present(reply.chunks, 'chunks')
  return {
    ...pick(reply, 'verdict', 'summary'),
    codes: reply.codes.map((code) => ({
      ...findingOf(code),
      ...(code.coveredBy !== '' && pick(code, 'coveredBy')),
    })),
    notices: reply.notices.map(findingOf),
    ...pick(reply, 'canLose', 'clusterId', 'clusterVersion', 'objects', 'bytes'),
    ...(reply.mayWriteAlone && { mayWriteAlone: true }),
    tolerance: reply.tolerance ? toleranceOf(reply.tolerance) : null,
    meta: membersOf(reply.meta),
    nodes: reply.nodes.map(nodeOf),
    chunks: pick(
      chunks,
      'total',
      'full',
      'degraded',
      'lastCopy',
      'lastCopyBytes',
      'lastCopyBytesExact',
      'lost',
      'singleZone',
      'singleMachine',
      'poorlySpread',
      'checking',
      'restoring',
    ),
    repair: repairSummaryOf(present(reply.repair, 'repair')),
    corruptions: reply.corruptions.map((found) => ({
      chunk: formatChunkId(found.chunk),
      ...pick(found, 'node', 'disk', 'foundMs', 'finding', 'repaired'),
    })),
    scrub: reply.scrub === null || reply.scrub === undefined ? null : scrubSummaryOf(reply.scrub),
    gateways: reply.gateways.map(gatewayOf),
    replication: reply.replication.map(lagOf),
    ...(reply.work.length > 0 && { work: reply.work.map(workOf) }),
    ...(reply.archives.length > 0 && { archives: reply.archives.map((json) => JSON.parse(json) as ArchiveStatus) }),
    pairedBuckets: reply.pairedBuckets.map(pairedBucketOf),
    erasure: reply.erasure ? pick(reply.erasure, 'buckets', 'codedBytes', 'savedBytes', 'returningBytes') : null,
    backup: backupClaimOf(reply.backup),
    ...(reply.endpoint && { endpoint: endpointOf(reply.endpoint) }),
    ...(reply.undo && { undo: undoStatusOf(reply.undo) }),
    ...(reply.rescue && { rescue: rescueStatusOf(reply.rescue) }),
    lastBackup: reply.lastBackup ? lastBackupOf(reply.lastBackup) : null,
    space: reply.space ? spaceOf(reply.space) : null,
    incidents: reply.incidents.map(incidentOf),
    service: reply.service === null || reply.service === undefined ? null : serviceOf(reply.service),
  }
}

function lastBackupOf(last: holdfast.v1.LastBackup): LastBackup {
  return {
    ...pick(last, 'index', 'createdMs', 'ageMs', 'stale', 'replicated'),
    machines: last.machines.map((one) => pick(one, 'machine', 'index', 'createdMs', 'ageMs', 'stale')),
  }
}

export function backupClaimOf(claim: holdfast.v1.BackupClaim | null | undefined): BackupClaim | null {
  if (!claim) return null
  return {
    ...pick(claim, 'state', 'index', 'createdMs', 'keptUntilMs', 'replicated'),
    givenUpMs: claim.givenUpMs || null,
    ...(claim.automatic && { automatic: true }),
  }
}

function usableOf({ replicas, bytes, erasure }: holdfast.v1.UsableSpace): NonNullable<SpaceUsage['usable']> {
  if (!erasure) return { replicas, bytes }
  const coded = pick(
    erasure,
    'scheme',
    'bytes',
    'buckets',
    'needsUpgrade',
    'survivesMachines',
    'replicasSurviveMachines',
  )
  return { replicas, bytes, erasure: coded }
}

function spaceOf(space: holdfast.v1.SpaceUsage): SpaceUsage {
  const {
    pendingBytes: pending,
    graceBytes: grace,
    backupBytes: backup,
    downloadBytes: download,
    heldBytes: held,
    undoBytes: undo,
  } = space
  return {
    liveBytes: space.liveBytes,
    reclaimableBytes: pending + grace + backup + download + held + undo,
    freeBytes: space.freeBytes,
    ...(space.usable && { usable: usableOf(space.usable) }),
    ...(typeof space.daysLeft === 'number' && { daysLeft: space.daysLeft }),
    ...(typeof space.metadataDaysLeft === 'number' && { metadataDaysLeft: space.metadataDaysLeft }),
    reclaimable: { pending, grace, backup, download, held, undo },
  }
}

export function historyOf(history: holdfast.v1.ClusterHistory | null | undefined): ClusterHistory {
  return {
    recent: (history?.recent ?? []).map((sample) => ({
      ...pick(sample, 'ageMs', 'storedBytes', 'underReplicated'),
      service: serviceOf(present(sample.service, 'service')),
    })),
    growth: (history?.growth ?? []).map((sample) => pick(sample, 'ageMs', 'storedBytes')),
  }
}

function serviceOf({ windowMs, puts, gets, errorRate, cpu }: holdfast.v1.ServiceStatus): ServiceStatus {
  return { windowMs, puts: callsOf(present(puts, 'puts')), gets: callsOf(present(gets, 'gets')), errorRate, cpu }
}

function callsOf({ perSecond, bytesPerSecond, meanWaitUs }: holdfast.v1.ClientCalls): ClientCalls {
  return { perSecond, bytesPerSecond, meanWaitMs: meanWaitUs / 1000 }
}
