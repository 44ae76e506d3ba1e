/**
 * Chooses which machines run a meta node, one step at a time (docs/design/metadata.md).
 *
 * Invariants: at most one member is joining. A voter is removed only if it is lost, or if it is retiring and the wanted
 * number of others vote. No removal leaves the cluster without a reachable majority. A member that belongs to no
 * machine is counted, and never removed. A witness machine votes while two full members stay and no third can join.
 */

import type { NodeId, ZoneId } from '../../model/ids.ts'
import { majority } from '../../model/limits.ts'

/** A voter is replaced after it has been unreachable for this long. That covers a reboot and most repairs. */
export const replaceAfterMs: number = 30 * 60_000

/** A member of the Raft configuration. */
export interface MemberFacts {
  readonly id: NodeId
  readonly role: 'voter' | 'learner' | 'witness'
  /** How long this leader has not reached it. Undefined while it is reachable. */
  readonly downMs: number | undefined
  readonly zone: ZoneId | undefined
}

export interface MachineFacts {
  readonly name: string
  readonly zone: ZoneId
  readonly isServer: boolean
  /** Its member can only be a witness. */
  readonly isWitness: boolean
  /** It is a running server or witness in service, on which a new meta node could start now. */
  readonly isEligible: boolean
  /** An operator is removing it. */
  readonly isLeaving: boolean
  /** How often its meta node has stalled while joining. */
  readonly stalls: number
  readonly member: { readonly id: NodeId; readonly state: 'joining' | 'member' } | undefined
  /** Its member will not return. */
  readonly isLost: boolean
  /** Its member does not vote yet, and makes no progress. */
  readonly isStalled: boolean
}

export interface MemberPlan {
  /** The wanted number of voters. */
  readonly count: number
  /** Voters that are removed once enough others vote. */
  readonly retiring: readonly NodeId[]
}

export interface ClusterFacts {
  readonly leader: NodeId
  readonly plan: MemberPlan
  readonly members: readonly MemberFacts[]
  /** In the order in which they joined. */
  readonly machines: readonly MachineFacts[]
  /** A maintenance or an upgrade is in progress, so a member that is down is expected back. */
  readonly isPaused: boolean
}

export type RemovalCause = 'lost' | 'stalled' | 'retired'

export type MemberStep =
  /** Gives the machine a new member id. `replaces` then retires. */
  | { readonly kind: 'choose'; readonly machine: string; readonly replaces?: NodeId }
  /**
   * Adds its meta node as a witness, or as a learner that Raft's leader promotes when it has caught up. `replaces` leaves
   * when it gets its vote.
   */
  | { readonly kind: 'add'; readonly machine: string; readonly replaces?: NodeId }
  /** Records that its meta node votes. */
  | { readonly kind: 'confirm'; readonly machine: string }
  /** Takes its meta node out of the configuration. */
  | { readonly kind: 'remove'; readonly machine: string; readonly cause: RemovalCause }
  /** Takes a member that is not in the configuration off the machine's record. */
  | { readonly kind: 'clear'; readonly machine: string }
  /** The leader is the next to be removed. */
  | { readonly kind: 'transfer' }
  | { readonly kind: 'plan'; readonly plan: MemberPlan }

/** Undefined if there is nothing to do now. */
export function nextStep(facts: ClusterFacts): MemberStep | undefined {
  const { members, machines } = facts
  if (!choosesMembers(facts)) return undefined
  const joiner = machines.find((one) => isJoining(facts, one))
  const repair = dropFormer(facts, joiner === undefined) ?? removeLost(facts)
  if (repair !== undefined) return repair
  if (joiner !== undefined) return joiner.isWitness ? followWitness(facts, joiner) : followJoiner(facts, joiner)
  // An operator is adding it.
  if (members.some(({ role }) => role === 'learner')) return undefined
  const plan = settledPlan(facts)
  if (plan.count !== facts.plan.count || plan.retiring.length !== facts.plan.retiring.length) {
    return { kind: 'plan', plan }
  }
  const staying = stayingVoters(facts)
  if (staying.length < plan.count) {
    const candidate = bestCandidate(facts, staying)
    return candidate === undefined ? settleWitness(facts) : { kind: 'choose', machine: candidate.name }
  }
  if (staying.length < votersOf(facts).length) return removeRetiring(facts, staying)
  return facts.isPaused ? undefined : (replaceDown(facts, staying) ?? spreadOverZones(facts, staying))
}

/** False without machines, and beside a witness that belongs to none. An operator then changes the members. */
export function choosesMembers(facts: ClusterFacts): boolean {
  const witness = witnessOf(facts)
  return facts.machines.length > 0 && (witness === undefined || machineOf(facts, witness) !== undefined)
}

/** The plan for `count` voters. If there are more, it retires those that are missed least. */
export function planFor(facts: ClusterFacts, count: number): MemberPlan {
  const retiring: NodeId[] = []
  for (;;) {
    const staying = stayingVoters({ ...facts, plan: { count, retiring } })
    const [surplus] = leastMissedFirst(facts, staying)
    if (staying.length <= count || surplus === undefined) return { count, retiring }
    retiring.push(surplus.id)
  }
}

/** The machines that could take a full member now. */
export function candidatesOf({ machines }: ClusterFacts): MachineFacts[] {
  return machines.filter((one) => !one.isWitness && isFree(one))
}

/** The machines that could take a witness now, the best first. */
export function spareWitnessesOf({ machines }: ClusterFacts): MachineFacts[] {
  return machines.filter((one) => one.isWitness && isFree(one)).sort((a, b) => a.stalls - b.stalls)
}

function isFree({ isEligible, isLeaving, member }: MachineFacts): boolean {
  return isEligible && !isLeaving && member === undefined
}

/** How many more of these voters may fail. Negative if the reachable ones are no majority. */
export function spareOf(voters: readonly Pick<MemberFacts, 'downMs'>[]): number {
  return voters.filter(({ downMs }) => downMs === undefined).length - majority(voters.length)
}

function memberOf({ members }: ClusterFacts, { member }: MachineFacts): MemberFacts | undefined {
  return members.find(({ id }) => id === member?.id)
}

function machineOf({ machines }: ClusterFacts, { id }: MemberFacts): MachineFacts | undefined {
  return machines.find(({ member }) => member?.id === id)
}

function isJoining(facts: ClusterFacts, machine: MachineFacts): boolean {
  return !machine.isLost && (machine.member?.state === 'joining' || memberOf(facts, machine)?.role === 'learner')
}

function votersOf({ members }: ClusterFacts): MemberFacts[] {
  return members.filter(({ role }) => role === 'voter')
}

function witnessOf({ members }: ClusterFacts): MemberFacts | undefined {
  return members.find(({ role }) => role === 'witness')
}

function stayingVoters(facts: ClusterFacts): MemberFacts[] {
  return votersOf(facts).filter((voter) => {
    const machine = machineOf(facts, voter)
    return machine === undefined || !(machine.isLeaving || facts.plan.retiring.includes(voter.id))
  })
}

/** Handles a record whose member was removed, or was left behind by a recovery or a restore. */
function dropFormer(facts: ClusterFacts, mayChoose: boolean): MemberStep | undefined {
  const former = facts.machines.find(
    (one) => one.member !== undefined && memberOf(facts, one) === undefined && !isJoining(facts, one),
  )
  if (former === undefined) return undefined
  const { name: machine, isLost, isEligible, isLeaving } = former
  const isWanted = !former.isWitness && stayingVoters(facts).length < facts.plan.count
  const isQuiet = mayChoose && facts.members.every(({ role }) => role !== 'learner')
  return { kind: isLost && isEligible && !isLeaving && isWanted && isQuiet ? 'choose' : 'clear', machine }
}

/** A lost member cannot be kept until its successor votes, because the successor needs its address. */
function removeLost(facts: ClusterFacts): MemberStep | undefined {
  const plan = settledPlan(facts)
  for (const machine of facts.machines) {
    const member = machine.isLost ? memberOf(facts, machine) : undefined
    const step = member && removal(facts, member, 'lost')
    // The count must be recorded while the member still counts.
    if (step !== undefined) return plan.count > facts.plan.count ? { kind: 'plan', plan } : step
  }
  return undefined
}

function removal(facts: ClusterFacts, member: MemberFacts, cause: RemovalCause): MemberStep | undefined {
  const machine = machineOf(facts, member)
  const rest = facts.members.filter((one) => one !== member && one.role !== 'learner')
  if (machine === undefined || spareOf(rest) < 0 || rest.every(({ role }) => role === 'witness')) return undefined
  return member.id === facts.leader ? { kind: 'transfer' } : { kind: 'remove', machine: machine.name, cause }
}

function followJoiner(facts: ClusterFacts, joiner: MachineFacts): MemberStep | undefined {
  const { name: machine, isStalled, isLeaving } = joiner
  const member = memberOf(facts, joiner)
  if (member?.role === 'voter') return { kind: 'confirm', machine }
  const isUnwanted = isLeaving || stayingVoters(facts).length >= facts.plan.count
  if (member !== undefined)
    return isStalled || isUnwanted ? removal(facts, member, isStalled ? 'stalled' : 'retired') : undefined
  if (isStalled || isUnwanted) return { kind: 'clear', machine }
  if (facts.members.some(({ role }) => role === 'learner')) return undefined
  const witness = votersOf(facts).length === 2 ? witnessOf(facts) : undefined
  return { kind: 'add', machine, ...(witness && { replaces: witness.id }) }
}

/** True if two full members stay, and no other server could take a third. One more may be leaving. */
function needsWitness(facts: ClusterFacts): boolean {
  return stayingVoters(facts).length === 2 && votersOf(facts).length <= 3 && candidatesOf(facts).length === 0
}

function followWitness(facts: ClusterFacts, joiner: MachineFacts): MemberStep | undefined {
  const { name: machine, isStalled, isLeaving } = joiner
  if (memberOf(facts, joiner) !== undefined) return { kind: 'confirm', machine }
  if (isStalled || isLeaving || !needsWitness(facts)) return { kind: 'clear', machine }
  const staying = stayingVoters(facts)
  const leaving = votersOf(facts).find((voter) => !staying.includes(voter))
  // The new witness has no entries, so it cannot make up for a member that is down.
  if (spareOf(staying) < 0 || facts.members.some(({ role }) => role === 'learner')) return undefined
  if (leaving?.id === facts.leader) return { kind: 'transfer' }
  return { kind: 'add', machine, ...(leaving && { replaces: leaving.id }) }
}

/** No server can take another full member. */
function settleWitness(facts: ClusterFacts): MemberStep | undefined {
  const witness = witnessOf(facts)
  const [spare] = spareWitnessesOf(facts)
  if (witness === undefined) {
    const isDue = spare !== undefined && needsWitness(facts) && spareOf(stayingVoters(facts)) === 0
    return isDue ? { kind: 'choose', machine: spare.name } : undefined
  }
  const isReplaced = spare !== undefined && !facts.isPaused && (witness.downMs ?? 0) >= replaceAfterMs
  // Beside the only server it could only stop the cluster.
  const isUseless =
    votersOf(facts).length === 1 && !facts.machines.some((one) => one.isServer && one.member === undefined)
  return isReplaced || isUseless ? removal(facts, witness, 'retired') : undefined
}

/**
 * A cluster that has five voters keeps five. No member retires before its replacement has arrived, because the reason may
 * be gone by the time another machine is available.
 */
function settledPlan(facts: ClusterFacts): MemberPlan {
  const staying = stayingVoters(facts).length
  const count = staying >= 5 ? Math.max(facts.plan.count, 5) : facts.plan.count
  const isVoter = (id: NodeId): boolean => votersOf(facts).some((voter) => voter.id === id)
  const isWaiting = facts.machines.some((one) => isJoining(facts, one))
  return { count, retiring: staying < count && !isWaiting ? [] : facts.plan.retiring.filter(isVoter) }
}

function removeRetiring(facts: ClusterFacts, staying: readonly MemberFacts[]): MemberStep | undefined {
  const retiring = votersOf(facts).filter((voter) => !staying.includes(voter))
  const areAllUp = staying.every(({ downMs }) => downMs === undefined)
  // A retiring voter that runs is needed while another one is down.
  const [first] = leastMissedFirst(facts, retiring).filter(({ downMs }) => areAllUp || downMs !== undefined)
  if (first !== undefined) return removal(facts, first, 'retired')
  return facts.isPaused ? undefined : replaceDown(facts, staying)
}

function replaceDown(facts: ClusterFacts, staying: readonly MemberFacts[]): MemberStep | undefined {
  const down = leastMissedFirst(facts, staying).find(({ downMs = 0 }) => downMs >= replaceAfterMs)
  return down && replacement(facts, staying, down)
}

function spreadOverZones(facts: ClusterFacts, staying: readonly MemberFacts[]): MemberStep | undefined {
  const [crowded] = leastMissedFirst(facts, staying)
  if (crowded === undefined || staying.some(({ downMs }) => downMs !== undefined)) return undefined
  const isBetter = ({ zone }: MachineFacts): boolean => countIn(staying, zone) + 1 < countIn(staying, crowded.zone)
  const machines = facts.machines.map((one) => ({ ...one, isEligible: one.isEligible && isBetter(one) }))
  return replacement({ ...facts, machines }, staying, crowded)
}

function replacement(facts: ClusterFacts, staying: readonly MemberFacts[], old: MemberFacts): MemberStep | undefined {
  const candidate = bestCandidate(
    facts,
    staying.filter((voter) => voter !== old),
  )
  return candidate && { kind: 'choose', machine: candidate.name, replaces: old.id }
}

function countIn(voters: readonly MemberFacts[], zone: ZoneId | undefined): number {
  return zone === undefined ? 0 : voters.filter((voter) => voter.zone === zone).length
}

/** The sort is stable, so the machine that joined first wins a tie. */
function bestCandidate(facts: ClusterFacts, staying: readonly MemberFacts[]): MachineFacts | undefined {
  return candidatesOf(facts).sort(
    (a, b) => a.stalls - b.stalls || countIn(staying, a.zone) - countIn(staying, b.zone),
  )[0]
}

/** Of the voters that belong to a machine: the longest down, then those in crowded zones, followers, and the newest. */
function leastMissedFirst(facts: ClusterFacts, voters: readonly MemberFacts[]): MemberFacts[] {
  const own = facts.machines.flatMap((machine) => voters.find(({ id }) => id === machine.member?.id) ?? [])
  return own
    .reverse()
    .sort(
      (a, b) =>
        (b.downMs ?? -1) - (a.downMs ?? -1) ||
        countIn(voters, b.zone) - countIn(voters, a.zone) ||
        Number(a.id === facts.leader) - Number(b.id === facts.leader),
    )
}
