/**
 * Reduces the facts of a member to what the repair queue needs, so that many stripes share one repair group.
 *
 * Hardly two stripes have the same disks. So a summary leaves out the settled members and keeps only their failure
 * domains. It stays true until one of their disks changes, and the scan of that disk then judges the stripe again.
 */

import type { NodeLocation } from '../../../../core/placement/spread.ts'
import type { MemberCopy } from '../../../../core/erasure/stripe-health.ts'
import type { ReplicaRecord } from '../../../../core/meta/schema/records.ts'
import type { Topology } from '../../nodes/topology.ts'
import type { ChunkFacts, StripeFacts } from '../chunk-facts.ts'
import { copiesOf, crowdingOf } from './spread.ts'

/** With up to this many nodes or disks beyond k + m, a group is split by them: they decide whether it has a target at all. */
const fewSparePlaces = 4

export function summarize(topology: Topology, facts: ChunkFacts): ChunkFacts {
  const { stripe } = facts
  if (stripe === undefined) return facts
  const copies = copiesOf(topology, stripe)
  const { unit } = stripe
  const used = copies.flat().map((copy) => copy[unit])
  const members = [facts.replicas]
  const settled: MemberCopy[] = []
  for (const [i, replicas] of stripe.members.entries()) {
    if (i === stripe.position) continue
    const [only, second] = copies[i] ?? []
    if (only === undefined || second !== undefined || used.indexOf(only[unit]) !== used.lastIndexOf(only[unit])) {
      members.push(replicas)
      continue
    }
    settled.push(only)
  }
  const places = unit === 'node' ? topology.nodes.size : topology.members.count.disk
  const listed = members.flat().map(({ disk }) => topology.locationOf(disk))
  const domains = (level: keyof NodeLocation): string[] =>
    renamed(
      settled.map((copy) => copy[level]),
      new Set(listed.map((copy) => copy?.[level])),
    )
  const summary = {
    settled: domains('zone'),
    machines: domains('machine'),
    nodes: domains('node'),
    crowding: crowdingOf(topology, stripe),
    places:
      places <= stripe.k + stripe.m + fewSparePlaces
        ? settled
            .map((copy) => String(copy[unit]))
            .sort()
            .join()
        : undefined,
  }
  return { ...facts, stripe: { ...stripe, members, position: 0, summary } }
}

/** Of a domain that is not `named` by any listed replica, only the number of members matters. */
function renamed(domains: readonly string[], named: ReadonlySet<string | undefined>): string[] {
  const others = domains.filter((domain) => !named.has(domain))
  const sizes = [...new Set(others)]
    .map((domain) => others.filter((one) => one === domain).length)
    .sort((a, b) => b - a)
  const unnamed = sizes.flatMap((size, i) => Array.from({ length: size }, () => ` ${i}`))
  return [...domains.filter((domain) => named.has(domain)).sort(), ...unnamed]
}

/** A key that is equal for equal summaries. */
export function stripeKindOf({ k, m, unit, isParity, isUnsealing, members, summary }: StripeFacts): string {
  const others = members.slice(1).map(replicasKindOf).sort()
  return JSON.stringify([k, m, unit, isParity, isUnsealing, others, summary])
}

export function replicasKindOf(replicas: readonly ReplicaRecord[]): string {
  let kind = ''
  for (const { disk, state } of [...replicas].sort((a, b) => a.disk - b.disk)) kind += ` ${disk}${state}`
  return kind
}
