/**
 * Takes a local cluster from its first process to the point where a put succeeds.
 *
 * Each part starts as early as it can succeed, but no earlier: a part that finds its peers missing backs off, and takes
 * processor time from those that it waits for. So the meta nodes start first. The storage nodes load while the meta
 * nodes elect a leader, and the gateway loads while the storage nodes register.
 */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { securityVersion } from '../../model/access/security.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { undoPeriods } from '../../model/objects/undo.ts'
import { isAttached } from '../../sdk/admin/attached.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { startFailureOf } from '../supervisor/supervisor.ts'
import { type LocalCluster, verdictMs } from './local-cluster.ts'
import { httpOf, isLive, isReady } from './node-http.ts'
import { adminUser, ensureUser, renewRevoked, securityEntry } from './secure.ts'
import { StartTime } from './start-time.ts'
import type { UpPlan } from './up-plan.ts'

/** More frequent polls would slow the nodes that they wait for. */
const pollMs = 50
const pollMaxMs = 1000
/** The order of the start only saves time, so it is given up when the meta nodes take longer than this. */
const orderedMs = 5_000

/** Several times what the leader needs to compare one replica with the metadata. */
const reconcileChunkMs = 0.1

/** The time that the disks may need to report their chunks. */
function reportAllowanceMs(nodes: ClusterStatus['nodes']): number {
  return Math.floor(nodes.flatMap(({ disks }) => disks).reduce((sum, { chunks }) => sum + chunks, 0) * reconcileChunkMs)
}

/** The leader stops checking a disk whose report makes no progress. */
function isReporting({ codes, nodes }: ClusterStatus): boolean {
  const disks = nodes.filter(isAttached).flatMap((node) => node.disks)
  return (
    codes.some(({ code }) => code === 'CHUNKS_CHECKING') && disks.some(({ heard, reconciled }) => heard && !reconciled)
  )
}

/** Waiting does not help a caller that the cluster refuses. */
function throwIfRefused(error: unknown): undefined {
  if (isStoreError(error) && (error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED')) throw error
  return undefined
}

export class Startup {
  readonly #plan: UpPlan
  readonly #cluster: LocalCluster
  readonly #say: (line: string) => void
  readonly #signal: AbortSignal
  readonly #readyMs: number
  readonly #startMs = performance.now()
  /** Storage nodes that the cluster knows but does not list in its status. */
  readonly #registered = new Set<string>()

  /** All waits end when `signal` aborts. */
  constructor(plan: UpPlan, cluster: LocalCluster, say: (line: string) => void, signal: AbortSignal, readyMs: number) {
    this.#plan = plan
    this.#cluster = cluster
    this.#say = say
    this.#signal = signal
    this.#readyMs = readyMs
  }

  get #sinceMs(): number {
    return performance.now() - this.#startMs
  }

  /**
   * Call it when the meta nodes were started. Starts the storage nodes, and waits until a leader answers, all meta nodes
   * are members, and all storage nodes except removed ones are registered with it. Calls `onLeader` once, when the
   * cluster can serve a gateway. Throws if a node exits first. `allowsReports` extends the timeout by the stored chunks,
   * and on a slow host.
   */
  async run(store: Store, allowsReports: boolean, onLeader: (status: ClusterStatus) => void): Promise<void> {
    const signal = this.#signal
    const pages = this.#plan.meta.flatMap(({ address, external }) => (external === true ? [] : httpOf(address)))
    for (const page of pages) await this.#until(() => isLive(page))
    if (signal.aborted) return
    this.#cluster.start('storage')
    // A meta node is ready when it knows a leader. The client would find that out later, because it backs off.
    const [first] = pages
    if (first !== undefined) await this.#until(() => isReady(first))
    let hasAnswered = false
    let limitMs = this.#readyMs
    const time = new StartTime()
    for (;;) {
      const status = await store.admin.status({ timeoutMs: 2000, adaptiveTimeout: true, signal }).catch(throwIfRefused)
      if (signal.aborted) return
      if (status !== undefined) this.#checkVersion(status.clusterVersion)
      if (status !== undefined && !hasAnswered) {
        hasAnswered = true
        if (this.#plan.wasSecure === true) await this.#replaceRevoked(store)
        onLeader(status)
        await this.#turnUndoOn(store, status)
      }
      const complete = status !== undefined && (await this.#addNew(store, status))
      this.#checkDead(status)
      if (complete && (await this.#hasStorage(store, status.nodes))) return this.#admitAdmin(store)
      if (allowsReports) limitMs = Math.max(limitMs, this.#readyMs + reportAllowanceMs(status?.nodes ?? []))
      if (allowsReports && status !== undefined && isReporting(status))
        limitMs = Math.max(limitMs, Math.ceil(time.spentMs()) + this.#readyMs)
      if ((allowsReports ? time.spentMs() : this.#sinceMs) > limitMs) {
        throw new StoreError(
          'TIMEOUT',
          `the cluster was not ready within ${limitMs / 1000} s: allow more with --timeout, or see the logs in ${join(this.#plan.dir, 'logs')}`,
        )
      }
      // While disks report, a status costs the leader thousands of reads.
      await sleep(Math.min(Math.max(pollMs, (this.#sinceMs - orderedMs) / 10), pollMaxMs))
    }
  }

  /** Waits for a step of the start order, unless a node has exited. */
  async #until(isDone: () => Promise<boolean>): Promise<void> {
    while (!this.#signal.aborted && this.#sinceMs < Math.min(orderedMs, this.#readyMs)) {
      if (this.#cluster.children.some(({ alive }) => !alive) || (await isDone())) return
      await sleep(pollMs)
    }
  }

  /** True if every storage node can take chunks, or was removed. */
  async #hasStorage(store: Store, nodes: ClusterStatus['nodes']): Promise<boolean> {
    // A failed or replaced disk is never reconciled.
    const isDone = ({ reconciled, state }: { reconciled: boolean; state: string }): boolean =>
      reconciled || state === 'failed'
    const up = nodes.filter((node) => isAttached(node) && node.disks.every(isDone))
    const missing = this.#plan.storage.flatMap(({ id }) => (up.some((node) => node.id === id) ? [] : [id]))
    if (!(await this.#areRemoved(store, missing, nodes))) return false
    for (const id of missing)
      this.#say(`storage node ${id} was removed: it stays unused until "holdfast node activate ${id}"`)
    return true
  }

  /**
   * A new cluster gets the default of `server --init`. This runs before cluster.json gets the cluster's id, so the next
   * start repeats it after an interrupt. An old cluster whose cluster.json was removed shows itself by its buckets.
   */
  async #turnUndoOn(store: Store, { undo }: ClusterStatus): Promise<void> {
    if (this.#plan.clusterId !== '' || undo === undefined) return
    if (undo.defaultPeriodMs > 0 || undo.bucketsOn + undo.bucketsOff > 0) return
    await store.admin.undo.set({ periodMs: undoPeriods.defaultMs }, { signal: this.#signal })
  }

  /** The nodes restart, because a connection keeps the certificate with which it was opened. */
  async #replaceRevoked(store: Store): Promise<void> {
    const renewed = await renewRevoked(store, this.#plan, this.#signal)
    for (const child of this.#cluster.children.filter(({ id }) => renewed.includes(id))) {
      await this.#cluster.restart(child)
      this.#say(`the certificate of ${child.kind} node ${child.id} was revoked: the node has a new one now`)
    }
  }

  /** An older cluster cannot store users. It has not recorded the mode either, so it can still be opened as before. */
  #checkVersion(version: number): void {
    if (!this.#cluster.isSecure || this.#plan.clusterId === '' || version >= securityVersion) return
    this.#cluster.isSecure = false
    const steps = 'start it without --secure, run "holdfast upgrade --yes", and then restart it with --secure'
    throw new StoreError(
      'CONDITION_FAILED',
      `the cluster in ${this.#plan.dir} has version ${version}, and --secure needs ${securityVersion}: ${steps}`,
    )
  }

  /** Creates the user `admin` of a secure cluster, and tells where its key is. */
  async #admitAdmin(store: Store): Promise<void> {
    if (!this.#cluster.isSecure) return
    const { dir } = this.#plan
    const { note } = await ensureUser(store, adminUser(dir), this.#cluster.clusterId, this.#signal)
    const { ca, adminKey } = securityEntry(dir)
    this.#say(`the cluster is secure: its CA is ${ca}, and the key of the user admin is in ${adminKey}`)
    if (note !== undefined) this.#say(note)
  }

  /**
   * Adds one started meta node that is not yet a member, or else refreshes the membership. Returns true if nothing is
   * left to add, or if adding has failed for too long and was reported to the user.
   */
  async #addNew(store: Store, status: ClusterStatus): Promise<boolean> {
    this.#cluster.clusterId = status.clusterId
    const isMember = (id: string): boolean => status.meta.some((member) => member.id === id)
    const fresh = this.#cluster.meta.find((node) => !isMember(node.id) && this.#isAlive(node.id))
    if (fresh === undefined) {
      this.#cluster.setMembers(status.meta)
      return true
    }
    try {
      await store.admin.meta.add(fresh.id, fresh.address, { signal: this.#signal })
      this.#say(`meta node ${fresh.id} was added`)
    } catch (error) {
      // The node may still be starting, or about to learn that it was removed.
      if (this.#signal.aborted || this.#sinceMs < verdictMs) return false
      this.#say(`meta node ${fresh.id} is not a member: ${asStoreError(error, 'add it').message}`)
      return true
    }
    return false
  }

  /** True if the operator removed all of these storage nodes. Their processes run, but the leader rejects them. */
  async #areRemoved(store: Store, ids: readonly string[], nodes: ClusterStatus['nodes']): Promise<boolean> {
    for (const id of ids) {
      const listed = nodes.find((node) => node.id === id)
      if (listed === undefined ? this.#registered.has(id) : listed.mode === 'decommissioned') continue
      if (listed !== undefined) return false
      // The status omits both fully removed and unregistered nodes, but the cluster knows a removed node's id.
      const isKnown = await store.admin.nodes
        .impact(id, { timeoutMs: 2000, adaptiveTimeout: true, signal: this.#signal })
        .then(
          () => true,
          () => false,
        )
      // The node may have just registered; the next status will show that.
      if (isKnown) this.#registered.add(id)
      return false
    }
    return true
  }

  /** Throws if a child has exited, unless it is a meta node that was removed. */
  #checkDead(status: ClusterStatus | undefined): void {
    for (const child of this.#cluster.children) {
      if (child.alive) continue
      const isRemoved = status !== undefined && !status.meta.some((member) => member.id === child.id)
      const mayBeRemoved = status === undefined && this.#plan.clusterId !== '' && this.#sinceMs < verdictMs
      if (child.kind === 'storage' || !(isRemoved || mayBeRemoved)) {
        throw new StoreError('UNAVAILABLE', `${child.kind} node ${child.id} ${startFailureOf(child)}`, {
          outcome: 'definite',
        })
      }
    }
  }

  #isAlive(id: string): boolean {
    return this.#cluster.children.some((child) => child.id === id && child.alive)
  }
}
