/** The Meta service of MetaKit behind its guard, with callers that differ in their credentials. */

import { utf8 } from '../../../src/base/bytes.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { Guard } from '../../../src/meta/access/guard.ts'
import { serveBackups } from '../../../src/meta/recovery/backup.ts'
import { createCalls } from '../../../src/meta/rpc/handlers.ts'
import { serveMeta } from '../../../src/meta/rpc/serve.ts'
import { NativeCalls } from '../../../src/meta/usage/native-calls.ts'
import { recordReport } from '../../../src/meta/usage/reports.ts'
import type { GrantLevel } from '../../../src/model/access/rules.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Credentials, NodeIdentity, SecurityMode } from '../../../src/model/access/security.ts'
import type { CallContext, NetServer } from '../../../src/ports/net.ts'
import type { AuditEntry, NodeSecurity } from '../../../src/ports/security/node-security.ts'
import { errorOfDetail } from '../../../src/sdk/call/remote-errors.ts'
import type { MetaReplyOf, MetaRequestOf, Ticket } from '../../../src/sdk/meta/calls.ts'
import { simMetrics } from '../../../src/sim/world/sinks.ts'
import { UsageMeter } from '../../../src/telemetry/usage-meter.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { metaMethods, type SessionCall } from '../../../src/wire/methods.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { failureOf } from '../../support/outcomes.ts'
import { id, MetaKit, TestSession } from '../kit.ts'

type StreamHandler = (stream: unknown, context: CallContext) => void

export interface Connection {
  readonly credentials?: Credentials
  readonly node?: NodeIdentity
  readonly isPlain?: boolean
  readonly peer?: string
  readonly relayed?: CallContext['relayed']
}

export function keyOf(name: string): Credentials {
  return { accessKeyId: `key-of-${name}`, secretAccessKey: `the-secret-of-user-${name}` }
}

export function chunkRef(chunk: number): holdfast.v1.ChunkRef.$Properties {
  return { id: chunk, length: 10, root: new Uint8Array(8).fill(7), replicas: [{ disk: 1, generation: 1 }] }
}

export function putOf(bucket: string, key: string, ...chunks: number[]): holdfast.v1.ObjectOperation.$Properties {
  return { put: { bucket, key, size: 10 * chunks.length, chunks: chunks.map(chunkRef), copies: 1, write: 'one' } }
}

export class GuardKit {
  readonly meta: MetaKit
  readonly guard: Guard
  readonly audited: (AuditEntry & { readonly coalesce: boolean })[] = []
  readonly audit = {
    recordsData: false,
    record: (entry: AuditEntry, coalesce: boolean): void => void this.audited.push({ ...entry, coalesce }),
  }
  readonly crypto = { ...nodeCrypto }
  mode: SecurityMode = 'required'
  readonly #streams = new Map<string, StreamHandler>()
  #ids = 0x1000

  private constructor(meta: MetaKit) {
    this.meta = meta
    const { clock, machine } = meta
    const { audit, crypto } = this
    const security: NodeSecurity = {
      audit,
      crypto,
      configured: 'required',
      mode: () => this.mode,
      setRecorded: () => Promise.resolve(),
      identity: () => undefined,
      expiresMs: () => undefined,
      masterKey: new Uint8Array(32).fill(1),
    }
    const env = { ...meta.deps.env, entropy: createNodeEntropy(), metrics: simMetrics, log: silentLog, security }
    const deps = { ...meta.deps, env, machine }
    this.guard = new Guard({ clock, security, machine, replicator: deps.replicator })
    const server: NetServer = {
      unary: () => undefined,
      stream: ({ path }, handler) => void this.#streams.set(path, handler as StreamHandler),
    }
    const meter = new UsageMeter(env, (report) => recordReport(deps, report))
    serveMeta(server, createCalls({ ...deps, meter }), env, {
      usage: new NativeCalls(machine, meter),
      clusterId: () => id(0xc1),
      isLeader: () => true,
      waited: () => undefined,
      guard: this.guard,
    })
    serveBackups(server, deps, this.guard)
  }

  /** A cluster with the buckets `photos` and `secrets`. */
  static async open(): Promise<GuardKit> {
    const kit = new GuardKit(await MetaKit.open(3))
    await kit.meta.log.command({ kind: 'createBucket', name: 'secrets', commitId: id(0xb2) })
    return kit
  }

  nextId(): string {
    return id(++this.#ids)
  }

  /** Each right is a built-in policy, a grant as `LEVEL BUCKET[/PREFIX]`, or a policy statement. */
  async addUser(name: string, rights: readonly (string | object)[], expiresMs = 0): Promise<void> {
    const { log } = this.meta
    const apply = async (command: Parameters<typeof log.command>[0]): Promise<void> => {
      const { reply } = await log.command(command)
      if (!reply.ok) throw new Error(reply.message)
    }
    const { accessKeyId, secretAccessKey } = keyOf(name)
    const secretHash = nodeCrypto.sha256(utf8(secretAccessKey))
    const key = { id: accessKeyId, expiresMs, secretHash, sealedSecret: new Uint8Array(0), masterKeyCheck: '' }
    await apply({ kind: 'createUser', name, key, policies: [] })
    for (const [i, right] of rights.entries()) {
      const [, level, bucket, prefix = ''] =
        typeof right === 'string' ? (/^(\w+) ([^/]+)\/?(.*)$/.exec(right) ?? []) : []
      if (bucket !== undefined) {
        await apply({ kind: 'setGrant', user: name, level: [level as GrantLevel], bucket, prefix })
        continue
      }
      const policy = typeof right === 'string' ? right : `${name}-${i}`
      if (policy !== right)
        await apply({ kind: 'putPolicy', name: policy, document: JSON.stringify({ Statement: right }) })
      await apply({ kind: 'attachPolicy', policy, user: name })
    }
  }

  async user(name: string, ...rights: (string | object)[]): Promise<Client> {
    await this.addUser(name, rights)
    return this.connect({ credentials: keyOf(name) })
  }

  connect(connection: Connection): Client {
    return new Client(this, connection)
  }

  accept(path: string, stream: unknown, context: CallContext): void {
    this.#streams.get(path)?.(stream, context)
  }

  /** Waits for a condition. The clock moves in small steps, because barriers are spaced. */
  async until(isDone: () => boolean): Promise<void> {
    for (let turn = 1; !isDone(); turn++) {
      if (turn > 5_000) throw new Error('the condition did not come true')
      if (turn % 20 === 0) this.meta.clock.advance(20)
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
}

/** One Session stream. */
export class Client {
  readonly session = new TestSession()
  readonly context: CallContext
  /** True once the guard has told the transport that the caller is authenticated. */
  isAuthenticated = false
  readonly #kit: GuardKit
  #calls = 0

  constructor(kit: GuardKit, { credentials, node, relayed, isPlain = false, peer = '10.0.0.7:50000' }: Connection) {
    this.#kit = kit
    const tls = isPlain ? undefined : { node, authenticated: () => void (this.isAuthenticated = true) }
    this.context = { signal: new AbortController().signal, peer, credentials, tls, relayed }
    kit.accept(metaMethods.session.path, this.session, this.context)
  }

  async call<K extends SessionCall>(
    kind: K,
    request: MetaRequestOf<K>,
    envelope: Partial<Ticket> & { readonly trace?: number; readonly isGateway?: boolean } = {},
  ): Promise<MetaReplyOf<K>> {
    const call = ++this.#calls
    const find = (): holdfast.v1.MetaReply | undefined => this.session.replies.find((reply) => reply.call === call)
    this.session.request({ call, [kind]: request, ...envelope })
    await this.#kit.until(() => find() !== undefined)
    const reply = find() as holdfast.v1.MetaReply
    if (reply.error) throw errorOfDetail(reply.error)
    return reply[kind] as MetaReplyOf<K>
  }

  refused<K extends SessionCall>(kind: K, request: MetaRequestOf<K>): Promise<StoreError> {
    return failureOf(this.call(kind, request))
  }

  async lease(): Promise<number> {
    return (await this.call('grantLease', { ttlMs: 60_000 })).id
  }

  commit(lease: number, ...operations: holdfast.v1.ObjectOperation.$Properties[]): Promise<holdfast.v1.CommitReply> {
    return this.call('commit', { commitId: this.#kit.nextId(), lease, operations })
  }

  /** Stores an object of one chunk under a new lease, whose id is that of the chunk too. */
  async put(bucket: string, key: string): Promise<{ readonly lease: number; readonly commitId: string }> {
    const [lease, commitId] = [await this.lease(), this.#kit.nextId()]
    await this.call('commit', { commitId, lease, operations: [putOf(bucket, key, lease)] })
    return { lease, commitId }
  }
}
