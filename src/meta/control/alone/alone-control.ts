/** Begins and ends the periods in which one of two servers writes alone. core/machines/alone.ts has the decision. */

import { allowanceMs } from '../../../base/delay/observed-delay.ts'
import { nextAloneStep, type StorageMachine } from '../../../core/machines/alone.ts'
import { groupedBy } from '../../../core/placement/spread.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { LeaderLoss } from '../../common/types.ts'
import { type DiskView, isLeaving, isWritable } from '../nodes/views.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { type CopyParts, isCopied } from './copied.ts'
import { aloneFindings } from './findings.ts'
import { workingDisks } from './pair.ts'

/** A running node finds a new leader within this time. */
const attachMs = 1000

interface Scans {
  readonly survey: { addAll(): void }
  /** True when all under-replicated chunks are known. */
  isScanned(): boolean
}

export class AloneControl {
  readonly #context: LeaderContext
  readonly #parts: CopyParts
  readonly #scans: Scans
  readonly #loss: LeaderLoss | undefined
  readonly #alarm: Alarm
  /** Undefined until a cluster has a witness, so that others do not list the task. */
  #worker: Worker | undefined
  #isStarted = false

  constructor(parts: CopyParts, scans: Scans, loss: LeaderLoss | undefined) {
    this.#context = parts.context
    this.#scans = scans
    this.#parts = parts
    this.#loss = loss
    this.#alarm = new Alarm(parts.context, () => this.changed())
  }

  start(): void {
    this.#isStarted = true
    this.changed()
  }

  /** Call it after each heartbeat, and each change of a node, a disk or a machine. */
  changed(): void {
    const { hasWitness, periods } = this.#parts.topology.pair
    if (!this.#isStarted || (!hasWitness && periods.length === 0)) return
    const what = 'let one of two servers write alone'
    this.#worker ??= new Worker(this.#context, what, () => this.#step(), { isEssential: true })
    this.#worker.kick()
  }

  findings(): Promise<HealthFinding[]> {
    return aloneFindings(this.#context, this.#parts.topology, this.#machines())
  }

  async #step(): Promise<void> {
    const { topology, repair } = this.#parts
    const copied = await this.#copiedMachines()
    const { hasWitness, periods } = topology.pair
    const machines = this.#machines()
    const dueMs = this.#attachDueMs
    if (machines.some(({ presence }) => presence === 'unknown') && dueMs > this.#context.nowMs()) this.#alarm.set(dueMs)
    const step = nextAloneStep({ hasWitness, machines, periods, copied })
    if (step === undefined) return
    const reply = await this.#context.propose({ kind: 'setAlone', ...step })
    if (!reply.ok) return
    if (step.state === 'writing') this.#context.log.warn('server writes alone', { machine: step.machine })
    else this.#context.log.info('server no longer writes alone', { machine: step.machine, state: step.state })
    if (step.state === 'copied') return
    repair.reconsider()
    // The chunks that were only counted during the wait are due now.
    if (step.state === 'copying') this.#scans.survey.addAll()
  }

  /** The failure detector starts anew with each term. A machine that fell silent with the last leader need not get that time again. */
  get #attachDueMs(): number {
    if (this.#loss === undefined) return Number.POSITIVE_INFINITY
    const { startedMs, config, env } = this.#context
    return Math.max(startedMs + attachMs, this.#loss.lastHeardMs + config.health.suspectMs) + allowanceMs(env.clock)
  }

  #machines(): StorageMachine[] {
    const { topology } = this.#parts
    const mayAttach = this.#context.nowMs() < this.#attachDueMs
    const presenceOf = (disk: DiskView): StorageMachine['presence'] => {
      const node = topology.nodeOf(disk.number)
      if (isWritable(disk, node)) return 'present'
      return mayAttach && isWritable({ ...disk, heard: true }, node) ? 'unknown' : 'away'
    }
    const counted = [...topology.disks.values()].filter((disk) => {
      const node = topology.nodeOf(disk.number)
      return node !== undefined && !isLeaving(disk, node)
    })
    return [...groupedBy(counted, 'machine')].map(([name, disks]) => {
      const all = disks.map(presenceOf)
      const presence = (['present', 'unknown'] as const).find((one) => all.includes(one)) ?? 'away'
      return { name, disks: workingDisks(topology, name), presence }
    })
  }

  async #copiedMachines(): Promise<string[]> {
    const copied: string[] = []
    for (const { machine, isWriting } of this.#parts.topology.pair.periods)
      if (!isWriting && (await isCopied(this.#parts, machine, this.#scans.isScanned()))) copied.push(machine)
    return copied
  }
}
