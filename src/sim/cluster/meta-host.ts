/**
 * A meta node of a simulated run: the real service, and the state that survives its restarts.
 *
 * After every event the oracles check leadership and the applied index, digest and entries. A node that exits fails the
 * run, unless a disk fault was injected. A node that refuses to start fails the run, unless its disk was damaged: then
 * it is `gone`.
 */

import type { MetaConfig } from '../../config/types.ts'
import type { RaftLimits } from '../../core/raft/types.ts'
import { asStoreError, type ErrorCode } from '../../model/errors.ts'
import { createMetaNode, type MetaNode } from '../../meta/meta.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import type { Entropy } from '../../ports/entropy.ts'
import { SimProcess } from '../world/clock.ts'
import { exitProcess, killProcess, type SimContext, type Victim } from './context.ts'
import { segmentSizes } from '../world/directories.ts'
import { type DiskTimes, SimDevice } from '../world/disk.ts'
import { SimExtentDisk } from '../world/extents.ts'
import { SimFilesDisk } from '../world/files.ts'
import { SimKvDisk } from '../world/kv.ts'
import { LogWatch, syncedEntries } from '../check/log-watch.ts'
import type { Seeded } from '../world/seed.ts'

/** Written when a snapshot becomes the state. */
const pointerFile = 'state-current'
const capacityBytes = 1024 * 1024 * 1024

/** Error codes with which a node with a damaged disk may refuse to start. */
const refusals: readonly ErrorCode[] = ['CORRUPT', 'DATA_LOST', 'WRONG_CLUSTER']

export class MetaHost implements Victim {
  readonly host: SimProcess
  readonly kind = 'meta'
  readonly device: SimDevice
  readonly devices: readonly SimDevice[]
  readonly kv: SimKvDisk
  node: MetaNode | undefined
  /** The node refused to start or was removed. Only another node can replace it. */
  gone = false
  /** The node was or is being removed. It may exit as soon as it learns that. */
  removed = false
  /** The node is being added. Until it is a voter, it may exit because a peer that it asks is lagging. */
  joining = false
  readonly #context: SimContext
  readonly #config: MetaConfig
  readonly #limits: Partial<RaftLimits>
  readonly #files: SimFilesDisk
  /** Segment files of the log, and what was written into them. */
  readonly #extents: SimExtentDisk
  readonly #log = new LogWatch()
  readonly #random: Seeded
  /** The disk was corrupted or wiped since the last start. */
  #damaged = false
  /** Applied entries up to here were compared with those of the other nodes. */
  #compared = 0
  /** This incarnation is unchecked so far. Its applied index may be below that of the previous one. */
  #fresh = true
  /** A snapshot has replaced the state since the last check. */
  #installed = false

  constructor(context: SimContext, config: MetaConfig, times: DiskTimes, limits: Partial<RaftLimits>) {
    this.#context = context
    this.#config = config
    this.#limits = limits
    this.host = new SimProcess(config.id)
    this.#random = context.random.fork(config.id)
    this.device = new SimDevice(context.world, this.#random.fork('device'), times, capacityBytes)
    this.devices = [this.device]
    this.kv = new SimKvDisk(this.#random.fork('kv'), this.device)
    this.#files = new SimFilesDisk(this.#random.fork('files'), this.device)
    this.#extents = new SimExtentDisk(this.#random.fork('extents'), this.device)
    this.#files.onWrite((name) => {
      if (name === pointerFile) this.#installed = true
    })
  }

  start(): void {
    const { host } = this
    host.alive = true
    const env = this.#context.env(host, () => this.device.faulted || this.#damaged || this.removed)
    const node = createMetaNode(env, this.stores(env.entropy), this.#config, this.#limits)
    this.node = node
    this.#fresh = true
    this.#installed = false
    node.onFatal((reason) => this.#fatal(reason))
    node.bind(this.#context.net.listen(host, this.#config.advertise))
    const { incarnation } = host
    node.start().catch((error: unknown) => {
      if (host.incarnation === incarnation) this.#refused(error)
    })
  }

  /** The data directory, as the running process sees it. */
  stores(entropy: Entropy): NodeStores {
    const { host } = this
    return {
      files: this.#files.port(host),
      kv: this.kv.factory(host),
      segments: () => Promise.resolve(this.#log.over(this.#extents.port(host))),
      entropy,
      segmentSizes,
    }
  }

  get address(): string {
    return this.#config.listen
  }

  #fatal(reason: Error): void {
    // After a disk failure the process restarts. Only removal from the cluster stops it permanently.
    if (this.#failed(reason)) this.#exit(reason.message)
    else if (this.removed) this.#leave(reason.message)
    else this.#context.fail(reason)
  }

  #refused(error: unknown): void {
    const failure = asStoreError(error, `start ${this.host.id}`)
    if (this.#failed(failure) || this.joining) this.#exit(failure.message)
    else if (this.removed || (this.#damaged && refusals.includes(failure.code))) this.#leave(failure.message)
    else this.#context.fail(failure)
  }

  /** True if an injected I/O error or a full disk explains the failure. */
  #failed(reason: Error): boolean {
    const full = this.device.othersBytes > 0 && asStoreError(reason, 'run').code === 'NO_SPACE'
    return this.device.faulted || full
  }

  /** Takes the node out of service permanently. */
  #leave(why: string): void {
    this.gone = true
    this.#exit(why)
  }

  #exit(why: string): void {
    this.#context.world.note(this.host.id, `ends: ${why}`)
    exitProcess(this, this.#context.world)
  }

  crash(): void {
    killProcess(this.host, this.#context.net)
    this.node = undefined
    this.kv.crash()
    this.#files.crash()
    this.#extents.crash()
    this.device.faulted = false
  }

  /**
   * Flips a bit in a log entry below the sync watermark. The node must be stopped. Returns false if there is no such
   * entry: damage beyond the watermark looks like a torn write.
   */
  rotLog(): boolean {
    const places = [...syncedEntries(this.#extents).values()]
    if (places.length === 0) return false
    const { segment, offset, length } = this.#random.pick(places)
    if (!this.#extents.flip(segment, offset + this.#random.below(length))) return false
    this.#damaged = true
    return true
  }

  /** Empties the data directory. The node must be stopped. */
  wipe(): void {
    this.kv.wipe()
    this.#files.wipe()
    this.#extents.wipe()
    this.#damaged = true
  }

  /** Starts it under its old name with an empty directory, to be added anew. */
  revive(): void {
    if (this.host.alive) this.crash()
    this.wipe()
    this.#damaged = false
    this.#compared = 0
    this.gone = false
    this.removed = false
    this.joining = true
    this.start()
  }

  /** Checks leadership and applied entries. Called after every event. */
  check(): void {
    const { node, host } = this
    if (node === undefined) return
    const { invariants, world } = this.#context
    const status = node.status()
    if (status.role === 'leader') invariants.leads(host.id, status.term)
    const { index, digest } = node.applied()
    if (index === 0 || (index === this.#compared && !this.#fresh)) return
    if (index < this.#compared && !this.#fresh) {
      throw new Error(`applied of ${host.id} went back from ${this.#compared} to ${index}`)
    }
    world.note(host.id, `applied ${index}`)
    invariants.digest(host.id, index, digest)
    // Entries received in a snapshot are not in the log, which may still be the log that the snapshot replaces.
    const from = this.#installed ? index : Math.min(this.#compared, index)
    for (let at = from + 1; at <= index; at++) {
      const entry = this.#log.entry(at)
      if (entry !== undefined) invariants.applied(host.id, entry)
    }
    this.#compared = index
    this.#fresh = false
    this.#installed = false
  }

  /** Reads a key from the applied state. Undefined while the node is down. */
  peek(): ((key: Uint8Array) => Uint8Array | undefined) | undefined {
    const { node } = this
    return node === undefined || this.#fresh ? undefined : (key) => node.peek(key)
  }

  get appliedIndex(): number {
    return this.#compared
  }
}
