/** What a storage node allows with each kind of capability, asked directly and without the SDK's data path. */

import { expect } from 'chai'
import { capabilityLifeMs, keyPeriodMs } from '../../../src/core/capability/keys.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { CapabilityIssuer } from '../../../src/meta/capability/issuer.ts'
import type { Capability } from '../../../src/core/capability/format.ts'
import { encodeCapability, signCapability } from '../../../src/core/capability/format.ts'
import { withNodeKeys } from '../../../src/meta/capability/node-streams.ts'
import type { CallContext, Duplex, NetServer } from '../../../src/ports/net.ts'
import type { AuditEntry, NodeSecurity } from '../../../src/ports/security/node-security.ts'
import type { SecurityMode } from '../../../src/model/access/security.ts'
import { ChunkGuard, createGuard } from '../../../src/storage/access/chunk-guard.ts'
import { type holdfast, v1 } from '../../../src/wire/messages.ts'
import { nodeMethods } from '../../../src/wire/methods.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { identityOf } from './kit.ts'

type Order = holdfast.v1.MetaOrder.$Properties

/** A leader's Attach stream and a storage node's guard, whose wall clock has nothing to do with the leader's. */
class Pair {
  readonly clock = new ManualClock()
  readonly issuer = new CapabilityIssuer(nodeCrypto, new Uint8Array(32), () => 'c'.repeat(32))
  readonly audit: AuditEntry[] = []
  readonly security: NodeSecurity
  readonly guard: ChunkGuard
  mode: SecurityMode = 'required'
  epoch = 5
  hmacs = 0
  authenticated = 0
  readonly caller = { peer: 'client:1', tls: { node: undefined, authenticated: () => void this.authenticated++ } }

  constructor(recordsData = false) {
    const hmac: typeof nodeCrypto.hmac = (key, data) => {
      this.hmacs++
      return nodeCrypto.hmac(key, data)
    }
    const audit = { recordsData, record: (entry: AuditEntry) => void this.audit.push(entry) }
    this.security = { crypto: { ...nodeCrypto, hmac }, audit, mode: () => this.mode } as unknown as NodeSecurity
    this.guard = new ChunkGuard(this.security, this.clock)
  }

  leaderMs(): number {
    return 1000 * keyPeriodMs + this.clock.monotonicMs()
  }

  /** What the leader sends in place of `order` to a peer with this certificate. */
  sent(order: Order, tls: CallContext['tls']): holdfast.v1.MetaOrder {
    let sent: Order = {}
    const stream = { send: (message: Order) => void (sent = message) } as unknown as Duplex<unknown, unknown>
    const server = {
      stream: (_method: unknown, handler: (one: typeof stream, context: Partial<CallContext>) => void) =>
        handler(stream, { tls }),
    } as unknown as NetServer
    const clock = { wallMs: () => this.leaderMs(), monotonicMs: () => 0, after: this.clock.after.bind(this.clock) }
    const access = () => ({ epoch: this.epoch, required: true })
    withNodeKeys(server, { issuer: this.issuer, clock, access }).stream(
      nodeMethods.attach,
      (one) => void one.send(order),
    )
    return nodeMethods.attach.decodeReply(nodeMethods.attach.encodeReply(sent as never))
  }

  beat(): this {
    const security = this.sent({ beat: {} }, certificate('storage', 's1')).beat?.security
    this.guard.verifier.update(security as holdfast.v1.StorageSecurity)
    return this
  }

  capability(fields: Partial<Capability> = {}): Capability {
    const expiresMs = this.leaderMs() + capabilityLifeMs
    const ranges = [{ first: 100, count: 10 }]
    return { kind: 'read', expiresMs, epoch: this.epoch, who: 'user:ann', key: 'KEY', ranges, ...fields }
  }

  issue(fields: Partial<Capability> = {}, node = 's1'): Uint8Array {
    return this.issuer.issue(this.capability(fields))(node)
  }

  get(capability: Uint8Array, id = 100, repair = false): string {
    return codeOf(() => this.guard.checkGet(getOf(capability, id, repair), this.caller))
  }

  put(capability: Uint8Array, id = 100): string {
    return codeOf(() => this.guard.checkPut({ id, trace: 0, capability }, this.caller))
  }
}

const none = new Uint8Array(0)

function getOf(capability: Uint8Array, id = 100, repair = false): holdfast.v1.Get {
  return new v1.Get({ id, capability, repair })
}

function certificate(role: 'meta' | 'storage' | 'gateway', node: string): CallContext['tls'] {
  return { node: identityOf(role, node), authenticated: () => undefined }
}

function codeOf(check: () => unknown): string {
  try {
    check()
    return 'ok'
  } catch (error) {
    return (error as { code: string }).code
  }
}

describe('the chunk guard', () => {
  it('allows each kind of capability only its own uses, and only on its own ids', () => {
    const pair = new Pair().beat()
    const uses = (capability: Uint8Array, id: number): string[] =>
      [pair.get(capability, id), pair.put(capability, id), pair.get(capability, id, true)].map((code) =>
        code.replace('PERMISSION_DENIED', 'no'),
      )
    const allowed = { read: ['ok', 'no', 'no'], write: ['ok', 'ok', 'no'], copy: ['no', 'no', 'ok'] }
    for (const kind of ['read', 'write', 'copy'] as const) {
      for (const id of [100, 109]) expect(uses(pair.issue({ kind }), id), kind).to.deep.equal(allowed[kind])
      for (const id of [99, 110]) expect(uses(pair.issue({ kind }), id), kind).to.deep.equal(['no', 'no', 'no'])
    }
  })

  it("refuses a capability for another node, and one signed with another node's key", () => {
    const pair = new Pair().beat()
    expect(pair.get(pair.issue({}, 's2'))).to.equal('UNAUTHENTICATED')
    const keys = pair.sent({ beat: {} }, certificate('storage', 's2')).beat?.security?.keys ?? []
    expect(keys).to.have.length(3)
    for (const { key } of keys) {
      expect(pair.get(signCapability(nodeCrypto, key, encodeCapability(pair.capability())))).to.equal('UNAUTHENTICATED')
    }
    expect(pair.authenticated).to.equal(0)
  })

  it('does not take a changed capability for the cached one with the same signature', () => {
    const pair = new Pair().beat()
    const capability = pair.issue()
    expect(pair.get(capability)).to.equal('ok')
    capability[1] = 2
    expect(pair.put(capability)).to.equal('UNAUTHENTICATED')
  })

  it("gives nothing to a node's certificate alone, or to a capability in plain text", () => {
    const pair = new Pair().beat()
    for (const role of ['meta', 'storage', 'gateway'] as const) {
      const caller = { peer: 'node:1', tls: certificate(role, 'n') }
      expect(codeOf(() => pair.guard.checkGet(getOf(none, 100, true), caller))).to.equal('UNAUTHENTICATED')
      expect(codeOf(() => pair.guard.checkPut(getOf(none), caller))).to.equal('UNAUTHENTICATED')
      expect(pair.audit.at(-1)).to.include({ who: `${role}:n`, result: 'UNAUTHENTICATED' })
    }
    expect(codeOf(() => pair.guard.checkGet(getOf(pair.issue()), { peer: 'x:1' }))).to.equal('UNAUTHENTICATED')
  })

  it("ends a capability by the leader's time, even without further heartbeats (security rule 10)", () => {
    const pair = new Pair().beat()
    const capability = pair.issue()
    pair.clock.advance(capabilityLifeMs - 1)
    expect(pair.get(capability)).to.equal('ok')
    pair.clock.advance(1)
    expect(() => pair.guard.checkGet(getOf(capability), pair.caller)).to.throw(/has expired.*clocks/)
    pair.clock.advance(3 * keyPeriodMs)
    expect(pair.beat().get(capability)).to.equal('CAPABILITY_EXPIRED')
  })

  it('ends running gets and refuses new ones when the epoch rises, except for repair', () => {
    const pair = new Pair().beat()
    const [read, write, copy] = [pair.issue(), pair.issue({ kind: 'write' }), pair.issue({ kind: 'copy' })]
    const recheck = pair.guard.checkGet(getOf(read), pair.caller)
    pair.epoch++
    expect(pair.get(pair.issue()), 'from a meta node that is ahead').to.equal('ok')
    pair.beat()
    expect([pair.get(read), pair.put(write), codeOf(recheck)]).to.deep.equal(Array(3).fill('CAPABILITY_EXPIRED'))
    expect(pair.get(copy, 100, true)).to.equal('ok')
  })

  it('accepts old and new capabilities throughout three rotations of the keys', () => {
    const pair = new Pair().beat()
    for (let ms = 0; ms < 3 * keyPeriodMs; ms += capabilityLifeMs - 1) {
      const before = pair.issue()
      pair.clock.advance(capabilityLifeMs - 1)
      expect(pair.get(pair.issue()), 'before the heartbeat').to.equal('ok')
      expect(pair.beat().get(before)).to.equal('ok')
    }
  })

  it('answers with a retryable error until it has keys', () => {
    const pair = new Pair()
    expect(pair.get(pair.issue())).to.equal('UNAVAILABLE')
    expect(pair.beat().get(pair.issue())).to.equal('ok')
  })

  it('checks only what is given in mode permissive, and does not exist in mode off', () => {
    const pair = new Pair()
    pair.mode = 'permissive'
    expect([pair.get(none), pair.put(none), pair.get(pair.issue())]).to.deep.equal(['ok', 'ok', 'ok'])
    expect(pair.authenticated).to.equal(3)
    expect(pair.beat().get(pair.issue(), 1)).to.equal('PERMISSION_DENIED')
    expect(pair.get(pair.issue({}, 's2'))).to.equal('UNAUTHENTICATED')
    const recheck = pair.guard.checkGet(getOf(none), pair.caller)
    pair.mode = 'required'
    expect(codeOf(recheck)).to.equal('UNAUTHENTICATED')
    pair.mode = 'off'
    expect(createGuard(pair.security, pair.clock)).to.equal(undefined)
  })

  it('computes one HMAC for all uses of a capability, across heartbeats', () => {
    const pair = new Pair().beat()
    const capability = pair.issue()
    for (let id = 100; id < 110; id++) expect(pair.beat().get(capability, id)).to.equal('ok')
    expect(pair.hmacs).to.equal(1)
    expect(pair.authenticated).to.equal(10)
  })

  it('names the holder in the audit log, for allowed requests only if asked to', () => {
    for (const recordsData of [false, true]) {
      const pair = new Pair(recordsData).beat()
      pair.get(pair.issue())
      pair.put(pair.issue())
      pair.get(pair.issue({}, 's2'))
      const entries = pair.audit.map(({ who, key, call, result }) => `${who} ${key} ${call} ${result}`)
      expect(entries).to.deep.equal([
        ...(recordsData ? ['user:ann KEY GetChunk ok'] : []),
        'user:ann KEY PutChunk PERMISSION_DENIED',
        'unknown undefined GetChunk UNAUTHENTICATED',
      ])
      expect(pair.audit[0]).to.include({ resource: 'chunk/0000000000000064', from: 'client:1' })
    }
  })
})

describe("the leader's stream to a storage node", () => {
  const copy = { chunk: 100, sources: [{ disk: 1, node: 's1' }] }

  it('carries neither keys nor capabilities without a storage certificate', () => {
    const pair = new Pair()
    for (const tls of [undefined, pair.caller.tls, certificate('gateway', 's1'), certificate('meta', 's1')]) {
      expect(pair.sent({ beat: {} }, tls).beat?.security).to.deep.include({ required: true, keys: [] })
      expect(pair.sent({ registered: {} }, tls).registered?.security?.keys).to.deep.equal([])
      expect(pair.sent({ copy }, tls).copy?.sources[0]?.capability).to.have.length(0)
    }
  })

  it('lets the target of a copy read that one chunk from its source', () => {
    const pair = new Pair(true).beat()
    const capability = pair.sent({ copy }, certificate('storage', 's2')).copy?.sources[0]?.capability ?? none
    expect([pair.get(capability, 100, true), pair.get(capability, 101, true)]).to.deep.equal([
      'ok',
      'PERMISSION_DENIED',
    ])
    expect(pair.audit[0]?.who).to.equal('storage:s2')
  })

  it('lets a node that combines read each member from its source, which may be the node itself', () => {
    const pair = new Pair(true).beat()
    const combine = { members: [copy, { ...copy, chunk: 101 }, { chunk: 102 }] }
    const capabilities = (tls: ReturnType<typeof certificate>): Uint8Array[] =>
      (pair.sent({ combine }, tls).combine?.members ?? []).map(({ sources }) => sources[0]?.capability ?? none)
    for (const node of ['s1', 's2']) {
      const readable = capabilities(certificate('storage', node)).map((capability) =>
        [100, 101, 102].filter((chunk) => pair.get(capability, chunk, true) === 'ok'),
      )
      expect(readable).to.deep.equal([[100], [101], []])
    }
    expect(capabilities(certificate('gateway', 's1')).map(({ length }) => length)).to.deep.equal([0, 0, 0])
  })
})
