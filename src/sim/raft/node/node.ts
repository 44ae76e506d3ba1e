/**
 * One node of the Raft simulator: the Raft core with its pipelines, disk, state machine and waiting clients.
 *
 * It is a synchronous counterpart of `src/meta/raft/host.ts`: the core's output is handled before the next event.
 * Invariants: a frame is processed only if its header passes the real transport's `standingOf` rule. After a write
 * error the node is down until restarted. A node that lost acknowledged entries refuses to start.
 */

import { encodeConfig, type Message } from '../../../core/raft/messages.ts'
import { Raft } from '../../../core/raft/raft.ts'
import type { ClusterConfig, Entry, RaftOptions } from '../../../core/raft/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Seeded } from '../../world/seed.ts'
import { type Answers, Waiters, type Request } from './waiters.ts'
import { RaftDisk } from './disk.ts'
import { Installs, type Transfer } from './installs.ts'
import { Pipelines } from './pipelines.ts'
import type { Loop, Process, SimEvent } from '../loop.ts'
import { type Answer, Machine, markImage } from './machine.ts'
import type { Frame, FrameHead } from '../net.ts'
import type { Oracles } from '../oracles.ts'
import type { RaftPlan } from '../plan.ts'
import { bootStore, chainAfter, SimStore } from './store.ts'

export interface NodeContext {
  readonly loop: Loop
  readonly plan: RaftPlan
  readonly oracles: Oracles
  readonly answers: Answers
  send(head: FrameHead, messages: readonly Message[]): void
  carry(transfer: Transfer): void
  answered(transfer: Transfer, installed: boolean): void
  /** Called when the node has handled an event. */
  looked(node: SimNode, core: Raft): void
  /** Called when the node has stopped on a fatal error. */
  died(node: SimNode, reason: string): void
}

/** One run in this many also checks the core's expensive invariants. */
const thoroughEvery = 16

interface Running {
  readonly core: Raft
  readonly store: SimStore
  readonly pipelines: Pipelines
  readonly installs: Installs
  readonly waiters: Waiters
}

/** `spare`: no member yet, or removed. `lost`: its disk must not be started from. */
export type NodeState = 'spare' | 'up' | 'down' | 'lost'

export class SimNode implements Process {
  readonly slot: number
  readonly id: NodeId
  readonly witness: boolean
  readonly #context: NodeContext
  readonly #random: Seeded
  life = 0
  paused = false
  held: SimEvent[] = []
  state: NodeState = 'spare'
  incarnation = ''
  /** The node restarted empty under a member's id, so its peers reject it. */
  deaf = false
  /** How fast its clock runs. */
  rate = 1
  disk: RaftDisk
  readonly machine: Machine
  #running: Running | undefined
  #outbox = new Map<NodeId, Message[]>()
  /** Its clock in ticks: what it showed at `#clockUs`. */
  #clockTicks = 0
  #clockUs = 0

  constructor(slot: number, id: NodeId, witness: boolean, random: Seeded, context: NodeContext) {
    this.slot = slot
    this.id = id
    this.witness = witness
    this.#random = random
    this.#context = context
    this.machine = new Machine((command, index) => context.oracles.effect(command, index))
    this.disk = this.#emptyDisk({ members: [], outgoing: [] }, 0)
  }

  get core(): Raft | undefined {
    return this.#running?.core
  }

  get store(): SimStore | undefined {
    return this.#running?.store
  }

  /** True if the node is up and not paused. */
  get active(): boolean {
    return this.state === 'up' && !this.paused
  }

  /** Initializes the directory. `config` is the first entry (`term` 1), or the one given to a joining node (0). */
  #emptyDisk(config: ClusterConfig, term: number): RaftDisk {
    const base = { index: 0, term: 0, chain: 0, config: { index: 0, config } }
    const hard = { term, vote: '', commit: term, watermark: 0 }
    const image = { entries: new Map(), base, hard, install: undefined }
    const { loop, plan } = this.#context
    const disk = new RaftDisk(loop, this, this.#random.fork('disk'), plan.disk, image, { term, vote: '' })
    if (term === 0) return disk
    const entry: Entry = { index: 1, term, type: 'config', payload: encodeConfig(config) }
    disk.image.entries.set(1, { entry, previous: 0, chain: chainAfter(0, entry), intact: true })
    return disk
  }

  /** A new directory; the node starts from it. */
  form(incarnation: string, config: ClusterConfig, joins: boolean): void {
    this.incarnation = incarnation
    this.disk = this.#emptyDisk(config, joins ? 0 : 1)
    this.machine.wipe()
    this.state = 'down'
    this.deaf = false
    if (!joins) this.#context.oracles.founded(config)
  }

  /** Starts from the disk's contents, unless they are invalid. */
  start(): void {
    const { plan, oracles, loop } = this.#context
    if (this.state !== 'down') return
    const durable = this.witness ? undefined : this.machine.durableIndex
    const boot = bootStore(this.disk, durable, plan.limits.cacheBytes)
    if ('refused' in boot) {
      this.state = 'lost'
      return
    }
    this.state = 'up'
    const { id, incarnation } = this
    if (this.witness) this.machine.install(markImage({ ...this.machine.image(), index: boot.start.applied }))
    const core = new Raft({ ...this.#options(), ...boot.start, id, incarnation, seed: this.#random.u32() })
    this.#running = this.#run(core, new SimStore(this.disk))
    oracles.started(this, core.view)
    this.#syncClock()
    if (core.config.config.members.length === 1) core.campaign()
    loop.after(plan.tickUs * this.#random.unit(), 'tick', this, () => this.#tick())
    this.pump()
  }

  #options(): Omit<
    RaftOptions,
    'id' | 'seed' | 'hardState' | 'base' | 'termRuns' | 'lastIndex' | 'configs' | 'tail' | 'commit' | 'applied'
  > {
    const { electionTicks, electionSpreadTicks, heartbeatTicks, leaseReads, clusterVersion, limits, seed } =
      this.#context.plan
    const times = { electionTicks, electionSpreadTicks, heartbeatTicks }
    return { ...times, leaseReads, clusterVersion, limits, paranoid: seed % thoroughEvery === 0 }
  }

  #run(core: Raft, store: SimStore): Running {
    const { loop, plan, answers, oracles } = this.#context
    const asked = new Waiters(this, core, this.machine, answers, oracles)
    const shared = { loop, owner: this, plan, core, store, machine: this.machine, limits: plan.limits }
    const pump = (): void => this.pump()
    const fatal = (reason: string): void => this.#context.died(this, reason)
    const lanes: Pipelines = new Pipelines({
      ...shared,
      witness: this.witness,
      installing: () => installs.installing,
      queue: (messages) => this.#queue(messages),
      appending: (task) => this.#appending(store, task.truncateFrom, task.entries),
      applied: (entry, answer) => this.#applied(asked, entry, answer),
      pump,
      fatal,
    })
    const installs = new Installs({
      ...shared,
      node: this,
      onMachine: (use) => lanes.onMachine(use),
      carry: (transfer) => this.#context.carry(transfer),
      answered: (transfer, installed) => this.#context.answered(transfer, installed),
      installed: (mark) => {
        if (!this.witness) oracles.stateIs(this, mark.index, this.machine.hash)
      },
      pump,
      fatal,
    })
    return { core, store, pipelines: lanes, installs, waiters: asked }
  }

  #appending(store: SimStore, truncateFrom: number | undefined, entries: readonly Entry[]): void {
    const first = entries[0]
    if (first === undefined) return
    const previous = first.index - 1
    const { image } = this.disk
    const prevTerm = previous === image.base.index ? image.base.term : image.entries.get(previous)?.entry.term
    const { oracles } = this.#context
    if (prevTerm === undefined || (truncateFrom === undefined && previous !== store.lastIndex)) {
      return oracles.fail(`${this.id} appends entry ${first.index} behind ${store.lastIndex}`)
    }
    oracles.appended(this, entries, prevTerm)
  }

  #applied(asked: Waiters, entry: Entry, answer: Answer | undefined): void {
    this.#context.oracles.applied(this, entry, this.witness ? undefined : this.machine.hash)
    asked.applied(entry, answer)
  }

  #tick(): void {
    const { loop, plan } = this.#context
    loop.after(plan.tickUs / this.rate, 'tick', this, () => this.#tick())
    this.jump(1)
  }

  /** Advances the clock by several ticks at once. */
  jump(ticks: number): void {
    const running = this.#running
    if (running === undefined) return
    for (let i = 0; i < ticks; i++) running.core.tick()
    running.pipelines.tick()
    this.pump()
  }

  /** From now on its clock runs at `rate`. */
  setRate(rate: number): void {
    this.#syncClock()
    this.rate = rate
  }

  #syncClock(): void {
    const { loop, plan } = this.#context
    this.#clockTicks += ((loop.nowUs - this.#clockUs) / plan.tickUs) * this.rate
    this.#clockUs = loop.nowUs
  }

  /** Calls the core and handles its output. Does nothing if the node is down. */
  use(step: (core: Raft) => void): void {
    const core = this.#running?.core
    if (core === undefined) return
    if (this.#context.plan.leaseReads) {
      this.#syncClock()
      core.clock(this.#clockTicks)
    }
    step(core)
    this.pump()
  }

  /** Receives a frame. Checks its header first, as the transport does. */
  receive(frame: Frame): void {
    const { core } = this
    if (core === undefined || this.deaf) return
    const heard = this.#listensTo(core, frame)
    if (!heard && !this.#context.plan.oldAnswers) return
    this.use((raft) => {
      for (const message of frame.messages) if (heard || message.kind === 'appendReply') raft.step(message)
    })
  }

  /** The rule of `standingOf`: rejects a member's id with another incarnation, unless the sender's config is newer. */
  #listensTo(core: Raft, head: FrameHead): boolean {
    const { config, index } = core.config
    const expected = config.members.find((member) => member.id === head.from)?.incarnation
    return expected === undefined || expected === head.incarnation || head.configIndex > index
  }

  /** Starts receiving a snapshot. Returns the callback for its last piece, or undefined if refused. */
  offered(transfer: Transfer): ((whole: boolean) => void) | undefined {
    const running = this.#running
    if (running === undefined || this.deaf || !this.#listensTo(running.core, transfer.head)) return undefined
    return running.installs.begin(transfer)
  }

  ask(request: Request): void {
    const { core } = this
    if (core !== undefined && this.witness) {
      this.#context.answers.told(this.id, request.id, { kind: 'refused', leader: core.view.leader })
      return
    }
    this.#running?.waiters.ask(request, (step) => this.use(step))
  }

  compactNow(): void {
    this.#running?.pipelines.compact(true)
  }

  pump(): void {
    const running = this.#running
    if (running === undefined) return
    const { core, pipelines: lanes, installs, waiters: asked } = running
    for (let ready = core.ready(); ready !== undefined; ready = core.ready()) {
      this.#queue(ready.send)
      asked.carryOut(ready)
      lanes.carryOut(ready)
      for (const { to, term } of ready.snapshots) installs.send(to, term)
      if (this.#running !== running) return
    }
    asked.noticeRole()
    this.#flush(core)
    this.#context.looked(this, core)
  }

  #queue(messages: readonly Message[]): void {
    for (const message of messages) {
      this.#context.oracles.sends(this, message)
      const queued = this.#outbox.get(message.to)
      if (queued === undefined) this.#outbox.set(message.to, [message])
      else queued.push(message)
    }
  }

  #flush(core: Raft): void {
    if (this.#outbox.size === 0) return
    const outbox = this.#outbox
    this.#outbox = new Map()
    const { index } = core.config
    for (const [to, messages] of outbox) {
      this.#context.send({ from: this.id, incarnation: this.incarnation, configIndex: index, to }, messages)
    }
  }

  /** Crashes the process. With `power`, unsynced writes are lost too. */
  crash(power: boolean): void {
    if (this.state !== 'up') return
    this.#end()
    this.disk.crash(power)
    this.machine.crash(power)
    this.state = 'down'
  }

  #end(): void {
    this.life++
    this.held = []
    this.paused = false
    this.#running?.waiters.end()
    this.#running = undefined
    this.#outbox.clear()
  }

  /** Takes the node out of service until it is initialized again. */
  retire(): void {
    if (this.state === 'up') this.#end()
    this.state = 'spare'
  }
}
