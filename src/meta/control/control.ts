/**
 * Starts the controllers when this meta node becomes leader and stops them when it steps down. Controller state is
 * derived, and exists only on the leader.
 */

import type { MetaConfig } from '../../config/types.ts'
import type { StoredReplicaState } from '../../core/meta/schema/records.ts'
import type { DiskNumber } from '../../model/ids.ts'
import type { ReplicaState } from '../../model/states.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { nodeMethods } from '../../wire/methods.ts'
import type { AppliedReply, LeaderLoss } from '../common/types.ts'
import { StallWatch } from '../volumes/stall-watch.ts'
import { Leadership } from './leadership.ts'
import { BrokenAssertions } from './runtime/broken-assertions.ts'
import { type ControlDeps, notLeader, LeaderContext } from './runtime/leader-context.ts'

/** No controller runs before `becomeLeader`. */
export class Control {
  /** Unlike the controllers, it runs on every member. */
  readonly stalls: StallWatch
  readonly #env: Env
  readonly #deps: ControlDeps
  readonly #config: MetaConfig
  #leadership: Leadership | undefined
  #stopped = false
  readonly #assertions: BrokenAssertions
  readonly #loaded = new WeakSet<Leadership>()

  constructor(env: Env, deps: ControlDeps, config: MetaConfig) {
    this.#env = env
    this.#deps = deps
    this.#config = config
    this.#assertions = new BrokenAssertions(env)
    this.stalls = new StallWatch(env, deps)
  }

  /** Registers the NodeControl service. */
  bind(server: NetServer): void {
    server.stream(nodeMethods.attach, (stream) => {
      if (this.#leadership !== undefined) this.#leadership.sessions.accept(stream)
      else {
        stream.onMessage(() => undefined)
        stream.onClose(() => undefined)
        stream.destroy(notLeader(this.#deps.replicator))
      }
    })
  }

  /** Starts the controllers for `term` and drops the state of earlier terms. `loss`: how the last leader was lost. */
  becomeLeader(term: number, loss?: LeaderLoss): void {
    this.stepDown()
    if (this.#stopped) return
    this.#env.log.info('controllers take office', { term })
    const leadership = new Leadership(
      new LeaderContext(term, this.#env, this.#deps, this.#config, this.#assertions),
      loss,
    )
    // Callers await `loaded` when they need it. A term that ends before then is not an error.
    leadership.loaded.then(() => this.#loaded.add(leadership)).catch(() => undefined)
    this.#leadership = leadership
    this.stalls.rescan()
  }

  stepDown(): void {
    if (this.#leadership === undefined) return
    this.#env.log.info('controllers resign')
    this.#leadership.end()
    this.#leadership = undefined
  }

  /** Called after every applied group, in order, on every node. */
  onApplied(_index: number, results: readonly AppliedReply[]): void {
    const leadership = this.#leadership
    leadership?.context.guard('follow the applied entries', () => leadership.onApplied(results))
    this.stalls.applied(results)
  }

  stop(): Promise<void> {
    this.#stopped = true
    this.stepDown()
    return this.stalls.stop()
  }

  /** The controllers of the current term; undefined on a node that does not lead. */
  get current(): Leadership | undefined {
    return this.#leadership
  }

  /** The controllers of the current term. Throws NOT_LEADER. */
  leader(): Leadership {
    if (this.#leadership === undefined) throw notLeader(this.#deps.replicator)
    return this.#leadership
  }

  /** True if this node leads and `loadedLeader` would not wait. */
  get isLoaded(): boolean {
    return this.#leadership !== undefined && this.#loaded.has(this.#leadership)
  }

  /** Like `leader`, but waits for the topology to load. It is empty right after a leader change, and unsafe to use. */
  async loadedLeader(): Promise<Leadership> {
    const leadership = this.leader()
    await leadership.loaded
    return leadership
  }

  /** Sorted by disk number, without unknown disks. This and the next two methods throw NOT_LEADER on a follower. */
  diskAddresses(disks: Iterable<DiskNumber>): holdfast.v1.DiskAddress.$Properties[] {
    return this.leader().topology.addresses(disks)
  }

  replicaState(disk: DiskNumber, stored: StoredReplicaState): ReplicaState {
    return this.leader().topology.replicaState(disk, stored)
  }

  /** True when the disk's index is damaged, so that a restart of its node brings its replicas back. */
  restartRepairs(disk: DiskNumber): boolean {
    return this.leader().topology.restartRepairs(disk)
  }
}
