/**
 * How much repair may move now: a budget for each node that follows what clients meet there, and the operator's cap for all.
 *
 * It lies with the leader and not with the nodes, for a copy costs two of them, and only the leader knows both and how urgent
 * the copy is. A copy is charged to both when it is ordered. What is urgent enough goes through all the same, and keeps the others waiting
 * while it does.
 */

import { type BudgetRules, budgetRules, type ClientLoad, NodeBudget } from '../../../core/repair/budget.ts'
import { Pacer } from '../../../core/repair/pacer.ts'
import type { CopyPlan } from '../../../core/repair/slots.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { RepairPreset } from '../../../model/states.ts'
import type { Term } from '../runtime/leader-context.ts'

interface NodePace {
  readonly budget: NodeBudget
  readonly pacer: Pacer
  heardMs: number
  copiedBytes: number
}

/** What the budget allows now, and why. */
export interface BudgetView {
  /** Bytes per second over the nodes that clients use; 0: no bound but the nodes' own speed. */
  readonly bytesPerSecond: number
  readonly reason: string
}

const namedMax = 5
/** What a copy costs a node at least, however small the chunk is. */
const copyBytesMin = 128 * 1024

export class RepairBudget {
  readonly #term: Term
  readonly #nodes = new Map<NodeId, NodePace>()
  /** Nodes that were shut when they were last charged: a plan looks at these and not at all nodes. */
  readonly #shut = new Set<NodeId>()
  readonly #all = new Pacer(Number.POSITIVE_INFINITY)
  #rules: BudgetRules = budgetRules.balanced

  constructor(term: Term) {
    this.#term = term
  }

  /** `rateMax` 0: no cap. */
  set(preset: RepairPreset, rateMax: number): void {
    this.#rules = budgetRules[preset]
    this.#all.setRate(rateMax === 0 ? Number.POSITIVE_INFINITY : rateMax, this.#term.nowMs())
  }

  /** A heartbeat told what clients met; undefined from a node that does not measure it. */
  heard(node: NodeId, clients: ClientLoad | undefined): void {
    if (clients === undefined) return
    const nowMs = this.#term.nowMs()
    const pace = this.#paceOf(node)
    pace.budget.sample({ ...clients, copiedBytes: pace.copiedBytes, elapsedMs: nowMs - pace.heardMs }, this.#rules)
    pace.pacer.setRate(pace.budget.rate, nowMs)
    pace.heardMs = nowMs
    pace.copiedBytes = 0
  }

  lost(node: NodeId): void {
    this.#nodes.delete(node)
    this.#shut.delete(node)
  }

  /** Whatever the nodes, there is nothing left of the operator's cap. */
  get capped(): boolean {
    return !this.#all.isOpen(this.#term.nowMs())
  }

  isFree(node: NodeId): boolean {
    return this.#nodes.get(node)?.pacer.isOpen(this.#term.nowMs()) ?? true
  }

  /** Nodes that had their share. */
  get spent(): NodeId[] {
    for (const node of this.#shut) if (this.isFree(node)) this.#shut.delete(node)
    return [...this.#shut]
  }

  /** When the first of what is shut now opens; undefined when all is open. */
  get nextMs(): number | undefined {
    const nowMs = this.#term.nowMs()
    const shut = this.spent.flatMap((node) => this.#nodes.get(node)?.pacer ?? [])
    if (!this.#all.isOpen(nowMs)) shut.push(this.#all)
    return shut.length === 0 ? undefined : Math.min(...shut.map(({ openMs }) => openMs))
  }

  /** A copy of so many bytes is ordered between these nodes; `charged`: it was taken for one of so many. */
  charge({ source, target, urgent }: CopyPlan & { readonly urgent: boolean }, bytes: number, charged?: number): void {
    const nowMs = this.#term.nowMs()
    if (urgent) this.#all.overrun(bytes, nowMs)
    else this.#all.charge(bytes - (charged ?? 0), nowMs)
    const before = charged === undefined ? 0 : Math.max(copyBytesMin, charged)
    const cost = Math.max(copyBytesMin, bytes) - before
    for (const node of [source, target]) {
      const pace = this.#paceOf(node)
      pace.copiedBytes += cost
      if (urgent) pace.pacer.overrun(before + cost, nowMs)
      else pace.pacer.charge(cost, nowMs)
      if (!pace.pacer.isOpen(nowMs)) this.#shut.add(node)
    }
  }

  view(): BudgetView {
    const bound = [...this.#nodes].filter(([, { budget }]) => Number.isFinite(budget.rate))
    const slowed = bound.filter(([, { budget }]) => budget.slowed).map(([node]) => node)
    const cap = this.#all.rate
    const sum = bound.reduce((total, [, { budget }]) => total + budget.rate, 0)
    if (cap < (bound.length === 0 ? Number.POSITIVE_INFINITY : sum)) {
      return { bytesPerSecond: Math.round(cap), reason: 'the cap that an operator set' }
    }
    if (bound.length === 0) return { bytesPerSecond: 0, reason: 'no client is at work: as fast as the nodes can' }
    const more = slowed.length > namedMax ? ` and ${slowed.length - namedMax} more` : ''
    const reason =
      slowed.length === 0
        ? `clients are at work on ${bound.length} nodes and do not wait longer than usual`
        : `clients wait longer than usual on ${slowed.slice(0, namedMax).join(', ')}${more}`
    return { bytesPerSecond: Math.round(sum), reason }
  }

  #paceOf(node: NodeId): NodePace {
    let pace = this.#nodes.get(node)
    if (pace === undefined) {
      const budget = new NodeBudget()
      pace = { budget, pacer: new Pacer(budget.rate), heardMs: this.#term.nowMs(), copiedBytes: 0 }
      this.#nodes.set(node, pace)
    }
    return pace
  }
}
