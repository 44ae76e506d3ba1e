/**
 * A temporary cluster for one drill or benchmark. It supports every fault action. For partitions, each node is behind a
 * proxy that identifies the connecting process, so any pair can be separated although a node has only one address.
 *
 * Invariant: `close` leaves no process or file. If this process dies first, the nodes exit and only the directory
 * stays.
 */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { ClusterShape } from '../../drills/scenario.ts'
import { ownersAreKnown } from '../../drivers/net/connection-owner.ts'
import type { DiskFaults } from '../../drivers/fs/faulty-extents.ts'
import { adminPortOffset } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { type Damage, type FaultAction, type FaultInjector, faultActions } from '../../ports/fault-injector.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Connection } from '../find-cluster.ts'
import { openStore } from '../open-store.ts'
import { makeDirectory } from '../process/directories.ts'
import type { S3Access } from '../../drills/clients/balanced-client.ts'
import { flipPieces } from './damage.ts'
import { DrillPauses } from '../supervisor/pauses.ts'
import { DrillProxies } from './proxies.ts'
import { cpuOf, untilReady } from '../local/node-http.ts'
import { findPorts } from '../local/ports.ts'
import {
  adminUser,
  ensureUser,
  gatewayFlags,
  gatewayIdentityFlags,
  prepareSecurity,
  s3User,
  securityEntry,
  supervisorSecurity,
} from '../local/secure.ts'
import { directorySecurity } from '../local/security-files.ts'
import { NodeProcess } from '../supervisor/node-process.ts'
import {
  metaArguments,
  planUp,
  plannedPort,
  repairWait,
  storageArguments,
  type UpPlan,
  upHost,
} from '../local/up-plan.ts'

/** Below the ephemeral port range. */
const firstPort = 10_000
const portSteps = { count: 250, ports: 40 }
/** Small, so that an injected full disk takes effect quickly. */
const extentSize = '16MiB'
/** Above the I/O latency that marks a disk suspect, and below the timeout that fails it. */
const slowMs = 6000
const stopMs = 10_000
const pollMs = 10

export interface DrillClusterOptions {
  /** Put a proxy in front of every node, which `cut` needs. */
  readonly proxies: boolean
  /** Run the nodes in the mode `required`. */
  readonly secure?: boolean | undefined
  /** Default: that of `holdfast up`. */
  readonly shape?: ClusterShape | undefined
  /** The chunk size of the drill's client. */
  readonly chunkBytes?: number | undefined
  readonly metaFlags?: readonly string[] | undefined
  readonly storageFlags?: readonly string[] | undefined
}

type Act = Exclude<FaultAction, 'corrupt'>

export class DrillCluster implements FaultInjector {
  readonly abilities: ReadonlySet<FaultAction>
  readonly settings: readonly string[]
  readonly #plan: UpPlan
  readonly #nodes = new Map<string, NodeProcess>()
  readonly #listen: Map<string, string>
  readonly #pauses = new DrillPauses()
  #proxies: DrillProxies | undefined

  private constructor(plan: UpPlan, listen: Map<string, string>, options: DrillClusterOptions) {
    this.#plan = plan
    this.#listen = listen
    const parts = options.proxies && ownersAreKnown
    this.abilities = new Set(faultActions.filter((action) => parts || (action !== 'cut' && action !== 'heal')))
    const flags = [...(options.metaFlags ?? []), ...(options.storageFlags ?? [])]
    this.settings = [
      `repair waits ${repairWait}`,
      ...(plan.secure ? ['security required'] : []),
      ...(flags.length > 0 ? [flags.join(' ')] : []),
    ]
  }

  /** The cluster may not be ready when this resolves. Throws PORT_IN_USE or IO. */
  static async start(options: DrillClusterOptions): Promise<DrillCluster> {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-drill-'))
    // Concurrent drills search different port ranges.
    const port = firstPort + (process.pid % portSteps.count) * portSteps.ports
    const { meta, storage, zones } = options.shape ?? {}
    const shape = { meta: meta?.toString(), storage: storage?.toString(), zones: zones?.toString() }
    const plan = await prepareSecurity(
      await planUp({ dir: directory, port: String(port), secure: options.secure, ...shape }),
      process.env,
    )
    const nodes = [...plan.meta, ...plan.storage]
    const taken = new Set(nodes.map(({ address }) => plannedPort(address)))
    const ports = options.proxies ? await findPorts(upHost, port, nodes.length, taken) : [...taken]
    const listen = new Map(nodes.map(({ id }, at) => [id, `${upHost}:${ports[at]}`]))
    const cluster = new DrillCluster(plan, listen, options)
    try {
      if (options.proxies) await cluster.#openProxies()
      cluster.#startAll(options)
      await cluster.#sendPids()
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  get meta(): readonly string[] {
    return this.#plan.meta.map(({ address }) => address)
  }

  /** The ids of all processes. */
  get ids(): readonly string[] {
    return [...this.#nodes.keys()]
  }

  /** How a client reaches the ready cluster. In a secure one it is a user, whose calls are checked like any others. */
  async connection(signal: AbortSignal): Promise<Connection> {
    const { meta } = this
    const { dir, secure } = this.#plan
    if (!secure) return { meta }
    const store = await openStore({ meta, ...supervisorSecurity(this.#plan) }, { sessions: false })
    try {
      await ensureUser(store, adminUser(dir), await store.admin.clusterId({ signal }), signal)
    } finally {
      await store.close()
    }
    const stored = directorySecurity(dir, securityEntry(dir))
    return { meta, ca: stored.ca, ...stored.identity() }
  }

  /** Starts S3 gateways in the ready cluster. Faults can then name them as g1, g2 and so on. */
  async startGateways(count: number, store: Store, signal: AbortSignal): Promise<S3Access> {
    const plan = this.#plan
    const taken = new Set([...this.#listen.values(), ...this.meta].map(plannedPort))
    const ports = await findPorts(upHost, Math.max(...taken) + 1, count, taken)
    // After an abort the cluster is being closed, and a new process would outlive it.
    signal.throwIfAborted()
    const gateways = ports.map((port, at) => {
      const [id, listen] = [`g${at + 1}`, `${upHost}:${port}`]
      const args = ['s3', '--id', id, '--listen', listen, '--meta', this.meta.join(','), ...gatewayFlags(plan)]
      const gateway = new NodeProcess(id, 'gateway', args, join(plan.dir, 'logs'))
      this.#listen.set(id, listen)
      this.#nodes.set(id, gateway)
      return gateway
    })
    const { credentials } = await ensureUser(store, s3User(plan.dir), await store.admin.clusterId({ signal }), signal)
    await Promise.all(gateways.map((gateway) => this.#ready(gateway)))
    return {
      endpoints: ports.map((port) => `${plan.secure ? 'https' : 'http'}://${upHost}:${port}`),
      credentials,
      ca: plan.secure ? await readFile(securityEntry(plan.dir).ca, 'utf8') : undefined,
    }
  }

  /** Starts a replicator in the ready cluster. Faults can then name it as r1. */
  async startReplicator(signal: AbortSignal): Promise<void> {
    const plan = this.#plan
    const taken = new Set([...this.#listen.values(), ...this.meta].map(plannedPort))
    const [port] = await findPorts(upHost, Math.max(...taken) + 1, 1, taken)
    signal.throwIfAborted()
    const id = 'r1'
    this.#listen.set(id, `${upHost}:${port}`)
    const { ca, certificate } = supervisorSecurity(plan)
    const security = ca && certificate ? ['--ca', ca, '--cert', certificate.cert, '--cert-key', certificate.key] : []
    const args = ['replicator', '--id', id, '--meta', this.meta.join(','), '--http', this.#httpOf(id), ...security]
    const replicator = new NodeProcess(id, 'replicator', args, join(plan.dir, 'logs'))
    this.#nodes.set(id, replicator)
    await this.#ready(replicator)
  }

  /** Starts `holdfast nbd` on a socket in the cluster's directory, and returns its path when it listens. Faults can then name it as `id`. */
  async startNbdGateway(id: string, socket: string, flags: readonly string[], signal: AbortSignal): Promise<string> {
    signal.throwIfAborted()
    const security = gatewayIdentityFlags(this.#plan)
    const path = join(this.#plan.dir, socket)
    const args = ['nbd', '--socket', path, '--meta', this.meta.join(','), ...security, ...flags]
    const gateway = new NodeProcess(id, 'gateway', args, join(this.#plan.dir, 'logs'))
    this.#nodes.set(id, gateway)
    for (;;) {
      if ((await readFile(gateway.logPath, 'utf8')).includes('nbd+unix://')) return path
      const failure = this.#startFailure(gateway)
      if (failure !== undefined) throw failure
      await delay(pollMs, undefined, { signal })
    }
  }

  async #openProxies(): Promise<void> {
    const nodes = [...this.#plan.meta, ...this.#plan.storage]
    this.#proxies = await DrillProxies.open(
      nodes.map(({ id, address }) => ({ id, port: plannedPort(address), target: plannedPort(this.#listenOf(id)) })),
    )
  }

  #listenOf(id: string): string {
    return this.#listen.get(id) ?? ''
  }

  /** The proxies get the pids before any node connects, because starting a process takes much longer. */
  async #sendPids(): Promise<void> {
    await this.#proxies?.order({ kind: 'pids', pids: new Map([...this.#nodes].map(([id, { pid }]) => [id, pid])) })
  }

  #startAll({ metaFlags = [], storageFlags = [], shape }: DrillClusterOptions): void {
    const plan = this.#plan
    const logs = join(plan.dir, 'logs')
    makeDirectory(logs)
    const machine = (at: number): string[] =>
      shape?.machines === undefined ? [] : ['--machine', `machine${(at % shape.machines) + 1}`]
    for (const [at, node] of plan.meta.entries()) {
      const args = [...metaArguments(plan, node, this.#listenOf(node.id)), ...machine(at), ...metaFlags]
      this.#nodes.set(node.id, new NodeProcess(node.id, 'meta', args, logs))
    }
    for (const [at, node] of plan.storage.entries()) {
      const drill = ['--extent-size', extentSize, '--drill-faults', this.#faultsOf(node.id), ...machine(at)]
      const args = [...storageArguments(plan, node, this.#listenOf(node.id)), ...drill, ...storageFlags]
      this.#nodes.set(node.id, new NodeProcess(node.id, 'storage', args, logs))
    }
  }

  #faultsOf(id: string): string {
    return join(this.#plan.dir, `${id}.faults`)
  }

  #node(id: string): NodeProcess {
    const node = this.#nodes.get(id)
    if (node === undefined) throw new StoreError('NOT_FOUND', `there is no node ${id} in the cluster of the drill`)
    return node
  }

  async act(action: Act, ids: readonly string[]): Promise<void> {
    const nodes = ids.map((id) => this.#node(id))
    const signal = (name: NodeJS.Signals): void => {
      for (const node of nodes) node.signal(name)
    }
    const does: Readonly<Record<Act, () => Promise<unknown> | void>> = {
      kill: () => {
        signal('SIGKILL')
        return Promise.all(nodes.map(({ ended }) => ended))
      },
      stop: () => {
        signal('SIGTERM')
        return Promise.all(nodes.map(({ ended }) => ended))
      },
      start: async () => {
        for (const node of nodes) node.restart()
        await this.#sendPids()
        return Promise.all(nodes.map((node) => this.#ready(node)))
      },
      pause: () => {
        for (const { id, pid } of nodes) if (pid !== 0) this.#pauses.begin(id, ['kill', '-CONT', String(pid)])
        signal('SIGSTOP')
      },
      resume: () => {
        signal('SIGCONT')
        for (const { id } of nodes) this.#pauses.end(id)
      },
      cut: () => this.#proxies?.order({ kind: 'part', ids, hold: true }),
      heal: () => this.#proxies?.order({ kind: 'part', ids, hold: false }),
      fill: () => this.#fault(ids, { full: true }),
      empty: () => this.#fault(ids, {}),
      slow: () => this.#fault(ids, { delayMs: slowMs }),
      quicken: () => this.#fault(ids, {}),
    }
    await does[action]()
  }

  /** Rejects if the node exits before it is ready. */
  async #ready(node: NodeProcess): Promise<void> {
    await untilReady(node.id, this.#httpOf(node.id), () => this.#startFailure(node))
  }

  #startFailure(node: NodeProcess): StoreError | undefined {
    if (node.alive) return undefined
    return new StoreError('UNAVAILABLE', `node ${node.id} did not start (${node.exitReason}): ${node.lastLine()}`)
  }

  async ready(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => this.#ready(node)))
  }

  #httpOf(id: string): string {
    return `${upHost}:${plannedPort(this.#listenOf(id)) + adminPortOffset}`
  }

  async #fault(ids: readonly string[], faults: DiskFaults): Promise<void> {
    for (const id of ids) await writeFile(this.#faultsOf(id), JSON.stringify(faults))
  }

  async corrupt(node: string, pieces: readonly Uint8Array[]): Promise<Damage> {
    const { disks = [] } = this.#plan.storage.find(({ id }) => id === node) ?? {}
    return flipPieces(disks, pieces)
  }

  cpuMs(): Promise<ReadonlyMap<string, number>> {
    return cpuOf(new Map([...this.#nodes.keys()].map((id) => [id, this.#httpOf(id)])))
  }

  /** Kills all nodes and removes the directory. The data is disposable, so no clean shutdown is needed. */
  async close(): Promise<void> {
    const nodes = [...this.#nodes.values()]
    for (const node of nodes) {
      node.signal('SIGKILL')
      this.#pauses.end(node.id)
    }
    const late = new Promise<void>((resolve) => {
      setTimeout(resolve, stopMs).unref()
    })
    await Promise.race([Promise.all(nodes.map(({ ended }) => ended)), late])
    await this.#proxies?.close()
    await rm(this.#plan.dir, { recursive: true, force: true })
  }
}
