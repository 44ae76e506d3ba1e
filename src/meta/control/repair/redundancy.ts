/**
 * Computes a chunk's redundancy, for repair, status counts and `chunk why` alike.
 *
 * A replica pending deletion never justifies a trim or delete (gc/pending-deletion.ts). But if no other is left, it is
 * still read and copied, so the chunk is at its last replica and not lost.
 *
 * A member of a stripe is judged by its stripe. It is lost only if it is a data member that cannot be decoded.
 */

import { type StripeHealth, stripeHealth } from '../../../core/erasure/stripe-health.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord, ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { classify, type CountedCopy, type RepairNeed } from '../../../core/repair/class.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { type RepairClass, repairClasses } from '../../../model/states.ts'
import type { ChunkFacts, StripeFacts } from './chunk-facts.ts'
import { copiesOf, crowdingOf } from './stripes/spread.ts'
import { isExposed } from './spread/exposure.ts'
import type { Topology } from '../nodes/topology.ts'
import { isUnavailable } from '../nodes/views.ts'
import { checkingOf, isAwaited } from './checking.ts'

export interface Redundancy {
  /** `checking`: what the chunk needs is known only once its disks have reported. */
  readonly need: RepairNeed | 'checking'
  readonly counted: readonly CountedCopy[]
  /** Disks with replicas pending deletion. Empty unless the chunk has no valid replica. */
  readonly spared: readonly DiskNumber[]
}

export function redundancyOf(topology: Topology, facts: ChunkFacts): Redundancy {
  const valid = byValidReplicas(topology, facts)
  if (valid.need === 'none' || valid.need === 'surplus') return valid
  const need = needDuringChecks(topology, facts, valid)
  return need === valid.need ? valid : { ...valid, need }
}

/** A kept chunk comes after all live ones. Only a drain or the balancer moves it in its turn, because they wait for it. */
export function classOf(need: RepairClass, { keptMs }: ChunkFacts, counted: readonly CountedCopy[]): RepairClass {
  if (keptMs === undefined) return need
  return counted.some(({ leaving }) => leaving) ? 'misplaced' : 'kept'
}

/** True for a replicated chunk in use whose replicas are all current, enough and well placed. */
export function isComplete(topology: Topology, record: ChunkRecord): boolean {
  const { copies: wanted, replicas, stripe } = record
  if (stripe !== undefined || wanted === 0 || !isReferenced(record)) return false
  const { need, counted } = byValidReplicas(topology, { wanted, replicas })
  return need === 'none' && counted.length === replicas.length
}

/** A chunk that would lack a replica even after the checks gets the class that it would have then. */
function needDuringChecks(topology: Topology, facts: ChunkFacts, { need, counted }: Redundancy): Redundancy['need'] {
  const { wanted, replicas, stripe } = facts
  if (need === 'lost') {
    const mayDecode = stripe !== undefined && canDecode(topology, stripe, (own) => isAwaited(topology, own))
    return mayDecode || isAwaited(topology, replicas) ? 'checking' : need
  }
  const checking = checkingOf(topology, replicas)
  if (checking.length > 0) {
    const isShort = stripe === undefined && counted.length > 0 && counted.length + checking.length < wanted
    return isShort ? classify(wanted, [...counted, ...checking], topology.live) : 'checking'
  }
  if (stripe === undefined || counted.length > 0) return need
  const ofMembers = stripe.members.map((own) => checkingOf(topology, own))
  if (ofMembers.every((own) => own.length === 0)) return need
  const copies = copiesOf(topology, stripe).map((own, i) => [...own, ...(ofMembers[i] ?? [])])
  return riskOf(topology, stripeHealth(stripe.k, copies, stripe.unit))
}

function byValidReplicas(topology: Topology, facts: ChunkFacts): Redundancy {
  const { wanted, replicas, moving, stripe } = facts
  const counted = topology.counted(replicas, moving)
  const spared = counted.length > 0 ? [] : pendingDeletionOn(topology, replicas)
  if (stripe !== undefined && wanted > 0) {
    const need =
      counted.length === 0 ? missingNeed(topology, stripe, spared) : presentNeed(topology, stripe, wanted, counted)
    return { need, counted, spared }
  }
  const need = classify(wanted, counted, topology.live, spared.length > 0)
  return { need: need === 'none' && isExposed(topology, facts, counted) ? 'misplaced' : need, counted, spared }
}

/** The health of a member's stripe, by its valid replicas. */
export function healthOf(topology: Topology, stripe: StripeFacts): StripeHealth {
  return stripeHealth(stripe.k, copiesOf(topology, stripe), stripe.unit)
}

/** True when k members have a valid replica or one that is pending deletion, or pass `alsoCounts`. */
export function canDecode(
  topology: Topology,
  { k, members, summary }: StripeFacts,
  alsoCounts?: (replicas: readonly ReplicaRecord[]) => boolean,
): boolean {
  const readable = members.filter(
    (own) => topology.counted(own).length + pendingDeletionOn(topology, own).length > 0 || alsoCounts?.(own),
  )
  return readable.length + (summary?.settled.length ?? 0) >= k
}

function missingNeed(topology: Topology, stripe: StripeFacts, spared: readonly DiskNumber[]): RepairNeed {
  const health = healthOf(topology, stripe)
  if (health.isDecodable || spared.length > 0 || canDecode(topology, stripe)) return riskOf(topology, health)
  return stripe.isParity ? 'none' : 'lost'
}

function riskOf(topology: Topology, { spare, zoneSpare, machineSpare }: StripeHealth): RepairClass {
  if (spare <= 0) return 'last-copy'
  const { zone, machine } = topology.live.count
  return (zoneSpare < 0 && zone > 1) || (machineSpare < 0 && machine > 1) ? 'at-risk' : 'degraded'
}

function presentNeed(
  topology: Topology,
  stripe: StripeFacts,
  wanted: number,
  counted: readonly CountedCopy[],
): RepairNeed {
  if (counted.length < wanted) {
    // A data member on its way back to replicas. It is as safe as the safer of the two forms.
    const health = healthOf(topology, stripe)
    if (health.isWhole) return 'misplaced'
    const [coded, replicated] = [riskOf(topology, health), classify(wanted, counted, topology.live)]
    return repairClasses.findLast((name) => name === coded || name === replicated) ?? coded
  }
  return crowdingOf(topology, stripe) === undefined ? classify(wanted, counted, topology.live) : 'misplaced'
}

/**
 * Available disks with a replica pending deletion. Skips disks with corruption, since corrupt replicas get that state
 * too.
 */
function pendingDeletionOn(
  { disks, nodes, disksWithCorruption }: Topology,
  replicas: readonly ReplicaRecord[],
): DiskNumber[] {
  return replicas.flatMap(({ disk, state }) => {
    const record = state === 'deleting' ? disks.get(disk)?.record : undefined
    return record?.reconciled === true &&
      !disksWithCorruption.has(disk) &&
      !isUnavailable(record, nodes.get(record.node))
      ? [disk]
      : []
  })
}
