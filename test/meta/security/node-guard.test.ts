/** Which callers the guard admits to the Raft and NodeControl services, over a server that tests call directly. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { NodeGuard } from '../../../src/meta/security/node-guard.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { NodeRole, SecurityMode } from '../../../src/model/access/security.ts'
import type { CallContext, Duplex, Method, NetServer } from '../../../src/ports/net.ts'
import type { AuditEntry, NodeSecurity } from '../../../src/ports/security/node-security.ts'
import { nodeMethods, raftMethods } from '../../../src/wire/methods.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

type AnyMethod = Method<unknown, unknown, never, never>
type AnyStream = Duplex<unknown, unknown>

const methods = [...Object.values(raftMethods), nodeMethods.attach] as AnyMethod[]
const validMs = 1_000_000

function roleOf(method: AnyMethod): NodeRole {
  return method.path === nodeMethods.attach.path ? 'storage' : 'meta'
}

/** A decoded message that names its sender. */
function claiming(method: AnyMethod, node: string): unknown {
  const message = roleOf(method) === 'storage' ? { register: { node } } : { from: node }
  return method.decodeRequest(method.encodeRequest(message as never))
}

class Guarded {
  readonly clock = new ManualClock()
  mode: SecurityMode = 'required'
  readonly revoked = new Map<string, number>()
  readonly audited: AuditEntry[] = []
  readonly warnings: string[] = []
  /** Messages that reached a handler. */
  handled = 0
  /** The stream that a handler got last. */
  served: AnyStream | undefined
  readonly guard: NodeGuard
  readonly #handlers = new Map<string, (subject: never, context: CallContext) => unknown>()

  constructor() {
    const security: NodeSecurity = {
      crypto: nodeCrypto,
      audit: { recordsData: false, record: (entry) => void this.audited.push(entry) },
      configured: 'permissive',
      mode: () => this.mode,
      setRecorded: () => Promise.resolve(),
      identity: () => undefined,
      expiresMs: () => undefined,
      masterKey: undefined,
    }
    const log = { ...silentLog, warn: (event: string) => void this.warnings.push(event) }
    this.guard = new NodeGuard({ clock: this.clock, log }, security, (role, node) =>
      this.revoked.get(`${role}/${node}`),
    )
    const port: NetServer = {
      unary: (method, handler) => void this.#handlers.set(method.path, handler),
      stream: (method, handler) => void this.#handlers.set(method.path, handler),
    }
    const server = this.guard.protect(port)
    for (const method of methods) {
      if (method.kind === 'unary') server.unary(method, async () => this.handled++ as never)
      else {
        server.stream(method, (stream) => {
          this.served = stream as AnyStream
          stream.onMessage(() => this.handled++)
        })
      }
    }
  }

  certificate(role: NodeRole, node: string): Partial<CallContext> {
    const notBeforeMs = this.clock.wallMs()
    const identity = { cluster: 'c', role, node, notBeforeMs, notAfterMs: notBeforeMs + validMs }
    return { tls: { node: identity, authenticated: () => undefined } }
  }

  #serve(method: AnyMethod, subject: unknown, caller: Partial<CallContext>): unknown {
    const context = { signal: new AbortController().signal, peer: '127.0.0.1:5000', ...caller }
    return this.#handlers.get(method.path)?.(subject as never, context)
  }

  open(method: AnyMethod, caller: Partial<CallContext>) {
    const end = { error: undefined as StoreError | undefined, send: (_message: unknown): void => undefined }
    let closed = (_error: StoreError | undefined): void => undefined
    const stream: Partial<AnyStream> = {
      onMessage: (handler) => void (end.send = handler),
      onClose: (handler) => void (closed = handler),
      destroy: (error) => closed((end.error = error)),
    }
    this.#serve(method, stream, caller)
    return end
  }

  /** `ok` if the message reached the handler, and otherwise the code of the refusal. */
  async outcome(method: AnyMethod, caller: Partial<CallContext>, claimed: string): Promise<string | undefined> {
    const before = this.handled
    let error: StoreError | undefined
    if (method.kind === 'unary') {
      const answer = this.#serve(method, claiming(method, claimed), caller) as Promise<unknown>
      await answer.catch((thrown: StoreError) => (error = thrown))
    } else {
      const end = this.open(method, caller)
      end.send(claiming(method, claimed))
      error = end.error
    }
    return this.handled > before ? 'ok' : error?.code
  }
}

describe('the guard of the services between nodes', () => {
  for (const method of methods) {
    for (const mode of ['permissive', 'required'] as const) {
      it(`admits to ${method.path} in ${mode} only the node that the certificate names (security rule 1)`, async () => {
        const node = new Guarded()
        node.mode = mode
        const role = roleOf(method)
        const tls = { node: undefined, authenticated: () => undefined }
        const outcome = (caller: Partial<CallContext>) => node.outcome(method, caller, 'n1')
        const withoutCredentials = mode === 'required' ? 'UNAUTHENTICATED' : 'ok'
        expect(await outcome(node.certificate(role, 'n1'))).to.equal('ok')
        expect(await outcome(node.certificate(role, 'n2'))).to.equal('PERMISSION_DENIED')
        expect(await outcome(node.certificate(role === 'meta' ? 'storage' : 'meta', 'n1'))).to.equal(
          'PERMISSION_DENIED',
        )
        expect(await outcome(node.certificate('gateway', 'n1'))).to.equal('PERMISSION_DENIED')
        const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' }
        expect(await outcome({ tls, credentials })).to.equal('UNAUTHENTICATED')
        expect(await outcome({ tls })).to.equal(withoutCredentials)
        expect(await outcome({})).to.equal(withoutCredentials)
        expect(node.audited).to.have.length(mode === 'required' ? 6 : 4)
      })
    }
  }

  const messages = raftMethods.messages as AnyMethod

  it('checks the sender of every message, and delivers none after a wrong one', () => {
    const node = new Guarded()
    const end = node.open(messages, node.certificate('meta', 'm1'))
    for (const from of ['m1', '', 'm1']) end.send(claiming(messages, from))
    expect(node.handled).to.equal(1)
    expect(end.error?.message).to.include('give each node the certificate for its own --id')
    expect(node.audited).to.deep.equal([
      { who: 'meta:m1', call: 'Messages', from: '127.0.0.1', result: 'PERMISSION_DENIED' },
    ])
  })

  it('ends the open streams of a revoked certificate, and admits a later certificate', async () => {
    const node = new Guarded()
    const old = node.certificate('meta', 'm1')
    const [revoked, other] = [node.open(messages, old), node.open(messages, node.certificate('meta', 'm2'))]
    node.revoked.set('meta/m1', node.clock.wallMs())
    node.guard.recheck()
    expect(revoked.error?.message).to.match(/meta node m1 is revoked.*holdfast cert issue/)
    expect(other.error).to.equal(undefined)
    expect(await node.outcome(messages, old, 'm1')).to.equal('UNAUTHENTICATED')
    node.clock.advance(1000)
    expect(await node.outcome(messages, node.certificate('meta', 'm1'), 'm1')).to.equal('ok')
  })

  it('ends an open stream when its certificate expires, and names the clock (security rule 10)', () => {
    const node = new Guarded()
    const end = node.open(messages, node.certificate('meta', 'm1'))
    node.clock.advance(validMs + 1)
    node.guard.recheck()
    expect(end.error?.message).to.include('has expired by the clock of the meta node')
  })

  it('ends streams without a certificate when the mode becomes required', () => {
    const node = new Guarded()
    node.mode = 'permissive'
    const end = node.open(messages, {})
    node.guard.recheck()
    expect(end.error).to.equal(undefined)
    node.mode = 'required'
    node.guard.recheck()
    expect(end.error?.message).to.include('start the node with --tls-ca')
  })

  it('audits a denial by the handler, but no other error', () => {
    const node = new Guarded()
    for (const code of ['NOT_LEADER', 'PERMISSION_DENIED'] as const) {
      node.open(nodeMethods.attach as AnyMethod, node.certificate('storage', 's1'))
      node.served?.destroy(new StoreError(code, 'no'))
    }
    expect(node.audited.map(({ who, result }) => [who, result])).to.deep.equal([['storage:s1', 'PERMISSION_DENIED']])
  })

  it('logs a node that keeps retrying once in ten seconds', () => {
    const node = new Guarded()
    for (let tenth = 0; tenth < 150; tenth++) {
      node.open(messages, {})
      node.clock.advance(100)
    }
    expect(node.warnings).to.deep.equal(['node refused', 'node refused'])
  })
})
