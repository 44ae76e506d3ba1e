/** What protects against each kind of loss, and when that was last proven. The console shows it too. */

import { witnessCommand, witnessMachineVersion } from '../../model/enrollment/machines.ts'
import { isBeyondLoopback } from '../../model/address.ts'
import { archiveCommand } from '../../model/archive/spec.ts'
import { sharedFateOf } from '../../model/archive/location.ts'
import type { ArchiveStatus } from '../../model/archive/status.ts'
import { showForecast } from '../../model/disks/space.ts'
import type { HealthCodeName } from '../../model/health-codes.ts'
import { usableReachMs } from '../../model/objects/undo.ts'
import { showAge } from '../../model/tasks/tasks.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { DrillStatus } from '../../sdk/drills/types.ts'
import { showLocation, showPeriod } from '../archive/facts.ts'
import { plural, showBytes } from '../format.ts'

export interface Protection {
  readonly loss: 'a disk' | 'a machine' | 'a wrong delete' | 'the site'
  /** `partly`: the protection is incomplete or outdated, or its last test failed. */
  readonly state: 'yes' | 'partly' | 'no' | 'unknown'
  /** Commands are in double quotes. */
  readonly text: string
}

export interface ProtectionFacts {
  readonly status: ClusterStatus
  /** Undefined if they could not be read. */
  readonly drills: DrillStatus | undefined
  readonly nowMs: number
}

type Answer = Omit<Protection, 'loss'>

/** The lines about protection say the same as these notices. */
export const noticesOfProtection: readonly string[] = [
  'ARCHIVE_MISSING',
  'ARCHIVE_NOT_SEPARATE',
  'MACHINES_FEW',
  'META_ONE_MACHINE',
  'REPLICAS_LIMITED',
] satisfies HealthCodeName[]

const machinesMin = 3
/** An archive's task often fails once in an election. */
const failuresMin = 3
/** An operator needs at least this long to notice and revert a mistake. */
const usefulReachMs = 3_600_000
/** A longer time to read an archive whole is stated, because its rehearsal then proves little. */
const fullReadMsMax = 90 * 86_400_000
const addArchive = '"holdfast archive add --name NAME --to URL"'
const unknown: Answer = { state: 'unknown', text: 'the leader is too old to say' }
const beingChecked: Answer = { state: 'unknown', text: 'the leader is still checking the copies' }
const notNow: Answer = { state: 'no', text: 'not until the failure above is repaired' }

function ago(ageMs: number): string {
  return `${showAge(Math.max(0, ageMs))} ago`
}

function has({ codes, notices }: ClusterStatus, ...names: readonly HealthCodeName[]): boolean {
  return [...codes, ...notices].some(({ code }) => names.some((name) => name === code))
}

function nodesInUse({ nodes }: ClusterStatus): ClusterStatus['nodes'] {
  return nodes.filter(({ mode }) => mode !== 'decommissioned')
}

function isServer({ rescue, lastBackup }: ClusterStatus): boolean {
  return rescue !== undefined || (lastBackup?.machines.length ?? 0) > 0
}

/** True for a cluster such as that of `holdfast up`, which no other machine can reach or join. */
export function isLocalCluster(status: ClusterStatus): boolean {
  const nodes = [...status.meta, ...status.nodes]
  return !isServer(status) && nodes.length > 0 && nodes.every(({ address }) => !isBeyondLoopback(address))
}

/** A local cluster has no server that could add a disk. */
function needsDrive(status: ClusterStatus, cause = 'all copies are on one drive'): Answer {
  return { state: 'no', text: isLocalCluster(status) ? cause : `${cause}: "holdfast disk add MACHINE:PATH"` }
}

/** True while something is down or under-replicated, so that the tolerance is lower than usual. */
function isImpaired(status: ClusterStatus): boolean {
  return (
    status.chunks.degraded > 0 ||
    has(
      status,
      'MACHINE_DOWN',
      'NODE_DOWN',
      'NODE_MAINTENANCE',
      'META_DOWN',
      'META_CANNOT_WRITE',
      'DISK_FAILED',
      'WRITING_ALONE',
    )
  )
}

/** The tolerance is 0 until the leader has seen every chunk, as after an election. */
function isUnchecked(status: ClusterStatus): boolean {
  return has(status, 'CHUNKS_CHECKING', 'SPREAD_UNCHECKED') && !has(status, 'MACHINE_DOWN', 'NODE_DOWN', 'DISK_FAILED')
}

/** The first of `scenarios` is the one to advise. */
function provenByDrill(what: string, scenarios: readonly string[], facts: ProtectionFacts, canRun: boolean): Answer {
  const { drills, nowMs } = facts
  if (drills === undefined) return { state: 'yes', text: what }
  const [last] = [...(drills.latest ?? []), ...(drills.last ? [drills.last] : [])]
    .filter(({ scenario }) => scenarios.includes(scenario))
    .sort((a, b) => b.startedMs - a.startedMs)
  if (last?.passed === true) return { state: 'yes', text: `${what}; drill passed ${ago(nowMs - last.startedMs)}` }
  // A drill adds a fault, so it is never advised during one.
  const command = canRun && facts.status.verdict === 'healthy' ? `: "holdfast drill ${scenarios[0]} --live"` : ''
  if (last === undefined) return { state: 'yes', text: `${what}; not proven${command}` }
  return { state: 'partly', text: `${what}; drill FAILED ${ago(nowMs - last.startedMs)}${command}` }
}

/** A scrub proves that the other copies can be read. The disk that was read longest ago counts. */
function showScrubbed({ status: { scrub }, nowMs }: ProtectionFacts): string {
  const times = scrub?.disks.map(({ finishedMs }) => finishedMs) ?? []
  const oldestMs = times.reduce((a, b) => Math.min(a, b), times[0] ?? 0)
  return oldestMs === 0 ? 'the copies await their first check' : `all copies verified ${ago(nowMs - oldestMs)}`
}

/** The leader counts each directory as a disk. Those of one filesystem fail together. */
function onSharedFilesystems(facts: ProtectionFacts, machinesLost: number): Answer {
  const places = nodesInUse(facts.status).flatMap(({ machine, disks }) =>
    disks.map(({ filesystem }) => ({ machine, filesystem })),
  )
  const machineOf = new Map(places.map(({ filesystem, machine }) => [filesystem, machine]))
  if (machineOf.size < 2) return needsDrive(facts.status)
  // Whatever survives a machine survives a drive in it.
  return machinesLost > 0 && places.every(({ filesystem, machine }) => machineOf.get(filesystem) === machine)
    ? { state: 'yes', text: `any 1 drive may fail; ${showScrubbed(facts)}` }
    : { state: 'partly', text: 'some disks share a filesystem: "holdfast help disks/shared-filesystems"' }
}

function againstDisk(facts: ProtectionFacts): Answer {
  const { status } = facts
  const { tolerance } = status
  if (tolerance === null) return unknown
  if (tolerance.data.disks === 0 && isUnchecked(status)) return beingChecked
  if (tolerance.data.disks > 0 && has(status, 'FILESYSTEM_SHARED'))
    return onSharedFilesystems(facts, tolerance.machines)
  // Their directories may be on one drive, which the leader does not know.
  if (tolerance.disks > 0 && tolerance.metadata.machines === 0) {
    const dataDisks = `${plural(tolerance.data.disks, 'data disk')} may fail`
    return {
      state: 'partly',
      text: `${dataDisks}, but meta nodes of one machine may share a drive; ${showScrubbed(facts)}`,
    }
  }
  if (tolerance.disks > 0)
    return { state: 'yes', text: `any ${plural(tolerance.disks, 'disk')} may fail; ${showScrubbed(facts)}` }
  if (tolerance.data.disks > 0) {
    const dataDisks = `${plural(tolerance.data.disks, 'data disk')} may fail`
    return { state: 'partly', text: `${dataDisks}, but no disk with metadata; ${showScrubbed(facts)}` }
  }
  if (isImpaired(status)) return notNow
  const isShort = nodesInUse(status).flatMap(({ disks }) => disks).length < 2
  if (has(status, 'DRIVE_SHARED')) return needsDrive(status, 'some disks share a drive')
  return isShort
    ? needsDrive(status)
    : { state: 'no', text: 'some data has no copy on another drive: "holdfast help defaults/replicas"' }
}

function againstMachine(facts: ProtectionFacts): Answer {
  const { status, drills } = facts
  const { tolerance } = status
  if (tolerance === null) return unknown
  if (tolerance.machines > 0) {
    const what = `any ${plural(tolerance.machines, 'machine')} may fail`
    return provenByDrill(what, ['lose-machine', 'lose-machine-silently'], facts, drills?.unavailable === null)
  }
  const names = [...nodesInUse(status), ...status.meta].map(({ machine }) => machine)
  const count = new Set(names.filter(Boolean)).size
  const members = status.meta.filter(({ role }) => role !== 'learner' && role !== 'witness')
  const survives = tolerance.data.machines > 0 && new Set(members.map(({ machine }) => machine)).size > 1
  if (count < machinesMin) {
    if (!survives && isLocalCluster(status)) return { state: 'no', text: 'all nodes run on this machine' }
    // A join begins with a token. That command prints the other steps, which differ for --single.
    const join = `${machinesMin - count} more: "holdfast ${isServer(status) ? 'token create' : 'help server'}"`
    const mayUseWitness = isServer(status) && status.clusterVersion >= witnessMachineVersion
    const third = mayUseWitness ? `a third server, or a witness: "${witnessCommand}"` : join
    return survives
      ? { state: 'partly', text: `the data survives, but service stops; add ${third}` }
      : { state: 'no', text: `it needs ${machinesMin} machines; add ${join}` }
  }
  if (tolerance.data.machines === 0 && isUnchecked(status)) return beingChecked
  if (isImpaired(status)) return notNow
  if (survives)
    return { state: 'partly', text: 'the data survives, but the metadata has no spare member: "holdfast doctor"' }
  const what = tolerance.data.machines > 0 ? 'the metadata' : 'some data'
  return { state: 'no', text: `${what} has no copy on another machine: "holdfast doctor"` }
}

/** For what undo has given up. */
function showFallback({ archives = [] }: ClusterStatus): string {
  return archives.some(({ point }) => point !== null)
    ? 'for earlier deletes: "holdfast archive get POINT BUCKET --into NEW"'
    : 'no archive has earlier deletes'
}

/** An age for `--at`. The whole period would be out of reach by the time that the command runs. */
function showReach(undo: NonNullable<ClusterStatus['undo']>, nowMs: number): string {
  if (undo.limitedBy !== 'period') return showAge(Math.max(0, nowMs - undo.horizonMs))
  const ageMs = Math.max(0, nowMs - usableReachMs(undo))
  const hours = Math.floor(ageMs / 3_600_000)
  return hours < 48 ? showAge(ageMs) : `${showAge(ageMs)} ${hours % 24} h`
}

function againstDelete(facts: ProtectionFacts): Answer {
  const { undo } = facts.status
  const final = 'without versioning, deletes are final'
  if (undo === undefined) return { state: 'no', text: `${final}; undo needs "holdfast upgrade"` }
  const { bucketsOn, bucketsOff, defaultPeriodMs, horizonMs, limitedBy } = undo
  if (bucketsOn === 0 && (bucketsOff > 0 || defaultPeriodMs === 0)) {
    const command = defaultPeriodMs === 0 ? 'defaults set --undo 7d' : 'bucket undo BUCKET default'
    return { state: 'no', text: `undo is off; ${final}: "holdfast ${command}"` }
  }
  const reach = horizonMs === 0 ? 'undo is on' : `undo reaches back ${showReach(undo, facts.nowMs)}`
  const isCut = limitedBy === 'space' || limitedBy === 'metadata'
  const isShort = has(facts.status, 'UNDO_SHORT')
  const isShortened = isCut || isShort
  const gaps = [
    ...(isShortened ? ['limited by space'] : []),
    ...(has(facts.status, 'UNDO_INCOMPLETE') ? ['some kept versions are unreadable'] : []),
    ...(bucketsOff > 0 ? [`off in ${plural(bucketsOff, 'bucket')}`] : []),
    ...(undo.volumes === 'off' ? ['off for volumes'] : []),
    ...(undo.volumes === 'old-cluster' ? ['volumes need "holdfast upgrade"'] : []),
  ]
  if (isShort) {
    // A drill that passed earlier proves nothing about this reach.
    const state = isCut && facts.nowMs - horizonMs < usefulReachMs ? 'no' : 'partly'
    return { state, text: `${[reach, ...gaps].join(', ')}; ${showFallback(facts.status)}` }
  }
  // The drill's writes would take the space of what undo keeps.
  const canRun = !isShortened && !has(facts.status, 'MASS_DELETE')
  const answer = provenByDrill([reach, ...gaps].join(', '), ['wrong-delete'], facts, canRun)
  return gaps.length > 0 ? { ...answer, state: 'partly' } : answer
}

/** Why the newest point of an archive would not bring everything back, or is older than it should be. */
function faultOf(archive: ArchiveStatus): string | undefined {
  const { point, partial, late, state, rehearsal, rehearsalOverdue, lost, failures, settings } = archive
  if (point?.state === 'damaged' || lost !== null) return 'DAMAGED'
  if (rehearsal?.outcome === 'failed') return 'rehearsal FAILED'
  if (state === 'paused') return 'PAUSED'
  if (late) return 'LATE'
  if (failures.some(({ count }) => count >= failuresMin)) return 'FAILING'
  if (partial !== null) return 'later point PARTIAL'
  if (rehearsalOverdue) return 'rehearsal OVERDUE'
  if (archive.fullRead?.scrub?.late) return 'scrub LATE'
  return settings.excluded.length > 0 ? `without ${plural(settings.excluded.length, 'bucket')}` : undefined
}

function byArchive(archive: ArchiveStatus, status: ClusterStatus): Answer {
  const { name, target, point, proven, directory, fullRead } = archive
  const details = '"holdfast archive status"'
  const fate = sharedFateOf(archive.location)
  if (fate !== undefined) return { state: 'no', text: `archive ${name} ${fate}: ${addArchive}` }
  if (point === null) return { state: 'no', text: `archive ${name} has no complete point yet: ${details}` }
  const [fault, doubt] = [faultOf(archive), showLocation(archive)]
  const where = doubt === undefined ? directory && `, if ${target} is off site` : `, but ${target} ${doubt}`
  const what = `archived ${ago(point.ageMs)}${where ?? ''}`
  const answer = (state: Answer['state'], text: string): Answer => ({ state: doubt ? 'unknown' : state, text })
  if (fault !== undefined) return answer('partly', `${what}, ${fault}: ${details}`)
  if (has(status, 'MASTER_KEY_NOT_EXPORTED', 'ARCHIVE_KEY_NOT_EXPORTED'))
    return answer('partly', `${what}; a restore needs the key: "holdfast master-key export"`)
  const everyMs = fullRead?.everyMs ?? 0
  const slow = everyMs > fullReadMsMax ? `read whole only once in ${showPeriod(everyMs)}; ` : ''
  const proof = proven ? `restore rehearsed ${ago(proven.ageMs)}` : `not proven: ${archiveCommand('rehearse', name)}`
  return answer('yes', `${what}; ${slow}${proof}`)
}

function againstSite({ status }: ProtectionFacts): Answer {
  const order = ['yes', 'partly', 'unknown', 'no']
  const [best] = (status.archives ?? [])
    .filter(({ readOnly }) => !readOnly)
    .map((archive) => byArchive(archive, status))
    .sort((a, b) => order.indexOf(a.state) - order.indexOf(b.state))
  const rules = status.replication.filter(({ kind }) => kind === 'replication')
  const buckets = new Set([...rules, ...status.pairedBuckets].map(({ bucket }) => bucket)).size
  if (best?.state === 'no' && buckets > 0)
    return { state: 'partly', text: `replication covers ${plural(buckets, 'bucket')}; ${best.text}` }
  if (best !== undefined) return best
  if (has(status, 'TAKEOVER_PENDING'))
    return { state: 'no', text: 'no new point is made until the takeover: "holdfast help takeover"' }
  const command = '"holdfast archive add --to URL"'
  return buckets === 0
    ? { state: 'no', text: `there is no copy elsewhere: ${command}` }
    : { state: 'partly', text: `replication covers ${plural(buckets, 'bucket')}; for everything: ${command}` }
}

export function protectionOf(facts: ProtectionFacts): Protection[] {
  return [
    { loss: 'a disk', ...againstDisk(facts) },
    { loss: 'a machine', ...againstMachine(facts) },
    { loss: 'a wrong delete', ...againstDelete(facts) },
    { loss: 'the site', ...againstSite(facts) },
  ]
}

/** The room for further objects, which is less than the free space of the disks. */
export function showRoom({ space, objects, bytes }: ClusterStatus): string {
  const stored = `${showBytes(bytes)} stored in ${plural(objects, 'object')}`
  if (space?.usable === undefined) return `not known now; ${stored}`
  const { usable } = space
  const forecast = showForecast(space)
  const coded = usable.erasure?.buckets.length
    ? ` (${showBytes(usable.erasure.bytes)} at ${usable.erasure.scheme})`
    : ''
  return `${showBytes(usable.bytes)} more fit${coded}; ${stored}${forecast && `; lasts ${forecast}`}`
}
