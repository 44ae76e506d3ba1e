/**
 * `holdfast up`: runs a local cluster in the foreground, one process per node. A dead node is reported but restarts
 * only on SIGUSR2, so that users can experiment with `kill -9`. No child outlives this process (node-process.ts).
 *
 * Invariant: cluster.json has the current members, the addresses for the next start, and the pids of running nodes.
 */

import { join, relative } from 'node:path'
import { parseTime } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { securityVersion } from '../../model/access/security.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { isAttached } from '../../sdk/admin/attached.ts'
import type { Store } from '../../sdk/api/types.ts'
import {
  type ClusterFile,
  type ClusterMeta,
  clusterDirDefault,
  clusterFilePath,
  reviveSignal,
  writeClusterFile,
} from './cluster-file.ts'
import { makeDirectory } from '../process/directories.ts'
import { consolePorts, type ConsoleServer, type SecureCluster, serveConsole } from '../commands/console.ts'
import { gatewayIn } from '../commands/share-command.ts'
import { openStore } from '../open-store.ts'
import { gatewayPort, LocalGateway } from './gateway.ts'
import { NodeProcess } from './node-process.ts'
import { adminUser, ensureUser, prepareSecurity, renewRevoked, securityEntry, supervisorSecurity } from './secure.ts'
import { stopSignal } from '../process/stop-signal.ts'
import { typedCommand } from '../process/typed-command.ts'
import {
  followMembers,
  metaArguments,
  planUp,
  plannedPort,
  repairWait,
  storageArguments,
  type UpPlan,
  upHost,
} from './up-plan.ts'

const readyDefault = '60s'
const stopMs = 10_000
/** Interval between membership checks. */
const followMs = 2_000
/** A meta node that exits may have been removed. The leader confirms that within this time. */
const verdictMs = 5_000

/** Waiting does not help a caller that the cluster refuses. */
function throwIfRefused(error: unknown): undefined {
  if (isStoreError(error) && (error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED')) throw error
  return undefined
}

class LocalCluster {
  readonly #plan: UpPlan
  readonly #say: (line: string) => void
  readonly #gateway: LocalGateway
  readonly children: readonly NodeProcess[]
  /** The last known meta members. */
  #meta: readonly ClusterMeta[]
  #clusterId: string
  #secure: boolean
  #stopping = false
  /** URL of the console, once it runs. */
  console: string | undefined
  #noneLeft: () => void = () => undefined
  /** Refreshes the membership, if a leader answers in time. */
  #refreshMembers: (timeoutMs: number) => Promise<void> = async () => undefined
  /** Storage nodes that the cluster knows but does not list in its status. */
  readonly #registered = new Set<string>()

  /** Starts every node. Throws the filesystem's error if the logs or cluster.json cannot be written. */
  constructor(plan: UpPlan, gateway: LocalGateway, say: (line: string) => void) {
    this.#plan = plan
    this.#gateway = gateway
    gateway.onChange = () => this.save()
    this.#say = say
    this.#meta = plan.meta
    this.#clusterId = plan.clusterId
    this.#secure = plan.secure === true
    const logs = join(plan.dir, 'logs')
    this.children = [
      ...plan.meta
        .filter((node) => node.external !== true)
        .map((node) => new NodeProcess(node.id, 'meta', metaArguments(plan, node), logs)),
      ...plan.storage.map((node) => new NodeProcess(node.id, 'storage', storageArguments(plan, node), logs)),
    ]
    writeClusterFile(plan.dir, this.content())
  }

  /** The current content of cluster.json. */
  content(): ClusterFile {
    const pidOf = (id: string): number => this.children.find((one) => one.id === id)?.pid ?? 0
    return {
      clusterId: this.#clusterId,
      pid: this.#stopping ? 0 : process.pid,
      meta: this.#meta.map((node) => ({ ...node, pid: pidOf(node.id) })),
      storage: this.#plan.storage.map((node) => ({ ...node, pid: pidOf(node.id) })),
      ...(this.console === undefined ? {} : { console: this.console }),
      ...(this.#gateway.entry && { s3: this.#gateway.entry }),
      ...(this.#secure ? { security: securityEntry(this.#plan.dir) } : {}),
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

  /**
   * Waits until a leader answers, all meta nodes are members, and all storage nodes except removed ones are registered
   * with it. Throws if a node exits first.
   */
  async ready(store: Store, signal: AbortSignal, readyMs: number): Promise<void> {
    const startMs = performance.now()
    let mayBeRevoked = this.#plan.wasSecure === true
    for (;;) {
      const status = await store.admin.status({ timeoutMs: 2000, signal }).catch(throwIfRefused)
      if (signal.aborted) return
      if (status !== undefined) this.#checkVersion(status.clusterVersion)
      if (status !== undefined && mayBeRevoked) {
        mayBeRevoked = false
        await this.#replaceRevoked(store, signal)
      }
      const sinceMs = performance.now() - startMs
      const complete = status !== undefined && (await this.#addNew(store, status, signal, sinceMs))
      this.#checkDead(status, sinceMs)
      const nodes = status?.nodes ?? []
      // A failed or replaced disk is never reconciled.
      const isDone = ({ reconciled, state }: { reconciled: boolean; state: string }): boolean =>
        reconciled || state === 'failed'
      const up = nodes.filter((node) => isAttached(node) && node.disks.every(isDone))
      const missing = this.#plan.storage.flatMap(({ id }) => (up.some((node) => node.id === id) ? [] : [id]))
      if (complete && (await this.#areRemoved(store, missing, nodes, signal))) {
        for (const id of missing)
          this.#say(`storage node ${id} was removed: it stays unused until "holdfast node activate ${id}"`)
        return
      }
      if (sinceMs > readyMs) {
        throw new StoreError(
          'TIMEOUT',
          `the cluster was not ready within ${readyMs / 1000} s: allow more with --timeout, or see the logs in ${join(this.#plan.dir, 'logs')}`,
        )
      }
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  }

  /** The nodes restart, because a connection keeps the certificate with which it was opened. */
  async #replaceRevoked(store: Store, signal: AbortSignal): Promise<void> {
    const renewed = await renewRevoked(store, this.#plan, signal)
    for (const child of this.children.filter(({ id }) => renewed.includes(id))) {
      child.signal('SIGTERM')
      await child.ended
      child.restart()
      this.save()
      this.#say(`the certificate of ${child.kind} node ${child.id} was revoked: the node has a new one now`)
    }
  }

  /** An older cluster cannot store users. It has not recorded the mode either, so it can still be opened as before. */
  #checkVersion(version: number): void {
    if (!this.#secure || this.#plan.clusterId === '' || version >= securityVersion) return
    this.#secure = false
    const steps = 'start it without --secure, run "holdfast upgrade --yes", and then restart it with --secure'
    throw new StoreError(
      'CONDITION_FAILED',
      `the cluster in ${this.#plan.dir} has version ${version}, and --secure needs ${securityVersion}: ${steps}`,
    )
  }

  /** Creates the user `admin` of a secure cluster, and tells where its key is. */
  async admitAdmin(store: Store, signal: AbortSignal): Promise<void> {
    if (!this.#secure || signal.aborted) return
    const { dir } = this.#plan
    const { note } = await ensureUser(store, adminUser(dir), this.#clusterId, signal)
    const { ca, adminKey } = securityEntry(dir)
    this.#say(`the cluster is secure: its CA is ${ca}, and the key of the user admin is in ${adminKey}`)
    if (note !== undefined) this.#say(note)
  }

  /**
   * Adds one started meta node that is not yet a member, or else refreshes the membership. Returns true if nothing is
   * left to add, or if adding has failed for too long and was reported to the user.
   */
  async #addNew(store: Store, status: ClusterStatus, signal: AbortSignal, sinceMs: number): Promise<boolean> {
    this.#clusterId = status.clusterId
    const isMember = (id: string): boolean => status.meta.some((member) => member.id === id)
    const fresh = this.#meta.find((node) => !isMember(node.id) && this.#isAlive(node.id))
    if (fresh === undefined) {
      this.#follow(status.meta)
      return true
    }
    try {
      await store.admin.meta.add(fresh.id, fresh.address, { signal })
      this.#say(`meta node ${fresh.id} was added`)
    } catch (error) {
      // The node may still be starting, or about to learn that it was removed.
      if (signal.aborted || sinceMs < verdictMs) return false
      this.#say(`meta node ${fresh.id} is not a member: ${asStoreError(error, 'add it').message}`)
      return true
    }
    return false
  }

  /** True if the operator removed all of these storage nodes. Their processes run, but the leader rejects them. */
  async #areRemoved(
    store: Store,
    ids: readonly string[],
    nodes: ClusterStatus['nodes'],
    signal: AbortSignal,
  ): Promise<boolean> {
    for (const id of ids) {
      const listed = nodes.find((node) => node.id === id)
      if (listed === undefined ? this.#registered.has(id) : listed.mode === 'decommissioned') continue
      if (listed !== undefined) return false
      // The status omits both fully removed and unregistered nodes, but the cluster knows a removed node's id.
      const isKnown = await store.admin.nodes.impact(id, { timeoutMs: 2000, signal }).then(
        () => true,
        () => false,
      )
      // The node may have just registered; the next status will show that.
      if (isKnown) this.#registered.add(id)
      return false
    }
    return true
  }

  #isAlive(id: string): boolean {
    return this.children.some((child) => child.id === id && child.alive)
  }

  #follow(members: ClusterStatus['meta']): void {
    const meta = followMembers(this.#meta, members)
    if (meta === this.#meta) return
    for (const { id } of this.#meta)
      if (!meta.some((node) => node.id === id))
        this.#say(`meta node ${id} was removed; its data stays in ${join(this.#plan.dir, id)}`)
    this.#meta = meta
    this.save()
  }

  /** Throws if a child has exited, unless it is a meta node that was removed. */
  #checkDead(status: ClusterStatus | undefined, sinceMs: number): void {
    for (const child of this.children) {
      if (child.alive) continue
      const isRemoved = status !== undefined && !status.meta.some((member) => member.id === child.id)
      const mayBeRemoved = status === undefined && this.#plan.clusterId !== '' && sinceMs < verdictMs
      if (child.kind === 'storage' || !(isRemoved || mayBeRemoved)) throw this.#startFailure(child)
    }
  }

  /** Refreshes the membership periodically until the signal aborts. */
  async follow(store: Store, signal: AbortSignal): Promise<void> {
    this.#refreshMembers = async (timeoutMs) => {
      const members = await store.admin.meta.ls({ timeoutMs, signal }).catch(() => undefined)
      if (members !== undefined && !signal.aborted) this.#follow(members)
    }
    while (!signal.aborted) {
      await this.#refreshMembers(followMs)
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

  #startFailure(child: NodeProcess): StoreError {
    const why = child.lastLine().replace(/^holdfast: /, '')
    return new StoreError(
      'UNAVAILABLE',
      `${child.kind} node ${child.id} did not start (${child.exitReason}): ${why || `see ${child.logPath}`}`,
      {
        outcome: 'definite',
      },
    )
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

  #isRemoved({ id, kind }: NodeProcess): boolean {
    return kind === 'meta' && !this.#meta.some((node) => node.id === id)
  }

  /** Reports each child that dies from now on. Resolves when none is left. */
  watch(): Promise<void> {
    return new Promise((resolve) => {
      this.#noneLeft = resolve
      for (const child of this.children) this.#watchExit(child)
    })
  }

  #watchExit(child: NodeProcess): void {
    child.ended.then(() => this.#ended(child)).catch(() => undefined)
  }

  async #ended(child: NodeProcess): Promise<void> {
    if (this.#stopping) return
    const { id, kind, exitReason: how } = child
    const died = child.deathLine(`${kind} node ${id}`)
    this.save()
    // A removed meta node often exits before the next membership check, so check now. A signal means it was killed.
    if (kind === 'meta' && !how.startsWith('SIG')) await this.#refreshMembers(verdictMs)
    if (!this.#stopping && !this.#isRemoved(child)) this.#say(died)
    if (this.children.every(({ alive }) => !alive)) this.#noneLeft()
  }

  /** Sends SIGTERM to all nodes, and SIGKILL after ten seconds. */
  async stop(): Promise<void> {
    this.#stopping = true
    // The requests that the gateway finishes need the nodes.
    await this.#gateway.stop()
    for (const child of this.children) child.signal('SIGTERM')
    const timer = setTimeout(() => {
      for (const child of this.children) child.signal('SIGKILL')
    }, stopMs)
    await Promise.all(this.children.map((child) => child.ended))
    clearTimeout(timer)
    this.save()
  }
}

function startAll(plan: UpPlan, gateway: LocalGateway, say: (line: string) => void): LocalCluster {
  try {
    return new LocalCluster(plan, gateway, say)
  } catch (error) {
    throw fileError(error, `start the cluster in ${quote(plan.dir)}`)
  }
}

async function sharesFilesystem(store: Store): Promise<boolean> {
  const status = await store.admin.status({ timeoutMs: 2000 }).catch(() => undefined)
  return status?.notices.some(({ code }) => code === 'FILESYSTEM_SHARED') === true
}

function readyLine(dir: string, cluster: ClusterFile, isShared: boolean): string {
  const zones = new Set(cluster.storage.map((node) => node.zone)).size
  const shownDir = relative(process.cwd(), dir) || '.'
  const at = `./${shownDir}` === clusterDirDefault ? '' : ` --dir ${shownDir}`
  const witnesses = cluster.meta.filter((node) => node.witness === true).length
  const beside = witnesses > 0 ? ' + witness' : ''
  const nodes = `${cluster.meta.length - witnesses} meta${beside}, ${cluster.storage.length} storage, ${zones} zones`
  const shared = isShared ? '; the nodes share a filesystem' : ''
  const page = cluster.console === undefined ? '' : `. Watch it at ${cluster.console}`
  const s3 =
    cluster.s3 && `. S3 is at ${cluster.s3.endpoint}, and its key is under "s3" in ${clusterFilePath(shownDir)}`
  const holdfast = typedCommand()
  return `holdfast is ready (${nodes}; data in ${shownDir}; repair waits ${repairWait} here${shared}). Try: "${holdfast} mb photos${at}" and then "echo hello | ${holdfast} put - photos/hello.txt${at}"${s3 ?? ''}${page}`
}

export interface UpOutput {
  readonly say: (line: string) => void
  /** Called when the cluster is ready. If undefined, a message goes to `say` instead. */
  readonly onReady?: ((cluster: ClusterFile) => void) | undefined
}

/** Starts the console. A failure is only reported. */
async function openConsole(
  ports: readonly number[],
  cluster: Store | SecureCluster,
  dir: string,
  say: (line: string) => void,
): Promise<ConsoleServer | undefined> {
  if (ports.length === 0) return undefined
  try {
    return await serveConsole(cluster, { host: upHost, ports, gateway: () => gatewayIn(dir) })
  } catch (error) {
    say(`there is no console: ${asStoreError(error, 'serve the console').message}`)
    return undefined
  }
}

/** Runs a local cluster until Ctrl-C or SIGTERM. Throws USAGE, IO, PORT_IN_USE, TIMEOUT or UNAVAILABLE. */
export async function runUp(
  flags: Readonly<Record<string, string | boolean | undefined>>,
  output: UpOutput,
): Promise<void> {
  const { say } = output
  const timeout = flags['timeout']
  const readyMs = parseTime(typeof timeout === 'string' ? timeout : readyDefault, '--timeout')
  const asked = flags['console']
  const planned = await planUp(flags)
  // The first meta node keeps its port, so the console keeps its URL.
  const ports = consolePorts(typeof asked === 'string' ? asked : undefined, plannedPort(planned.meta[0]?.address ?? ''))
  const s3Port = await gatewayPort(typeof flags['s3'] === 'string' ? flags['s3'] : undefined, planned)
  makeDirectory(join(planned.dir, 'logs'))
  const plan = await prepareSecurity(planned, process.env)
  const meta = plan.meta.map((node) => node.address)
  for (const note of plan.notes) say(note)
  const signalled = stopSignal()
  const controller = new AbortController()
  const stopped = signalled.then(() => controller.abort())
  // Install the handler before cluster.json publishes this pid: an unhandled SIGUSR2 would kill the process.
  let revive = (): void => undefined
  process.on(reviveSignal, () => revive())
  const gateway = new LocalGateway(plan, s3Port, say)
  const cluster = startAll(plan, gateway, say)
  const store = await openStore({ meta, ...supervisorSecurity(plan) }, { retryMs: readyMs, sessions: false })
  try {
    await cluster.ready(store, controller.signal, readyMs)
    await cluster.admitAdmin(store, controller.signal)
  } catch (error) {
    if (!controller.signal.aborted) {
      await cluster.stop()
      await store.close()
      throw asStoreError(error, 'start the cluster')
    }
  }
  await gateway.start(store, controller.signal)
  // Visitors of a secure cluster log in. `store` would give them the rights of this process.
  const page = await openConsole(ports, plan.secure ? { meta, ca: securityEntry(plan.dir).ca } : store, plan.dir, say)
  cluster.console = page?.url
  cluster.save()
  if (!controller.signal.aborted) {
    if (output.onReady === undefined) say(readyLine(plan.dir, cluster.content(), await sharesFilesystem(store)))
    else output.onReady(cluster.content())
  }
  const following = cluster.follow(store, controller.signal)
  const allDead = cluster.watch().then(() => 'all dead' as const)
  revive = () => cluster.revive()
  const ended = await Promise.race([stopped, allDead])
  revive = () => undefined
  controller.abort()
  cluster.console = undefined
  await page?.close()
  await following
  await store.close()
  await cluster.stop()
  if (ended === 'all dead')
    throw new StoreError('UNAVAILABLE', 'every node has died: start "holdfast up" again', { outcome: 'definite' })
  say('stopped')
}
