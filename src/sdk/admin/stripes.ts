/** Converts a stripe in a reply to the SDK's public type. */

import { stripeHealth, stripeSurvives } from '../../core/erasure/stripe-health.ts'
import { formatScheme } from '../../model/erasure/scheme.ts'
import { formatChunkId } from '../../model/ids.ts'
import { replicaStates } from '../../model/states.ts'
import { nameOf } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { StripeDetails } from '../api/erasure-types.ts'
import { targetsOf } from '../write/placements.ts'

/** `summaries` has one line for each member, or is empty. */
export function stripeOf(stripe: holdfast.v1.Stripe, summaries: readonly string[] = []): StripeDetails {
  const k = stripe.dataMembers
  const targets = targetsOf(stripe.disks)
  const members = stripe.members.map(({ id, length, replicas }, position) => ({
    id: formatChunkId(id),
    role: position < k ? ('data' as const) : ('parity' as const),
    size: length,
    replicas: replicas.map(({ disk, state }) => ({
      node: targets.get(disk)?.node ?? `disk ${disk}`,
      zone: targets.get(disk)?.zone ?? '',
      disk,
      state: nameOf(state, replicaStates, 'state'),
    })),
    ...(summaries[position] !== undefined && { summary: summaries[position] }),
  }))
  const valid = members.map(({ replicas }) => replicas.filter(({ state }) => state === 'current'))
  // None of these figures depends on the machines.
  const located = valid.map((replicas) => replicas.map((replica) => ({ ...replica, machine: '' })))
  const { isDecodable, spare, zoneSpare } = stripeHealth(k, located, stripe.byDisk ? 'disk' : 'node')
  return {
    id: formatChunkId(stripe.id),
    scheme: formatScheme({ k, m: members.length - k }),
    members,
    missing: valid.filter((replicas) => replicas.length === 0).length,
    isDecodable,
    canLose: stripe.byDisk ? stripeSurvives(k, located, 'node') : Math.max(0, spare),
    ...(stripe.byDisk && { canLoseDisks: Math.max(0, spare) }),
    canLoseZone: zoneSpare >= 0,
    isUnsealing: stripe.unsealing,
  }
}
