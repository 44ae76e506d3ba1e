/**
 * Injects the faults of a live drill into the nodes of this machine.
 *
 * Invariant: a fault ends on this machine's monotonic clock, whatever happens to the drill and the leader. It never hits the
 * supervisor or the console, and it is not stored, so a restart ends it too.
 */

import { type DrillStep, drillLimits, type LiveFault, type MachineDrillState } from '../../model/drills/live.ts'
import type { ActionHandlers, ActionInput } from '../../model/enrollment/machine-actions.ts'
import type { MachineNode } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

export interface HeldNode {
  /** Resolves when the fault has taken effect. */
  readonly effective: Promise<void>
  /** Resumes the node, or lets it restart. */
  release(): void
}

export interface FaultTargets {
  readonly isSingle: boolean
  /** A node of this machine that does not serve. */
  firstUnready(): Promise<MachineNode | undefined>
  /** Throws CONDITION_FAILED unless the node runs. */
  hold(node: MachineNode, fault: LiveFault): HeldNode
}

interface Fault {
  readonly id: string
  readonly held: HeldNode[]
  readonly latestEndMs: number
  timer?: Timer
}

export class MachineFaults {
  readonly #clock: Clock
  readonly #targets: FaultTargets
  readonly #say: (line: string) => void
  readonly #isRolling: () => boolean
  #last: MachineDrillState['last'] = null
  #fault: Fault | undefined

  constructor(
    clock: Clock,
    targets: FaultTargets,
    say: (line: string) => void,
    isRolling: () => boolean = () => false,
  ) {
    this.#clock = clock
    this.#targets = targets
    this.#say = say
    this.#isRolling = isRolling
  }

  get actions(): Required<Pick<ActionHandlers, 'drillState' | 'injectFault' | 'renewFault' | 'undoFault'>> {
    return {
      drillState: () => this.#state(),
      injectFault: (request) => this.#inject(request),
      renewFault: async ({ id }) => {
        if (this.#fault?.id === id) this.#renew(this.#fault)
        return null
      },
      undoFault: async (request) => {
        const isOfOther = this.#fault !== undefined && this.#fault.id !== request.id
        if (isOfOther || this.#hasPassed(request)) return null
        this.#note(request)
        this.#end('the drill has ended its fault')
        return null
      },
    }
  }

  async #state(): Promise<MachineDrillState> {
    const unready = this.#fault === undefined ? await this.#targets.firstUnready() : undefined
    const ofRoll = this.#isRolling() ? 'a rolling upgrade is running' : ''
    const ofNodes = unready === undefined ? ofRoll : `${unready.role} node ${unready.id} is not ready`
    const problem = this.#fault === undefined ? ofNodes : 'the fault of a drill has not ended yet'
    return { last: this.#last, problem, isSingle: this.#targets.isSingle }
  }

  #hasPassed({ id, step }: DrillStep): boolean {
    return this.#last?.id === id && step <= this.#last.step
  }

  #note({ id, step }: DrillStep, atMs: number = this.#clock.wallMs()): void {
    this.#last = { id, step, atMs }
  }

  async #inject(request: ActionInput<'injectFault'>): Promise<number> {
    if (this.#hasPassed(request)) return this.#last?.atMs ?? 0
    if (this.#fault !== undefined) throw new StoreError('CONDITION_FAILED', 'the machine already has a fault')
    const fault: Fault = { id: request.id, held: [], latestEndMs: this.#clock.monotonicMs() + drillLimits.faultMsMax }
    this.#fault = fault
    this.#renew(fault)
    this.#say(`live drill: ${request.fault} ${request.nodes.map(({ role, id }) => `${role} node ${id}`).join(', ')}`)
    const atMs = Math.floor(this.#clock.wallMs())
    try {
      for (const node of request.nodes) fault.held.push(this.#targets.hold(node, request.fault))
    } catch (error) {
      this.#end('the fault could not be injected')
      throw error
    }
    this.#note(request, atMs)
    await Promise.all(fault.held.map(({ effective }) => effective))
    return atMs
  }

  #renew(fault: Fault): void {
    fault.timer?.cancel()
    const leftMs = Math.min(drillLimits.leaseMs, fault.latestEndMs - this.#clock.monotonicMs())
    fault.timer = this.#clock.after(Math.max(0, leftMs), () => this.#end('the fault has reached its time limit'))
  }

  #end(why: string): void {
    const fault = this.#fault
    if (fault === undefined) return
    this.#fault = undefined
    fault.timer?.cancel()
    for (const node of fault.held) node.release()
    this.#say(`live drill: ${why}`)
  }
}
