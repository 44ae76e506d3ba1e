/**
 * `holdfast up`: a whole local cluster in the foreground, for trying things out: each node is a process of its own.
 *
 * A child that dies is named and not started again until SIGUSR2 asks for it: this is where people try `kill -9`. No child
 * outlives this process, however it ends (node-process.ts). Meta nodes that are added or removed by hand are followed:
 * cluster.json has the members that the cluster has.
 *
 * Invariant: cluster.json names the addresses that the next start will use, and the pids of what runs now.
 */

import { join, relative } from 'node:path'
import { parseTime } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { isAttached } from '../../sdk/admin/attached.ts'
import type { Store } from '../../sdk/api/types.ts'
import {
  type ClusterFile,
  type ClusterMeta,
  clusterDirDefault,
  reviveSignal,
  writeClusterFile,
} from './cluster-file.ts'
import { makeDirectory } from '../process/directories.ts'
import { consolePorts, type ConsoleServer, serveConsole } from '../commands/console.ts'
import { connect } from '../index.ts'
import { NodeProcess } from './node-process.ts'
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
/** How often the members are looked at. */
const followMs = 2_000
/** A meta node that ends by itself may have been removed: the leader says so within this time. */
const verdictMs = 5_000

class LocalCluster {
  readonly #plan: UpPlan
  readonly #say: (line: string) => void
  readonly children: readonly NodeProcess[]
  /** Meta nodes as far as the cluster has told. */
  #meta: readonly ClusterMeta[]
  #clusterId: string
  #stopping = false
  /** Address of the page that shows it, once there is one. */
  console: string | undefined
  #noneLeft: () => void = () => undefined
  /** Takes over what the members are now, when a leader tells in time. */
  #lookAtMembers: (timeoutMs: number) => Promise<void> = async () => undefined
  /** Storage nodes that the cluster knows and did not list. */
  readonly #registered = new Set<string>()

  /** Starts every node. Throws what the file system does when their logs or cluster.json cannot be written. */
  constructor(plan: UpPlan, say: (line: string) => void) {
    this.#plan = plan
    this.#say = say
    this.#meta = plan.meta
    this.#clusterId = plan.clusterId
    const logs = join(plan.dir, 'logs')
    this.children = [
      ...plan.meta
        .filter((node) => node.external !== true)
        .map((node) => new NodeProcess(node.id, 'meta', metaArguments(plan, node), logs)),
      ...plan.storage.map((node) => new NodeProcess(node.id, 'storage', storageArguments(plan, node), logs)),
    ]
    writeClusterFile(plan.dir, this.content())
  }

  /** What cluster.json holds as of now. */
  content(): ClusterFile {
    const pidOf = (id: string): number => this.children.find((one) => one.id === id)?.pid ?? 0
    return {
      clusterId: this.#clusterId,
      pid: this.#stopping ? 0 : process.pid,
      meta: this.#meta.map((node) => ({ ...node, pid: pidOf(node.id) })),
      storage: this.#plan.storage.map((node) => ({ ...node, pid: pidOf(node.id) })),
      ...(this.console === undefined ? {} : { console: this.console }),
    }
  }

  /** Writes cluster.json as of now. A full disk keeps nothing from running. */
  save(): void {
    try {
      writeClusterFile(this.#plan.dir, this.content())
    } catch (error) {
      this.#say(fileError(error, 'write cluster.json').message)
    }
  }

  /**
   * Waits until a leader answers, every meta node is a member and every storage node is with that leader that was not removed.
   * Throws when a node ends first.
   */
  async ready(store: Store, signal: AbortSignal, readyMs: number): Promise<void> {
    const startMs = performance.now()
    for (;;) {
      const status = await store.admin.status({ timeoutMs: 2000, signal }).catch(() => undefined)
      if (signal.aborted) return
      const sinceMs = performance.now() - startMs
      const complete = status !== undefined && (await this.#addNew(store, status, signal, sinceMs))
      this.#checkDead(status, sinceMs)
      const nodes = status?.nodes ?? []
      // A disk that failed, or that another one took the place of, is never compared any more.
      const isDone = ({ reconciled, state }: { reconciled: boolean; state: string }): boolean =>
        reconciled || state === 'failed'
      const up = nodes.filter((node) => isAttached(node) && node.disks.every(isDone))
      const missing = this.#plan.storage.flatMap(({ id }) => (up.some((node) => node.id === id) ? [] : [id]))
      if (complete && (await this.#areRemoved(store, missing, nodes, signal))) {
        for (const id of missing)
          this.#say(`storage node ${id} was removed: it takes no part until "holdfast node activate ${id}"`)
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

  /**
   * Adds a meta node that was started and is no member yet, and takes over what the members are now. True when nothing
   * is left to add, or was refused for so long that it is told and left to the user.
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
      // It may be starting still, or be about to find out that it was removed.
      if (signal.aborted || sinceMs < verdictMs) return false
      this.#say(`meta node ${fresh.id} is no member: ${asStoreError(error, 'add it').message}`)
      return true
    }
    return false
  }

  /** True when each of these storage nodes was removed by hand: its process runs, and is refused until somebody takes it back. */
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
      // In the end nothing is listed of a removed node, as of one that has yet to register; but the cluster knows its name.
      const isKnown = await store.admin.nodes.impact(id, { timeoutMs: 2000, signal }).then(
        () => true,
        () => false,
      )
      // It may have registered just now: the next status says so.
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

  /** Throws when a child ended that should not: anything but a meta node that was removed, as the leader knows. */
  #checkDead(status: ClusterStatus | undefined, sinceMs: number): void {
    for (const child of this.children) {
      if (child.alive) continue
      const isRemoved = status !== undefined && !status.meta.some((member) => member.id === child.id)
      const mayBeRemoved = status === undefined && this.#plan.clusterId !== '' && sinceMs < verdictMs
      if (child.kind === 'storage' || !(isRemoved || mayBeRemoved)) throw this.#startFailure(child)
    }
  }

  /** Looks at the members from time to time, until the signal aborts. */
  async follow(store: Store, signal: AbortSignal): Promise<void> {
    this.#lookAtMembers = async (timeoutMs) => {
      const members = await store.admin.meta.ls({ timeoutMs, signal }).catch(() => undefined)
      if (members !== undefined && !signal.aborted) this.#follow(members)
    }
    while (!signal.aborted) {
      await this.#lookAtMembers(followMs)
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
      `${child.kind} node ${child.id} did not start (${child.how}): ${why || `see ${child.logPath}`}`,
      {
        outcome: 'definite',
      },
    )
  }

  /** Starts again what has died, but meta nodes that were removed. */
  revive(): void {
    for (const child of this.children) {
      if (this.#stopping || child.alive || this.#isRemoved(child)) continue
      child.restart()
      this.#say(`${child.kind} node ${child.id} was started again (pid ${child.pid})`)
      this.#attend(child)
    }
    this.save()
  }

  #isRemoved({ id, kind }: NodeProcess): boolean {
    return kind === 'meta' && !this.#meta.some((node) => node.id === id)
  }

  /** Tells of every child that dies from now on; resolves when none is left. */
  watch(): Promise<void> {
    return new Promise((resolve) => {
      this.#noneLeft = resolve
      for (const child of this.children) this.#attend(child)
    })
  }

  #attend(child: NodeProcess): void {
    child.ended.then(() => this.#ended(child)).catch(() => undefined)
  }

  async #ended(child: NodeProcess): Promise<void> {
    if (this.#stopping) return
    const { id, kind, how, pidBefore } = child
    this.save()
    // One that was removed has often ended before the next look at the members, which tells of it. Whoever was killed is dead.
    if (kind === 'meta' && !how.startsWith('SIG')) await this.#lookAtMembers(verdictMs)
    if (!this.#stopping && !this.#isRemoved(child)) {
      const again = `to bring it back, stop and start "holdfast up", or: kill -${reviveSignal.slice(3)} ${process.pid}`
      this.#say(`${kind} node ${id} (pid ${pidBefore}) died: ${how}. It is not restarted by itself; ${again}`)
    }
    if (this.children.every(({ alive }) => !alive)) this.#noneLeft()
  }

  /** Stops everything: asks first, kills after ten seconds. */
  async stop(): Promise<void> {
    this.#stopping = true
    for (const child of this.children) child.signal('SIGTERM')
    const timer = setTimeout(() => {
      for (const child of this.children) child.signal('SIGKILL')
    }, stopMs)
    await Promise.all(this.children.map((child) => child.ended))
    clearTimeout(timer)
    this.save()
  }
}

function startAll(plan: UpPlan, say: (line: string) => void): LocalCluster {
  try {
    return new LocalCluster(plan, say)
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
  const holdfast = typedCommand()
  return `holdfast is ready (${nodes}; data in ${shownDir}; repair waits ${repairWait} here${shared}). Try: "${holdfast} mb photos${at}" and then "echo hello | ${holdfast} put - photos/hello.txt${at}"${page}`
}

export interface UpOutput {
  /** A line for people. */
  readonly say: (line: string) => void
  /** The cluster is ready. Undefined: a line for people says so. */
  readonly onReady?: ((cluster: ClusterFile) => void) | undefined
}

/** The page that shows the cluster. One that cannot be served keeps nothing from running. */
async function openConsole(
  ports: readonly number[],
  store: Store,
  say: (line: string) => void,
): Promise<ConsoleServer | undefined> {
  if (ports.length === 0) return undefined
  try {
    return await serveConsole(store, { host: upHost, ports })
  } catch (error) {
    say(`there is no console: ${asStoreError(error, 'serve the console').message}`)
    return undefined
  }
}

/**
 * Runs a local cluster until Ctrl-C or SIGTERM; resolves when everything has stopped. Throws USAGE, IO, PORT_IN_USE,
 * TIMEOUT, UNAVAILABLE.
 */
export async function runUp(
  flags: Readonly<Record<string, string | boolean | undefined>>,
  output: UpOutput,
): Promise<void> {
  const { say } = output
  const timeout = flags['timeout']
  const readyMs = parseTime(typeof timeout === 'string' ? timeout : readyDefault, '--timeout')
  const asked = flags['console']
  const plan = await planUp(flags)
  // The first meta node keeps its port, so the page keeps its address.
  const ports = consolePorts(typeof asked === 'string' ? asked : undefined, plannedPort(plan.meta[0]?.address ?? ''))
  makeDirectory(join(plan.dir, 'logs'))
  for (const note of plan.notes) say(note)
  const signalled = stopSignal()
  const controller = new AbortController()
  const stopped = signalled.then(() => controller.abort())
  // From the moment on at which cluster.json names this process: unheard, the signal would end it.
  let revive = (): void => undefined
  process.on(reviveSignal, () => revive())
  const cluster = startAll(plan, say)
  const store = await connect({ meta: plan.meta.map((node) => node.address), retryMs: readyMs, sessions: false })
  try {
    await cluster.ready(store, controller.signal, readyMs)
  } catch (error) {
    await cluster.stop()
    await store.close()
    throw asStoreError(error, 'start the cluster')
  }
  const page = await openConsole(ports, store, say)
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
