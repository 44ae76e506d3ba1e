/**
 * The running nodes of `holdfast up`. A dead child process is reported but restarts only on SIGUSR2, so that users can
 * experiment with `kill -9`. With --single, a node that fails ends the cluster.
 *
 * Invariant: cluster.json has the current members, the addresses for the next start, and the pids of running nodes.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileError } from '../../cli/data/local/files.ts'
import { environmentName } from '../../config/environment.ts'
import { quote } from '../../model/names.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { scratchFolderName } from '../archiver/scratch-folders.ts'
import { EmbeddedNode } from '../supervisor/embedded-node.ts'
import type { ArchiverStart } from '../supervisor/jobs.ts'
import type { Child, Supervisor } from '../supervisor/supervisor.ts'
import { type ClusterFile, type ClusterMeta, reviveSignal, writeClusterFile } from './cluster-file.ts'
import { securityFiles } from './security-files.ts'
import { gatewayTitle, type LocalGateway } from './gateway.ts'
import { securityEntry, supervisorSecurity } from './secure.ts'
import { followMembers, metaArguments, storageArguments, type UpPlan } from './up-plan.ts'

/** Interval between membership checks. Each costs the leader a full status, and a removal is noticed without them. */
const followMs = 60_000
/** A meta node that exits may have been removed. The leader confirms that within this time. */
export const verdictMs = 5_000

function titleOf({ id, kind }: Pick<Child, 'id' | 'kind'>): string {
  return kind === 'gateway' ? gatewayTitle : `${kind} node ${id}`
}

function deathLine(child: Child): string {
  if (child instanceof EmbeddedNode) return `${titleOf(child)} failed (${child.exitReason}): ${child.lastError()}`
  const again = `to bring it back, stop and start "holdfast up", or: kill -${reviveSignal.slice(3)} ${process.pid}`
  return `${titleOf(child)} (pid ${child.lastPid}) died: ${child.exitReason}. It is not restarted automatically; ${again}`
}

export class LocalCluster {
  readonly #plan: UpPlan
  readonly #say: (line: string) => void
  readonly #gateway: LocalGateway
  readonly #supervisor: Supervisor
  #meta: readonly ClusterMeta[]
  clusterId: string
  isSecure: boolean
  #stopping = false
  /** URL of the console, once it runs. */
  console: string | undefined
  #onFailure: (reason: string) => void = () => undefined
  /** Refreshes the membership, if a leader answers in time. */
  #refreshMembers: (timeoutMs: number) => Promise<void> = async () => undefined

  constructor(plan: UpPlan, gateway: LocalGateway, supervisor: Supervisor, say: (line: string) => void) {
    this.#plan = plan
    this.#gateway = gateway
    this.#supervisor = supervisor
    this.#say = say
    this.#meta = plan.meta
    this.clusterId = plan.clusterId
    this.isSecure = plan.secure === true
  }

  /** The meta and storage nodes that were started. */
  get children(): Child[] {
    return this.#supervisor.children.filter(({ kind }) => kind === 'meta' || kind === 'storage')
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
      for (const { id, args } of commands)
        this.#supervisor.start({ id, kind, title: titleOf({ id, kind }), args: () => args, restarts: false })
      // Scripts signal the pids as soon as they appear, and pid 0 would be their own process group.
      if (kind === 'storage') writeClusterFile(plan.dir, this.content())
    } catch (error) {
      throw fileError(error, `start the cluster in ${quote(plan.dir)}`)
    }
  }

  /** The current content of cluster.json. */
  content(): ClusterFile {
    const pidOf = (id: string): number => this.#supervisor.children.find((one) => one.id === id)?.pid ?? 0
    return {
      clusterId: this.clusterId,
      pid: this.#stopping ? 0 : process.pid,
      ...(this.#plan.single === true && { single: true }),
      meta: this.#meta.map((node) => ({ ...node, pid: pidOf(node.id) })),
      storage: this.#plan.storage.map((node) => ({ ...node, pid: pidOf(node.id) })),
      ...(this.console === undefined ? {} : { console: this.console }),
      ...(this.#gateway.entry && { s3: this.#gateway.entry }),
      ...(pidOf('replicator') !== 0 && { replicator: { pid: pidOf('replicator') } }),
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

  /** The fixed id lets a new replicator take the leases of a dead one at once. */
  replicatorArguments(id = 'holdfast-up'): string[] {
    const { ca, certificate } = supervisorSecurity(this.#plan)
    const security = ca && certificate ? ['--ca', ca, '--cert', certificate.cert, '--cert-key', certificate.key] : []
    const meta = this.#meta.map(({ address }) => address).join(',')
    return ['replicator', '--id', id, '--meta', meta, ...security]
  }

  /** Undefined if the master key is in no file, because a client does not inherit HOLDFAST_MASTER_KEY. */
  archiver(): ArchiverStart | undefined {
    const { dir } = this.#plan
    const keyFile = process.env[environmentName('master-key-file')] || securityFiles(dir).masterKey
    if (!existsSync(keyFile)) return undefined
    const [id, directory] = ['holdfast-up-archiver', join(dir, scratchFolderName)]
    const own = ['--archive-dir', directory, '--master-key-file', keyFile, '--data-path', dir]
    return { id, directory, args: () => [...this.replicatorArguments(id), ...own] }
  }

  /** Stops a node and starts it again. */
  async restart(child: Child): Promise<void> {
    child.signal('SIGTERM')
    await child.ended
    this.#supervisor.restart(child)
    this.save()
  }

  /** Restarts the gateway and the dead nodes, except removed meta nodes. */
  revive(): void {
    for (const child of [...this.children, this.#gateway.child]) {
      if (child === undefined || this.#stopping || child.alive || this.#isRemoved(child)) continue
      this.#supervisor.restart(child)
      this.#say(`${titleOf(child)} was restarted (pid ${child.pid})`)
    }
  }

  #isRemoved({ id, kind }: Child): boolean {
    return kind === 'meta' && !this.#meta.some((node) => node.id === id)
  }

  /** Reports each node that dies from now on. Resolves with the reason when the cluster cannot go on. */
  watch(): Promise<string> {
    return new Promise((resolve) => {
      this.#onFailure = resolve
      this.#supervisor.onChange = () => this.save()
      const report = (child: Child): void => void this.#ended(child).catch(() => undefined)
      this.#supervisor.onDeath = (child, { restarts }) => {
        if (!restarts) report(child)
      }
      for (const child of [...this.children, this.#gateway.child]) if (child?.alive === false) report(child)
    })
  }

  async #ended(child: Child): Promise<void> {
    if (this.#stopping) return
    const { kind, exitReason: how } = child
    const died = deathLine(child)
    this.save()
    if (kind === 'gateway') return this.#say(died)
    // A removed meta node often exits before the next membership check, so check now. A signal means it was killed.
    if (kind === 'meta' && !how.startsWith('SIG')) await this.#refreshMembers(verdictMs)
    if (!this.#stopping && !this.#isRemoved(child)) {
      if (this.#plan.single === true) this.#onFailure(`${died}. With --single, that stops the whole cluster`)
      else this.#say(died)
    }
    if (this.children.every(({ alive }) => !alive)) this.#onFailure('every node has died: start "holdfast up" again')
  }

  async stop(): Promise<void> {
    this.#stopping = true
    await this.#supervisor.stopAll()
    this.save()
  }
}
