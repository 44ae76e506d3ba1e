/**
 * Clients of the Raft simulator. Each runs sequential operations on a few registers, finds the leader, retries under
 * the same session and sequence number, and records its history for the checkers in src/sim/check.
 * After abandoning a write, whose outcome is then unknown, a client starts a new session, as the real client does.
 */

import { Prng } from '../../base/prng.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Operation, RegisterOp } from '../check/register.ts'
import { Seeded } from '../world/seed.ts'
import type { Answers, Request, ClientReply } from './node/waiters.ts'
import { type Command, encodeCommand } from './node/command.ts'
import type { Loop } from './loop.ts'
import type { Answer } from './node/machine.ts'
import type { Oracles } from './oracles.ts'
import type { RaftPlan } from './plan.ts'

export interface ClientContext {
  readonly loop: Loop
  readonly plan: RaftPlan
  readonly oracles: Oracles
  /** Ids of nodes that may be asked. */
  nodes(): readonly NodeId[]
  /** Delivers a request to a node, if it is up. */
  ask(node: NodeId, request: Request): void
}

/** Attempts before a client abandons an operation. */
const triesMax = 40

/** One client operation in progress. */
interface PendingOperation {
  readonly op: RegisterOp
  readonly key: number
  readonly call: number
  readonly payload: Uint8Array | undefined
  readonly sequence: number
  tries: number
}

export class Clients implements Answers {
  readonly #context: ClientContext
  readonly history: Operation[] = []
  readonly #clients: Client[]
  /** Routes each response to the client that waits for it. */
  readonly #requests = new Map<number, (node: NodeId, told: ClientReply) => void>()
  #ids = 0
  #sessions = 0
  #values = 0
  stopped = false

  constructor(context: ClientContext) {
    this.#context = context
    const seed = new Prng(context.plan.seed).fork('clients')
    const { clients, workload } = context.plan
    this.#clients = clients.map((name, i) => {
      const reads = i < workload.readers ? 1 : workload.reads
      return new Client(this, context, `c${name}`, seed.fork(`c${name}`), reads)
    })
  }

  start(): void {
    for (const client of this.#clients) client.next()
  }

  newSession(): number {
    return ++this.#sessions
  }

  newValue(): number {
    return ++this.#values
  }

  newRequest(hear: (node: NodeId, told: ClientReply) => void): number {
    this.#requests.set(++this.#ids, hear)
    return this.#ids
  }

  told(node: NodeId, request: number, told: ClientReply): void {
    const hear = this.#requests.get(request)
    this.#requests.delete(request)
    hear?.(node, told)
  }

  /** Adds a client that retries until it succeeds, for the checks after healing. */
  probe(done: () => void): void {
    const seed = new Prng(this.#context.plan.seed).fork('probe')
    const client = new Client(this, this.#context, 'probe', seed, 0)
    client.probeKeys(this.#context.plan.workload.keys, done)
  }

  /** Operations that were called and not answered count as unknown. */
  close(): void {
    for (const client of this.#clients) client.giveUp()
  }
}

export class Client {
  readonly #clients: Clients
  readonly #context: ClientContext
  readonly #name: string
  readonly #random: Seeded
  /** Probability that an operation is a read. */
  readonly #reads: number
  #session: number
  #sequence = 0
  #target: NodeId | undefined
  #pending: PendingOperation | undefined
  #request = 0
  #count = 0
  /** Versions that this client has seen, by key. Its conditional writes use them. */
  readonly #versions = new Map<number, number>()
  #keyProbe: { left: RegisterOp[]; readonly keys: number[]; readonly done: () => void } | undefined

  constructor(clients: Clients, context: ClientContext, name: string, seed: Prng, reads: number) {
    this.#clients = clients
    this.#reads = reads
    this.#context = context
    this.#name = name
    this.#random = new Seeded(seed)
    this.#session = clients.newSession()
  }

  /** Waits for the think time, then starts the next operation. */
  next(): void {
    const { workload } = this.#context.plan
    if (this.#keyProbe === undefined && (this.#clients.stopped || this.#count++ >= workload.operations)) return
    const thinkUs = this.#keyProbe === undefined ? workload.thinkUs * 2 * this.#random.unit() : 0
    this.#context.loop.after(thinkUs, 'client', undefined, () => this.#begin())
  }

  /** Writes and reads every key once, retrying as needed, then calls `done`. */
  probeKeys(keys: number, done: () => void): void {
    const left: RegisterOp[] = []
    const of: number[] = []
    for (let key = 0; key < keys; key++) {
      left.push({ kind: 'get' }, { kind: 'put', value: '' }, { kind: 'get' })
      of.push(key, key, key)
    }
    this.#keyProbe = { left, keys: of, done }
    this.next()
  }

  #begin(): void {
    const keyProbe = this.#keyProbe
    if (keyProbe === undefined && this.#clients.stopped) return
    const planned = keyProbe?.left.shift()
    if (keyProbe !== undefined && planned === undefined) {
      keyProbe.done()
      return
    }
    const key = keyProbe?.keys.shift() ?? this.#random.below(this.#context.plan.workload.keys)
    const op = this.#opOf(planned?.kind ?? this.#drawKind(), key)
    const writes = op.kind !== 'get'
    if (writes) this.#sequence++
    const payload = writes ? this.#encode(op, key) : undefined
    this.#pending = { op, key, call: this.#context.loop.nowUs, payload, sequence: this.#sequence, tries: 0 }
    this.#try()
  }

  #drawKind(): RegisterOp['kind'] {
    if (this.#random.chance(this.#reads)) return 'get'
    return this.#random.pick(['put', 'put', 'cas', 'cas', 'delete'])
  }

  #opOf(kind: RegisterOp['kind'], key: number): RegisterOp {
    if (kind === 'get') return { kind }
    if (kind === 'delete') return { kind }
    const value = String(this.#clients.newValue())
    if (kind === 'put') return { kind, value }
    return { kind, value, onVersion: this.#versions.get(key) ?? 0 }
  }

  #encode(op: Exclude<RegisterOp, { kind: 'get' }>, key: number): Uint8Array {
    const command: Command = {
      kind: op.kind,
      session: this.#session,
      sequence: this.#sequence,
      key,
      value: op.kind === 'delete' ? 0 : Number(op.value),
      onVersion: op.kind === 'cas' ? (op.onVersion ?? 0) : 0,
    }
    const { paddingMax } = this.#context.plan.workload
    return encodeCommand(command, paddingMax === 0 ? 0 : this.#random.below(paddingMax))
  }

  #try(): void {
    const pending = this.#pending
    if (pending === undefined) return
    const { loop, plan } = this.#context
    if (pending.tries++ >= triesMax && this.#keyProbe === undefined) {
      this.giveUp()
      this.next()
      return
    }
    const id = this.#clients.newRequest((node, told) => this.#onReply(pending, node, id, told))
    this.#request = id
    const { op, payload, key } = pending
    const elsewhere = op.kind === 'get' && plan.workload.anywhere
    const target = (elsewhere ? undefined : this.#target) ?? this.#random.pick(this.#context.nodes())
    const request: Request = payload === undefined ? { kind: 'read', id, key } : { kind: 'write', id, payload }
    loop.after(this.#travelUs(), 'request', undefined, () => this.#context.ask(target, request), target)
    const timeoutUs = this.#keyProbe === undefined ? plan.workload.timeoutUs : plan.tickUs * plan.electionTicks
    loop.after(timeoutUs, 'client', undefined, () => {
      if (this.#request !== id || this.#pending !== pending) return
      this.#target = undefined
      this.#try()
    })
  }

  #travelUs(): number {
    const { minUs, meanUs } = this.#context.plan.net
    return minUs - Math.log(1 - this.#random.unit()) * Math.min(meanUs, 1000)
  }

  /** Handles a response. A late response to an earlier attempt is valid too. */
  #onReply(pending: PendingOperation, node: NodeId, request: number, told: ClientReply): void {
    const { loop } = this.#context
    const arrived = (): void => {
      if (this.#pending !== pending) return
      if (told.kind === 'answer') {
        this.#target = node
        this.#finish(pending, told.answer)
      } else if (this.#request === request) {
        const hint = told.kind === 'refused' && told.leader !== '' && told.leader !== node ? told.leader : undefined
        this.#target = hint
        // There is no leader, or it is overloaded: back off.
        if (hint !== undefined) this.#retry(pending, request)
        else loop.after(this.#pauseUs(), 'client', undefined, () => this.#retry(pending, request))
      }
    }
    loop.after(this.#travelUs(), 'reply', undefined, arrived, node)
  }

  #pauseUs(): number {
    return this.#context.plan.tickUs * (0.5 + this.#random.unit())
  }

  #retry(pending: PendingOperation, request: number): void {
    if (this.#pending === pending && this.#request === request) this.#try()
  }

  #finish(pending: PendingOperation, answer: Answer): void {
    this.#pending = undefined
    const { op, key, call, sequence } = pending
    const { ok, value, version } = answer
    this.#versions.set(key, value === 0 ? 0 : version)
    if (op.kind !== 'get') this.#context.oracles.acknowledged(this.#session, sequence)
    const seen = value === 0 ? undefined : String(value)
    const result = op.kind === 'get' ? { ok, value: seen, version } : { ok, version: ok ? version : undefined }
    this.#record({ op, key, call, result })
    this.next()
  }

  #record({ op, key, call, result }: Pick<Operation, 'op' | 'call' | 'result'> & { key: number }): void {
    const end = result === undefined ? undefined : this.#context.loop.nowUs
    this.#clients.history.push({ client: this.#name, key: `k${key}`, op, call, return: end, result })
  }

  /** Records the current operation's outcome as unknown. */
  giveUp(): void {
    const pending = this.#pending
    this.#pending = undefined
    if (pending === undefined || pending.op.kind === 'get') return
    this.#record({ op: pending.op, key: pending.key, call: pending.call, result: undefined })
    this.#session = this.#clients.newSession()
    this.#sequence = 0
  }
}
