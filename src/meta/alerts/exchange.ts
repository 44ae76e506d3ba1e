/**
 * Lets the servers share their delivery records through a meta member, and gives one of them at a time the lease to send.
 * It keeps all in memory, so it works without a quorum and on a full disk. The servers refill it after a restart.
 */

import { concatBytes, utf8 } from '../../base/bytes.ts'
import { emptyRecord, isNewer } from '../../core/alerts/records.ts'
import { readAlertTable } from '../../core/meta/alerts/execute.ts'
import { machineWithKey } from '../../core/meta/machines/read.ts'
import type { AlertStatus, DeliveryRecord, SyncReply, SyncRequest } from '../../model/alerts/sync.ts'
import { alertLimits, alertsVersion } from '../../model/alerts/targets.ts'
import { StoreError } from '../../model/errors.ts'
import { type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import { parseJsonObject } from '../../model/roles/rules.ts'
import type { CallContext, NetServer } from '../../ports/net.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { holdfast } from '../../wire/messages.ts'
import { enrollmentMethods } from '../../wire/methods.ts'
import type { Leadership } from '../control/leadership.ts'
import { type EnrollmentDeps, requireSecured } from '../enrollment/deps.ts'
import { proposeTo } from '../rpc/propose.ts'
import { observationOf, withStoppedServers } from './observe.ts'
import { isSuspended } from './stored.ts'

const leaseMs = alertLimits.sendMs + 3000

/** Longer than the challenge of a check-in, so that neither signature is valid for the other call. */
export function syncChallenge(crypto: Crypto, body: string): Uint8Array {
  return concatBytes([utf8('alerts'), crypto.sha256(utf8(body))])
}

/** The servers of which nothing runs, and whose storage nodes have stopped without a maintenance. */
function stoppedServers({ context, processes, topology }: Leadership): string[] {
  const running = processes.list().flatMap(({ machine, state }) => (state === 'running' ? machine : []))
  const stopped = [...topology.nodes.values()].flatMap(({ machine, record }) =>
    record.mode === 'maintenance' && record.stopped ? machine : [],
  )
  return context.points
    .machines()
    .flatMap(({ name, role }) => (role === 'server' && stopped.includes(name) && !running.includes(name) ? name : []))
}

interface Shared {
  readonly record: DeliveryRecord
  /** Ends early when a newer record replaces this one. */
  lease?: { readonly machine: string; readonly untilMs: number }
}

export class AlertExchange implements AlertStatus {
  readonly #deps: EnrollmentDeps
  readonly #targets = new Map<string, Shared>()
  readonly #restarts = new Map<string, { readonly atMs: number; readonly restartMs: number }>()

  constructor(deps: EnrollmentDeps) {
    this.#deps = deps
  }

  bind(server: NetServer, readStatus: () => Promise<holdfast.v1.StatusReply.$Properties>): void {
    server.unary(enrollmentMethods.syncAlerts, async (signed, context) => {
      const machine = this.#identify(signed, context)
      const request = parseJsonObject(signed.body) as SyncRequest | undefined
      if (!Array.isArray(request?.records)) throw new StoreError('INVALID_ARGUMENT', 'field body is malformed')
      const reply = this.#merge(machine, request)
      const leader = this.#deps.control.current
      if (leader === undefined || request.wantsObservation !== true) return { body: JSON.stringify(reply) }
      this.#resumeFor(request)
      const observation = observationOf(
        await readStatus(),
        leader.processes.down().map(({ name }) => name),
        leader.processes.maintainedWitnesses,
      )
      return {
        body: JSON.stringify({ ...reply, observation: withStoppedServers(observation, stoppedServers(leader)) }),
      }
    })
  }

  /** By this member's own state, because no leader may be there to confirm it. A reply holds no secret. */
  #identify({ publicKey, signature, body }: holdfast.v1.SyncAlertsRequest, { tls }: CallContext): string {
    const { machine: state } = this.#deps
    if (state.cluster() === undefined) throw new StoreError('UNAVAILABLE', 'this meta node has no state yet')
    const machine = machineWithKey(state.points.machines(), publicKey)
    if (tls !== undefined && machine?.role === 'server' && !machine.isRevoked) {
      const { driver, crypto } = requireSecured(this.#deps)
      if (driver.verify(publicKey, syncChallenge(crypto, body), signature)) {
        tls.authenticated()
        return machine.name
      }
    }
    throw new StoreError('UNAUTHENTICATED', 'the request is not signed by a server of this cluster')
  }

  #merge(machine: string, request: SyncRequest): SyncReply {
    const { points } = this.#deps.machine
    const nowMs = this.#deps.env.clock.monotonicMs()
    const ids = readAlertTable(points.records).targets.map(({ id }) => id)
    const names = points.machines().map(({ name }) => name)
    for (const name of this.#restarts.keys()) if (!names.includes(name)) this.#restarts.delete(name)
    this.#restarts.set(machine, { atMs: nowMs, restartMs: request.restartMs })
    const records: DeliveryRecord[] = []
    for (const record of request.records) {
      const known = this.#targets.get(record.target)?.record
      if (known === undefined || isNewer(record, known)) this.#targets.set(record.target, { record })
      else if (isNewer(known, record)) records.push(known)
    }
    // The last removed targets stay, so that only one machine tells each of its removal.
    const removed = [...this.#targets.keys()].filter((id) => !ids.includes(id))
    for (const id of removed.slice(0, -alertLimits.targetsMax)) this.#targets.delete(id)
    const wanted = this.#targets.get(request.lease ?? '')
    const isTaken = wanted?.lease !== undefined && wanted.lease.machine !== machine && wanted.lease.untilMs > nowMs
    // A member that does not know the target must not keep the machines from sending.
    const hasLease = wanted === undefined || !(isTaken || records.includes(wanted.record))
    if (wanted !== undefined && hasLease) wanted.lease = { machine, untilMs: nowMs + leaseMs }
    const restarts = [...this.#restarts].map(([name, { atMs, restartMs }]) => ({
      machine: name,
      ageMs: nowMs - atMs,
      restartMs,
    }))
    return { records, restarts, hasLease }
  }

  /** Only a machine of the original cluster sends to a suspended target, so this cluster is no copy. */
  #resumeFor({ records }: SyncRequest): void {
    const deps = this.#deps
    const suspended = readAlertTable(deps.machine.points.records).targets.filter((one) => isSuspended(deps, one))
    if (!suspended.some(({ id }) => records.some(({ target }) => target === id))) return
    const incarnation = deps.replicator.clusterIncarnation()
    // The machine sends anyway, and its next request tries again.
    proposeTo(deps, { kind: 'resumeAlerts', nowMs: deps.env.clock.wallMs(), incarnation }).catch(() => undefined)
  }

  recordOf(id: string): DeliveryRecord {
    return this.#targets.get(id)?.record ?? emptyRecord(id)
  }

  findings(): { codes: HealthFinding[]; notices: HealthFinding[] } {
    const { machine } = this.#deps
    if ((machine.cluster()?.version ?? 0) < alertsVersion || machine.points.machines().length === 0)
      return { codes: [], notices: [] }
    const { targets } = readAlertTable(machine.points.records)
    const codes = targets.flatMap(({ id, name }): HealthFinding[] => {
      const { error, failures, machine: sender } = this.recordOf(id)
      const cause = `machine ${sender} cannot deliver to alert target ${name}: ${error}`
      const text = withAdvice(cause, `"holdfast alert test ${name}" tries again`, '; ')
      return failures < 2 ? [] : [{ code: 'ALERT_FAILING', severity: 'warning', ...text, subjects: [name] }]
    })
    const hasSuspended = targets.some((target) => isSuspended(this.#deps, target))
    if (!hasSuspended && targets.some(({ kind }) => kind !== 'heartbeat')) return { codes, notices: [] }
    const summary = hasSuspended
      ? 'alerts are suspended after a restore: unless this is a rehearsal, run "holdfast alert resume"'
      : 'no alert target is set, so a failure sends no message: see docs/operating/alerts.md'
    return { codes, notices: [{ code: 'ALERTS_MISSING', severity: 'notice', summary }] }
  }
}
