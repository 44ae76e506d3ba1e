/** Passes each effect of an applied entry to the controllers that it concerns. */

import type { Effect } from '../../../core/meta/schema/commands.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import type { FeedTrimmer } from '../../feed/trimmer.ts'
import type { FeedWaiters } from '../../feed/waiters.ts'
import type { JobControl } from '../../jobs/control.ts'
import type { Claims } from '../claims/claims.ts'
import type { Erasure } from '../erasure/erasure.ts'
import type { Gateways } from '../gateways/gateways.ts'
import type { ClientSessions } from '../gc/client-sessions.ts'
import type { Garbage } from '../gc/garbage.ts'
import type { Leases } from '../gc/leases.ts'
import type { Incidents } from '../incidents/incidents.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import type { MemberControl } from '../members/member-control.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Balance } from '../placement/balance.ts'
import type { Growth } from '../placement/growth.ts'
import type { Discards } from '../repair/discarded.ts'
import type { Repair } from '../repair/repair.ts'
import type { PostRepairVerification } from '../verify/post-repair.ts'
import type { ClusterChanges } from './cluster-changes.ts'
import type { LeaderContext } from './leader-context.ts'
import type { Summaries } from '../summaries/summaries.ts'
import type { Survey } from '../summaries/survey.ts'
import type { Undo } from '../undo/undo.ts'
import type { AloneControl } from '../alone/alone-control.ts'

interface Controllers {
  readonly context: LeaderContext
  readonly repair: Repair
  readonly summaries: Summaries
  readonly garbage: Garbage
  readonly undo: Undo
  readonly leases: Leases
  readonly topology: Topology
  readonly incidents: Incidents
  readonly claims: Claims
  readonly balance: Balance
  readonly feedWaiters: FeedWaiters
  readonly gateways: Gateways
  readonly members: MemberControl
  readonly alone: Pick<AloneControl, 'changed'>
  readonly jobs: JobControl
  readonly erasure: Erasure
  readonly lifecycle: Lifecycle
}

/** The term's private controllers. */
export interface EffectTargets {
  readonly discards: Discards
  readonly survey: Survey
  readonly postRepair: PostRepairVerification
  readonly clientSessions: ClientSessions
  readonly clusterChanges: ClusterChanges
  readonly growth: Growth
  readonly feedTrimmer: FeedTrimmer
  deleting(disk: DiskNumber, chunk: ChunkId): void
}

export function routeEffect(term: Controllers, own: EffectTargets, effect: Effect): void {
  switch (effect.kind) {
    case 'chunk':
      term.summaries.chunkChanged()
      own.survey.chunkChanged()
      if (effect.created !== undefined) term.undo.space.written(effect.created)
      return term.repair.changed(effect.chunk, effect.created)
    case 'garbage':
      return term.garbage.garbage(effect.sinceMs)
    case 'trash':
      term.garbage.trash(effect.sinceMs)
      return own.discards.add(effect.manifest)
    case 'kept':
    case 'restored':
      term.undo.bytesChanged(effect.bytes)
      return own.discards.add(effect.manifest, effect.kind === 'restored')
    case 'unmarkDue':
      return term.undo.marks.restored()
    case 'spares':
      return term.undo.spares.added(effect.keptMs)
    case 'undoQueue':
      return term.undo.queueChanged(effect.bucket, effect.changedBytes)
    case 'undoPeriod':
      return term.undo.expiry.start()
    case 'orphanedUploads':
      return term.garbage.orphanedUploads.wake()
    case 'lease':
      if (!effect.open) term.garbage.retryLeased()
      return term.leases.changed(effect.lease, effect.open, effect.expiresMs)
    case 'deleting':
      return own.deleting(effect.disk, effect.chunk)
    case 'node':
      return term.topology.nodeChanged(effect.node)
    case 'disk':
      return term.topology.diskChanged(effect.disk)
    case 'incident':
      term.incidents.changed(effect.incident)
      return own.postRepair.wake()
    case 'session':
      return own.clientSessions.changed(effect.session, effect.open, effect.expiresMs)
    case 'cluster':
      term.erasure.clusterChanged()
      term.summaries.wake()
      term.claims.journals.followMembers()
      return own.clusterChanges.applied()
    case 'summaries':
      own.survey.summariesChanged()
      return term.summaries.wake()
    case 'defaults':
      return own.growth.check()
    case 'repair':
      term.repair.holds.settingsChanged()
      return term.balance.settingsChanged()
    case 'feed':
      term.feedWaiters.changed(effect.bucket)
      return own.feedTrimmer.changed(effect.bucket)
    case 'machines':
      term.claims.journals.followMembers()
      term.gateways.dropRemoved()
      term.topology.machinesApplied()
      term.alone.changed()
      return term.members.changed()
    case 'jobs':
      return term.jobs.changed()
    case 'queuedForErasure':
      return term.erasure.queued(effect.bucket, effect.modifiedMs)
    case 'erasure':
      return term.erasure.policiesChanged()
    case 'lifecycle':
      return term.lifecycle.rulesSet(effect.bucket)
    // The watch for mass deletes takes these together with their reply.
    case 'displaced':
      return
    case 'corrupt':
      return recordCorrupt(term, effect)
  }
}

function recordCorrupt(term: Controllers, { chunk, disk, finding }: Extract<Effect, { kind: 'corrupt' }>): void {
  const node = term.topology.nodeOf(disk)?.id
  term.topology.disksWithCorruption.add(disk)
  term.incidents.corrupt(disk, finding)
  term.context.log.warn('corrupt replica found', { chunk: formatChunkId(chunk), disk, node, finding })
}
