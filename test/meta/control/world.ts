/**
 * A small world for the controllers: the real state machine on memory, a replicator that commits at once, a clock that
 * tests move, and fake storage nodes.
 */

import { expect } from 'chai'
import type { MetaConfig } from '../../../src/config/types.ts'
import { type Command, encodeCommand, type Operation, type Reply } from '../../../src/core/meta/schema/commands.ts'
import { userMetadataOf } from '../../../src/core/meta/schema/records.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { SecurityMode } from '../../../src/model/access/security.ts'
import type { Timer } from '../../../src/ports/clock.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { Files } from '../../../src/ports/files.ts'
import type { Log, LogFields } from '../../../src/ports/log.ts'
import type { NetServer } from '../../../src/ports/net.ts'
import type { NodeSecurity } from '../../../src/ports/security/node-security.ts'
import { clusterClock } from '../../../src/meta/common/cluster-clock.ts'
import type { NodeStream } from '../../../src/meta/control/nodes/orders.ts'
import type { MetaMachine } from '../../../src/meta/state/machine.ts'
import type { AppliedReply, LeaderLoss, Replicator, ReplicatorStatus } from '../../../src/meta/common/types.ts'
import { simMetrics } from '../../../src/sim/world/sinks.ts'
import { TaskRegistry } from '../../../src/telemetry/task-registry.ts'
import { storageMethods } from '../../../src/wire/methods.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { MemoryKvFactory } from '../../support/fakes/memory-kv.ts'
import { openMachine } from '../kit.ts'
import { FakeNode, hex } from './fake-node.ts'
import { turns } from '../../support/turns.ts'
import { TestControl } from './test-control.ts'

type WithoutNow<C> = C extends unknown ? Omit<C, 'nowMs'> : never

export interface LogEvent {
  readonly level: string
  readonly event: string
  readonly fields: LogFields
}

export class ControlWorld {
  readonly clock = new ManualClock()
  readonly log: LogEvent[] = []
  /** Number of active controller timers. */
  timers = 0
  /** Chunks in the order in which they were copied. */
  readonly copied: number[] = []
  nodes: FakeNode[] = []
  readonly machine: MetaMachine
  readonly control: TestControl
  peers: ReplicatorStatus['peers'] = []
  term = 1
  leads = false
  securityMode: SecurityMode = 'off'
  #index = 0
  #applying: Promise<unknown> = Promise.resolve()
  #applied: ((index: number, results: readonly AppliedReply[]) => void) | undefined
  #acceptStream: (stream: NodeStream) => void = () => undefined
  #commits = 0

  private constructor(machine: MetaMachine, config: Partial<MetaConfig>) {
    this.machine = machine
    this.control = new TestControl(
      this.#env(),
      { replicator: this.#replicator(), machine },
      {
        ...baseConfig,
        ...config,
      },
    )
    this.#applied = (index, results) => this.control.onApplied(index, results)
    this.control.bind({
      unary: () => undefined,
      stream: (_method, handler) => {
        this.#acceptStream = (stream) => (handler as (stream: unknown, context: unknown) => void)(stream, {})
      },
    } satisfies NetServer)
  }

  /** A cluster with a leader in term 1, and attached storage nodes s1, s2, ... in the given zones. */
  static async make(zones: readonly string[], config: Partial<MetaConfig> = {}, version = 1): Promise<ControlWorld> {
    const files = new Map<string, Uint8Array>()
    const memoryFiles: Files = {
      read: async (name) => files.get(name),
      write: async (name, bytes) => void files.set(name, bytes),
      overwrite: async (name, bytes) => void files.set(name, bytes),
      remove: async (name) => void files.delete(name),
      list: async () => [...files.keys()],
      freeBytes: async () => 1024 ** 4,
    }
    const machine = await openMachine({ files: memoryFiles, kv: new MemoryKvFactory() })
    const world = new ControlWorld(machine, config)
    world.leads = true
    await world.propose({ kind: 'found', clusterId: hex(1), version })
    world.control.becomeLeader(1)
    world.nodes = zones.map((zone, i) => new FakeNode(world, i + 1, zone))
    for (const node of world.nodes) node.attach()
    await world.settle()
    return world
  }

  node(number: number): FakeNode {
    const node = this.nodes[number - 1]
    if (node === undefined) throw new Error(`no node ${number}`)
    return node
  }

  /** Index of the last entry. */
  get index(): number {
    return this.#index
  }

  accept(stream: NodeStream): void {
    this.#acceptStream(stream)
  }

  /** The cluster incarnation that the replicator reports. */
  incarnation = 1

  /** Length of new chunks. */
  chunkBytes = 1000

  /** Steps down. `back` makes this node the leader again in a later term, after the `loss` of the other leader. */
  resign(): void {
    this.leads = false
    this.control.stepDown()
  }

  back(loss?: LeaderLoss): void {
    this.leads = true
    this.control.becomeLeader(++this.term, loss)
  }

  async stop(): Promise<void> {
    await this.control.stop()
    await this.settle()
    await this.machine.close()
  }

  /** Stops, and asserts that the controllers logged no error. */
  async stopWithoutErrors(): Promise<void> {
    const errors = this.log.filter(({ level }) => level === 'error')
    await this.stop()
    expect(errors).to.deep.equal([])
  }

  /** Runs all pending work without advancing time. */
  async settle(): Promise<void> {
    await turns(60)
  }

  async advance(byMs: number): Promise<void> {
    for (let passed = 0; passed < byMs; passed += 100) {
      this.clock.advance(100)
      await turns(12)
    }
    await this.settle()
  }

  /** Advances time until `holds`, by at most `limitMs`. */
  async until(what: string, holds: () => boolean | Promise<boolean>, limitMs = 60_000): Promise<void> {
    for (let passed = 0; passed <= limitMs; passed += 100) {
      if (await holds()) return
      await this.advance(100)
    }
    throw new Error(`${what}: did not happen within ${limitMs} ms`)
  }

  propose(command: WithoutNow<Command>): Promise<Reply> {
    return this.#commit(encodeCommand({ ...command, nowMs: this.clock.wallMs() } as Command))
  }

  async lease(ttlMs = 600_000): Promise<number> {
    const reply = await this.propose({ kind: 'grantLease', ttlMs })
    if (!reply.ok || reply.kind !== 'lease') throw new Error('no lease')
    return reply.id
  }

  /** Commits a pinned chunk with replicas on these nodes. `copying`: nodes whose write was not acknowledged. */
  async chunk(
    lease: number,
    offset: number,
    copies: number,
    on: readonly number[],
    copying: readonly number[] = [],
  ): Promise<number> {
    const id = lease + offset
    const holders = on.map((number) => this.node(number))
    for (const node of holders) node.chunks.set(id, 'good')
    const reply = await this.propose({
      kind: 'commitChunks',
      commitId: hex(0xc0_0000 + ++this.#commits),
      lease,
      chunks: [
        {
          id,
          length: this.chunkBytes,
          root: new Uint8Array(8).fill(offset),
          acks: holders.map((node) => ({ disk: node.disk, generation: node.generation })),
          copying: copying.map((number) => this.node(number).disk),
        },
      ],
      copies,
      concern: 'one',
    })
    if (!reply.ok) throw new Error(`${reply.code}: ${reply.message}`)
    return id
  }

  /**
   * Puts objects into bucket "pets" in one commit, given the nodes of each chunk by key. Returns the chunks in order.
   * `lease` is the lease of their ids.
   */
  async put(
    objects: Readonly<Record<string, readonly (readonly number[])[]>>,
    lease?: number,
    copies = 1,
  ): Promise<number[]> {
    const first = lease ?? (await this.lease())
    const ids: number[] = []
    const operations = Object.entries(objects).map(([key, on]) => {
      const chunks = on.map((nodes) => {
        const id = first + ids.length
        ids.push(id)
        for (const number of nodes) this.node(number).chunks.set(id, 'good')
        const acks = nodes.map((number) => ({ disk: this.node(number).disk, generation: this.node(number).generation }))
        return { id, length: 1000, root: new Uint8Array(8).fill(id - first), acks, copying: [] }
      })
      const put = { bucket: 'pets', key, size: 1000 * on.length, etag: new Uint8Array(8), chunks, stagedPages: 0 }
      const rest = { copies, concern: 'one' as const, contentType: 'a/b', condition: always }
      return { kind: 'put' as const, ...put, ...rest, metadata: userMetadataOf([]) }
    })
    await this.commit(operations, first)
    return ids
  }

  async commit(operations: readonly Operation[], lease = 0): Promise<void> {
    const reply = await this.propose({ kind: 'commit', commitId: hex(0xf0_0000 + ++this.#commits), lease, operations })
    if (!reply.ok) throw new Error(`${reply.code}: ${reply.message}`)
  }

  /** The nodes with a valid replica of the chunk. */
  async copiesOf(chunk: number): Promise<string[]> {
    const record = await this.machine.queries.chunk(chunk)
    const counted = (record?.replicas ?? []).filter(
      (replica) => this.control.replicaState(replica.disk, replica.state) === 'current',
    )
    return counted.map((replica) => this.nodes.find((node) => node.disk === replica.disk)?.id ?? '?').sort()
  }

  events(event: string): LogEvent[] {
    return this.log.filter((entry) => entry.event === event)
  }

  #commit(payload: Uint8Array): Promise<Reply> {
    const done = this.#applying.then(async () => {
      const index = ++this.#index
      const results = await this.machine.apply([{ index, term: this.term, payload }])
      this.#applied?.(index, results)
      const reply = results[0]?.reply
      if (reply === undefined) throw new Error('apply answered nothing')
      return reply
    })
    this.#applying = done.catch(() => undefined)
    return done
  }

  #timer(delayMs: number, handler: () => void): Timer {
    let set = true
    this.timers++
    const unset = (): void => {
      if (set) this.timers--
      set = false
    }
    const timer = this.clock.after(delayMs, () => {
      unset()
      handler()
    })
    return {
      cancel: () => {
        unset()
        timer.cancel()
      },
    }
  }

  #replicator(): Replicator {
    const check = (): void => {
      if (!this.leads) throw new StoreError('NOT_LEADER', 'this meta node is not the leader')
    }
    return {
      start: async () => undefined,
      stop: async () => undefined,
      propose: async (payload) => {
        check()
        return this.#commit(payload)
      },
      barrier: async () => {
        check()
        await this.#applying
      },
      addMember: async () => true,
      removeMember: async () => undefined,
      transfer: async () => 'm1',
      resign: () => this.resign(),
      clusterIncarnation: () => this.incarnation,
      setVersion: () => undefined,
      lowSpace: () => false,
      refusesGrowth: () => false,
      status: () => ({ leaderAddresses: ['elsewhere:1'], peers: this.peers }) as unknown as ReplicatorStatus,
      onLeadership: () => undefined,
      onApplied: () => undefined,
      onFatal: () => undefined,
    }
  }

  #env(): Env {
    let state = 12345
    const write = (level: string, fields: LogFields) => (event: string, more?: LogFields) =>
      void this.log.push({ level, event, fields: { ...fields, ...more } })
    const log = (fields: LogFields): Log => ({
      debug: write('debug', fields),
      info: write('info', fields),
      warn: write('warn', fields),
      error: write('error', fields),
      with: (more) => log({ ...fields, ...more }),
    })
    const unit = (): number => {
      state = (Math.imul(state, 1664525) + 1013904223) >>> 0
      return state / 2 ** 32
    }
    const clock = {
      monotonicMs: () => this.clock.monotonicMs(),
      wallMs: () => this.clock.wallMs(),
      after: (delayMs: number, handler: () => void) => this.#timer(delayMs, handler),
    }
    return {
      clock: clusterClock(clock, { ...clock, committedMs: () => this.machine.applied().timeMs }),
      entropy: { bytes: (length) => new Uint8Array(length).fill(this.term - 1), unit },
      hasher: { sumInto: () => undefined },
      metrics: simMetrics,
      tasks: new TaskRegistry(clock),
      // The controllers ask only for the mode.
      security: { mode: () => this.securityMode } as NodeSecurity,
      log: log({}),
      net: {
        call: async (address, method) => {
          const alive = this.nodes.find((node) => address.startsWith(`${node.id}:`) && node.alive && !node.unreachable)
          if (alive !== undefined && method.path.endsWith('/Identify')) {
            return method.decodeReply(storageMethods.identify.encodeReply({ node: alive.id, clusterId: hex(1) }))
          }
          throw alive ? new StoreError('NOT_FOUND', 'no such chunk') : new StoreError('UNAVAILABLE', 'refused')
        },
        open: () => {
          throw new StoreError('UNAVAILABLE', 'not in this world')
        },
        close: async () => undefined,
      },
    }
  }
}

/** The condition of an operation that has none. */
export const always = { ifAbsent: false, ifMatch: '' }

const baseConfig: MetaConfig = {
  id: 'm1',
  listen: 'm1:1',
  advertise: ['m1:1'],
  dataDir: '',
  peers: [{ id: 'm1', address: 'm1:1' }],
  raft: { tickMs: 50, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 10, leaseReads: false },
  witness: false,
  reserveBytes: 0,
  repair: { waitDegradedMs: 0, waitAtRiskMs: 0, stopGraceMs: 0, copiesMax: 8, copiesPerNode: 4, stormMs: 1_800_000 },
  placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
  health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000 },
  gcGraceMs: 60_000,
}
