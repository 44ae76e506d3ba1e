/** The replica limit of a cluster that grows from one disk (docs/RULES.md, rule 28). */

import { copiesDefault } from '../limits.ts'

/** `grow`: chunks get as many replicas as the cluster has had disks, up to three. `fixed`: as many as were requested. */
export const replicaModes = ['fixed', 'grow'] as const
export type ReplicaMode = (typeof replicaModes)[number]

/** The limit of a cluster in mode `fixed`. Older leaders report it too. */
export const noReplicaLimit = 0

/** The replicas that a chunk gets now. A request for more than the default is deliberate, so it is never lowered. */
export function limitedCopies(requested: number, limit: number): number {
  return limit === noReplicaLimit || requested > copiesDefault ? requested : Math.min(requested, limit)
}

/**
 * Clients of versions 0.2 and 0.3 know no limit, and wait for two disks. While the limit is 1, they get the disk a second
 * time under this alias. Its node stores the chunk once, and the commit ignores the alias as an unknown disk.
 */
export const diskAliasOffset: number = 2 ** 31
