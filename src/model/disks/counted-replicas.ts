/**
 * How replicas count towards a write concern (docs/RULES.md, rule 10). The SDK, placement, the commit, `status` and
 * `doctor` all use this count.
 *
 * Replicas on one machine count as one until every machine of the cluster has a replica, and the same holds for nodes.
 * So n replicas count if they span min(n, machines) machines and min(n, nodes) nodes.
 * While one of two servers writes alone, only its replicas count, and only as many as a `quorum` put then needs.
 */

import { majority } from '../limits.ts'
import type { WriteConcern } from '../states.ts'

type Level = 'machine' | 'node' | 'disk'
/** Numbers of distinct domains. */
export type DomainCounts = Readonly<Record<Level, number>>
/** What the cluster has, including what is down, full or in maintenance. */
export interface MemberCounts extends Omit<DomainCounts, 'disk'> {
  /** Set while a machine writes alone. The other numbers are then 1. */
  readonly alone?: { readonly machine: string; readonly acks: number } | undefined
}

/** The replicas that the write concern requires. `aloneAcks` is set while a machine writes alone. */
export function copiesNeeded(concern: WriteConcern, copies: number, aloneAcks = copies): number {
  if (concern === 'all') return copies
  return concern === 'quorum' ? Math.min(majority(copies), aloneAcks) : 1
}

export interface CountedReplicas {
  readonly count: number
  /** The domain that limits the count, for messages. */
  readonly unit: Level
}

export function countInSpan(span: DomainCounts, members: MemberCounts): CountedReplicas {
  if (span.machine < members.machine) {
    return { count: span.machine, unit: members.machine < members.node ? 'machine' : 'node' }
  }
  return span.node < members.node ? { count: span.node, unit: 'node' } : { count: span.disk, unit: 'disk' }
}

/** For example, `2 machines`. */
export function showCounted({ count, unit }: CountedReplicas): string {
  return `${count} ${unit}${count === 1 ? '' : 's'}`
}
