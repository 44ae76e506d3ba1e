/**
 * The Enrollment service: a challenge, one signed request and one answer on each stream. While a machine's state is
 * unchanged, its further polls use the same stream.
 *
 * Invariants: nothing but the challenge is sent before the signature is verified. A refusal or a new state is confirmed
 * by a barrier, because a machine acts on both. Certificates are issued only after a Raft entry has allowed them.
 */

import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { equalBytes } from '../../base/bytes.ts'
import { isRenewalDue, renewalMs } from '../../core/meta/machines/certificates.ts'
import { mustHaveAuthority } from '../../core/meta/machines/execute.ts'
import { admittedMachine, checkRenewal } from '../../core/meta/machines/join.ts'
import { machineWithKey } from '../../core/meta/machines/read.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { addressOf, peerIpOf } from '../../model/address.ts'
import { isTokenId } from '../../model/enrollment/token.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { isHexId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { CallContext, Duplex, NetServer } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { enrollmentMethods } from '../../wire/methods.ts'
import type { AppliedReply } from '../common/types.ts'
import { ReleaseReports } from '../releases/reports.ts'
import { proposeTo, requireLeader, withLeader } from '../rpc/propose.ts'
import { Admission, type CheckIn, probeCaller } from './admission.ts'
import { issueCertificates, type MachineState, stateOf } from './answers.ts'
import { type EnrollmentDeps, ownClockMs, requireSecured } from './deps.ts'
import { MachineRequests } from './requests.ts'
import { checkNotSuperseded, restoreStatusOf, serversOf } from './restore-status.ts'
import { unsealAuthority } from './sealed-key.ts'
import { MachineSessions, pollMs } from './sessions.ts'
import { WitnessReports } from './witnesses.ts'
import { EndpointReports } from '../endpoint/reports.ts'

type Reply = holdfast.v1.CheckInReply.$Properties
type Stream = Duplex<Reply, holdfast.v1.CheckInRequest>

const challengeBytes = 32
/** The time for the request, and again for closing the stream after the answer. */
const callerMs = 10_000
/** Requests in progress: a poll of each machine, and as many others. */
const requestsMax = 2048

export class EnrollmentService {
  readonly sessions: MachineSessions
  readonly requests: MachineRequests
  readonly endpointReports: EndpointReports
  readonly releases: ReleaseReports
  readonly witnesses: WitnessReports
  readonly #deps: EnrollmentDeps
  readonly #admission: Admission
  #requests = 0
  #accessEpoch = 0
  #isStopped = false

  constructor(deps: EnrollmentDeps & { readonly env: Pick<Env, 'entropy'> }) {
    this.#deps = deps
    this.sessions = new MachineSessions(deps.env.clock, () => deps.machine.points.machines())
    this.endpointReports = new EndpointReports(deps)
    this.witnesses = new WitnessReports(deps.machine.points)
    this.#admission = new Admission(deps, this.sessions)
    this.requests = new MachineRequests({
      env: deps.env,
      machineNames: () => {
        this.#requireLeader()
        return deps.machine.points.machines().map(({ name }) => name)
      },
      isWitness: (name) => deps.machine.points.machines().some((one) => one.name === name && one.role === 'witness'),
      wake: () => this.sessions.changed(),
    })
    const names = (): string[] => deps.machine.points.machines().map(({ name }) => name)
    this.releases = new ReleaseReports(deps.env.clock, names, this.requests)
  }

  bind(server: NetServer): void {
    server.stream(enrollmentMethods.checkIn, (stream, context) => this.#accept(stream, context))
  }

  /** Call after every applied group. */
  onApplied(results: readonly AppliedReply[]): void {
    if (!this.sessions.hasWaits) return
    // The epoch rises when a key is revoked, which may be one that the machines hold.
    const { epoch } = this.#deps.machine.points.access()
    const isChanged = results.some(({ effects }) => effects.some(({ kind }) => kind === 'machines'))
    if (isChanged || epoch !== this.#accessEpoch) this.sessions.changed()
    this.#accessEpoch = epoch
  }

  stop(): void {
    this.#isStopped = true
    this.requests.stepDown()
    this.sessions.changed()
  }

  #requireLeader(): void {
    if (this.#isStopped) throw new StoreError('SHUTTING_DOWN', 'this meta node is stopping: ask another one')
    requireLeader(this.#deps)
    if (this.#deps.control.current === undefined) throw new StoreError('NOT_LEADER', 'the leader is not ready yet')
  }

  #accept(stream: Stream, context: CallContext): void {
    const { clock } = this.#deps.env
    const fail = (cause: unknown): void => {
      // A request in flight can find the state closed. The machine must repeat it, and keep the key of a join.
      const error = this.#isStopped
        ? new StoreError('UNAVAILABLE', 'this meta node is stopping: ask another one', { cause, outcome: 'unknown' })
        : withLeader(this.#deps.replicator, cause)
      stream.destroy(asStoreError(error, 'answer a machine'))
    }
    const limit = (): Timer =>
      afterAllowingDelay(clock, callerMs, () => fail(new StoreError('TIMEOUT', 'the machine is silent')))
    let timer = limit()
    stream.onClose(() => timer.cancel())
    try {
      if (context.tls === undefined) throw new StoreError('UNAUTHENTICATED', 'machines check in over TLS')
      this.#requireLeader()
      const challenge = requireSecured(this.#deps).entropy.bytes(challengeBytes)
      let provenKey: Uint8Array | undefined
      const onRequest = (request: holdfast.v1.CheckInRequest): void => {
        timer.cancel()
        stream.onMessage(() => fail(new StoreError('INVALID_ARGUMENT', 'a challenge allows one request')))
        const checkIn = { request, challenge, provenKey, from: peerIpOf(context.peer), signal: context.signal }
        this.#run(checkIn, context).then((reply) => {
          if (context.signal.aborted) return
          timer = limit()
          stream.send(reply)
          if (!reply.keepsStream) return stream.end()
          provenKey = Uint8Array.from(request.publicKey)
          stream.onMessage(onRequest)
        }, fail)
      }
      stream.onMessage(onRequest)
      stream.send({ challenge, timeMs: clock.wallMs(), clockMs: ownClockMs(this.#deps) })
    } catch (error) {
      fail(error)
    }
  }

  async #run(checkIn: CheckIn, context: CallContext): Promise<Reply> {
    if (this.#requests >= requestsMax) throw new StoreError('OVERLOADED', 'the leader has too many machines waiting')
    this.#requests++
    let machine: MachineRecord | undefined
    try {
      if (checkIn.request.asksRestoreStatus) {
        const restoreStatus = restoreStatusOf(this.#deps, checkIn)
        if (restoreStatus.isAdmitted) context.tls?.authenticated()
        return { restoreStatus }
      }
      checkNotSuperseded(this.#deps, checkIn)
      machine = await this.#identify(checkIn)
      context.tls?.authenticated()
      // A caller at another address holds nothing until its move is recorded, so the recorded address wins.
      if (!isMoved(checkIn.request, machine))
        await this.sessions.claim(machine, checkIn.request.instance, checkIn.signal)
      const { name } = machine
      this.#deps.control.current?.tasks.table.reported(
        { kind: 'server', id: name, machine: name },
        checkIn.request.tasks,
      )
      if (machine.role === 'server') this.endpointReports.heardOfAddress(name, checkIn.request.addressReport)
      if (machine.role === 'witness') this.witnesses.heard(name, checkIn.request.boot)
      return await this.#answerWithRequests(checkIn, machine)
    } catch (cause) {
      const error = asStoreError(cause, 'answer a machine')
      const isRefusal = error.code === 'OVERLOADED' || (!error.retryable && error.outcome === 'definite')
      if (isRefusal) this.#audit(checkIn, machine, checkIn.request.join ? 'Join' : 'CheckIn', error.code)
      if (machine === undefined || !checkIn.request.join) throw error
      // The machine is recorded, so it must keep its key.
      throw new StoreError(error.code, error.message, { details: error.details, outcome: 'unknown' })
    } finally {
      this.#requests--
    }
  }

  #audit({ request, from }: CheckIn, machine: MachineRecord | undefined, call: string, result: string): void {
    const tokenId = request.join?.tokenId ?? ''
    const who = machine === undefined ? 'unknown' : `machine:${machine.name}`
    const resource = isTokenId(tokenId) ? `token/${tokenId}` : undefined
    this.#deps.env.security?.audit.record({ who, call, resource, from, result }, result !== 'ok')
  }

  /** The machine that has signed the request. Admits it first, if it brings a token. */
  async #identify(checkIn: CheckIn): Promise<MachineRecord> {
    const deps = this.#deps
    const { request, challenge, provenKey } = checkIn
    const { points } = deps.machine
    this.#requireLeader()
    const secured = requireSecured(deps)
    const isProven = provenKey !== undefined && equalBytes(provenKey, request.publicKey)
    if (!isProven && !secured.driver.verify(request.publicKey, challenge, request.signature)) {
      throw new StoreError('UNAUTHENTICATED', 'the request is not signed with the machine key that it names')
    }
    if (request.clusterId !== '' && request.clusterId !== deps.machine.cluster()?.clusterId) {
      const whose = `the disks of this machine belong to another cluster (${quote(request.clusterId)})`
      throw new StoreError('WRONG_CLUSTER', `${whose}: join that cluster, or give other disks`)
    }
    if (!isHexId(request.instance)) throw new StoreError('INVALID_ARGUMENT', 'field instance must have 32 hex digits')
    const bad = [...request.s3Names, request.host || 'localhost'].find((one) => !secured.driver.isHost(one))
    if (bad !== undefined) throw new StoreError('INVALID_ARGUMENT', `${quote(bad)} is not a host name or an IP address`)
    const known = machineWithKey(points.machines(), request.publicKey)
    if (known?.isRevoked === false) return known
    await deps.replicator.barrier()
    if (!request.join || machineWithKey(points.machines(), request.publicKey) !== undefined) {
      return admittedMachine(points.records, request.publicKey)
    }
    // A machine that could get no certificates must not be recorded.
    unsealAuthority(secured.ring.all(), mustHaveAuthority(points.records))
    await this.#admission.admit(checkIn, request.join)
    const machine = admittedMachine(points.records, request.publicKey)
    this.#audit(checkIn, machine, 'Join', 'ok')
    return machine
  }

  #state({ request: { publicKey, boot } }: CheckIn): MachineState {
    this.#requireLeader()
    const { points } = this.#deps.machine
    const known = machineWithKey(points.machines(), publicKey)
    return stateOf(this.#deps, known?.isRevoked === false ? known : admittedMachine(points.records, publicKey), boot)
  }

  async #answerWithRequests(checkIn: CheckIn, machine: MachineRecord): Promise<Reply> {
    const { request } = checkIn
    // A machine that joins or moves does not take requests yet.
    if (request.host !== '') return this.#answer(checkIn, machine)
    this.releases.heard(machine.name, request.releases)
    this.requests.receive(machine.name, request)
    const reply = await this.#answer(checkIn, machine)
    if (!this.requests.hasNews(machine.name, request)) return reply
    await this.#deps.replicator.barrier()
    return { ...reply, requests: this.requests.offer(machine.name, request) }
  }

  async #answer(checkIn: CheckIn, { member, lostMember, publicKey }: MachineRecord): Promise<Reply> {
    const deps = this.#deps
    const { clock } = deps.env
    const { request, signal } = checkIn
    if (member?.id === request.lostMemberId && !lostMember) {
      await proposeTo(deps, { kind: 'noteLostMember', nowMs: clock.wallMs(), publicKey, id: member.id })
    }
    const endMs = clock.monotonicMs() + pollMs
    for (;;) {
      const state = this.#state(checkIn)
      if (this.#needsCertificates(checkIn, state)) return this.#renew(checkIn, state)
      this.endpointReports.heard(state.machine, request.endpoint)
      if (state.reply.stateTag !== request.stateTag) {
        await deps.replicator.barrier()
        const confirmed = this.#state(checkIn)
        if (confirmed.reply.certificatesTag === request.certificatesTag) return confirmed.reply
        continue
      }
      if (this.requests.hasNews(state.machine.name, request)) return { stateTag: request.stateTag }
      const dueInMs = renewalMs(state.machine, state.authority.certificateMs) - clock.wallMs()
      const untilMs = Math.min(endMs, clock.monotonicMs() + dueInMs)
      const goesOn = await this.sessions.poll(state.machine, untilMs, signal)
      if (!goesOn || clock.monotonicMs() >= endMs) return this.#unchanged(checkIn)
    }
  }

  #unchanged({ request: { stateTag, keepsStream } }: CheckIn): Reply {
    this.#requireLeader()
    if (!keepsStream) return { stateTag }
    const servers = serversOf(this.#deps)
    const present = servers.every((one) => this.sessions.isPresent(one)) ? servers : []
    return { stateTag, keepsStream, presentServers: present.map(({ host, port }) => addressOf(host, port)) }
  }

  #needsCertificates({ request }: CheckIn, { machine, authority, reply }: MachineState): boolean {
    return (
      reply.certificatesTag !== request.certificatesTag ||
      isMoved(request, machine) ||
      request.s3Names.join(' ') !== machine.s3Names.join(' ') ||
      isRenewalDue(this.#deps.machine.points.records, machine, authority.certificateMs, this.#deps.env.clock.wallMs())
    )
  }

  async #renew(checkIn: CheckIn, { machine, authority }: MachineState): Promise<Reply> {
    const deps = this.#deps
    const { publicKey, s3Names } = checkIn.request
    const moves = isMoved(checkIn.request, machine)
    const { host, port } = moves ? checkIn.request : machine
    const command = { kind: 'renewMachine', nowMs: deps.env.clock.wallMs(), publicKey, host, port, s3Names } as const
    if (moves) await this.#admission.vacate(checkIn, machine)
    checkRenewal(deps.machine.points.records, command)
    unsealAuthority(requireSecured(deps).ring.all(), authority)
    if (moves) {
      await probeCaller(deps, checkIn)
      await this.#admission.checkStopped(machine, checkIn)
      // Another copy, or a machine that has taken the address, may have changed the record during the wait.
      const current = this.#state(checkIn).machine
      if (current.host !== machine.host || current.port !== machine.port) {
        throw new StoreError('UNAVAILABLE', `the address of machine ${machine.name} has just changed: try again`)
      }
    }
    await proposeTo(deps, command)
    if (moves) this.sessions.take(machine, checkIn.request.instance)
    const state = this.#state(checkIn)
    const certificates = await issueCertificates(deps, state)
    this.#audit(checkIn, machine, 'RenewCertificates', 'ok')
    return { ...state.reply, certificates }
  }
}

function isMoved({ host, port }: holdfast.v1.CheckInRequest, machine: MachineRecord): boolean {
  return host !== '' && (host !== machine.host || port !== machine.port)
}
