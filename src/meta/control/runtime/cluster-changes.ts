/** Tells the controllers of a term about a changed cluster record: a new version, a recovery, or a hold on deletes. */

import type { Deletes } from '../gc/deletes.ts'
import type { Garbage } from '../gc/garbage.ts'
import type { Leases } from '../gc/leases.ts'
import type { Trim } from '../gc/trim.ts'
import type { HistoryControl } from '../history/history-control.ts'
import type { Incidents } from '../incidents/incidents.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import type { Reconcile } from '../reconcile/reconcile.ts'
import type { LeaderContext } from './leader-context.ts'

interface Controllers {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly sessions: Sessions
  readonly garbage: Garbage
  readonly incidents: Incidents
  readonly reconcile: Reconcile
  readonly trim: Trim
  readonly leases: Leases
  readonly histories: HistoryControl
}

export class ClusterChanges {
  readonly #term: Controllers
  readonly #deletes: Deletes
  /** The controllers that expire data by time. */
  readonly #expirers: readonly { start(): void }[]
  /** The last seen value of `deletesHeld`. */
  #held: boolean
  #incarnation: number

  constructor(term: Controllers, deletes: Deletes, expirers: readonly { start(): void }[]) {
    this.#term = term
    this.#deletes = deletes
    this.#expirers = expirers
    this.#held = term.context.deletesHeld
    this.#incarnation = term.context.appliedIncarnation
  }

  applied(): void {
    const { context, topology, sessions, garbage, incidents, reconcile, trim, leases } = this.#term
    this.#term.histories.clusterChanged()
    garbage.retryLeased()
    topology.nodeMachines.update()
    // The cluster version that incidents need may have become active.
    context.run('begin to record incidents', () => incidents.load(undefined))
    if (context.appliedIncarnation > this.#incarnation) {
      // The recovery fenced every disk, so all nodes must register and report again.
      this.#incarnation = context.appliedIncarnation
      sessions.fenceAll('the metadata was recovered')
    }
    const wasHeld = this.#held
    this.#held = context.deletesHeld
    if (this.#held && !wasHeld) reconcile.hold(sessions.all())
    if (this.#held || !wasHeld) return
    context.log.info('deletes go on')
    this.#deletes.resume()
    garbage.start()
    for (const expirer of this.#expirers) expirer.start()
    trim.resume()
    leases.wake()
    reconcile.resume(sessions.all())
  }
}
