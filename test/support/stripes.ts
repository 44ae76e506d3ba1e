/**
 * A simulated cluster for tests of erasure coding: real meta nodes, storage nodes and SDK clients in virtual time.
 * It has the bucket `photos`, and its clients write chunks of 64 KiB. An error in any node's log fails the test.
 */

import assert from 'node:assert/strict'
import { decode, type Schema } from '../../src/base/schema.ts'
import type { MetaConfig } from '../../src/config/types.ts'
import type { ChunkRecord } from '../../src/core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../src/core/meta/stripes/read.ts'
import type { RaftLimits } from '../../src/core/raft/types.ts'
import { Control } from '../../src/meta/control/control.ts'
import type { Leadership } from '../../src/meta/control/leadership.ts'
import type { ErasureSurvey } from '../../src/model/erasure/progress.ts'
import { parseScheme } from '../../src/model/erasure/scheme.ts'
import type { ChunkId } from '../../src/model/ids.ts'
import type { Entropy } from '../../src/ports/entropy.ts'
import type { Env } from '../../src/ports/env.ts'
import type { PutOptions, Store } from '../../src/sdk/api/types.ts'
import { createClient } from '../../src/sdk/client.ts'
import type { SimContext } from '../../src/sim/cluster/context.ts'
import { calmTimers, metaAddress, metaConfig, type Timers } from '../../src/sim/cluster/meta-config.ts'
import { MetaHost } from '../../src/sim/cluster/meta-host.ts'
import { RealStorageHost } from '../../src/sim/cluster/storage-host.ts'
import { type SimProcess, simClock, World } from '../../src/sim/world/clock.ts'
import { SimNet } from '../../src/sim/world/net.ts'
import { Seeded } from '../../src/sim/world/seed.ts'
import { type LoggedEvent, simEntropy, simHasher, simLog, simMetrics } from '../../src/sim/world/sinks.ts'
import { turns } from '../../tools/turns.ts'
import { ignore, living } from '../sim/living.ts'
import { content } from './content.ts'

export const chunkBytes = 64 * 1024
export const bucket = 'photos'

export interface StripeClusterOptions {
  /** Storage nodes s1, s2 and so on. Default: 6. */
  readonly nodes?: number
  /** A number of zones, which the nodes fill in turn, or the zone of each node. Default: 3. */
  readonly zones?: number | readonly string[]
  /** The machine of each node. Default: each node is its own. */
  readonly machines?: readonly string[]
  /** For all nodes, or for each. Default: 1. */
  readonly disksPerNode?: number | readonly number[]
  readonly diskSizes?: SimContext['diskSizes']
  /** Of each disk's filesystem. Default: more than a test fills. */
  readonly capacityBytes?: number
  /** Default: a pass about every second. */
  readonly scrubs?: boolean
  /** Default: 1. */
  readonly metas?: number
  /** Of virtual time. Default: 30. */
  readonly minutesMax?: number
  readonly seed?: number
  readonly raft?: Partial<RaftLimits>
  /** Default: `calmTimers`. Heartbeats are most of the cost of a long sleep. */
  readonly timers?: Timers
  readonly config?: (config: MetaConfig) => MetaConfig
  /** Changes the environment of a process at each of its starts. */
  readonly env?: (env: Env, host: string) => Env
}

export interface ListedStripe extends Stripe {
  /** For each member, the nodes with a replica in the state `current`, whether they are up or not. */
  readonly nodes: readonly (readonly string[])[]
}

/** A meta node hides its controllers. They are noted here, under a port that only that process has. */
const controls = new WeakMap<Entropy, Control>()
// oxlint-disable-next-line typescript/unbound-method
const { becomeLeader } = Control.prototype
Control.prototype.becomeLeader = function (this: Control, ...args): void {
  becomeLeader.apply(this, args)
  if (this.current !== undefined) controls.set(this.current.context.env.entropy, this)
}

export class StripeCluster {
  readonly world: World = new World({ turns })
  readonly net: SimNet
  readonly metas: readonly MetaHost[]
  readonly storages: RealStorageHost[] = []
  /** The machine that each storage node declares when it starts. */
  readonly machines = new Map<string, string | undefined>()
  readonly store: Store
  readonly logged: LoggedEvent[] = []
  /** Called whenever a node begins to delete a replica. */
  onDelete: (chunk: ChunkId) => void = ignore
  /** Called for each log event, at the moment at which it is written. */
  onLog: (event: LoggedEvent) => void = ignore
  readonly #options: StripeClusterOptions
  readonly #random: Seeded
  readonly #context: SimContext
  readonly #addresses: readonly string[]
  readonly #entropies = new Map<string, Entropy>()
  #failure: Error | undefined

  constructor(options: StripeClusterOptions = {}) {
    const { metas = 1, zones = 3, timers = calmTimers, config = (same) => same } = options
    this.#options = options
    this.#random = new Seeded(options.seed ?? 1)
    const faults = { delayMinMs: 0.5, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
    this.net = new SimNet(this.world, this.#random.fork('net'), faults)
    this.#context = {
      world: this.world,
      net: this.net,
      random: this.#random,
      diskSizes: options.diskSizes,
      scrubs: options.scrubs ?? true,
      invariants: { replicaDeleted: (chunk: ChunkId) => this.onDelete(chunk) } as unknown as SimContext['invariants'],
      env: (host, excused) => this.#env(host, excused),
      watch: (check) => {
        try {
          check()
        } catch (error) {
          this.#fail(error)
        }
      },
      fail: (error) => this.#fail(error),
    }
    this.#addresses = Array.from({ length: metas }, (_, i) => metaAddress(i))
    this.metas = this.#addresses.map(
      (_, i) => new MetaHost(this.#context, config(metaConfig(i, metas, timers)), times, options.raft ?? {}),
    )
    for (const meta of this.metas) meta.start()
    const nodes = options.nodes ?? (typeof zones === 'number' ? 6 : zones.length)
    for (let i = 0; i < nodes; i++) this.addNode(typeof zones === 'number' ? `z${(i % zones) + 1}` : (zones[i] ?? ''))
    this.store = this.client('c1')
  }

  #fail(error: unknown): void {
    this.#failure ??= error instanceof Error ? error : new Error(String(error))
  }

  #env(host: SimProcess, excused: (event: LoggedEvent) => boolean = () => false): Env {
    const logged = (event: LoggedEvent): void => {
      this.logged.push(event)
      if (event.level === 'error' && !excused(event)) this.#fail(`logged an error: ${JSON.stringify(event)}`)
      this.onLog(event)
    }
    const env = {
      clock: simClock(this.world, host),
      entropy: simEntropy(this.#random.fork(`${host.id} ${host.incarnation}`)),
      hasher: simHasher,
      net: this.net.client(host),
      log: simLog(this.world, host.id, logged),
      metrics: simMetrics,
    }
    this.#entropies.set(host.id, env.entropy)
    return this.#options.env?.(env, host.id) ?? env
  }

  /** Starts a further storage node. `ready` waits for it. */
  addNode(zone: string, machine = this.#options.machines?.[this.storages.length]): RealStorageHost {
    const number = this.storages.length + 1
    const id = `s${number}`
    const machines = this.machines.set(id, machine)
    const place = {
      id,
      zone,
      address: `10.0.1.${number}:7500`,
      meta: this.#addresses,
      heartbeatMs: (this.#options.timers ?? calmTimers).health.heartbeatMs,
      get machine() {
        return machines.get(id)
      },
    }
    const { disksPerNode = 1 } = this.#options
    const disks = typeof disksPerNode === 'number' ? disksPerNode : (disksPerNode[number - 1] ?? 1)
    const storage = new RealStorageHost(this.#context, place, times, disks, this.#options.capacityBytes)
    this.storages.push(storage)
    storage.start()
    return storage
  }

  client(
    id: string,
    options: Partial<Parameters<typeof createClient>[1]> = {},
    tuning?: Parameters<typeof createClient>[2],
  ): Store {
    return createClient(this.#env(living(id)), { meta: [...this.#addresses], chunkBytes, ...options }, tuning)
  }

  /** The storage node with this id. It has `crash()`, `start()` and `disks` with `rot(chunk)` and `intactIds()`. */
  node(id: string): RealStorageHost {
    const found = this.storages.find(({ host }) => host.id === id)
    assert.ok(found, `there is a storage node ${id}`)
    return found
  }

  /** The controllers of a meta node that believes that it leads. */
  controllersOf({ host }: MetaHost): Leadership | undefined {
    const entropy = this.#entropies.get(host.id)
    return host.alive && entropy !== undefined ? controls.get(entropy)?.current : undefined
  }

  /** The meta node that leads in the highest term, if any does. */
  get leader(): MetaHost | undefined {
    const termOf = (meta: MetaHost): number => this.controllersOf(meta)?.context.term ?? 0
    return this.metas.filter((meta) => termOf(meta) > 0).sort((a, b) => termOf(b) - termOf(a))[0]
  }

  get leadership(): Leadership {
    const leadership = this.leader && this.controllersOf(this.leader)
    assert.ok(leadership, 'there is a leader')
    return leadership
  }

  /** Reads a record of the leader's state. */
  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined {
    const value = this.leader?.node?.peek(key)
    return value === undefined ? undefined : decode(schema, value)
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'test', undefined, resolve))
  }

  /** Fails after `forMs` of virtual time. */
  async until(what: string, holds: () => boolean | Promise<boolean>, forMs = 60_000, everyMs = 100): Promise<void> {
    for (const endMs = this.world.nowMs + forMs; !(await holds()); await this.sleep(everyMs)) {
      if (this.world.nowMs < endMs) continue
      const warnings = this.logged.filter(({ level }) => level === 'warn').slice(-5)
      assert.fail(`not within ${forMs} ms: ${what}; last warnings: ${JSON.stringify(warnings)}`)
    }
  }

  /** Waits for a leader at which the disks of all running storage nodes accept chunks. */
  ready(): Promise<void> {
    return this.until('the cluster is ready', () => {
      if (this.leader === undefined) return false
      const { topology, sessions } = this.leadership
      const open = [...topology.disks.values()].filter(
        ({ number, record, weight, heard }) => record.reconciled && weight > 0 && heard && sessions.ofDisk(number),
      )
      return open.length >= this.storages.flatMap(({ host, disks }) => (host.alive ? disks : [])).length
    })
  }

  content(length: number): Uint8Array {
    return content(this.#random.u32(), length)
  }

  /** Puts random bytes into `photos`, and returns them. `chunks` may have a fraction, for a short last chunk. */
  async put(key: string, chunks: number, options: PutOptions = {}): Promise<Uint8Array> {
    const bytes = this.content(Math.round(chunks * chunkBytes))
    await this.store.put(bucket, key, bytes, options)
    return bytes
  }

  /** `scheme`: such as `4+2`, or `off`. */
  async setPolicy(scheme: string, { afterMs = 0, name = bucket } = {}): Promise<void> {
    const policy = scheme === 'off' ? [] : [{ ...parseScheme(scheme), afterMs }]
    const reply = await this.leadership.context.propose({ kind: 'setErasure', bucket: name, policy })
    assert.ok(reply.ok, JSON.stringify(reply))
  }

  survey(name = bucket): Promise<ErasureSurvey> {
    const { erasure, context } = this.leadership
    return erasure.survey(context.points.bucket(name)?.number ?? 0)
  }

  /** Waits until nothing of the bucket is pending. */
  async converted(name = bucket): Promise<void> {
    let last: ErasureSurvey | undefined
    const isDone = async (): Promise<boolean> => {
      last = this.leader && (await this.survey(name))
      return last?.isComplete === true && last.pendingBytes === 0
    }
    await this.until(`${name} is converted`, isDone).catch((error: Error) => {
      throw new Error(`${error.message}; survey: ${JSON.stringify(last)}`)
    })
  }

  /** Sets the policy, and waits until the bucket is converted and the replicas that it gave up are deleted. */
  async convert(scheme = '4+2', name = bucket): Promise<ListedStripe[]> {
    await this.setPolicy(scheme, { name })
    await this.converted(name)
    await this.until('given-up replicas are deleted', async () => {
      const members = (await this.stripes()).flatMap((stripe) => stripe.members)
      return members.every(({ id }) => this.holders(id).length <= 1)
    })
    return this.stripes()
  }

  /** All stripes, by id. */
  async stripes(): Promise<ListedStripe[]> {
    const { queries, points } = this.leadership.context
    const nodesOf = (chunk: ChunkRecord | undefined): string[] =>
      (chunk?.replicas ?? []).flatMap(({ disk, state }) => (state === 'current' && points.disk(disk)?.node) || [])
    return (await queries.stripesFrom(0, 100_000))
      .flatMap(({ id }) => readStripe(points.records, id) ?? [])
      .map((stripe) => ({ ...stripe, nodes: stripe.members.map(({ chunk }) => nodesOf(chunk)) }))
  }

  /** The nodes whose disks really hold the chunk intact, whatever the metadata says. */
  holders(chunk: ChunkId): string[] {
    return this.storages.flatMap(({ host, disks }) => disks.flatMap((disk) => (disk.intact(chunk) ? [host.id] : [])))
  }

  /** Runs the world until `work` has ended. */
  async run(work: () => Promise<void>): Promise<void> {
    let hasEnded = false
    const working = work().finally(() => (hasEnded = true))
    working.catch(ignore)
    const { minutesMax = 30 } = this.#options
    await this.world.run(this.world.nowMs + minutesMax * 60_000, ignore, () => hasEnded || this.#failure !== undefined)
    if (this.#failure !== undefined) throw this.#failure
    if (!hasEnded) throw new Error(`the test did not end within ${minutesMax} minutes of virtual time`)
    await working
  }
}

const times = { writeMs: 0.1, syncMs: 1, stallRate: 0, stallMs: 0 }

/** A test body on a new cluster. */
export function onStripes(
  options: StripeClusterOptions,
  work: (cluster: StripeCluster) => Promise<void>,
): () => Promise<void> {
  return () => {
    const cluster = new StripeCluster(options)
    return cluster.run(async () => {
      await cluster.ready()
      await cluster.store.buckets.create(bucket)
      await work(cluster)
    })
  }
}
