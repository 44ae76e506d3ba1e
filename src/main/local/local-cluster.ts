/**
 * The running nodes of `holdfast up`. A dead child process is reported but restarts only on SIGUSR2, so that users can
 * experiment with `kill -9`. With --single, a node that fails ends the cluster.
 *
 * Invariant: cluster.json has the current members, the addresses for the next start, and the pids of running nodes.
 */

import { join } from 'node:path'
import { fileError } from '../../cli/data/local/files.ts'
import { quote } from '../../model/names.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { type ClusterFile, type ClusterMeta, writeClusterFile } from './cluster-file.ts'
import type { LocalGateway } from './gateway.ts'
import { type LocalNode, startNode, stopLocalNode } from './local-node.ts'
import { securityEntry } from './secure.ts'
import { followMembers, metaArguments, storageArguments, type UpPlan } from './up-plan.ts'

const stopMs = 10_000
/** Interval between membership checks. Each costs the leader a full status, and a removal is noticed without them. */
const followMs = 60_000
/** A meta node that exits may have been removed. The leader confirms that within this time. */
export const verdictMs = 5_000

export class LocalCluster {
  readonly #plan: UpPlan
  readonly #say: (line: string) => void
  readonly #gateway: LocalGateway
  /** The nodes that were started. */
  readonly children: LocalNode[] = []
  #meta: readonly ClusterMeta[]
  clusterId: string
  isSecure: boolean
  #stopping = false
  /** URL of the console, once it runs. */
  console: string | undefined
  /** 0 while no replicator runs. */
  replicatorPid = 0
  #onFailure: (reason: string) => void = () => undefined
  /** Refreshes the membership, if a leader answers in time. */
  #refreshMembers: (timeoutMs: number) => Promise<void> = async () => undefined

  constructor(plan: UpPlan, gateway: LocalGateway, say: (line: string) => void) {
    this.#plan = plan
    this.#gateway = gateway
    gateway.onChange = () => this.save()
    this.#say = say
    this.#meta = plan.meta
    this.clusterId = plan.clusterId
    this.isSecure = plan.secure === true
  }

  /** The last known meta members. */
  get meta(): readonly ClusterMeta[] {
    return this.#meta
  }

  /** Starts all nodes of one kind, `meta` first. Throws if their logs or cluster.json cannot be written. */
  start(kind: 'meta' | 'storage'): void {
    const plan = this.#plan
    const commands =
      kind === 'meta'
        ? plan.meta.flatMap((node) => (node.external === true ? [] : { id: node.id, args: metaArguments(plan, node) }))
        : plan.storage.map((node) => ({ id: node.id, args: storageArguments(plan, node) }))
    try {
      for (const { id, args } of commands) this.children.push(startNode(plan, id, kind, args))
      // Scripts signal the pids as soon as they appear, and pid 0 would be their own process group.
      if (kind === 'storage') writeClusterFile(plan.dir, this.content())
    } catch (error) {
      throw fileError(error, `start the cluster in ${quote(plan.dir)}`)
    }
  }

  /** The current content of cluster.json. */
  content(): ClusterFile {
    const pidOf = (id: string): number => this.children.find((one) => one.id === id)?.pid ?? 0
    return {
      clusterId: this.clusterId,
      pid: this.#stopping ? 0 : process.pid,
      ...(this.#plan.single === true && { single: true }),
      meta: this.#meta.map((node) => ({ ...node, pid: pidOf(node.id) })),
      storage: this.#plan.storage.map((node) => ({ ...node, pid: pidOf(node.id) })),
      ...(this.console === undefined ? {} : { console: this.console }),
      ...(this.#gateway.entry && { s3: this.#gateway.entry }),
      ...(this.replicatorPid !== 0 && { replicator: { pid: this.replicatorPid } }),
      ...(this.isSecure ? { security: securityEntry(this.#plan.dir) } : {}),
    }
  }

  /** Writes cluster.json. A failure, such as a full disk, is only reported. */
  save(): void {
    try {
      writeClusterFile(this.#plan.dir, this.content())
    } catch (error) {
      this.#say(fileError(error, 'write cluster.json').message)
    }
  }

  /** Records the cluster's current meta members. */
  setMembers(members: ClusterStatus['meta']): void {
    const meta = followMembers(this.#meta, members)
    if (meta === this.#meta) return
    for (const { id } of this.#meta)
      if (!meta.some((node) => node.id === id))
        this.#say(`meta node ${id} was removed; its data stays in ${join(this.#plan.dir, id)}`)
    this.#meta = meta
    this.save()
  }

  /** Refreshes the membership periodically until the signal aborts. */
  async follow(store: Store, signal: AbortSignal): Promise<void> {
    this.#refreshMembers = async (timeoutMs) => {
      const members = await store.admin.meta.ls({ timeoutMs, signal }).catch(() => undefined)
      if (members !== undefined && !signal.aborted) this.setMembers(members)
    }
    while (!signal.aborted) {
      await this.#refreshMembers(verdictMs)
      await new Promise<void>((resolve) => {
        const timer = setTimeout(done, followMs)
        function done(): void {
          clearTimeout(timer)
          signal.removeEventListener('abort', done)
          resolve()
        }
        signal.addEventListener('abort', done, { once: true })
      })
    }
  }

  /** Restarts dead nodes, except removed meta nodes. */
  revive(): void {
    for (const child of this.children) {
      if (this.#stopping || child.alive || this.#isRemoved(child)) continue
      child.restart()
      this.#say(`${child.kind} node ${child.id} was restarted (pid ${child.pid})`)
      this.#watchExit(child)
    }
    this.#gateway.revive()
    this.save()
  }

  #isRemoved({ id, kind }: LocalNode): boolean {
    return kind === 'meta' && !this.#meta.some((node) => node.id === id)
  }

  /** Reports each node that dies from now on. Resolves with the reason when the cluster cannot go on. */
  watch(): Promise<string> {
    return new Promise((resolve) => {
      this.#onFailure = resolve
      for (const child of this.children) this.#watchExit(child)
    })
  }

  #watchExit(child: LocalNode): void {
    child.ended.then(() => this.#ended(child)).catch(() => undefined)
  }

  async #ended(child: LocalNode): Promise<void> {
    if (this.#stopping) return
    const { id, kind, exitReason: how } = child
    const died = child.deathLine(`${kind} node ${id}`)
    this.save()
    // A removed meta node often exits before the next membership check, so check now. A signal means it was killed.
    if (kind === 'meta' && !how.startsWith('SIG')) await this.#refreshMembers(verdictMs)
    if (!this.#stopping && !this.#isRemoved(child)) {
      if (this.#plan.single === true) this.#onFailure(`${died}. With --single, that stops the whole cluster`)
      else this.#say(died)
    }
    if (this.children.every(({ alive }) => !alive)) this.#onFailure('every node has died: start "holdfast up" again')
  }

  /** Sends SIGTERM to all nodes, and SIGKILL after ten seconds. */
  async stop(): Promise<void> {
    this.#stopping = true
    // The requests that the gateway finishes need the nodes.
    await this.#gateway.stop()
    await Promise.all(this.children.map((child) => stopLocalNode(child, stopMs)))
    this.save()
  }
}
