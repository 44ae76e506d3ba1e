/**
 * A cluster of real meta nodes, storage nodes and SDK clients in virtual time, with the real Crypto driver. In place of
 * TLS, each handler gets the context that a handshake between the two processes would give.
 */

import type { MetaConfig } from '../../../src/config/types.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Credentials, NodeIdentity, SecurityMode } from '../../../src/model/access/security.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { CallContext, NetServer } from '../../../src/ports/net.ts'
import type { AuditEntry, NodeSecurity } from '../../../src/ports/security/node-security.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { type ClientOptions, createClient } from '../../../src/sdk/client.ts'
import type { Invariants } from '../../../src/sim/check/invariants.ts'
import type { SimContext } from '../../../src/sim/cluster/context.ts'
import { calmTimers } from '../../../src/sim/cluster/meta-config.ts'
import { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import { RealStorageHost } from '../../../src/sim/cluster/storage-host.ts'
import { SimProcess, simClock, World } from '../../../src/sim/world/clock.ts'
import { SimNet } from '../../../src/sim/world/net.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { type LoggedEvent, simEntropy, simHasher, simLog, simMetrics } from '../../../src/sim/world/sinks.ts'
import { turns } from '../../../tools/turns.ts'

export const chunkBytes = 64 * 1024
const times = { writeMs: 0.1, syncMs: 0.5, stallRate: 0, stallMs: 0 }
const epochMs = 1_700_000_000_000
const masterKey = new Uint8Array(32).fill(1)

interface StorageLayout {
  readonly disks?: number
  readonly machine?: string | undefined
}

/** What a process presents. Without `tls` it speaks plain text. */
interface Peer {
  readonly tls: boolean
  readonly node?: NodeIdentity
  readonly credentials?: Credentials
}

export function identityOf(role: NodeIdentity['role'], node: string): NodeIdentity {
  return { cluster: 'test', role, node, notBeforeMs: epochMs - 1000, notAfterMs: epochMs + 365 * 86_400_000 }
}

const metaAddress = (id: string): string => `${id}:7400`
export const storageAddress = (id: string): string => `${id}:7500`

class HandshakeNet extends SimNet {
  /** Returns the handler's context, or throws the connection's error. */
  handshake: (server: string, context: CallContext) => CallContext = (_server, context) => context

  override listen(host: SimProcess, addresses: readonly string[]): NetServer {
    const server = super.listen(host, addresses)
    return {
      unary: (method, handler) =>
        server.unary(method, async (request, context) => handler(request, this.handshake(host.id, context))),
      stream: (method, handler) =>
        server.stream(method, (stream, context) => {
          try {
            handler(stream, this.handshake(host.id, context))
          } catch (error) {
            stream.destroy(error as StoreError)
          }
        }),
    }
  }
}

export class SecureCluster implements SimContext {
  readonly world = new World({ turns })
  readonly random = new Seeded(1)
  readonly net = new HandshakeNet(this.world, this.random.fork('net'), {
    delayMinMs: 0.5,
    delayMeanMs: 0.5,
    lossRate: 0,
    duplicateRate: 0,
  })
  /** Disks that open later are scrubbed continuously. */
  scrubs = false
  /** Only `watch` would use them. */
  readonly invariants = undefined as unknown as Invariants
  readonly metas: readonly MetaHost[]
  readonly storages: RealStorageHost[] = []
  readonly logs: LoggedEvent[] = []
  readonly audit: (AuditEntry & { readonly node: string })[] = []
  /** The mode that each node gets at its next start, if not the cluster's first mode. */
  readonly modes = new Map<string, SecurityMode>()
  /** Nodes that have stored the recorded mode `required`. */
  readonly recorded = new Set<string>()
  /** Nodes whose certificate nobody accepts. */
  readonly untrusted = new Set<string>()
  readonly #mode: SecurityMode
  /** If the meta nodes name a machine, the storage nodes run on it too. */
  readonly #machine: { machine?: string }
  readonly #heartbeatMs: number
  readonly #peers = new Map<string, Peer>()
  #failure: unknown

  constructor(mode: SecurityMode, metas = 1, config: Partial<MetaConfig> = {}) {
    this.#mode = mode
    this.#heartbeatMs = (config.health ?? calmTimers.health).heartbeatMs
    this.#machine = config.machine === undefined ? {} : { machine: config.machine }
    const ids = Array.from({ length: metas }, (_, i) => `m${i + 1}`)
    this.metas = ids.map((id) => new MetaHost(this, { ...metaConfig(id, ids), ...config }, times, {}))
    this.net.handshake = (server, context) => this.#handshake(server, context)
  }

  /** Starts the nodes, and returns a client with all rights. The bucket `photos` exists. */
  async start(storages: number | readonly StorageLayout[] = 3): Promise<Store> {
    for (const meta of this.metas) meta.start()
    const layouts = typeof storages === 'number' ? Array.from({ length: storages }, () => ({})) : storages
    for (const layout of layouts) this.addStorage(layout)
    const admin = this.client(this.#mode === 'off' ? { tls: false } : { tls: true, node: identityOf('meta', 'm1') })
    await this.run(admin.buckets.create('photos'))
    await this.pass(1000)
    return admin
  }

  addStorage({ disks = 1, machine }: StorageLayout = {}): RealStorageHost {
    const id = `s${this.storages.length + 1}`
    const place = { id, zone: 'z1', address: storageAddress(id), meta: this.metas.map(({ address }) => address) }
    const heartbeatMs = this.#heartbeatMs
    const storage = new RealStorageHost(
      this,
      { ...(machine === undefined ? this.#machine : { machine }), ...place, heartbeatMs },
      times,
      disks,
    )
    this.storages.push(storage)
    storage.start()
    return storage
  }

  /** The environment of a new client process. */
  process(peer: Peer): Env {
    return this.env(this.clientHost(peer))
  }

  clientHost(peer: Peer): SimProcess {
    const host = new SimProcess(`c${this.#peers.size}`)
    host.alive = true
    this.#peers.set(host.id, peer)
    return host
  }

  client(peer: Peer, options: Partial<ClientOptions> = {}): Store {
    return createClient(this.process(peer), { meta: this.metas.map(({ address }) => address), chunkBytes, ...options })
  }

  env(host: SimProcess): Env {
    return {
      clock: simClock(this.world, host),
      entropy: simEntropy(this.random.fork(`${host.id} entropy ${host.incarnation}`)),
      hasher: simHasher,
      crypto: nodeCrypto,
      net: this.net.client(host),
      log: simLog(this.world, host.id, (event) => this.logs.push(event)),
      metrics: simMetrics,
      security: host.id.startsWith('c') ? undefined : this.#security(host.id),
    }
  }

  #security(id: string): NodeSecurity {
    const configured = this.modes.get(id) ?? this.#mode
    const role = id.startsWith('m') ? 'meta' : 'storage'
    const node = configured === 'off' ? undefined : identityOf(role, id)
    this.#peers.set(id, node === undefined ? { tls: false } : { tls: true, node })
    return {
      crypto: nodeCrypto,
      audit: { recordsData: false, record: (entry) => this.audit.push({ ...entry, node: id }) },
      configured,
      mode: () => (this.recorded.has(id) ? 'required' : configured),
      setRecorded: (required) => {
        if (required) this.recorded.add(id)
        else this.recorded.delete(id)
        return Promise.resolve()
      },
      identity: () => node,
      expiresMs: () => node?.notAfterMs,
      masterKey: role === 'meta' && node !== undefined ? masterKey : undefined,
    }
  }

  #handshake(server: string, context: CallContext): CallContext {
    const { tls, node, credentials } = this.#peers.get(context.peer) as Peer
    if (this.untrusted.has(server)) throw new StoreError('TLS_FAILED', `the certificate of ${server} has expired`)
    if (this.untrusted.has(context.peer)) throw new StoreError('UNAUTHENTICATED', 'the certificate has expired')
    const peer = `${context.peer}:1`
    if (!tls || this.#peers.get(server)?.tls !== true) return { ...context, peer }
    return { ...context, peer, credentials, tls: { node, authenticated: () => undefined } }
  }

  watch(): void {}

  fail(error: unknown): void {
    this.#failure ??= error
  }

  /** Lets time pass until `work` settles. */
  async run<T>(work: Promise<T>, limitMs = 120_000): Promise<T> {
    let settled = false
    const settle = (): void => void (settled = true)
    work.then(settle, settle)
    await this.world.run(
      this.world.nowMs + limitMs,
      () => this.#check(),
      () => settled,
    )
    if (!settled) throw new Error(`not done within ${limitMs} ms of virtual time`)
    return work
  }

  pass(ms: number): Promise<void> {
    return this.world.run(this.world.nowMs + ms, () => this.#check())
  }

  /** For code that runs within `run`. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.world.after(ms, 'sleep', undefined, resolve))
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure as Error
  }

  logged(event: string): LoggedEvent[] {
    return this.logs.filter((one) => one.event === event)
  }

  /** The results in the audit logs of the storage nodes. */
  refusals(): string[] {
    return this.audit.filter(({ node }) => node.startsWith('s')).map(({ result }) => result)
  }
}

export function metaConfig(id: string, ids: readonly string[]): MetaConfig {
  return {
    id,
    listen: metaAddress(id),
    advertise: [metaAddress(id)],
    dataDir: `/sim/${id}`,
    peers: ids.map((peer) => ({ id: peer, address: metaAddress(peer) })),
    raft: { tickMs: 50, heartbeatTicks: 2, electionTicks: 6, electionSpreadTicks: 6, leaseReads: false },
    witness: false,
    reserveBytes: 64 * 1024 * 1024,
    repair: { waitDegradedMs: 1500, waitAtRiskMs: 500, stopGraceMs: 0, copiesMax: 16, copiesPerNode: 4, stormMs: 5000 },
    placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
    health: calmTimers.health,
    gcGraceMs: 15 * 60_000,
  }
}
