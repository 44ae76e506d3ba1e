/**
 * Keeps a meta node in step with the cluster's recorded security mode and revoked certificates.
 *
 * A full member reads both from its state. A witness has none, so the leader sends them with a Hello, within a second of
 * each change. The replies tell the leader the mode, the certificate expiry and the anonymous callers of each member.
 */

import { untilNextPeriod } from '../../base/delay/period.ts'
import type { MetaConfig } from '../../config/types.ts'
import { reportedCertificates } from '../../model/access/certificate-expiry.ts'
import { isBeyondLoopback } from '../../model/address.ts'
import { asStoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { NodeId } from '../../model/ids.ts'
import { type NodeRole, securityVersion } from '../../model/access/security.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Files } from '../../ports/files.ts'
import type { CallContext, NetServer } from '../../ports/net.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { AnonymousCaller } from '../access/anonymous-callers.ts'
import type { Control } from '../control/control.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import type { MetaMachine } from '../state/machine.ts'
import type { ClientCertificate } from './client-certificates.ts'
import { certificateCodes, missingCertificateCodes, otherClients } from './expiring.ts'
import { NodeGuard } from './node-guard.ts'
import { type MetaReport, type Overview, overviewOf, securityNotices, storageNodes } from './overview.ts'
import { WitnessRevocations } from './witness-revocations.ts'

const tickMs = 1000
/** Ticks between polls while every member answers. A member's report rarely changes while it runs. */
const pollTicks = 10
const helloTimeoutMs = 1000

export interface SecurityParts {
  readonly machine: MetaMachine
  readonly files: Files
  readonly replicator: RaftReplicator
  readonly control: Pick<Control, 'current'>
  anonymous(): readonly AnonymousCaller[]
  clientCertificates(nowMs: number): readonly ClientCertificate[]
  /** On the leader: a member has answered the poll. */
  answered?(id: NodeId, roundTripMs: number): void
  /** The node cannot follow the recorded mode and must stop. */
  fatal(reason: Error): void
}

export class ClusterSecurity {
  readonly #env: Env
  readonly #config: MetaConfig
  readonly #parts: SecurityParts
  /** Undefined in mode `off`. */
  readonly #guard: NodeGuard | undefined
  /** On the leader: the latest reports of the other members. */
  #reports: ReadonlyMap<NodeId, MetaReport> = new Map()
  /** On the leader: the record that each witness has taken in the last poll, as JSON. */
  readonly #taken = new Map<NodeId, string>()
  /** On a witness: the latest record from a leader. */
  #received: holdfast.v1.SecurityRecord | undefined
  readonly #revocations: WitnessRevocations
  /** The value last given to `setRecorded`. */
  #applied: boolean | undefined
  #applying: Promise<void> = Promise.resolve()
  #timer: Timer | undefined
  #stopped = false
  #ticksSincePoll = 0

  /** `env` has the machine's own wall clock, by which TLS judges certificates too. */
  constructor(env: Env, config: MetaConfig, parts: SecurityParts) {
    this.#env = env
    this.#config = config
    this.#parts = parts
    this.#revocations = new WitnessRevocations(parts.files)
    const { security } = env
    const revokedMs = (role: NodeRole, node: NodeId): number | undefined => this.#revokedMs(role, node)
    const isOn = security !== undefined && security.configured !== 'off'
    this.#guard = isOn ? new NodeGuard(env, security, revokedMs) : undefined
  }

  /** The server for the Raft and NodeControl services. */
  protect(server: NetServer): NetServer {
    return this.#guard?.protect(server) ?? server
  }

  /** Call once the state is open. Rejects with USAGE if it records `required` and this node has no certificate. */
  async start(): Promise<void> {
    const { security } = this.#env
    if (security === undefined) return
    if (this.#config.witness) await this.#revocations.load()
    if (this.#isRecorded()) await this.#apply(security, true)
    this.#parts.machine.onAccess(() => this.#changed(security))
    this.#schedule(security)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** On the leader: follows the record and asks every member now, instead of at the next tick. */
  async refresh(): Promise<void> {
    const { security } = this.#env
    if (security === undefined) return
    await this.#follow(security)
    if (this.#parts.control.current === undefined) this.#reports = new Map()
    else await this.#poll()
  }

  /** The cluster as the leader last saw it. */
  overview(): Overview {
    const { replicator, control } = this.#parts
    const { id: own, listen } = this.#config
    const meta = replicator.status().peers.map(({ id, addresses }) => ({
      id,
      isExposed: (id === own ? [listen] : addresses).some(isBeyondLoopback),
      report: id === own ? { ...this.#report(), aheadMs: 0 } : this.#reports.get(id),
    }))
    const { mode } = this.#report()
    const leader = { mode, recorded: this.#isRecorded(), nowMs: this.#env.clock.wallMs() }
    return overviewOf(leader, meta, storageNodes(control.current, leader.nowMs))
  }

  /** For `status`. A simulated node has no security to report on. */
  findings(): { readonly codes: readonly HealthFinding[]; readonly notices: readonly HealthFinding[] } {
    if (this.#env.security === undefined) return { codes: [], notices: [] }
    const overview = this.overview()
    const reports = this.#parts.control.current?.gateways.security() ?? []
    const gateways = reports.map(({ id, certificates }) => ({ name: `gateway ${id}`, certificates }))
    const clients = otherClients(this.#parts.clientCertificates(overview.nowMs), gateways)
    const exposed = reports.filter(({ isExposed }) => isExposed).map(({ id }) => id)
    const servers = this.#parts.machine.points.machines().map(({ name, gatewayId }) => ({
      name,
      certificates: reports.find(({ id }) => id === gatewayId)?.certificates ?? [],
    }))
    const codes = [...certificateCodes(overview, [...gateways, ...clients]), ...missingCertificateCodes(servers)]
    const proxies = this.#parts.control.current?.gateways.untrustedProxies()
    return { codes, notices: securityNotices(overview, exposed, proxies) }
  }

  #schedule(security: NodeSecurity): void {
    if (this.#stopped) return
    this.#timer = this.#env.clock.after(untilNextPeriod(this.#env.clock.monotonicMs(), tickMs), () => {
      // Certificates expire without any event.
      this.#guard?.recheck()
      taskOf(this.#env, 'follow the security mode')
        .run(async () => {
          await this.#recordIfConfigured(security)
          await (this.#isPollDue() ? this.refresh() : this.#follow(security))
        })
        .catch((error: unknown) => {
          this.#env.log.debug('security mode not refreshed', { reason: asStoreError(error, 'refresh').message })
        })
        .finally(() => this.#schedule(security))
    })
  }

  #isPollDue(): boolean {
    const { control, replicator } = this.#parts
    if (control.current === undefined || ++this.#ticksSincePoll >= pollTicks) return true
    return replicator.status().peers.some(({ id, role, reachable }) => {
      // The poll is how a witness learns of revocations.
      const needsRecord =
        role === 'witness' && this.#guard !== undefined && this.#taken.get(id) !== JSON.stringify(this.#record())
      return id !== this.#config.id && (needsRecord || !reachable || !this.#reports.has(id))
    })
  }

  #changed(security: NodeSecurity): void {
    this.#guard?.recheck()
    // The next tick tries again.
    this.#follow(security).catch(() => undefined)
  }

  async #recordIfConfigured(security: NodeSecurity): Promise<void> {
    const context = this.#parts.control.current?.context
    if (security.configured !== 'required' || context === undefined || context.version < securityVersion) return
    if (!this.#isRecorded()) await context.propose({ kind: 'setSecurityMode', required: true })
  }

  /** Tightens the mode at once. Loosens it only on a current state, since this node may be replaying an older one. */
  async #follow(security: NodeSecurity): Promise<void> {
    if (this.#isRecorded()) return this.#applyOrStop(security, true)
    if (this.#applied === false || this.#guard === undefined) return
    if (!this.#config.witness) await this.#parts.replicator.barrier()
    else if (this.#received === undefined) return
    await this.#applyOrStop(security, this.#isRecorded())
  }

  #applyOrStop(security: NodeSecurity, required: boolean): Promise<void> {
    return this.#apply(security, required).catch((error: unknown) => {
      const reason = asStoreError(error, 'apply the recorded security mode')
      if (reason.code !== 'USAGE') throw reason
      this.stop()
      this.#parts.fatal(reason)
    })
  }

  /** Applies one value at a time, so that the marker file ends with the latest. */
  #apply(security: NodeSecurity, required: boolean): Promise<void> {
    const done = this.#applying.then(async () => {
      if (this.#applied === required || this.#stopped) return
      await security.setRecorded(required)
      this.#applied = required
      this.#guard?.recheck()
    })
    this.#applying = done.catch(() => undefined)
    return done
  }

  #isRecorded(): boolean {
    const { machine } = this.#parts
    if (this.#config.witness) return this.#received?.required === true
    return machine.cluster() !== undefined && machine.points.access().required
  }

  #revokedMs(role: NodeRole, node: NodeId): number | undefined {
    const { machine } = this.#parts
    if (!this.#config.witness) return machine.cluster() === undefined ? undefined : machine.points.revokedMs(role, node)
    return this.#revocations.revokedMs(role, node)
  }

  #report(): Omit<MetaReport, 'aheadMs'> {
    const { security } = this.#env
    return {
      mode: security?.mode() ?? 'off',
      configured: security?.configured ?? 'off',
      certificateExpiresMs: security?.expiresMs() ?? 0,
      certificates: security?.certificates?.() ?? [],
      anonymous: this.#parts.anonymous(),
    }
  }

  /** Answers the leader's Hello. */
  answer(request: holdfast.v1.HelloRequest, context: CallContext): holdfast.v1.SecurityReport.$Properties | undefined {
    if (!request.security) return undefined
    const { replicator } = this.#parts
    // The guard has checked that the certificate is that of `from`.
    const isLeader = request.from === replicator.status().leader && request.clusterId === replicator.clusterId()
    let tookRecord = false
    if (this.#config.witness && isLeader && context.tls?.node !== undefined) {
      this.#received = request.security
      tookRecord = this.#revocations.take(request.security.revoked)
      if (this.#env.security !== undefined) this.#changed(this.#env.security)
    }
    const report = this.#report()
    return {
      ...report,
      certificates: [...(report.certificates ?? [])],
      anonymous: [...report.anonymous],
      wallMs: this.#env.clock.wallMs(),
      tookRecord,
    }
  }

  #record(): holdfast.v1.SecurityRecord.$Properties {
    const revoked = this.#parts.machine.points.revocations().filter(({ role }) => role === 'meta')
    return { required: this.#isRecorded(), revoked }
  }

  async #poll(): Promise<void> {
    this.#ticksSincePoll = 0
    const { replicator } = this.#parts
    const peers = replicator.status().peers.filter(({ id }) => id !== this.#config.id)
    const security = this.#record()
    this.#taken.clear()
    const request = { from: this.#config.id, clusterId: replicator.clusterId() ?? '', security }
    const reports = await Promise.all(peers.map(({ id }) => this.#ask(id, request)))
    this.#reports = new Map(reports.flat())
  }

  /** Empty if the member does not answer. */
  async #ask(id: NodeId, request: holdfast.v1.HelloRequest.$Properties): Promise<[NodeId, MetaReport][]> {
    const { net, clock } = this.#env
    const askedMs = clock.monotonicMs()
    const call = net.call(this.#parts.replicator.addressOf(id), raftMethods.hello, request, {
      timeoutMs: helloTimeoutMs,
    })
    const reply = await call.catch(() => undefined)
    if (reply?.node !== id) return []
    if (reply.security?.tookRecord === true) this.#taken.set(id, JSON.stringify(request.security))
    this.#parts.answered?.(id, clock.monotonicMs() - askedMs)
    // A node of an older release sends no report, and has no other mode than `off`.
    if (!reply.security)
      return [[id, { mode: 'off', configured: 'off', certificateExpiresMs: 0, anonymous: [], aheadMs: 0 }]]
    const { mode, configured, certificateExpiresMs, anonymous, wallMs } = reply.security
    const certificates = reportedCertificates(reply.security.certificates)
    return [[id, { mode, configured, certificateExpiresMs, certificates, anonymous, aheadMs: wallMs - clock.wallMs() }]]
  }
}
