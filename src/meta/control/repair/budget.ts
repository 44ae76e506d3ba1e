/**
 * Rate-limits repair: a per-node budget that follows client latency, and the operator's cluster-wide cap.
 *
 * The leader keeps the budget, because only it knows both nodes of a copy and the copy's urgency. Both nodes are
 * charged when the copy is scheduled. Urgent copies bypass the limit and delay the others.
 *
 * Each lost or draining disk also has a floor, which follows from its size. Copies bypass the budgets of their nodes up to
 * that rate, but not the cap. So the time to repair a disk depends neither on the number of targets nor on the scheme.
 */

import { type BudgetRules, budgetRules, type ClientLoad, diskFloor, NodeBudget } from '../../../core/repair/budget.ts'
import { Pacer } from '../../../core/repair/pacer.ts'
import type { CopyPlan } from '../../../core/repair/slots.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import type { RepairPreset } from '../../../model/states.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

interface NodePace {
  readonly budget: NodeBudget
  readonly pacer: Pacer
  heardMs: number
  copiedBytes: number
}

interface Charged extends CopyPlan {
  readonly urgent: boolean
  readonly floorOf?: DiskNumber
  readonly rebuild?: { readonly nodes: readonly NodeId[] }
}

/** The current rate limit and its cause. */
export interface BudgetView {
  /** Sum over the nodes that serve clients. 0: no limit. */
  readonly bytesPerSecond: number
  readonly reason: string
}

const namedMax = 5
/** The minimum charge per copy, however small the chunk. */
const copyBytesMin = 128 * 1024
/** The minimum charge to a disk's floor. It stands for a copy's share of a seek. */
const seekBytes = 512 * 1024
/** A floor makes up for this much time in which no slot was free. */
const catchUpMs = 1000

export class RepairBudget {
  readonly #context: LeaderContext
  readonly #nodes = new Map<NodeId, NodePace>()
  /** Nodes that were throttled at their last charge. Planning checks only these. */
  readonly #throttled = new Set<NodeId>()
  readonly #all = new Pacer(Number.POSITIVE_INFINITY)
  /** By disk. Their clock is `catchUpMs` behind when they are charged. */
  readonly #floors = new Map<DiskNumber, Pacer>()
  #rules: BudgetRules = budgetRules.balanced

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** `rateMax` 0: no cap. */
  set(preset: RepairPreset, rateMax: number): void {
    this.#rules = budgetRules[preset]
    this.#all.setRate(rateMax === 0 ? Number.POSITIVE_INFINITY : rateMax, this.#context.nowMs())
  }

  /** Takes the client load from a heartbeat. Undefined if the node does not measure it. */
  heard(node: NodeId, clients: ClientLoad | undefined): void {
    if (clients === undefined) return
    const nowMs = this.#context.nowMs()
    const pace = this.#paceOf(node)
    pace.budget.sample({ ...clients, copiedBytes: pace.copiedBytes, elapsedMs: nowMs - pace.heardMs }, this.#rules)
    pace.pacer.setRate(pace.budget.rate, nowMs)
    pace.heardMs = nowMs
    pace.copiedBytes = 0
  }

  lost(node: NodeId): void {
    this.#nodes.delete(node)
    this.#throttled.delete(node)
  }

  /** True while the operator's cluster-wide cap is exhausted. */
  get capped(): boolean {
    return !this.#all.isOpen(this.#context.nowMs())
  }

  isFree(node: NodeId): boolean {
    return this.#nodes.get(node)?.pacer.isOpen(this.#context.nowMs()) ?? true
  }

  /** True while the repair of a disk of this size is slower than its floor. */
  isBelowFloor(disk: DiskNumber, capacityBytes: number): boolean {
    const rate = diskFloor(this.#rules, capacityBytes)
    // The budgets of the nodes are enough for a small disk.
    if (rate <= this.#rules.floor / 2) return false
    const nowMs = this.#context.nowMs()
    const floor = this.#floors.get(disk) ?? new Pacer(rate)
    this.#floors.set(disk, floor)
    floor.setRate(rate, nowMs)
    return floor.isOpen(nowMs)
  }

  /** Nodes whose budget is exhausted. */
  get spent(): NodeId[] {
    for (const node of this.#throttled) if (this.isFree(node)) this.#throttled.delete(node)
    return [...this.#throttled]
  }

  /** When the next exhausted budget reopens. Undefined if none is exhausted. */
  get nextMs(): number | undefined {
    const nowMs = this.#context.nowMs()
    const throttled = this.spent.flatMap((node) => this.#nodes.get(node)?.pacer ?? [])
    if (throttled.length > 0) throttled.push(...[...this.#floors.values()].filter((floor) => !floor.isOpen(nowMs)))
    if (!this.#all.isOpen(nowMs)) throttled.push(this.#all)
    return throttled.length === 0 ? undefined : Math.min(...throttled.map(({ openMs }) => openMs))
  }

  /**
   * Charges a copy to both nodes. A rebuild counts as one copy from each of its sources. `charged`: the estimate that
   * was already charged for it.
   */
  charge({ source, target, urgent, floorOf, rebuild }: Charged, bytes: number, charged?: number): void {
    const nowMs = this.#context.nowMs()
    const sources = rebuild?.nodes ?? [source]
    if (floorOf !== undefined) {
      const estimate = charged === undefined ? 0 : Math.max(seekBytes, charged)
      this.#floors.get(floorOf)?.charge(Math.max(seekBytes, bytes) - estimate, nowMs - catchUpMs)
    }
    if (urgent && floorOf === undefined) this.#all.overrun(bytes * sources.length, nowMs)
    else this.#all.charge((bytes - (charged ?? 0)) * sources.length, nowMs)
    const before = charged === undefined ? 0 : Math.max(copyBytesMin, charged)
    const cost = Math.max(copyBytesMin, bytes) - before
    for (const node of sources.flatMap((from) => [from, target])) {
      const pace = this.#paceOf(node)
      pace.copiedBytes += cost
      if (urgent) pace.pacer.overrun(before + cost, nowMs)
      else pace.pacer.charge(cost, nowMs)
      if (!pace.pacer.isOpen(nowMs)) this.#throttled.add(node)
    }
  }

  view(): BudgetView {
    const limited = [...this.#nodes].filter(([, { budget }]) => Number.isFinite(budget.rate))
    const slowed = limited.filter(([, { budget }]) => budget.slowed).map(([node]) => node)
    const cap = this.#all.rate
    const sum = limited.reduce((total, [, { budget }]) => total + budget.rate, 0)
    if (cap < (limited.length === 0 ? Number.POSITIVE_INFINITY : sum)) {
      return { bytesPerSecond: Math.round(cap), reason: 'set by an operator' }
    }
    if (limited.length === 0) return { bytesPerSecond: 0, reason: 'no client traffic' }
    const more = slowed.length > namedMax ? ` and ${slowed.length - namedMax} more` : ''
    const reason =
      slowed.length === 0
        ? `client traffic on ${limited.length} nodes, latency is normal`
        : `client latency is elevated on ${slowed.slice(0, namedMax).join(', ')}${more}`
    return { bytesPerSecond: Math.round(sum), reason }
  }

  #paceOf(node: NodeId): NodePace {
    let pace = this.#nodes.get(node)
    if (pace === undefined) {
      const budget = new NodeBudget()
      pace = { budget, pacer: new Pacer(budget.rate), heardMs: this.#context.nowMs(), copiedBytes: 0 }
      this.#nodes.set(node, pace)
    }
    return pace
  }
}
