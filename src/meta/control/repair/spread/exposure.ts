/**
 * Finds the chunks that fewer failures would lose than the cluster's zones and machines allow.
 *
 * A zone or machine that is down still counts as part of the cluster here. So a chunk that depends on a single one
 * stays in the repair queue meanwhile: `status` reports it, and its repair starts when the other one returns.
 */

import { bestSpread, spanOf } from '../../../../core/placement/spread.ts'
import type { CountedCopy } from '../../../../core/repair/class.ts'
import type { RepairQueue } from '../../../../core/repair/queue.ts'
import type { CopyPlan } from '../../../../core/repair/slots.ts'
import type { RepairClass } from '../../../../model/states.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { ChunkFacts } from '../chunk-facts.ts'
import { copiesOf, crowdingOf, dependsOnMachine } from '../stripes/spread.ts'
import { checkingOf } from '../checking.ts'

export interface Exposure {
  /** All available replicas are in one of several zones. */
  readonly singleZone: boolean
  /** The failure of one of several machines would lose the chunk, although it has further replicas or a whole stripe. */
  readonly singleMachine: boolean
  /** Neither, and no replica is missing, but a move would improve the spread. */
  readonly poorlySpread: boolean
}

export interface ExposureCounts extends Record<keyof Exposure, number> {
  /** The chunks of class `at-risk` that lack no replica. */
  complete: number
}

/** A stripe is represented by the one member that moves next. */
export function exposureOf(
  topology: Topology,
  { wanted, replicas, stripe }: ChunkFacts,
  counted: readonly CountedCopy[] = topology.counted(replicas),
): Exposure {
  if (stripe !== undefined) {
    const crowding = crowdingOf(topology, stripe)
    const isCrowded = crowding === 'machine' || crowding === 'zone'
    const isMoving = isCrowded || crowding === 'disk' || (stripe.isUnsealing && counted.length < wanted)
    const singleMachine = isMoving && dependsOnMachine(topology, stripe.m, copiesOf(topology, stripe))
    return { singleZone: false, singleMachine, poorlySpread: isCrowded && !singleMachine }
  }
  const { count } = topology.members
  const singleZone = wanted > 1 && count.zone > 1 && spanOf(counted, 'zone') === 1
  const singleMachine = Math.min(wanted, counted.length, count.machine) > 1 && spanOf(counted, 'machine') === 1
  const isCandidate = !singleZone && !singleMachine && counted.length >= wanted
  const poorlySpread = isCandidate && topology.live.canImprove(bestSpread(counted, wanted))
  return { singleZone, singleMachine, poorlySpread }
}

/** True if the failure of one zone or one machine would lose the chunk. */
export function isExposed(topology: Topology, facts: ChunkFacts, counted: readonly CountedCopy[]): boolean {
  const { singleZone, singleMachine } = exposureOf(topology, facts, counted)
  return singleZone || singleMachine
}

/** True if keeping only `kept` would confine a chunk to one of several machines, although it is on more now. */
export function confinesToMachine(
  { members }: Topology,
  counted: readonly CountedCopy[],
  kept: readonly CountedCopy[],
): boolean {
  return members.count.machine > 1 && spanOf(counted, 'machine') > 1 && spanOf(kept, 'machine') === 1
}

interface Queued {
  readonly class: RepairClass
  readonly facts: ChunkFacts
  readonly size: number
}

/** Every group of the repair queue, and every running copy. */
export function queuedIn(queue: RepairQueue<CopyPlan, ChunkFacts>): Queued[] {
  return [...queue.runningCopies().map(({ item }) => ({ ...item, size: 1 })), ...queue.groups]
}

export function countExposed(topology: Topology, queue: RepairQueue<CopyPlan, ChunkFacts>): ExposureCounts {
  const counts = { singleZone: 0, singleMachine: 0, poorlySpread: 0, complete: 0 }
  for (const { class: need, facts, size } of queuedIn(queue)) {
    if (need === 'surplus' || facts.keptMs !== undefined) continue
    const counted = [...topology.counted(facts.replicas), ...checkingOf(topology, facts.replicas)]
    const exposure = exposureOf(topology, facts, counted)
    if (exposure.singleZone) counts.singleZone += size
    if (exposure.singleMachine) counts.singleMachine += size
    if (exposure.poorlySpread) counts.poorlySpread += size
    if (exposure.singleMachine && need === 'at-risk' && counted.length >= facts.wanted) counts.complete += size
  }
  return counts
}
