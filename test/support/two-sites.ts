/**
 * Two real clusters, A and B, and a link to B that a test can cut, slow and restore.
 *
 * Every node of B advertises a proxy, which tells its clients apart by their process. B's own nodes, this process and
 * the commands of `b.run` are at site B and never notice the link. Every other process is on its far side.
 */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { Profiles } from '../../src/config/profiles.ts'
import { connectionOwner } from '../../src/drivers/net/connection-owner.ts'
import { type LinkFaults, TcpProxy } from '../../src/drivers/net/tcp-proxy.ts'
import { createNodeEnv } from '../../src/main/compose.ts'
import { loadClientSecurity } from '../../src/main/open-store.ts'
import type { NetClient } from '../../src/ports/net.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { type ClientOptions, createClient } from '../../src/sdk/client.ts'
import { type ClusterOptions, TestCluster } from './cluster.ts'
import { type Ended, freePort, type Running, spawnCli, type SpawnOptions } from './processes.ts'
import { WireMeter } from './wire-meter.ts'

/** The source of the connections that cross the link. */
const far = 'far'
const near = 'near'

export interface TwoSitesOptions {
  /** Meta nodes of each site. Default 1. With 3, a leader can be killed. */
  readonly meta?: 1 | 3
  /** Runs both sites with TLS, each with its own CA and keys. */
  readonly secure?: boolean
  /** Overrides for one site. */
  readonly a?: ClusterOptions
  readonly b?: ClusterOptions
}

type DirectOptions = Omit<ClientOptions, 'meta'>

/** Opens a client that dials `route(address)` instead of each address. */
async function connectThrough(
  cluster: TestCluster,
  route: (address: string) => string,
  options: DirectOptions,
): Promise<Store> {
  const env = await createNodeEnv({ level: 'error', clientSecurity: await loadClientSecurity(cluster.security) })
  const net: NetClient = {
    call: (address, ...rest) => env.net.call(route(address), ...rest),
    open: (address, method) => env.net.open(route(address), method),
    close: () => env.net.close(),
  }
  return createClient({ ...env, net }, { ...options, meta: cluster.meta })
}

/** The path from site A to all nodes of site B. */
export class SiteLink {
  /** The bytes to site B, and those from it. */
  readonly there = new WireMeter()
  readonly back = new WireMeter()
  /** Both directions, by the port that a node of B listens on. */
  readonly bytesByPort = new Map<number, number>()
  readonly #proxies: TcpProxy[] = []
  /** For each advertised address, a second proxy that puts all its clients on the far side. */
  readonly #farAddresses = new Map<string, string>()
  readonly #nearPids: () => readonly number[]

  constructor(nearPids: () => readonly number[]) {
    this.#nearPids = nearPids
  }

  /** Resolves to the port that the node advertises. */
  async add(targetPort: number, cluster: TestCluster): Promise<number> {
    const sideOf = (from: number, to: number): string => {
      const pids = [process.pid, ...cluster.nodes.flatMap((node) => node.running?.pid ?? []), ...this.#nearPids()]
      return connectionOwner(from, to, new Map(pids.map((pid) => [String(pid), pid]))) === undefined ? far : near
    }
    const [port, farPort] = [await freePort(), await freePort()]
    for (const [listen, sourceOf] of [
      [port, sideOf],
      [farPort, () => far],
    ] as const) {
      const proxy = await TcpProxy.open(listen, targetPort, sourceOf)
      this.#proxies.push(proxy)
      proxy.onBytes = (source, way, bytes) => {
        if (source !== far) return 0
        this.bytesByPort.set(targetPort, (this.bytesByPort.get(targetPort) ?? 0) + bytes)
        return this[way].add(bytes)
      }
    }
    this.#farAddresses.set(`127.0.0.1:${port}`, `127.0.0.1:${farPort}`)
    return port
  }

  /** The address at which this process reaches a node of B across the link. */
  farAddress(address: string): string {
    const found = this.#farAddresses.get(address)
    if (found === undefined) throw new Error(`${address} is no node of site B`)
    return found
  }

  set(faults: Partial<LinkFaults>): void {
    for (const proxy of this.#proxies) proxy.set(far, faults)
  }

  /** Resets all connections and refuses new ones. */
  cut(): void {
    this.set({ refuse: true })
    this.reset()
  }

  /** Resets all connections once. What was on its way is lost. */
  reset(): void {
    for (const proxy of this.#proxies) proxy.cut(far)
  }

  /** Lets nothing pass, without an error. What was sent arrives after `restore`. */
  hold(): void {
    this.set({ holdThere: true, holdBack: true })
  }

  /** Delays each direction. A connection then carries about 1 MiB in that time. */
  slow(delayMs: number): void {
    this.set({ delayMs })
  }

  restore(): void {
    for (const proxy of this.#proxies) proxy.heal()
  }

  async close(): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy.close()))
  }
}

export class TestSite {
  readonly cluster: TestCluster
  /** A client at this site. The link does not affect it. */
  readonly store: Store
  /** Commands and replicators that run at this site. */
  readonly #children = new Set<Running>()
  readonly #environment: Readonly<Record<string, string>>

  constructor(cluster: TestCluster, store: Store, configHome: string) {
    this.cluster = cluster
    this.store = store
    this.#environment = {
      XDG_CONFIG_HOME: configHome,
      HOLDFAST_META: cluster.meta.join(','),
      ...cluster.clientEnvironment,
    }
  }

  get pids(): readonly number[] {
    return [...this.#children].map(({ pid }) => pid)
  }

  /** Starts `holdfast ARGS` at this site. It knows the two sites as the profiles `a` and `b`. */
  spawn(args: readonly string[], options: SpawnOptions = {}): Running {
    const running = spawnCli(args, { ...options, env: { ...this.#environment, ...options.env } })
    this.#children.add(running)
    running.child.once('exit', () => this.#children.delete(running))
    return running
  }

  run(args: readonly string[], options?: SpawnOptions): Promise<Ended> {
    return this.spawn(args, options).ended
  }

  /** Runs a command that must succeed. Resolves to what it printed. */
  async ok(args: readonly string[], options?: SpawnOptions): Promise<string> {
    const { code, stdout, stderr } = await this.run(args, options)
    if (code !== 0) throw new Error(`holdfast ${args.join(' ')} ended with ${code}: ${stderr}`)
    return stdout
  }

  async json<T>(args: readonly string[]): Promise<T> {
    return JSON.parse(await this.ok([...args, '--json'])) as T
  }

  startReplicator(flags: readonly string[] = [], options?: SpawnOptions): Running {
    return this.spawn(['replicator', ...flags], options)
  }

  /** Kills the meta leader. Resolves to its id, for `cluster.startNode`. */
  async killLeader(): Promise<string> {
    const id = await this.cluster.leader()
    await this.cluster.kill(id)
    return id
  }

  /** Kills every node, replicator and command of this site. */
  async kill(): Promise<void> {
    const nodes = this.cluster.nodes.filter(({ running }) => running !== undefined)
    await Promise.all([
      ...[...this.#children].map((child) => kill(child)),
      ...nodes.map(({ id }) => this.cluster.kill(id)),
    ])
  }

  /** Starts the nodes that do not run, and waits until they are up. */
  async restart(): Promise<void> {
    for (const { id, running } of this.cluster.nodes) if (running === undefined) this.cluster.startNode(id)
    await this.cluster.untilUp()
  }

  /** Opens a further client at this site. The caller closes it. */
  connect(options: DirectOptions = {}): Promise<Store> {
    return connectDirectly(this.cluster, options)
  }

  async stop(): Promise<void> {
    await this.store.close()
    await this.kill()
    await this.cluster.stop()
  }
}

function connectDirectly(cluster: TestCluster, options: DirectOptions = {}): Promise<Store> {
  const listenOf = (address: string): string =>
    cluster.nodes.find((node) => node.address === address)?.listen ?? address
  return connectThrough(cluster, listenOf, options)
}

/** Ends a replicator or another command, and resolves when it is gone. */
export function kill(running: Running, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<Ended> {
  running.child.kill(signal)
  return running.ended
}

export class TwoSites {
  readonly a: TestSite
  readonly b: TestSite
  readonly link: SiteLink

  private constructor(a: TestSite, b: TestSite, link: SiteLink) {
    this.a = a
    this.b = b
    this.link = link
  }

  static async start({ meta = 1, secure = false, ...overrides }: TwoSitesOptions = {}): Promise<TwoSites> {
    let sites: TwoSites | undefined
    const link = new SiteLink(() => sites?.b.pids ?? [])
    const shape = (): ClusterOptions => {
      // A secure cluster has a file with its master key.
      const masterKey = { HOLDFAST_MASTER_KEY: randomBytes(32).toString('base64') }
      return { meta, storage: 3, secure, metaEnv: () => (secure ? {} : masterKey) }
    }
    const started = await Promise.allSettled([
      TestCluster.start({ ...shape(), ...overrides.a }),
      TestCluster.start({ ...shape(), ...overrides.b, front: (port, cluster) => link.add(port, cluster) }),
    ])
    const clusters = started.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
    try {
      for (const one of started) if (one.status === 'rejected') throw one.reason
      const [a, b] = clusters as [TestCluster, TestCluster]
      const configHome = join(a.directory, 'config')
      const profiles = new Profiles({ XDG_CONFIG_HOME: configHome })
      const siteOf = async (name: string, cluster: TestCluster): Promise<TestSite> => {
        profiles.add(name, { meta: cluster.meta, ...cluster.security }, false)
        return new TestSite(cluster, await connectDirectly(cluster), configHome)
      }
      sites = new TwoSites(await siteOf('a', a), await siteOf('b', b), link)
      return sites
    } catch (error) {
      await Promise.all([...clusters.map((cluster) => cluster.stop()), link.close()])
      throw error
    }
  }

  /** Opens a client of B on the far side of the link, as A's replicator has one. The caller closes it. */
  connectAcross(options: DirectOptions = {}): Promise<Store> {
    return connectThrough(this.b.cluster, (address) => this.link.farAddress(address), options)
  }

  async stop(): Promise<void> {
    await Promise.all([this.a.stop(), this.b.stop()])
    await this.link.close()
  }
}
