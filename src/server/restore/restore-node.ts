/**
 * Restores the metadata from a machine's disks into the directory of a new meta node.
 *
 * The restored cluster takes over the storage nodes. So this refuses while the same history is still running, and while
 * another machine has newer metadata. All checks use the state after the replay, whose keys and members may differ from
 * those of the backup.
 */

import { containsMark, isGivenUp } from '../../core/meta/history/read.ts'
import { mustHaveAuthority } from '../../core/meta/machines/execute.ts'
import { isRemovedStorageNode } from '../../core/meta/machines/read.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import type { AccessRecord } from '../../core/meta/schema/access-records.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { KeyRing } from '../../meta/keys/ring.ts'
import {
  type FirstMember,
  restoreDirectory,
  type RestoreReport,
  storageIn,
  withStore,
} from '../../meta/recovery/restore.ts'
import { stateName } from '../../meta/state/machine.ts'
import { createPoints, type MetaPoints } from '../../meta/state/queries.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import { hostOf, portOf, withoutBrackets } from '../../model/address.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import type { Env } from '../../ports/env.ts'
import type { Kv } from '../../ports/kv.ts'
import type { NetClient } from '../../ports/net.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Authority } from '../../ports/security/enrollment.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { FurthestState, type NamedSource, type ReachedState, type Sources } from './furthest-state.ts'
import {
  describeTrace,
  findTraces,
  firstOfEachKind,
  type HistoryTrace,
  journalLagMs,
  laterThan,
} from './later-changes.ts'
import { OldDirectory } from './old-directory.ts'
import { askMachines, checkNewest, leaderLacks, type OtherMachine } from './other-machines.ts'
import { askWitnesses, silentWitnessWarning, witnessGaps } from './overrule-witness.ts'
import { checkOneCluster, surveyDisks } from './survey.ts'
import type { OnWork } from './progress.ts'

export interface RestoreEnv extends Pick<Env, 'clock' | 'hasher'> {
  readonly crypto: Crypto
  /** A client with the certificate of a meta node. */
  connect(authority: Authority): Promise<NetClient>
  /** Throws CONDITION_FAILED if one of the members answers, or one of the storage nodes has a leader. */
  checkStopped(clusterId: string, members: Assignment['members'], storage: readonly string[]): Promise<void>
}

export interface NodeRestore {
  readonly disks: readonly BackupDisk[]
  /** The machine's meta directory, unless it is empty. */
  readonly current?: OldDirectory | undefined
  readonly named?: NamedSource | undefined
  /** False: the backup as it is. */
  readonly replays?: boolean | undefined
  readonly masterKeys: readonly Uint8Array[]
  /** A cluster incarnation that the disks may not have seen. */
  readonly seen?: number | undefined
  /** The members that the machine remembers. They may have joined after the restored state. */
  readonly laterMembers?: Assignment['members'] | undefined
  readonly laterWitnesses?: Assignment['members'] | undefined
  readonly copy?: boolean | undefined
  /** The data directory, for `holdfast server --restore`. Only there does a named source end another history. */
  readonly dir?: string | undefined
  readonly onWork?: OnWork | undefined
  /** Throws if the master key does not fit. */
  checkAccess?(access: AccessRecord): void
  /** The new member. `own` is the record of the machine that has these disks. */
  memberOf(own: MachineRecord | undefined): Promise<Pick<FirstMember, 'node' | 'addresses'>>
}

export interface RestoredNode extends RestoreReport {
  /** The backup or the directory at which the replay began, and its age by the clock of this machine. */
  readonly file: string
  readonly ageMs: number
  /** The last restored entry, and its time. */
  readonly reachedIndex: number
  readonly reachedMs: number
  readonly objects: number
  /** True if the other machines give up their meta directories by themselves. */
  readonly isChosen: boolean
  /** One line for each damaged source, each history that was left out, and the machines that were not asked. */
  readonly warnings: readonly string[]
  /** One line for each kind of proof that these disks or a witness knew changes which the restore lacks. It is then no plain success. */
  readonly gaps: readonly string[]
}

/** Throws CONDITION_FAILED, LOCKED, or as `FurthestState.build` does. It can then be repeated in the same directory. */
export async function restoreNode(env: RestoreEnv, stores: NodeStores, options: NodeRestore): Promise<RestoredNode> {
  const { named, copy } = options
  const sources = await sourcesOf(options)
  const [clusterId = ''] = sources.survey.clusters.keys()
  const traces = options.replays === false ? [] : await findTraces(options.disks, sources.survey)
  const search = new FurthestState(stores, env.hasher, { ...sources, onWork: options.onWork })
  const { member, ...report } = await restoreDirectory(stores, { node: 'restoring', clusterId }, async () => {
    const state = await search.build()
    const checked = await withStore(stores, stateName, (kv) => check(env, options, sources, state, kv))
    const later = await withStore(stores, stateName, async (kv) => laterThan(kv, state, traces))
    const gaps = [...gapsOf(later, state, named), ...(options.replays === false ? [] : checked.gaps)]
    const isChosen = named !== undefined && options.dir !== undefined
    // A machine that remembers no cluster has only the disks.
    const mayBeTrial = options.dir !== undefined && options.laterMembers === undefined
    return { ...checked, gaps, state, copy, isChosen, mayBeTrial, source: state.start }
  })
  const { file, start, applied, mark } = member.state
  return {
    ...report,
    backup: start,
    file,
    ageMs: Math.max(0, Math.round(env.clock.wallMs() - start.createdMs)),
    reachedIndex: applied.index,
    reachedMs: Math.max(applied.timeMs, applied.index === start.index ? start.createdMs : 0),
    objects: applied.objects,
    isChosen: member.isChosen && mark !== undefined,
    warnings: [...new Set([...search.skipped, ...member.warnings])],
    gaps: member.gaps,
  }
}

/** Other histories are no gap: the operator has named this one, or the restored cluster reports them and holds deletes. */
function gapsOf(later: readonly HistoryTrace[], state: ReachedState, named: NamedSource | undefined): string[] {
  const lost = later.filter(({ kind, index, incarnation = state.incarnation, leadership, timeMs = 0 }) => {
    if (index <= state.index && incarnation <= state.incarnation) return false
    if (kind === 'mark' && timeMs <= state.applied.timeMs + journalLagMs) return false
    if (named === undefined) return incarnation >= state.incarnation
    return leadership !== undefined && leadership === state.mark?.leadership
  })
  return firstOfEachKind(lost).map(describeTrace)
}

async function sourcesOf({ disks, current, named, replays = true }: NodeRestore): Promise<Sources> {
  const survey = await surveyDisks(disks)
  const isOther = named?.kind === 'directory' && named.path !== current?.path
  const directory = isOther ? await OldDirectory.read(named.stores, named.path) : current
  for (const old of [current, directory])
    if (old?.owner !== undefined) survey.clusters.set(old.owner.clusterId, old.path)
  checkOneCluster(survey.clusters)
  if (replays) return { survey, directory, named }
  if (named !== undefined && named.kind !== 'backup') throw new StoreError('USAGE', '--replay off needs a backup file')
  return { survey: { ...survey, journals: [] }, directory: undefined, named }
}

async function check(
  env: RestoreEnv,
  options: NodeRestore,
  sources: Sources,
  state: ReachedState,
  kv: Kv,
): Promise<
  Pick<FirstMember, 'node' | 'addresses'> & {
    readonly seen: number
    readonly warnings: string[]
    readonly gaps: string[]
  }
> {
  const { current, named, dir, laterMembers = [] } = options
  const points = createPoints((key) => kv.getSync(key))
  options.checkAccess?.(points.access())
  const identities = await Promise.all(options.disks.map((disk) => disk.identity().catch(() => undefined)))
  const [own] = identities.flatMap((disk) =>
    points.machines().filter(({ storageIds }) => storageIds.includes(disk?.nodeId ?? '')),
  )
  const member = await options.memberOf(own)
  const warnings = leftOut(sources, state, points)
  if (options.copy === true) return { ...member, seen: options.seen ?? 1, warnings, gaps: [] }
  const { clusterId } = state.start
  const { members, witnesses } = membersOf(state, points, options)
  const net = await connect(env, options, points)
  try {
    const answers = await askMachines(net, clusterId, othersOf(points, laterMembers, own))
    const known = [
      options.seen,
      current?.owner?.clusterIncarnation,
      ...answers.map(({ newest }) => newest?.seenIncarnation),
    ]
    const seen = Math.max(sources.survey.seen, ...known.map((one) => one ?? 1))
    let othersFollow = false
    if (named !== undefined && dir !== undefined) {
      // The end of a Raft log may be uncommitted, so a leader of the same history may lack it.
      const mark = state.usesDirectory ? sources.directory?.state?.mark : state.mark
      const source = { machine: own?.name ?? member.node, path: named.path, command: restoreCommand(dir, named.path) }
      const report = { ...source, kind: 'journal', timeMs: state.applied.timeMs, incarnation: state.incarnation }
      othersFollow = await isOtherHistory(state, points, current, seen)
      othersFollow ||= mark !== undefined && (await leaderLacks(net, members, { ...report, mark, index: mark.index }))
    }
    const ask = (overrules: boolean): ReturnType<typeof askWitnesses> =>
      askWitnesses({ net, clock: env.clock }, clusterId, othersFollow ? [] : witnesses, overrules)
    const asked = await ask(false)
    if (!othersFollow) await env.checkStopped(clusterId, [...members, ...asked.silent], await storageIn(kv))
    if (named === undefined) warnings.push(...checkNewest(state, answers, dir))
    // This comes last, because a restore that is refused must leave the witness its vote.
    const overruled = await ask(true)
    warnings.push(...overruled.silent.map(silentWitnessWarning))
    return { ...member, seen, warnings, gaps: witnessGaps([...asked.ends, ...overruled.ends], state) }
  } finally {
    await net?.close()
  }
}

/** Those of the state, and those that the machine remembers. A witness that belongs to no machine is among `members`. */
function membersOf(
  state: ReachedState,
  points: MetaPoints,
  { laterMembers = [], laterWitnesses = [] }: NodeRestore,
): Record<'members' | 'witnesses', Assignment['members']> {
  const all = state.members.flatMap(({ id, addresses }) => addresses.map((address) => ({ id, address })))
  const isWitness = ({ id }: { readonly id: string }): boolean =>
    points.machines().some(({ role, member }) => role === 'witness' && member?.id === id)
  const witnesses = new Map([...all.filter(isWitness), ...laterWitnesses].map((one) => [one.address, one]))
  return { members: [...all.filter((one) => !isWitness(one)), ...laterMembers], witnesses: [...witnesses.values()] }
}

/** True if this machine's files show that the cluster has gone on without changes of the state. */
async function isOtherHistory(
  { mark, incarnation }: ReachedState,
  { records }: MetaPoints,
  current: OldDirectory | undefined,
  seen: number,
): Promise<boolean> {
  if (mark === undefined) return false
  const running = current?.owner?.clusterIncarnation === seen ? current : undefined
  if (running?.state?.mark === undefined) return incarnation < seen
  return !containsMark(records, running.state.mark) && !(await running.contains(mark))
}

/** The machines that may have backups. */
function othersOf(
  points: MetaPoints,
  laterMembers: Assignment['members'],
  own: MachineRecord | undefined,
): OtherMachine[] {
  const later = laterMembers
    .map(({ id, address }) => ({ name: id, host: withoutBrackets(hostOf(address)), port: portOf(address) ?? 0 }))
    .filter(({ host, port }) => !points.machines().some((one) => one.host === host && one.port === port))
  const recorded = points
    .machines()
    .filter(({ role, name }) => role === 'server' && name !== own?.name)
    .map((one) => ({ ...one, storageIds: one.storageIds.filter((id) => !isRemovedStorageNode(points.records, id)) }))
  return [...recorded, ...later]
}

/** Undefined if no certificate can be issued, as without a master key. */
async function connect(
  env: RestoreEnv,
  { masterKeys, dir }: NodeRestore,
  points: MetaPoints,
): Promise<NetClient | undefined> {
  try {
    return await env.connect(authorityOf(env.crypto, points, masterKeys)).catch(() => undefined)
  } catch (error) {
    // A server could not start without the CA, so it must refuse before it replaces anything.
    if (dir !== undefined && masterKeys.length > 0) throw error
    return undefined
  }
}

function authorityOf(crypto: Crypto, points: MetaPoints, masterKeys: readonly Uint8Array[]): Authority {
  const keys = masterKeys.flatMap((masterKey) => new KeyRing({ crypto, masterKey }, points).all())
  return unsealAuthority(keys, mustHaveAuthority(points.records))
}

/** Describes the damage that the replay met, and the changes on this machine that the state lacks. */
function leftOut({ survey, directory, named }: Sources, state: ReachedState, { records }: MetaPoints): string[] {
  const lines = [...state.problems]
  const lacks = (path: string, index: number): string =>
    `${path} has changes up to entry ${index} that were not restored`
  for (const { file, end, damage } of survey.journals) {
    if (damage !== undefined && end.incarnation === state.incarnation) lines.push(damage)
    const isOfInterest = named === undefined || end.incarnation === state.incarnation
    if (isOfInterest && !containsMark(records, end) && !isGivenUp(records, end)) lines.push(lacks(file, end.index))
  }
  if (directory !== undefined && (named === undefined || state.usesDirectory)) {
    const mark = directory.state?.mark
    const isLeftOut = directory.lastIndex > state.index || (mark !== undefined && !containsMark(records, mark))
    if (isLeftOut) lines.push(lacks('the old meta directory', directory.lastIndex))
  }
  return lines
}
