/**
 * Builds the controllers' part of `Meta.Status`: verdict, summary, health codes, nodes and chunk counts.
 *
 * Under-replicated counts come from the repair queue. They are a lower bound until the first disk scan completes, and
 * after a queue overflow.
 */

import { restoreCommand } from '../../../model/history/restore-commands.ts'
import { type FindingText, type HealthCodeName, type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { lostAdvice, lostChunks, lostCountedMax } from '../../../model/lost.ts'
import type { RepairClass } from '../../../model/states.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { addressCodes } from '../nodes/address-watch.ts'
import { diskName } from '../../../model/disks/name.ts'
import { diskCodes, smartNotices } from '../disks/findings.ts'
import { shownHealth } from '../nodes/disk-health.ts'
import { withStates, openOf } from '../verify/findings.ts'
import type { HealthControl } from '../nodes/health-control.ts'
import type { Incidents } from '../incidents/incidents.ts'
import type { ToleranceReport } from '../machines/tolerance.ts'
import type { Erasure } from '../erasure/erasure.ts'
import type { Wipes } from '../wipes/wipes.ts'
import type { OverdueWork } from './overdue-work.ts'
import type { IdleUploads } from '../lifecycle/idle-uploads.ts'
import type { SpaceReport } from './space-report.ts'
import type { Repair } from '../repair/repair.ts'
import type { ActiveHold } from '../repair/holds.ts'
import { nothingStored } from '../repair/backlog.ts'
import { repairSummary } from './repair-status.ts'
import { countStripes, stripeCodes, type StripeCounts } from './stripe-status.ts'
import type { ScrubControl } from '../verify/scrub-control.ts'
import type { Sessions } from '../nodes/sessions.ts'
import { countExposed, type ExposureCounts } from '../repair/spread/exposure.ts'
import { spreadCodes, spreadPhrases, uncheckedCodes } from './spread-status.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Trim } from '../gc/trim.ts'
import type { NodeView } from '../nodes/views.ts'
import type { DiskChecks } from '../reconcile/disk-checks.ts'
import { checkingChunks, checkingCodes } from './checking-status.ts'
import { awaitedChunks, hasArchive, restoringCodes } from '../refill/status.ts'
import type { LongWork } from '../work/long-work.ts'
import type { AloneControl } from '../alone/alone-control.ts'
import { mayWriteAlone } from '../alone/pair.ts'

export type ControlStatus = Required<
  Pick<
    holdfast.v1.StatusReply.$Properties,
    | 'verdict'
    | 'summary'
    | 'codes'
    | 'notices'
    | 'canLose'
    | 'tolerance'
    | 'nodes'
    | 'chunks'
    | 'repair'
    | 'corruptions'
    | 'scrub'
  >
> &
  Pick<holdfast.v1.StatusReply.$Properties, 'space' | 'mayWriteAlone'>

export interface StatusSources {
  readonly topology: Topology
  readonly health: HealthControl
  readonly incidents: Pick<Incidents, 'lastSignMs'>
  readonly repair: Repair
  readonly checks: DiskChecks
  readonly scrub: ScrubControl
  readonly sessions: Pick<Sessions, 'laterOf'>
  readonly trim: Pick<Trim, 'size'>
  readonly tolerance: ToleranceReport
  readonly space: SpaceReport
  readonly overdue: OverdueWork
  readonly wipes: Pick<Wipes, 'findings'>
  readonly erasure: Pick<Erasure, 'findings' | 'skippedBytes'>
  readonly work: LongWork
  readonly alone: Pick<AloneControl, 'findings'>
  readonly idleUploads: Pick<IdleUploads, 'describe' | 'notices'>
  /** True when every chunk's spread was checked since the term began and since the failure domains last changed. */
  readonly sawAll: () => boolean
}

const corruptionsMax = 20
/** Maximum number of nodes named in one line. */
const namedMax = 3

export interface Counts {
  readonly lost: number
  readonly lastCopy: number
  readonly atRisk: number
  readonly degraded: number
  readonly short: number
  /** Overlaps with the other counts. */
  readonly exposed: ExposureCounts
  /** The members of stripes that are missing or share a node are among the counts above. */
  readonly stripes: StripeCounts
}

export async function controlStatus(context: LeaderContext, sources: StatusSources): Promise<ControlStatus> {
  const { space, codes: putCodes } = await sources.space.status(sources.idleUploads.describe())
  const applied = await context.queries.applied()
  const findings = (await context.queries.findings()).sort((a, b) => b.foundMs - a.foundMs || a.chunk - b.chunk)
  const open = await openOf(context.queries, findings)
  const newest = await withStates(context.queries, findings.slice(0, corruptionsMax))
  const foundOn = await sources.scrub.nodesOf(findings)
  const lastCopies = await sources.repair.lastCopyBytes.measure()
  const counts = countsOf(sources.repair, sources.topology)
  const total = applied?.chunks ?? 0
  const awaited = awaitedChunks(context)
  const checking = checkingChunks(sources.checks, total - counts.short - awaited)
  const unfinished = checkingCodes(sources.checks, checking, total)
  const unchecked = total === 0 || sources.sawAll() ? [] : uncheckedCodes(sources.topology)
  const overdue = sources.overdue.findings()
  const wipes = sources.wipes.findings()
  const restoreObstacle = await sources.space.restoreObstacle((bucket) => sources.erasure.skippedBytes(bucket))
  const backlog = sources.erasure.findings()
  const alone = await sources.alone.findings()
  const codes = [
    ...outdatedCodes(sources, context.incarnation, context.points.machines().length > 0),
    ...restoringCodes(awaited, sources.work, restoreObstacle),
    ...addressCodes(sources.topology),
    ...alone.filter(({ severity }) => severity !== 'notice'),
    ...codesOf(context, sources, counts, open.size),
    ...(await replicaCodes(sources, counts)),
    ...putCodes,
    ...overdue.codes,
    ...wipes.codes,
    ...backlog.codes,
    ...unfinished,
    ...unchecked.map((code) => (unfinished.length > 0 ? { ...code, coveredBy: 'CHUNKS_CHECKING' } : code)),
  ]
  const { canLose, tolerance, notices } = await sources.tolerance.status()
  const verdict = verdictOf(counts, codes)
  const stored = applied ?? nothingStored
  const repair = repairSummary(context, sources.topology, sources.repair, stored, lastCopies, sources.trim.size)
  return {
    verdict,
    summary: summaryOf(verdict, counts, codes, repair.etaSeconds),
    codes,
    notices: [
      ...sources.topology.filesystems.notices(),
      ...smartNotices(sources.topology),
      ...overdue.notices,
      ...wipes.notices,
      ...backlog.notices,
      ...alone.filter(({ severity }) => severity === 'notice'),
      ...sources.idleUploads.notices(),
      ...notices,
    ],
    canLose,
    ...(mayWriteAlone(sources.topology) && { mayWriteAlone: true }),
    tolerance,
    ...(space && { space }),
    nodes: nodesStatus(context, sources),
    chunks: {
      total,
      // The lost count is capped, so any other chunk may be lost too.
      full: counts.lost >= lostCountedMax ? 0 : Math.max(0, total - counts.short - checking - awaited),
      // Scripts wait for 0 here before they stop the next node.
      degraded: counts.short + checking + awaited,
      checking,
      restoring: awaited,
      lastCopy: counts.lastCopy,
      lastCopyBytes: lastCopies.bytes,
      lastCopyBytesExact: lastCopies.exact,
      lost: counts.lost,
      singleZone: counts.exposed.singleZone,
      singleMachine: counts.exposed.singleMachine,
      poorlySpread: counts.exposed.poorlySpread,
    },
    repair,
    scrub: {
      ...sources.scrub.summary(),
      found: applied?.findings ?? 0,
      open: open.size,
    },
    // Deleted chunks need no repair. The scrub status lists them.
    corruptions: newest
      .filter(({ state }) => state !== 'deleted')
      .map(({ finding, state }) => ({
        ...finding,
        repaired: state === 'repaired',
        node: foundOn.get(finding.disk) ?? '',
      })),
  }
}

export function countsOf(repair: Repair, topology: Topology): Counts {
  const lost = repair.lost.size
  const stripes = countStripes(topology, repair)
  const lastCopy = repair.queue.count('last-copy') + stripes.sharingWithoutSpare
  const atRisk = repair.queue.count('at-risk')
  const degraded = repair.queue.count('degraded') + stripes.sharing - stripes.sharingWithoutSpare
  return {
    lost,
    lastCopy,
    atRisk,
    degraded,
    short: repair.short + stripes.sharing,
    exposed: countExposed(topology, repair.queue),
    stripes,
  }
}

function verdictOf(counts: Counts, codes: readonly HealthFinding[]): string {
  if (counts.lost > 0) return 'data-lost'
  if (counts.lastCopy > 0 || counts.atRisk > 0 || counts.exposed.singleMachine > 0) return 'at-risk'
  return counts.degraded > 0 || codes.length > 0 ? 'degraded' : 'healthy'
}

function summaryOf(verdict: string, counts: Counts, codes: readonly HealthFinding[], etaSeconds: number): string {
  if (verdict === 'healthy') return 'healthy'
  if (codes[0]?.code === 'META_OUTDATED') {
    return `${verdict}: the cluster was restored elsewhere, and these meta nodes are outdated`
  }
  const parts: string[] = []
  if (counts.lost > 0) parts.push(`${lostChunks(counts.lost)} with no available replica`)
  parts.push(...spreadPhrases(counts.exposed))
  // Lost chunks are not counted as under-replicated, here or in fsck and the repair status.
  const { missing, sharing, withoutSpare, withoutNode, unit } = counts.stripes
  const short = counts.short - counts.lost - missing - sharing - counts.exposed.complete
  const lastCopy = counts.lastCopy - withoutSpare
  if (short > 0 && lastCopy === short) parts.push(`${plural(short, 'chunk')} with one replica left`)
  else if (short > 0) parts.push(`${plural(short, 'chunk')} under-replicated`)
  if (lastCopy > 0 && lastCopy < short) parts.push(`${lastCopy} of them with one replica left`)
  if (missing > 0) parts.push(`${plural(missing, 'stripe member')} to rebuild`)
  if (sharing > 0) parts.push(`${plural(sharing, 'stripe member')} on a ${unit} with another member`)
  if (withoutSpare > 0) parts.push(`${withoutSpare} of them in stripes with no spare member`)
  if (missing + sharing > 0 && withoutNode > 0)
    parts.push(unit === 'node' ? 'another storage node is needed' : 'too few disks are in service')
  if (parts.length === 0)
    parts.push(
      ...codes
        .filter((code) => !('coveredBy' in code))
        .slice(0, 2)
        .map((code) => code.summary),
    )
  else if (codes.some(({ code }) => code === 'PUTS_REFUSED')) parts.push('new objects are refused')
  if (counts.short > 0 && etaSeconds > 0) parts.push(`${duration(etaSeconds)} to full redundancy`)
  return `${verdict}: ${parts.join(', ')}`
}

/** These meta nodes predate a restore. This finding comes first, because it makes the others irrelevant. */
function outdatedCodes({ topology, sessions }: StatusSources, own: number, hasServers: boolean): HealthFinding[] {
  const gone = [...topology.nodes.keys()].filter((id) => sessions.laterOf(id) !== undefined).sort()
  if (gone.length === 0) return []
  const later = Math.max(...gone.map((id) => sessions.laterOf(id) ?? 0))
  const problem = `these meta nodes belong to cluster incarnation ${own}, but storage ${gone.join(', ')} follows incarnation ${later} from a later recovery or restore`
  const onServers = `start every machine, and only if none has the later metadata, run "${restoreCommand('DIR')}" on one machine`
  return [
    {
      code: 'META_OUTDATED',
      severity: 'critical',
      ...withAdvice(problem, hasServers ? onServers : 'stop these meta nodes'),
    },
  ]
}

function chunkCodes(
  context: LeaderContext,
  repair: Repair,
  { lost, lastCopy, atRisk, degraded, exposed, stripes }: Counts,
): HealthFinding[] {
  const codes: HealthFinding[] = []
  const withHelp = (what: string, ...classes: readonly RepairClass[]): FindingText => {
    const stuck = repair.stuck(classes)
    if (stuck === 0) return { summary: what }
    return withAdvice(`${what}; no node can take another replica for ${stuck} of them`, 'add a node or bring one back')
  }
  const inStripes = stripes.sharing > 0 ? `missing or sharing a ${stripes.unit} in stripes` : 'missing from stripes'
  if (lost > 0) {
    const next = lostAdvice(lost, repair.lost.ruined, hasArchive(context))
    codes.push({
      code: 'CHUNKS_LOST',
      severity: 'critical',
      ...withAdvice(`${lostChunks(lost)} with no available replica`, next),
    })
  }
  if (lastCopy > 0) {
    const what = both(lastCopy, 'with one replica left', stripes.withoutSpare, `${inStripes} with no spare member`)
    codes.push({ code: 'CHUNKS_LAST_COPY', severity: 'critical', ...withHelp(what, 'last-copy') })
  }
  codes.push(...spreadCodes(exposed))
  const rest = atRisk + degraded - exposed.complete
  if (rest > 0) {
    const members = stripes.missing + stripes.sharing - stripes.withoutSpare
    const what = both(
      rest,
      'under-replicated, with at least two replicas left',
      members,
      `${inStripes} that still have a spare member`,
    )
    codes.push({ code: 'CHUNKS_DEGRADED', severity: 'warning', ...withHelp(what, 'at-risk', 'degraded') })
  }
  return codes
}

/** Describes `count` chunks of a class, of which `members` are members of stripes. */
function both(count: number, ofChunks: string, members: number, ofStripes: string): string {
  const parts = count > members ? [`${plural(count - members, 'chunk')} ${ofChunks}`] : []
  if (members > 0) parts.push(`${plural(members, 'member')} ${ofStripes}`)
  return parts.join(', and ')
}

function codesOf(context: LeaderContext, sources: StatusSources, counts: Counts, open: number): HealthFinding[] {
  const codes = [...chunkCodes(context, sources.repair, counts), ...stripeCodes(sources.topology, counts.stripes)]
  const nodes = [...sources.topology.nodes.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
  const missed = nodes.filter((node) => node.health === 'down' && node.record.mode !== 'decommissioned')
  const down = missed.filter((node) => node.record.mode !== 'maintenance').map((node) => node.id)
  const maintained = missed.filter((node) => node.record.mode === 'maintenance').map((node) => node.id)
  const suspected = nodes.filter((node) => node.health === 'suspected').map((node) => node.id)
  const add = (code: HealthCodeName, severity: 'warning' | 'critical', summary: string): void => {
    codes.push({ code, severity, summary })
  }
  if (down.length > 0) add('NODE_DOWN', 'warning', `storage ${down.join(', ')} down`)
  if (maintained.length > 0) add('NODE_MAINTENANCE', 'warning', `storage ${maintained.join(', ')} down for maintenance`)
  if (suspected.length > 0) add('NODE_SUSPECTED', 'warning', `storage ${suspected.join(', ')} suspected`)
  const warned = nodes.filter(({ health, check }) => health !== 'down' && check?.suspect === true)
  if (warned.length > 0) {
    const lines = warned.slice(0, namedMax).map(({ id, check }) => `${id}: ${check?.reason ?? ''}`)
    const more = warned.length > namedMax ? `; and ${warned.length - namedMax} more` : ''
    add(
      'NODE_SUSPECT',
      'warning',
      `marked suspect by the health command, receives no new data: ${lines.join('; ')}${more}`,
    )
  }
  codes.push(...diskCodes(context, sources.topology, nodes))
  for (const hold of sources.repair.holds.active) codes.push(...holdCode(hold, context.nowMs()))
  const drained = nodes.filter(({ record }) => record.mode === 'draining').map(({ id }) => id)
  for (const disk of sources.topology.disks.values()) if (disk.record.drain !== undefined) drained.push(diskName(disk))
  const stuck = drained.length === 0 ? 0 : sources.repair.stuck(['misplaced'])
  if (stuck > 0) {
    add(
      'DRAIN_STUCK',
      'warning',
      `the drain of ${drained.join(', ')} is stuck: no other node can take ${plural(stuck, 'chunk')}`,
    )
  }
  if (open > 0) add('CORRUPTION_FOUND', 'warning', `${plural(open, 'corrupt replica')} not repaired yet`)
  return codes
}

/** Repair cannot help here, because each replica of a chunk needs its own disk. */
async function replicaCodes({ topology, repair }: StatusSources, { short }: Counts): Promise<HealthFinding[]> {
  if (short === 0) return []
  const disks = [...topology.disks.values()].filter(({ record }) => !record.removed).length
  const wanted = await repair.minReplication.mostAbove(disks)
  if (wanted === undefined) return []
  const summary = `data was stored with ${wanted} replicas, but each replica needs its own disk and the cluster has only ${plural(disks, 'disk')}`
  return [{ code: 'REPLICAS_UNMET', severity: 'warning', summary }]
}

/** Safe mode is not reported, because it ends within seconds. */
function holdCode({ hold, reason, untilMs }: ActiveHold, nowMs: number): HealthFinding[] {
  if (hold === 'safe-mode') return []
  const ends = `ends in ${duration(Math.ceil((untilMs - nowMs) / 1000))} or with "holdfast repair resume"`
  if (hold === 'paused') return [{ code: 'REPAIR_PAUSED', severity: 'warning', summary: `${reason}; ${ends}` }]
  const summary = `${reason}: non-urgent repair is on hold; ${ends}`
  return [{ code: 'STORM_BRAKE', severity: 'critical', summary }]
}

function nodesStatus(context: LeaderContext, sources: StatusSources): holdfast.v1.NodeStatus.$Properties[] {
  // A removed node is shown while replicas are still listed on its disks.
  const nodes = [...sources.topology.nodes.values()]
    .filter(({ record }) => record.mode !== 'decommissioned' || record.disks.length > 0)
    .sort((a, b) => (a.id < b.id ? -1 : 1))
  return nodes.map((node) => ({
    id: node.id,
    addresses: [...node.record.addresses],
    zone: node.record.zone,
    machine: node.machine,
    health: node.health,
    mode: node.record.mode,
    silentMs: Math.round(silentMsOf(context, sources, node)),
    disks: [...node.record.disks]
      .sort((a, b) => a - b)
      .flatMap((number) => {
        const disk = sources.topology.disks.get(number)
        if (disk === undefined) return []
        // The record of a removed disk lasts until repair has ended, but only matters if chunks are lost.
        if (disk.record.removed && node.record.mode !== 'decommissioned' && sources.repair.lost.size === 0) return []
        const { id, generation, reconciled } = disk.record
        const { capacityBytes, usedBytes, freeForNewBytes, chunks, heard, speed } = disk
        const syncUs = Math.ceil(speed.syncMs * 1000)
        const readUs = Math.ceil(speed.readMs * 1000)
        const figures = { capacityBytes, usedBytes, freeForNewBytes, chunks, unheard: !heard, syncUs, readUs }
        const sharedWith = sources.topology.filesystems.groupOf(disk).length - 1
        const space = { storedBytes: disk.liveBytes, filesystem: disk.filesystem, sharedWith }
        const { path, serial, smart, smartReason } = disk
        const drive = { path, serial, smart, smartReason, draining: disk.record.drain !== undefined }
        return [{ number, id, ...shownHealth(disk), ...drive, generation, reconciled, ...figures, ...space }]
      }),
    faults: node.faults.map(({ path, reason }) => ({ path, reason })),
    reason: reasonOf(context, node, sources.sessions.laterOf(node.id)),
    addressProblem: node.addressProblem,
  }))
}

/** Time since the node was last heard from. The leader's timer starts with its term, so older records count too. */
function silentMsOf(context: LeaderContext, { health, incidents }: StatusSources, node: NodeView): number {
  const ownMs = health.silentMs(node.id)
  if (node.health === 'up' || health.isHeartbeating(node.id)) return ownMs
  const recordedMs = node.record.health === 'down' ? context.fromWallMs(incidents.lastSignMs(node)) : undefined
  const lastSignMs = health.absence(node.id)?.lastGoodMs ?? recordedMs ?? context.nowMs()
  return Math.max(ownMs, context.nowMs() - lastSignMs)
}

/** Explains the node's health, and how long its mode lasts. */
function reasonOf(
  context: LeaderContext,
  { record, healthReason, check, unsteady }: NodeView,
  later: number | undefined,
): string {
  const nowMs = context.nowMs()
  if (later !== undefined) return `follows incarnation ${later} of the cluster, not these meta nodes`
  if (record.mode === 'decommissioned')
    return 'removed: listed until each of its chunks has a majority of its replicas elsewhere'
  const parts = healthReason === '' ? [] : [healthReason]
  if (record.mode === 'maintenance') {
    const leftMs = Math.max(0, context.fromWallMs(record.maintenanceUntilMs) - nowMs)
    parts.push(`maintenance ends in ${duration(Math.ceil(leftMs / 1000))}`)
  }
  if (check !== undefined && (check.suspect || check.reason !== '')) {
    parts.push(`health command: ${check.suspect ? 'suspect' : 'inconclusive'}: ${check.reason}`)
  }
  if (unsteady !== undefined && unsteady.steadyAtMs > nowMs) {
    const wait = duration(Math.ceil((unsteady.steadyAtMs - nowMs) / 1000))
    parts.push(`flapping (down ${unsteady.absences} times recently): new replicas go to other nodes for ${wait}`)
  }
  return parts.join('; ')
}

function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

function duration(seconds: number): string {
  if (seconds < 60) return `${seconds}s`
  return seconds < 3600 ? `${Math.ceil(seconds / 60)}m` : `${Math.ceil(seconds / 3600)}h`
}
