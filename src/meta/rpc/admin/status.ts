/** Composes the cluster status on the leader, from the controllers' part, Raft's status and the metadata counters. */

import { spareVoters } from '../../../core/machines/quorum.ts'
import { showMetaMargin } from '../../../model/disks/tolerance.ts'
import { type FindingText, type HealthCodeName, type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { historyVersion } from '../../../model/history/mark.ts'
import { shortList } from '../../../model/short-list.ts'
import { newestVersion } from '../../../model/version.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { AlertStatus } from '../../../model/alerts/sync.ts'
import { staleFinding } from '../../control/history/finding.ts'
import type { Leadership } from '../../control/leadership.ts'
import { coverByMachines } from '../../control/machines/down-findings.ts'
import { locateMetaNodes } from '../../control/machines/meta-locations.ts'
import { logFindings } from '../../control/members/log-findings.ts'
import { masterKeyNotices } from '../../enrollment/calls.ts'
import type { Handover } from '../../handover/handover.ts'
import { awaitedDirectories, noCopyOutside } from '../../jobs/archives/report.ts'
import type { JobsStatus } from '../../jobs/control.ts'
import { lagEntry } from '../../jobs/report.ts'
import { takeoverFinding } from '../../recovery/takeover-finding.ts'
import type { MetaMachine } from '../../state/machine.ts'
import { quorumLacksSpace } from '../../raft/free-space.ts'
import type { ClusterSecurity } from '../../security/cluster-security.ts'
import type { PeerStatus, Replicator, ReplicatorStatus } from '../../common/types.ts'
import type { ClusterTime } from '../../time/cluster-time.ts'
import { clockFindings } from '../../time/report.ts'
import type { KeyRotation } from '../../keys/rotation.ts'
import { workEntry } from '../../../wire/task-reports.ts'
import { addressFindings, endpointNotices, endpointStatus } from '../../endpoint/status.ts'

export type ControlPart = Pick<
  holdfast.v1.StatusReply.$Properties,
  | 'verdict'
  | 'summary'
  | 'codes'
  | 'notices'
  | 'canLose'
  | 'mayWriteAlone'
  | 'tolerance'
  | 'nodes'
  | 'chunks'
  | 'repair'
  | 'corruptions'
  | 'scrub'
  | 'space'
  | 'undo'
  | 'incidents'
  | 'service'
>

export interface StatusSources {
  readonly machine: Pick<MetaMachine, 'applied' | 'cluster'> & Partial<Pick<MetaMachine, 'points'>>
  readonly replicator: Pick<Replicator, 'status' | 'clusterIncarnation' | 'peersOfOtherHistories'>
  readonly control: { readonly current: Leadership | undefined }
  readonly security?: Pick<ClusterSecurity, 'findings'>
  readonly time?: ClusterTime
  readonly alerts?: AlertStatus
  readonly drills?: { notices(): HealthFinding[] }
  readonly releases?: { notices(): HealthFinding[] }
  readonly witnesses?: { notices(): HealthFinding[] }
  readonly rotation?: Pick<KeyRotation, 'notices' | 'work'>
  readonly handover?: Pick<Handover, 'notices'>
}

const verdicts = ['healthy', 'degraded', 'at-risk', 'data-lost'] as const
/** Codes that are reported but do not degrade the verdict. */
const notices: ReadonlySet<string> = new Set<HealthCodeName>([
  'VERSION_BEHIND',
  'META_LEARNER',
  'CERT_EXPIRING',
  'CERT_MISSING',
])

/** Background tasks are judged last, because any other finding can explain their failures. */
export function composeStatus(
  sources: StatusSources,
  control: ControlPart & { readonly jobs?: JobsStatus },
): holdfast.v1.StatusReply.$Properties {
  const status = withTakeover(composeParts(sources, control), takeoverFinding(sources))
  const codes = status.codes ?? []
  const found = sources.control.current?.tasks.findings([...codes, ...(status.notices ?? [])]) ?? []
  const [first] = found
  const degraded = first &&
    status.verdict === 'healthy' && { verdict: 'degraded', summary: `degraded: ${first.summary}` }
  // A client looks for advice in a summary only if the cause is absent.
  const all = [...codes, ...found].map((one) => ({ ...one, cause: one.cause ?? one.summary ?? '' }))
  return { ...status, ...degraded, codes: all }
}

/** The finding leads, because it may be the only sign that failures send no message. Only a risk to data keeps its summary. */
function withTakeover(
  status: holdfast.v1.StatusReply.$Properties,
  finding: HealthFinding | undefined,
): holdfast.v1.StatusReply.$Properties {
  if (finding === undefined) return status
  const verdict = worst(status.verdict ?? 'healthy', 'degraded')
  return {
    ...status,
    verdict,
    ...(verdict === 'degraded' && { summary: `${verdict}: ${finding.summary}` }),
    codes: [finding, ...(status.codes ?? [])],
    // Its advice would send all data again.
    notices: status.notices?.filter(({ code }) => code !== 'ARCHIVE_MISSING') ?? [],
  }
}

function composeParts(
  sources: StatusSources,
  { jobs, ...control }: ControlPart & { readonly jobs?: JobsStatus },
): holdfast.v1.StatusReply.$Properties {
  const whole = sources.replicator.status()
  const members = sources.control.current?.members
  const raft = { ...whole, peers: whole.peers.filter((peer) => members?.isSettling(peer) !== true) }
  const applied = sources.machine.applied()
  const cluster = sources.machine.cluster()
  const gateways = sources.control.current?.gateways
  const backups = sources.control.current?.claims.backups
  const backup = backups?.status()
  const backupAges = sources.control.current?.claims.backupAges
  const journals = sources.control.current?.claims.journals
  const lastBackup = backupAges?.status()
  const rescueTurns = sources.control.current?.claims.rescue
  const rescue = rescueTurns?.status()
  const clocks = sources.time === undefined ? { codes: [], notices: [] } : clockFindings(sources.time)
  const alerts = sources.alerts?.findings()
  const endpoint = endpointStatus(sources)
  const voters = whole.peers.filter(({ role }) => role !== 'learner')
  const ofOtherHistories = sources.replicator.peersOfOtherHistories?.().map(({ id }) => id) ?? []
  const listed = membersStatus(whole, sources.control.current)
  // A name that was made from an address says no more than the id.
  const machineOf = (id: string): string | undefined =>
    listed.find((one) => one.id === id && !one.machine?.startsWith('host:'))?.machine
  const spare = spareVoters(voters, whole.solo)
  const meta = [
    ...logFindings(raft.peers, machineOf, spare),
    ...metaCodes(raft, cluster?.version ?? 1, spare, ofOtherHistories, machineOf),
    ...clusterCodes(sources, raft),
    ...clocks.codes,
    ...(gateways?.findings() ?? []),
    ...addressFindings(sources),
    ...(jobs?.codes ?? []),
    ...awaitedDirectories(jobs?.archives ?? [], control.codes ?? []),
    ...(alerts?.codes ?? []),
  ]
  const security = sources.security?.findings() ?? { codes: [], notices: [] }
  const codes = [...meta, ...(control.codes ?? []), ...security.codes]
  const alarming = codes.some(({ code }) => !notices.has(code ?? ''))
  const verdict = worst(control.verdict ?? 'healthy', alarming ? 'degraded' : 'healthy')
  const gatewayMachines = sources.control.current?.processes.machinesOf('gateway')
  return {
    ...control,
    verdict,
    ...(withDownMachines(sources.control.current, raft, { ...control, codes }, verdict) ?? {
      summary: summaryOf(control, raft, meta, verdict),
      codes,
    }),
    meta: listed,
    notices: [
      ...(control.notices ?? []),
      ...(backups?.notices() ?? []),
      ...(backupAges?.notices() ?? []),
      ...(journals?.notices() ?? []),
      ...(rescueTurns?.notices() ?? []),
      ...(members?.notices() ?? []),
      ...(sources.witnesses?.notices() ?? []),
      ...security.notices,
      ...(jobs?.notices?.filter((notice) => notice !== noCopyOutside || applied.objects > 0) ?? []),
      ...(sources.machine.points ? masterKeyNotices(sources.machine.points) : []),
      ...(sources.drills?.notices() ?? []),
      ...(sources.releases?.notices() ?? []),
      ...(sources.rotation?.notices() ?? []),
      ...endpointNotices(sources),
      ...(alerts?.notices ?? []),
      ...(sources.handover?.notices() ?? []),
      ...clocks.notices.filter(({ code }) => !security.notices.some((one) => one.code === code)),
    ],
    ...(backup && { backup }),
    ...(endpoint && { endpoint }),
    ...(lastBackup && { lastBackup }),
    ...(rescue && { rescue }),
    gateways: gateways?.list().map((one) => ({ ...one, machine: gatewayMachines?.get(one.id) ?? '' })) ?? [],
    replication: jobs?.lags.map(lagEntry) ?? [],
    work: [
      ...(sources.control.current?.work.measure() ?? []),
      ...(sources.rotation?.work() ?? []),
      ...(jobs?.archives?.flatMap(({ running }) => running) ?? []),
    ].map(workEntry),
    archives: jobs?.archives?.map((archive) => JSON.stringify(archive)) ?? [],
    pairedBuckets: jobs?.pairedBuckets ?? [],
    clusterId: cluster?.clusterId ?? '',
    clusterVersion: cluster?.version ?? 0,
    objects: applied.objects,
    bytes: applied.bytes,
  }
}

/** The summary and the codes while a machine is down. Undefined if none is. */
function withDownMachines(
  leader: Leadership | undefined,
  raft: ReplicatorStatus,
  status: ControlPart,
  verdict: string,
): Pick<ControlPart, 'summary' | 'codes'> | undefined {
  const down = leader?.processes.down() ?? []
  // Outdated meta nodes hear from no machine, and that code explains why.
  if (down.length === 0 || status.codes?.some(({ code }) => code === 'META_OUTDATED') === true) return undefined
  const storage = (health: string): string[] =>
    (status.nodes ?? []).flatMap(({ id, mode, health: its }) =>
      its === health && mode !== 'decommissioned' && (mode !== 'maintenance' || health !== 'down') ? (id ?? []) : [],
    )
  const gateways = leader?.gateways.list().flatMap(({ id, state }) => (state === 'down' ? id : [])) ?? []
  const failed = { meta: silentPeers(raft), down: storage('down'), suspected: storage('suspected'), gateways }
  const { findings, codes } = coverByMachines(down, failed, status.codes ?? [])
  const names = shortList(down.map(({ name }) => name))
  // With such a code, the controllers' summary is about the data and not about nodes.
  const ofData = codes.some(({ code }) => code?.startsWith('CHUNKS_') === true && code !== 'CHUNKS_CHECKING')
    ? status.summary?.replace(/^[a-z-]+: /, '')
    : codes.find(({ code, coveredBy }) => coveredBy === undefined && !notices.has(code ?? ''))?.summary
  const cause = down.length === 1 ? `machine ${names} is down` : `machines ${names} are down`
  return { summary: `${verdict}: ${cause}${ofData ? `; ${ofData}` : ''}`, codes: [...findings, ...codes] }
}

function worst(a: string, b: string): string {
  const rank = (verdict: string): number => verdicts.findIndex((one) => one === verdict)
  return rank(a) >= rank(b) ? a : b
}

function silentPeers(raft: ReplicatorStatus): string[] {
  return namesOf(raft, (peer) => peer.id !== raft.id && !peer.reachable)
}

function namesOf(raft: ReplicatorStatus, which: (peer: PeerStatus) => boolean): string[] {
  return raft.peers.filter(which).map((peer) => peer.id)
}

/** `spare` is counted like the metadata's part of "can lose", so that the two statements agree. */
function metaCodes(
  raft: ReplicatorStatus,
  version: number,
  spare: number,
  ofOtherHistories: readonly string[],
  machineOf: (id: string) => string | undefined,
): HealthFinding[] {
  const codes: HealthFinding[] = []
  const add = (code: HealthCodeName, severity: 'warning' | 'critical', text: FindingText): void => {
    codes.push({ code, severity, ...text })
  }
  const silent = silentPeers(raft)
  if (silent.length > 0) {
    const old = namesOf(raft, ({ id, versionMax }) => silent.includes(id) && versionMax > 0 && versionMax < version)
    const apart = silent.filter((id) => ofOtherHistories.includes(id)).join(', ')
    const machines = shortList([...new Set(silent.flatMap((id) => machineOf(id) || []))])
    const down = `meta ${silent.join(', ')} does not answer: ${showMetaMargin(spare)}`
    const restart = `restart it${machines && `, or check on machine ${machines} that the drive of its data directory works and has space`}`
    const keep = 'keep its directory, and see docs/operating/metadata.md, Stale metadata'
    const usual =
      apart === '' ? withAdvice(down, restart, '; ') : withAdvice(`${down}; ${apart} has another history`, keep)
    const tooOld = `${down}; the binary on ${old.join(', ')} is too old for version ${version}`
    add('META_DOWN', spare > 0 ? 'warning' : 'critical', old.length > 0 ? withAdvice(tooOld, 'upgrade it') : usual)
  }
  if (raft.solo) {
    const others = raft.peers.filter((peer) => peer.id !== raft.id && peer.role === 'follower')
    const remedy = others.length > 0 ? 'bring the other meta node back' : 'add another meta node, and let it catch up'
    add('META_ONE_COPY', 'critical', withAdvice('the newest metadata has one full copy', remedy))
  }
  if (raft.diverged.length > 0) {
    const who = raft.diverged.join(', ')
    add(
      'META_DIVERGED',
      'critical',
      withAdvice(`meta ${who} has a state that differs from ${raft.id}`, 'replace the one that is wrong'),
    )
  }
  const low = namesOf(raft, (peer) => peer.lowSpace)
  if (low.length > 0) {
    const isRefused = low.includes(raft.id) || quorumLacksSpace(raft.peers)
    const effect = isRefused
      ? 'new writes are refused'
      : 'it stops when its disk is full, and refuses new writes if it becomes leader'
    const cause = `the disk of meta ${low.join(', ')} is almost full: ${effect}`
    add('META_LOW_SPACE', 'critical', withAdvice(cause, 'free up space', '; '))
  }
  const learners = namesOf(raft, (peer) => peer.role === 'learner')
  if (learners.length > 0) {
    add('META_LEARNER', 'warning', { summary: `meta ${learners.join(', ')} is catching up and does not vote yet` })
  }
  return codes
}

function clusterCodes({ machine, replicator, control }: StatusSources, raft: ReplicatorStatus): HealthFinding[] {
  const codes: HealthFinding[] = []
  const cluster = machine.cluster()
  if (cluster === undefined) return codes
  const incarnation = Math.max(cluster.incarnation, replicator.clusterIncarnation())
  const hold = control.current?.histories.hold
  if (hold !== undefined && hold.evidence.length > 0) codes.push(staleFinding(hold.evidence, hold.lastWriteMs))
  else if (cluster.deletesHeld || incarnation > cluster.incarnation) {
    const why = incarnation > 1 ? 'after a metadata recovery' : 'because a disk is newer than the metadata'
    const next = 'check that no data is missing, then run "holdfast deletes resume"'
    codes.push({ code: 'DELETES_HELD', severity: 'warning', ...withAdvice(`deletes are held ${why}`, next) })
  }
  const versions = [...raft.peers, ...storageVersions(control.current)].map((node) => node.versionMax)
  const possible = Math.min(newestVersion, ...versions)
  if (possible > cluster.version) {
    const risk =
      cluster.version < historyVersion
        ? '. Until then, a reverted system disk can go unnoticed, and newer data is then deleted'
        : ''
    const cause = `every node supports version ${possible}, but ${cluster.version} is active`
    codes.push({
      code: 'VERSION_BEHIND',
      severity: 'warning',
      ...withAdvice(cause, `"holdfast upgrade" raises it${risk}`),
    })
  }
  return codes
}

function summaryOf(
  control: ControlPart,
  raft: ReplicatorStatus,
  codes: readonly HealthFinding[],
  verdict: string,
): string {
  const silent = silentPeers(raft)
  const alarm = codes.find(({ code }) => !notices.has(code ?? ''))
  if (alarm === undefined) return control.summary ?? ''
  const meta =
    silent.length > 0
      ? `${raft.peers.length - silent.length} of ${raft.peers.length} meta nodes answer`
      : (alarm.summary ?? '')
  return control.verdict === 'healthy' || !control.summary ? `${verdict}: ${meta}` : `${control.summary}; ${meta}`
}

/** The meta nodes as this one sees them. */
export function membersStatus(
  raft: ReplicatorStatus,
  leader: Leadership | undefined,
): holdfast.v1.MetaStatus.$Properties[] {
  const locations = leader === undefined ? [] : locateMetaNodes(leader.topology, raft.peers)
  const machines = leader?.processes.machinesOf('meta')
  return raft.peers.map((peer, at) => ({
    id: peer.id,
    addresses: [...peer.addresses],
    role: peer.role,
    reachable: peer.id === raft.id || peer.reachable,
    term: raft.term,
    applied: peer.id === raft.id ? raft.applied : peer.match,
    versionMax: peer.versionMax,
    lowSpace: peer.lowSpace,
    logFault: peer.logFault ?? '',
    machine: machines?.get(peer.id) ?? locations[at]?.machine ?? '',
    zone: locations[at]?.zone ?? '',
  }))
}

/** The highest version that each storage node in service supports; 0 for a node that was not heard in this term. */
export function storageVersions(leader: Leadership | undefined): { id: string; versionMax: number }[] {
  if (leader === undefined) return []
  const nodes = [...leader.topology.nodes.values()].filter((node) => node.record.mode !== 'decommissioned')
  return nodes.map(({ id }) => ({ id, versionMax: leader.sessions.versionOf(id) }))
}
