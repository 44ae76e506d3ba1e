/**
 * Decides whether the cluster can afford a fault, and has the machines inject and undo it.
 *
 * Invariant: before a fault, every machine confirms that it has none and that its nodes are ready. The status alone is not
 * enough, because it shows a silent node only after seconds.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { machineOfNode } from '../../core/meta/machines/read.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import type { DrillStep, LiveFault, MachineDrillState, Targets } from '../../model/drills/live.ts'
import type { MachineNode } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { MachineRequests } from '../enrollment/requests.ts'

/** A machine that does not answer in this time ends its fault itself. */
const stopMs = 5000

export interface FaultDeps {
  readonly requests: Pick<MachineRequests, 'ask'>
  readonly machines: () => readonly MachineRecord[]
  /** Why the cluster cannot afford to lose these nodes now, by its status. */
  readonly danger: (targets: Targets) => Promise<string | undefined>
  /** Throws unless that drill runs. */
  readonly renew: (id: string) => void
}

function refusal(why: string): StoreError {
  return new StoreError('CONDITION_FAILED', why)
}

export class DrillFaults {
  readonly #deps: FaultDeps
  readonly #injecting = new Mutex()

  constructor(deps: FaultDeps) {
    this.#deps = deps
  }

  #byMachine({ storage, meta, gateways = [] }: Targets): Map<string, MachineNode[]> {
    const machines = this.#deps.machines()
    const found = new Map<string, MachineNode[]>()
    for (const [role, ids] of [
      ['storage', storage],
      ['meta', meta],
      ['gateway', gateways],
    ] as const) {
      for (const id of new Set(ids)) {
        const name = machineOfNode(machines, { role, id })?.name
        if (name === undefined)
          throw refusal(`no "holdfast server" runs ${role} node ${quote(id)}: give --fault-command`)
        found.set(name, [...(found.get(name) ?? []), { role, id }])
      }
    }
    return found
  }

  #states(names: readonly string[]): Promise<(MachineDrillState & { name: string })[]> {
    const { requests } = this.#deps
    return Promise.all(names.map(async (name) => ({ ...(await requests.ask(name, 'drillState', null)), name })))
  }

  async #checkStatus(targets: Targets): Promise<void> {
    const danger = await this.#deps.danger(targets)
    if (danger !== undefined) throw refusal(danger)
  }

  /** Rejects with CONDITION_FAILED unless the fault is safe now. */
  async check(targets: Targets): Promise<void> {
    const hit = this.#byMachine(targets)
    await this.#checkStatus(targets)
    for (const { name, problem, isSingle } of await this.#states(this.#deps.machines().map((one) => one.name))) {
      if (problem !== '') throw refusal(`on machine ${name}, ${problem}`)
      if (isSingle && hit.has(name))
        throw refusal(`machine ${name} runs with --single, so its nodes cannot fail one by one`)
    }
    // The machines may have taken seconds to answer.
    await this.#checkStatus(targets)
  }

  /** Resolves with the time of the fault. */
  inject({ id, step }: DrillStep, fault: LiveFault, targets: Targets): Promise<number> {
    const { requests, renew } = this.#deps
    renew(id)
    const hit = this.#byMachine(targets)
    if (hit.size === 0) throw new StoreError('INVALID_ARGUMENT', 'a fault needs at least one node')
    return this.#injecting.run(async () => {
      // A fault that hits the leader is always requested twice, and the second leader would not find it safe.
      const states = await this.#states([...hit.keys()])
      const done = states.flatMap(({ last }) => (last?.id === id && last.step >= step ? last.atMs : []))
      if (done.length === hit.size) return Math.min(...done)
      await this.check(targets)
      renew(id)
      const asked = [...hit].map(([name, nodes]) => requests.ask(name, 'injectFault', { id, step, fault, nodes }))
      return Math.min(...(await Promise.all(asked)))
    })
  }

  /** Does not wait for the machines. One that misses all renewals of a lease ends its fault. */
  renew(id: string, targets: Targets): void {
    this.#deps.renew(id)
    for (const name of this.#byMachine(targets).keys())
      this.#deps.requests.ask(name, 'renewFault', { id }).catch(() => undefined)
  }

  /** Needs no lease, because it is always safe. */
  async undo(step: DrillStep, targets: Targets): Promise<void> {
    await Promise.all(
      [...this.#byMachine(targets).keys()].map((name) => this.#deps.requests.ask(name, 'undoFault', step)),
    )
  }

  async undoAll(id: string): Promise<void> {
    const { machines, requests } = this.#deps
    const last = { id, step: Number.MAX_SAFE_INTEGER }
    await Promise.allSettled(machines().map(({ name }) => requests.ask(name, 'undoFault', last, stopMs)))
  }
}
