/**
 * A meta leader without log or network: the real controllers and state machine, a replicator that commits every
 * proposal, and stub storage nodes.
 */

import type { MetaConfig } from '../../src/config/types.ts'
import { type Command, encodeCommand, type Reply } from '../../src/core/meta/schema/commands.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { Env } from '../../src/ports/env.ts'
import type { Log } from '../../src/ports/log.ts'
import { Control } from '../../src/meta/control/control.ts'
import type { NodeStream } from '../../src/meta/control/nodes/orders.ts'
import type { MetaMachine } from '../../src/meta/state/machine.ts'
import type { AppliedReply, Replicator, ReplicatorStatus } from '../../src/meta/common/types.ts'
import type { holdfast } from '../../src/wire/messages.ts'
import { v1 } from '../../src/wire/messages.ts'
import { say } from '../lib/figures.ts'

const gib = 2 ** 30
/** An id of 32 hex digits from a small number. */
export const hex = (number: number): string => number.toString(16).padStart(32, '0')

/** The default repair and health settings, without the waits for a node to return. */
export const leaderConfig: MetaConfig = {
  id: 'm1',
  listen: 'm1:1',
  advertise: ['m1:1'],
  dataDir: '',
  peers: [{ id: 'm1', address: 'm1:1' }],
  raft: { tickMs: 50, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 10, leaseReads: false },
  witness: false,
  reserveBytes: 0,
  repair: { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 32, copiesPerNode: 8, stormMs: 0 },
  placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
  health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000 },
  gcGraceMs: 600_000,
}

/** A log that forwards each event and prints failures. */
export function watchLog(seen: (event: string) => void): Log {
  const log: Log = {
    debug: () => undefined,
    info: seen,
    warn: (event, fields) => {
      seen(event)
      if (fields?.['reason'] !== undefined && event.includes('failed')) say(`${event}: ${String(fields['reason'])}`)
    },
    error: (event, fields) => say(`${event}: ${JSON.stringify(fields)}`),
    with: () => log,
  }
  return log
}

const refused = (): Promise<never> => Promise.reject(new StoreError('UNAVAILABLE', 'refused'))

/** A network on which every call fails, so a node whose stream broke is considered dead. */
export const deadNet: Env['net'] = {
  call: refused,
  open: () => {
    throw new StoreError('UNAVAILABLE', 'not in this bench')
  },
  close: async () => undefined,
}

export class OneLeader {
  readonly control: Control
  readonly #machine: MetaMachine
  readonly #logged: () => Promise<void>
  #index: number
  #applying: Promise<unknown> = Promise.resolve()
  #accept: (stream: NodeStream) => void = () => undefined

  /** `logged` resolves when an entry that was given now would be committed. */
  constructor(env: Env, machine: MetaMachine, config: MetaConfig, logged: () => Promise<void>) {
    this.#machine = machine
    this.#logged = logged
    this.#index = machine.applied().index
    this.control = new Control(env, { machine, replicator: this.#replicator() }, config)
    this.control.bind({
      unary: () => undefined,
      stream: (_method, handler) => {
        this.#accept = (stream) => (handler as (stream: unknown, context: unknown) => void)(stream, {})
      },
    })
  }

  attach(node: StandInNode): void {
    this.#accept(node.stream())
    node.say({ register: { ...registration(node), disks: [node.disk()], clusterId: '', termSeen: 0, versionMax: 2 } })
  }

  #commit(payload: Uint8Array): Promise<Reply> {
    const logged = this.#logged()
    const done = this.#applying.then(async () => {
      await logged
      const index = ++this.#index
      const results = await this.#machine.apply([{ index, term: 1, payload }])
      this.control.onApplied(index, results)
      return (results[0] as AppliedReply).reply
    })
    this.#applying = done.catch(() => undefined)
    return done
  }

  #replicator(): Replicator {
    return {
      start: refused,
      stop: refused,
      propose: (payload) => this.#commit(payload),
      barrier: async () => void (await this.#applying),
      addMember: refused,
      removeMember: refused,
      transfer: refused,
      clusterIncarnation: () => 1,
      setVersion: () => undefined,
      lowSpace: () => false,
      refusesGrowth: () => false,
      status: () => ({ leaderAddresses: [], peers: [] }) as unknown as ReplicatorStatus,
      onLeadership: () => undefined,
      onApplied: () => undefined,
      onFatal: () => undefined,
    }
  }
}

/** Carries out a copy and calls `done` when the node would answer. */
export type CopyWork = (copy: holdfast.v1.Copy.$Properties, to: StandInNode, done: () => void) => void

/** A stub storage node that acknowledges every command. Its one disk has the node's number. */
export class StandInNode {
  readonly id: string
  readonly number: number
  readonly zone: string
  alive = true
  readonly #copy: CopyWork
  #deliver: (message: holdfast.v1.NodeMessage) => void = () => undefined
  #close: (error: StoreError | undefined) => void = () => undefined

  constructor(number: number, zone: string, copy: CopyWork) {
    this.number = number
    this.id = `s${number}`
    this.zone = zone
    this.#copy = copy
  }

  stream(): NodeStream {
    return {
      send: (order) => {
        queueMicrotask(() => this.#order(order))
        return true
      },
      end: () => undefined,
      destroy: () => undefined,
      pause: () => undefined,
      resume: () => undefined,
      traffic: () => ({ receivedBytes: 0, queuedBytes: 0 }),
      onMessage: (handler) => {
        this.#deliver = handler
      },
      onDrain: () => undefined,
      onEnd: () => undefined,
      onClose: (handler) => {
        this.#close = handler
      },
    }
  }

  disk(): holdfast.v1.DiskReport.$Properties {
    const room = { capacityBytes: 1000 * gib, usedBytes: gib, freeForNewBytes: 999 * gib }
    return { id: hex(0xd000 + this.number), state: 'ok', ...room }
  }

  say(message: holdfast.v1.NodeMessage.$Properties): void {
    if (this.alive) this.#deliver(v1.NodeMessage.decode(v1.NodeMessage.encode(message).finish()))
  }

  beat(): void {
    this.say({ heartbeat: { sequence: 1, disks: [this.disk()] } })
  }

  /** As after `kill -9`. */
  die(): void {
    this.alive = false
    this.#close(new StoreError('UNAVAILABLE', 'connection reset'))
  }

  #order(order: holdfast.v1.MetaOrder.$Properties): void {
    if (order.registered) this.beat()
    if (order.order === undefined || order.order === 0) return
    const { order: number, copy, reportRange } = order
    const answer = (): void => this.say({ result: { order: number, generation: 1 } })
    if (reportRange) this.say({ report: { order: number, disk: this.number, ids: [], until: reportRange.to ?? 0 } })
    else if (copy) this.#copy(copy, this, answer)
    else answer()
  }
}

function registration({ id, number, zone }: StandInNode) {
  return { node: id, addresses: [`${id}:1`], zone, incarnation: hex(0xa000 + number) }
}

/** Makes the state of a cluster that has these nodes and no chunk. */
export async function foundState(machine: MetaMachine, nodes: readonly StandInNode[], nowMs: number): Promise<void> {
  let index = 0
  const apply = (command: Command): Promise<unknown> =>
    machine.apply([{ index: ++index, term: 1, payload: encodeCommand(command) }])
  await apply({ kind: 'found', nowMs, clusterId: hex(1), version: 2 })
  for (const node of nodes) {
    const disk = { id: hex(0xd000 + node.number), state: 'ok' as const, capacityBytes: 1000 * gib, usedBytes: gib }
    await apply({ kind: 'registerNode', nowMs, ...registration(node), disks: [disk] })
  }
}
