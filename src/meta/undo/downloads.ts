/** Lets the downloads of a deleted object go on for as long as they would without undo. */

import { fullGraceMs } from '../../core/space/claims.ts'
import type { IsStillRead } from '../access/caller-scope.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { requireLeader } from '../rpc/propose.ts'

/** Only the leader knows the claims, so the result throws NOT_LEADER on the other nodes. */
export function stillRead(deps: Pick<HandlerDeps, 'control' | 'replicator'>): IsStillRead {
  return (manifest, deletedMs) => {
    requireLeader(deps)
    const { context, claims, garbage } = deps.control.leader()
    if (claims.downloads.covers(manifest) || context.nowMs() < garbage.manifests.opensMs) return true
    return context.confirmedMs() < context.startOf(deletedMs) + fullGraceMs(context.config)
  }
}
