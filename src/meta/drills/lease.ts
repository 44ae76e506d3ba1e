/**
 * The lease of the running drill, and the notices about drills. The lease is in the leader's memory, on its monotonic clock.
 * A new leader grants a whole one, because the drill may have killed the former leader.
 */

import { readDrills } from '../../core/meta/drills/execute.ts'
import type { DrillsRecord } from '../../core/meta/drills/schema.ts'
import { type DrillResult, drillLimits, liveDrillVersion } from '../../model/drills/live.ts'
import { StoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { proposeTo, type WriteDeps } from '../rpc/propose.ts'

const dayMs = 86_400_000
/** Fewer cannot lose one and keep the quorum. */
const machinesMin = 3

type LeaseDeps = WriteDeps & Pick<HandlerDeps, 'env'>

export class DrillLease {
  readonly #deps: LeaseDeps
  #lease = { id: '', term: 0, untilMs: 0 }
  #expiring: Promise<void> | undefined

  constructor(deps: LeaseDeps) {
    this.#deps = deps
  }

  get record(): DrillsRecord {
    return readDrills(this.#deps.machine.points.records)
  }

  /** Undefined once the lease has expired. */
  running(): DrillsRecord['running'] {
    const { env, replicator } = this.#deps
    const { running } = this.record
    if (running === undefined) return undefined
    const [{ term }, nowMs] = [replicator.status(), env.clock.monotonicMs()]
    if (this.#lease.id !== running.id || this.#lease.term !== term)
      this.#lease = { id: running.id, term, untilMs: nowMs + drillLimits.leaseMs }
    if (nowMs < this.#lease.untilMs) return running
    // After a failure, the next reader tries again.
    this.#expiring ??= this.end(running.id, 'aborted')
      .catch(() => undefined)
      .finally(() => (this.#expiring = undefined))
    return undefined
  }

  async begin(id: string, scenario: string): Promise<void> {
    if (this.running() === undefined) await this.#expiring
    await proposeTo(this.#deps, { kind: 'beginDrill', nowMs: this.#deps.env.clock.wallMs(), id, scenario })
    this.renew(id)
  }

  /** Throws FENCED unless that drill runs. */
  renew(id: string): void {
    if (this.running()?.id !== id) {
      const why = `it was stopped, or had no contact with the leader for ${drillLimits.leaseMs / 1000} s`
      throw new StoreError('FENCED', `the cluster has ended the drill: ${why}`)
    }
    this.#lease.untilMs = this.#deps.env.clock.monotonicMs() + drillLimits.leaseMs
  }

  async end(id: string, result: DrillResult): Promise<void> {
    await proposeTo(this.#deps, { kind: 'endDrill', nowMs: this.#deps.env.clock.wallMs(), id, result })
  }

  /** Why the cluster cannot inject faults itself. Empty if it can. */
  unavailable(): string {
    const { machine } = this.#deps
    const count = machine.points.machines().length
    if (count === 0)
      return 'no machine runs "holdfast server": give "holdfast drill" a --fault-command, which kills and starts the nodes'
    if (count < machinesMin) {
      const problem = `a live drill needs three machines, and this cluster has ${count}, so a fault would stop it`
      return `${problem}: "holdfast drill kill-storage-node" uses a temporary cluster instead`
    }
    const isOld = (machine.cluster()?.version ?? 0) < liveDrillVersion
    return isOld
      ? `a live drill needs cluster version ${liveDrillVersion}: upgrade all machines, then run "holdfast upgrade"`
      : ''
  }

  notices(): HealthFinding[] {
    const running = this.running()
    if (running === undefined) return this.#overdue()
    const summary = `the live drill ${running.scenario} is running, so nodes may be down on purpose: "holdfast drill stop" ends it`
    return [{ code: 'DRILL_RUNNING', severity: 'notice', summary }]
  }

  #overdue(): HealthFinding[] {
    const { machine, env } = this.#deps
    const machines = machine.points.machines()
    const members = machines.filter(({ member }) => member?.state === 'member')
    if (members.length < machinesMin || this.unavailable() !== '') return []
    const sinceMs = this.record.last?.startedMs ?? machines[machinesMin - 1]?.joinedMs ?? 0
    const days = Math.floor((env.clock.wallMs() - sinceMs) / dayMs)
    if (days < drillLimits.overdueDays) return []
    const summary = `no live drill has run for ${days} days: at a quiet time, run "holdfast drill kill-meta-leader --live --yes"`
    return [{ code: 'DRILL_OVERDUE', severity: 'notice', summary }]
  }
}
