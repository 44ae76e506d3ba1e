/**
 * Authenticates, authorizes and audits every request to the Meta service (docs/SECURITY.md).
 *
 * Each stream or unary call gets a `ConnectionGuard`, which caches the caller's identity and rights. A request that a
 * recent state allows runs at once. Any other waits for a barrier and is decided again (freshness.ts), so a refusal never
 * comes from a node that lags, has no state or is starting. In mode `off` nothing is checked.
 */

import { subscribedRules } from '../../core/auth/deny/setting-effects.ts'
import { findJobNumber, readJob, readJobTable } from '../../core/meta/jobs/read.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { pairingKey, pairingRecord } from '../../core/meta/schema/pairing-records.ts'
import type { ClusterAction, MetaPermission } from '../../model/access/actions.ts'
import { peerIpOf } from '../../model/address.ts'
import { asStoreError, type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId, isHexId } from '../../model/ids.ts'
import { isVersionId } from '../../model/objects/attributes.ts'
import type { DocumentName } from '../../model/objects/bucket-config.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { CallContext } from '../../ports/net.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { Replicator } from '../common/types.ts'
import type { Caller } from '../rpc/callers.ts'
import { bucketNotFound, MissingBucket } from '../rpc/data/suggest.ts'
import type { Ticket } from '../rpc/deps.ts'
import { withLeader } from '../rpc/propose.ts'
import { ClientCertificates } from '../security/client-certificates.ts'
import type { MetaMachine } from '../state/machine.ts'
import { metaCalls } from '../../wire/methods.ts'
import { AnonymousCallers } from './anonymous-callers.ts'
import { Authenticator, type Identified, missingCredentials } from './authenticate.ts'
import { type AuditedCall, isAdmin, recordCall } from './call-audit.ts'
import type { CallRule } from './call-rules.ts'
import { CallerScope, type IsStillRead, Scopes } from './caller-scope.ts'
import { Freshness } from './freshness.ts'
import { anonymous, ownerOf, type Principal } from './principal.ts'
import { asGateway, denial, type Need, onCluster, type Rights, type SharedRights } from './rights.ts'
import { isStoredSuccess } from '../../core/meta/schema/replies.ts'
import { uploadKeys, uploadRecord } from '../../core/meta/schema/upload-records.ts'
import { findKept } from '../../core/meta/undo/read.ts'
import { bucketKmsKey } from '../keys/kms-labels.ts'

/** Calls that may wait for a barrier. Callers without a valid credential have their own, smaller share. */
const waitingMax = { identified: 4_096, unknown: 256 }
const overloadedRetryMs = 100
/** How often a long call is decided again, and how old the state that decides it may become. */
const watchMs = 500
const watchAgeMaxMs = 4_000

export interface GuardDeps {
  readonly clock: Clock
  readonly security: NodeSecurity
  readonly machine: Pick<MetaMachine, 'points' | 'queries' | 'cluster' | 'peek'>
  readonly replicator: Pick<Replicator, 'barrier' | 'status'>
  readonly isStillRead?: IsStillRead
  /** Throws if it knows why no leader can be elected. */
  readonly explainNoLeader?: () => Promise<void>
}

/** One request, with its row of the call table. */
export interface GuardedCall<Request, Reply> {
  readonly method: { readonly path: string; readonly permission: MetaPermission }
  readonly rule: CallRule<Request, Reply>
  readonly request: Request
  readonly ticket: Ticket | undefined
  readonly caller: Caller
  readonly trace: number
}

/** Runs the handler of a call that was allowed. */
type Proceed<Request, Reply> = (request: Request, ticket: Ticket | undefined) => Promise<Reply>

/** The parts that all connections to one meta node share. */
export class Guard {
  readonly deps: GuardDeps
  readonly anonymous: AnonymousCallers = new AnonymousCallers()
  readonly certificates: ClientCertificates = new ClientCertificates()
  readonly freshness: Freshness
  readonly scopes: Scopes
  readonly shared: SharedRights
  readonly #waiting = { identified: 0, unknown: 0 }

  constructor(deps: GuardDeps) {
    this.deps = deps
    this.freshness = new Freshness(deps.clock, () => deps.replicator.barrier())
    this.scopes = new Scopes(deps.security, deps.machine.points, deps.isStillRead)
    this.shared = sharedRightsOf(deps.machine.points)
  }

  open(context: CallContext): ConnectionGuard {
    return new ConnectionGuard(this, context)
  }

  /** Waits for a barrier. Rejects only with errors that the client retries, or because the caller left. */
  async confirm(caller: Caller, share: keyof typeof waitingMax): Promise<void> {
    if (this.#waiting[share] >= waitingMax[share]) {
      throw new StoreError('OVERLOADED', 'this meta node has too many credentials to check: try again', {
        details: { retryAfterMs: overloadedRetryMs },
      })
    }
    this.#waiting[share]++
    // The place is freed by the barrier, not by the caller, whose reaction stays attached to it after a cancellation.
    const confirmed = this.freshness.confirm().finally(() => this.#waiting[share]--)
    try {
      await caller.wait(confirmed)
    } catch (error) {
      throw withLeader(this.deps.replicator, error)
    }
  }
}

export class ConnectionGuard {
  readonly #guard: Guard
  readonly #context: CallContext
  readonly #host: string
  readonly #authenticator: Authenticator

  constructor(guard: Guard, context: CallContext) {
    this.#guard = guard
    this.#context = context
    this.#host = peerIpOf(context.peer)
    this.#authenticator = new Authenticator({ ...guard.deps, shared: guard.shared }, context)
  }

  /** True if the caller showed no credentials although the mode requires them. */
  get isStranger(): boolean {
    return this.#guard.deps.security.mode() === 'required' && !this.#hasCredentials
  }

  get #hasCredentials(): boolean {
    return this.#context.credentials !== undefined || this.#context.tls?.node !== undefined
  }

  /** True if the caller may do everything. */
  get #isUnchecked(): boolean {
    const mode = this.#guard.deps.security.mode()
    return mode === 'off' || (mode === 'permissive' && !this.#hasCredentials)
  }

  /** Decides a call, runs `proceed` if it is allowed, and audits it. May throw instead of rejecting. */
  run<Request, Reply>(call: GuardedCall<Request, Reply>, proceed: Proceed<Request, Reply>): Promise<Reply> {
    const { security, clock } = this.#guard.deps
    // Secrets stay protected during a migration.
    if (this.#isUnchecked && (call.method.permission !== 'gateway' || security.mode() === 'off')) {
      if (security.mode() === 'permissive') {
        this.#guard.anonymous.count(this.#host, clock.wallMs())
        this.#context.tls?.authenticated()
      }
      return this.#audited(call, anonymous, () => proceed(call.request, call.ticket))
    }
    const refusal = missingCredentials(this.#context)
    if (refusal !== undefined) {
      // The connection stays within the limits for unauthenticated ones.
      if (call.method.permission === 'open' && this.#context.tls !== undefined) return proceed(call.request, undefined)
      throw this.#refuse(call, this.#hasCredentials ? undefined : anonymous, refusal)
    }
    const identity = this.#context.tls?.node
    if (identity?.role === 'gateway') this.#guard.certificates.seen(identity, this.#host, clock.wallMs())
    if (!this.#guard.freshness.isFresh() || call.rule.showsRights) return this.#runConfirmed(call, proceed)
    const identified = this.#authenticator.cached()
    if (isStoreError(identified) || this.#objection(call, identified) !== undefined) {
      return this.#runConfirmed(call, proceed)
    }
    return this.#runAllowed(call, identified, proceed)
  }

  async #runConfirmed<Request, Reply>(
    call: GuardedCall<Request, Reply>,
    proceed: Proceed<Request, Reply>,
  ): Promise<Reply> {
    const hasState = this.#guard.deps.machine.cluster() !== undefined
    const cached = hasState ? this.#authenticator.cached() : undefined
    const known = cached === undefined || isStoreError(cached) ? undefined : cached
    try {
      await this.#guard.confirm(call.caller, known === undefined ? 'unknown' : 'identified')
    } catch (error) {
      // No leader can confirm the caller's rights, so this node's own state decides who is told why.
      const mayKnow = known !== undefined && call.method.path === metaCalls.status.path && !this.#objection(call, known)
      if (mayKnow) await this.#guard.deps.explainNoLeader?.()
      throw error
    }
    const identified = this.#authenticator.current()
    if (isStoreError(identified)) throw this.#refuse(call, undefined, identified)
    const objection = this.#objection(call, identified)
    if (objection !== undefined) throw this.#refuse(call, identified.principal, objection.error, objection.need)
    return this.#runAllowed(call, identified, proceed)
  }

  /** Why the caller may not make the call. Apart from the lease, the error does not show what exists. */
  #objection<Request, Reply>(
    call: GuardedCall<Request, Reply>,
    { principal, rights }: Identified,
  ): { readonly error: StoreError; readonly need?: Need } | undefined {
    if (principal.kind === 'node' && (principal.role === 'storage' || principal.role === 'witness')) {
      const message = `the certificate of a ${principal.role} node allows no client call`
      return { error: new StoreError('PERMISSION_DENIED', message) }
    }
    const need = needsOf(call, this.#guard.deps.clock.wallMs(), rights).find((one) => !rights.allows(one))
    if (need !== undefined) return { error: denial(principal, need), need }
    if (call.method.permission === 'writer' && !rights.mayWrite()) {
      return { error: denial(principal, anyPut), need: anyPut }
    }
    const lease = call.rule.lease?.(call.request) ?? 0
    const error = lease === 0 ? undefined : leaseObjection(this.#guard.deps.machine, principal, lease)
    return error === undefined ? undefined : { error }
  }

  #runAllowed<Request, Reply>(
    call: GuardedCall<Request, Reply>,
    { principal, rights }: Identified,
    proceed: Proceed<Request, Reply>,
  ): Promise<Reply> {
    const { rule, request, ticket } = call
    const scope = new CallerScope(this.#guard.scopes, ownerOf(principal), rights)
    call.caller.principal = principal
    call.caller.rights = rights
    return this.#audited(call, principal, async () => {
      const ownTicket = ticket && { ...ticket, session: scope.id(ticket.session, 'session') }
      try {
        const reply = await proceed(
          rule.request?.(request, scope, this.#guard.deps.clock.wallMs()) ?? request,
          ownTicket,
        )
        return rule.reply?.(reply, request, scope) ?? reply
      } catch (error) {
        if (!(error instanceof MissingBucket) || error.details.suggestion === undefined) throw error
        throw await bucketNotFound(this.#guard.deps.machine.queries, error.bucket, (name) => rights.seesBucket(name))
      }
    })
  }

  #audited<Request, Reply>(
    call: GuardedCall<Request, Reply>,
    principal: Principal,
    work: () => Promise<Reply>,
  ): Promise<Reply> {
    const { audit } = this.#guard.deps.security
    const { isAudited } = call.rule
    const always =
      audit.recordsData || isAudited === true || isAudited?.(call.request) === true || isAdmin(call.method.permission)
    if (!always && principal.kind === 'anonymous') return work()
    const record = (result: ErrorCode | 'ok', reply?: Reply): void =>
      recordCall(audit, this.#describe(call, principal, reply), result)
    return work().then(
      (reply) => {
        if (always) record('ok', reply)
        return reply
      },
      (error: unknown) => {
        const { code } = asStoreError(error, 'answer a call')
        if (always || code === 'PERMISSION_DENIED') record(code)
        throw error
      },
    )
  }

  #refuse<Request, Reply>(
    call: GuardedCall<Request, Reply>,
    principal: Principal | undefined,
    error: StoreError,
    need?: Need,
  ): StoreError {
    if (error.code !== 'UNAUTHENTICATED' && error.code !== 'PERMISSION_DENIED') return error
    const described = this.#describe(call, principal)
    const needs = need === undefined ? described.needs.slice(0, 1) : [need]
    const rejectedKey = this.#authenticator.rejectedKey
    recordCall(this.#guard.deps.security.audit, { ...described, needs, rejectedKey }, error.code)
    if (!this.#isReceiptOfSuccess(call.ticket)) return error
    return new StoreError(error.code, error.message, { details: { reason: 'already-applied' } })
  }

  /**
   * A change can end its caller's own rights, and its retry is then refused. The receipt is the stored id of the session,
   * which only its client has seen. It gives no right, and shows only that one of that client's calls has succeeded.
   */
  #isReceiptOfSuccess(ticket: Ticket | undefined): boolean {
    const { machine } = this.#guard.deps
    if (ticket === undefined || machine.cluster() === undefined) return false
    const stored = machine.peek(keys.keptReply(ticket.session, ticket.sequence))
    return stored !== undefined && isStoredSuccess(stored)
  }

  #describe<Request, Reply>(
    call: GuardedCall<Request, Reply>,
    principal: Principal | undefined,
    reply?: Reply,
  ): AuditedCall {
    const { method, rule, trace } = call
    let needs: readonly Need[] = []
    try {
      needs = needsOf(call, this.#guard.deps.clock.wallMs()).filter(({ effect }) => effect?.needsNoAllow !== true)
    } catch {
      // A request with a malformed name is recorded without it.
    }
    const subject = rule.subject?.(call.request, reply)
    const client = this.#authenticator.provenClient(this.#guard.deps.clock.wallMs())
    const readsOnly = rule.readsOnly === true
    return { path: method.path, principal, host: this.#host, client, trace, needs, subject, readsOnly }
  }

  /** The guard of this connection with other parts, such as a draft of the state. */
  fork(parts: Partial<GuardDeps>): ConnectionGuard {
    return new Guard({ ...this.#guard.deps, ...parts }).open(this.#context)
  }

  /** Who is on the connection by the state as applied here. */
  identify(): Identified | StoreError {
    return this.#authenticator.current()
  }

  /** Decides a long call again and again until the result is cancelled. Calls `stop` once, when it must end. */
  watch<Request, Reply>(call: GuardedCall<Request, Reply>, stop: (error: StoreError) => void): Timer {
    const { clock } = this.#guard.deps
    const check = (): void => {
      const error = this.#isUnchecked ? undefined : this.#recheck(call)
      if (error === undefined) timer = clock.after(watchMs, check)
      else stop(error)
    }
    let timer = clock.after(watchMs, check)
    return { cancel: () => timer.cancel() }
  }

  /** Why the state as applied here no longer allows a call. That needs no barrier: the state has only moved on. */
  refusal<Request, Reply>(call: GuardedCall<Request, Reply>): StoreError | undefined {
    if (this.#isUnchecked) return undefined
    const identified = missingCredentials(this.#context) ?? this.#authenticator.cached()
    return isStoreError(identified) ? identified : this.#objection(call, identified)?.error
  }

  #recheck<Request, Reply>(call: GuardedCall<Request, Reply>): StoreError | undefined {
    const refusal = this.refusal(call)
    if (refusal !== undefined || this.#guard.freshness.ageMs() <= watchAgeMaxMs) return refusal
    return new StoreError('UNAVAILABLE', 'this meta node cannot reach the leader to check your rights: ask another one')
  }
}

function sharedRightsOf(points: GuardDeps['machine']['points']): SharedRights {
  return {
    bucketRules: (bucket) => points.bucketRules(bucket),
    kmsKeyOf: (bucket) => bucketKmsKey(points, bucket),
    encryptionOfUpload: (name, key, id) => {
      const number = isHexId(id) ? points.bucket(name)?.number : undefined
      if (number === undefined) return undefined
      const upload = points.records.get(uploadKeys.upload(number, key, id), uploadRecord)
      return (upload ?? points.version(number, key, '')?.object)?.attributes?.encryption
    },
    userOfKey: (id) => points.accessKey(id)?.user,
    kindOfJob: (number) => readJobTable(points.records).jobs.find((job) => job.number === number)?.of,
    isBucketWriter: (user) => points.isBucketWriter(user),
    isOldVersion: (name, key, versionId) => {
      const bucket = isVersionId(versionId) ? points.bucket(name) : undefined
      const found = bucket && points.version(bucket.number, key, versionId)
      return found !== undefined && (found.isMarker || found.replacedMs !== 0)
    },
    settingsInForce: (bucket) => {
      const rulesOf = <Rule>(name: DocumentName): Rule[] =>
        JSON.parse(points.bucketDocument(name, bucket) ?? '[]') as Rule[]
      const specOf = (name: string): string | undefined => {
        const number = findJobNumber(readJobTable(points.records), { kind: 'webhook', name })
        return number === undefined ? undefined : readJob(points.records, number)?.settings.spec
      }
      const found = points.bucket(bucket)
      const pairing = found && points.records.get(pairingKey(found.number), pairingRecord)?.pairing
      return {
        lifecycle: pairing?.role === 'replica' ? [] : rulesOf('lifecycle'),
        notifications: subscribedRules(bucket, rulesOf('notifications'), specOf),
        specOf,
      }
    },
    object: (name, key, versionId) => {
      const bucket = points.bucket(name)
      const isValid = bucket !== undefined && (versionId === '' || isVersionId(versionId))
      const found = isValid
        ? points.version(bucket.number, key, versionId)
        : findKept(points.records, name, key, versionId)
      return found?.isMarker === false ? found.object : undefined
    },
  }
}

const anyPut: Need = { action: 's3:PutObject', resource: '*' }

function needsOf<Request, Reply>(
  { method, rule, request }: GuardedCall<Request, Reply>,
  nowMs: number,
  rights?: Rights,
): readonly Need[] {
  if (method.permission === 'gateway') return [asGateway]
  return (
    rule.needs?.(request, nowMs, rights) ??
    (isAdmin(method.permission) ? [onCluster(method.permission as ClusterAction)] : [])
  )
}

/**
 * A lease covers its chunk ids, so its owner is all that ties a chunk to its writer. An id that was granted and is
 * forgotten is left to `apply`. One that is not granted yet must not pass: it may be someone else's when the command is
 * applied.
 */
function leaseObjection(
  machine: GuardDeps['machine'],
  principal: Identified['principal'],
  id: number,
): StoreError | undefined {
  const name = (): string => `writer lease ${formatChunkId(id)}`
  if (id >= (machine.points.cluster()?.nextChunk ?? 0)) {
    return new StoreError('FENCED', `${name()} was not granted: get a new lease and write the chunks again`)
  }
  const owner = machine.points.leaseOwner(id)
  if (owner === ownerOf(principal)) return undefined
  // Below cluster version 3 no lease has an owner, and only nodes can authenticate.
  if (owner === undefined && (principal.kind === 'node' || machine.peek(keys.lease(id)) === undefined)) return undefined
  return new StoreError('PERMISSION_DENIED', `${name()} belongs to another caller: use a lease of your own`)
}
