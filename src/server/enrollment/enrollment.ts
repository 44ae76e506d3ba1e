/** A machine's membership in a cluster: its assignment, and the certificates and keys that its nodes need. */

import { onAbort } from '../../base/async/on-abort.ts'
import { toHex } from '../../base/bytes.ts'
import { addressOf } from '../../model/address.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import type { Log } from '../../ports/log.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { holdfast } from '../../wire/messages.ts'
import { fileNames, MachineFiles, nodesOfAssignment, type SavedMachine } from './files.ts'
import { assignmentOf, install } from './install.ts'
import { askWithProbe, checkedHost, joinCluster, type JoinOptions } from './join.ts'
import { LeaderLink, type SignedRequest } from './leader-link.ts'
import { renewOffline } from './offline.ts'
import { Outage } from './outage.ts'
import type { EnrollmentEnv, MachineKey } from './ports.ts'

/** Machines whose clocks are behind refuse a new certificate, so a renewal waits this long before it is used. */
const settleMsMax = 5000
/** The machine is removed, revoked, unknown, a clone or recorded elsewhere, or has metadata that the cluster has lost. */
const finalCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'PERMISSION_DENIED',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'DATA_LOST',
])

export interface FollowOptions {
  readonly log: Log
  readonly s3Names: readonly string[]
  /** Addresses of meta nodes to try after the saved members. */
  readonly seeds: readonly string[]
  /** The id of the assigned meta node, if its directory is lost. */
  readonly lostMemberId: () => string | undefined
  /** Gets the leader's cluster incarnation before anything is saved. Rejecting with DATA_LOST ends `follow`. */
  readonly checkIncarnation?: (clusterIncarnation: number) => Promise<void>
  /** Called after the files are written, also when only the certificates or the access keys are new. */
  readonly onChange: (assignment: Assignment) => void
}

export interface MoveOptions extends Pick<FollowOptions, 'log' | 's3Names' | 'seeds'> {
  readonly host: string
  readonly port: number
  readonly listenHost: string
  readonly signal: AbortSignal
}

function newInstance({ entropy }: EnrollmentEnv): string {
  return toHex(entropy.bytes(16))
}

/** For plain data whose fields are always made in the same order. */
function isEqual(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

export class Enrollment {
  readonly #env: EnrollmentEnv
  readonly #files: MachineFiles
  readonly #key: MachineKey
  readonly #instance: string
  #saved: SavedMachine
  /** Ends the current request or pause of `follow`. */
  #wait = new AbortController()

  private constructor(files: MachineFiles, saved: SavedMachine, instance: string) {
    this.#env = files.env
    this.#files = files
    this.#key = files.readKey()
    this.#saved = saved
    this.#instance = instance
  }

  /** A refused join changes nothing. After any other failure, the same call continues it. */
  static async join(env: EnrollmentEnv, options: JoinOptions): Promise<Enrollment> {
    const files = new MachineFiles(env)
    const [instance, log] = [newInstance(env), options.log ?? env.log]
    return new Enrollment(files, await joinCluster(files, options, { instance, log }), instance)
  }

  /**
   * Undefined if the machine has never joined. Uses no network. A member renews the certificates that are due, and its
   * meta node's becomes valid for `host` too, so that the node can start at a new address before `move`.
   */
  static async open(env: EnrollmentEnv, { host }: { readonly host?: string } = {}): Promise<Enrollment | undefined> {
    const files = new MachineFiles(env)
    const saved = files.read()
    if (saved === undefined) return undefined
    const enrollment = new Enrollment(files, saved, newInstance(env))
    const key = enrollment.#key
    // A join was interrupted just before its last step.
    if (files.textOf(fileNames.joiningKey) === key.pem) env.directory.remove(fileNames.joiningKey)
    await renewOffline(files, saved, key, host && checkedHost(host, saved.assignment.port)).catch((error: unknown) => {
      // After a new master key, only the leader can renew. `follow` logs that.
      if (asStoreError(error, 'renew the certificates').code !== 'CONDITION_FAILED') throw error
    })
    return enrollment
  }

  get assignment(): Assignment {
    return this.#saved.assignment
  }

  /** Only on a member. It changes with the CA and with the master key. */
  get sealedCaKey(): string | undefined {
    return this.#saved.authority?.sealedKey
  }

  /** Ends the current wait of `follow`, which then asks again. */
  refreshSoon(): void {
    this.#wait.abort()
  }

  /** Records a new address after the leader's probe. Call it before `follow`, while the storage port is free. */
  async move(options: MoveOptions): Promise<void> {
    const { port, log, signal } = options
    const request = { ...this.#request(options), host: checkedHost(options.host, port), port }
    const trust = { env: this.#env, ca: this.#files.readCa(), log }
    const reply = await askWithProbe(
      trust,
      { key: this.#key, request },
      { ...options, addresses: this.#addresses(options) },
    )
    await this.#store(reply, signal)
  }

  /**
   * Keeps the assignment and the certificates current through any outage, until `signal` aborts. Rejects if the machine
   * must stop: PERMISSION_DENIED with the reason `machine-removed` or `key-revoked`, NOT_FOUND if the cluster does not
   * know it, and ALREADY_EXISTS if it runs twice or is recorded at another address.
   */
  async follow(options: FollowOptions, signal: AbortSignal): Promise<void> {
    const { log } = options
    const link = new LeaderLink(this.#env, this.#files.readCa(), log)
    const stopListening = onAbort(signal, () => this.#wait.abort())
    const outage = new Outage(this.#env.clock, log)
    let stateTag = ''
    try {
      while (!signal.aborted) {
        this.#wait = new AbortController()
        const waiting = this.#wait.signal
        try {
          stateTag = await this.#poll(link, options, stateTag, { waiting, signal })
          outage.ended()
        } catch (cause) {
          if (waiting.aborted) continue
          const error = asStoreError(cause, 'follow the cluster')
          if (finalCodes.has(error.code)) throw error
          await this.#renewOffline(outage)
          await sleep(this.#env.clock, outage.failed(error), waiting).catch(() => undefined)
        }
      }
    } finally {
      stopListening()
      await link.close()
    }
  }

  /** Resolves with the tag of the state that is now on disk. */
  async #poll(
    link: LeaderLink,
    options: FollowOptions,
    stateTag: string,
    { waiting, signal }: Record<'waiting' | 'signal', AbortSignal>,
  ): Promise<string> {
    const make = (): SignedRequest => ({
      key: this.#key,
      request: { ...this.#request(options, stateTag), lostMemberId: options.lostMemberId() ?? '' },
    })
    const reply = await link.checkIn(this.#addresses(options), make, waiting)
    if (!reply.assignment) return stateTag
    await options.checkIncarnation?.(reply.assignment.clusterIncarnation)
    await this.#checkAddress(assignmentOf(reply))
    await sleep(this.#env.clock, this.#settleMs(reply), waiting)
    const keys = (): unknown => [this.#files.readAccessKeys(), this.sealedCaKey]
    const [before, keysBefore] = [this.assignment, keys()]
    await this.#store(reply, signal)
    const isRenewed = reply.certificates.length > 0
    if (isRenewed) options.log.info('certificates renewed', { machine: before.name })
    const isSame = isEqual([before, keysBefore], [this.assignment, keys()])
    if (isRenewed || !isSame) options.onChange(this.assignment)
    return reply.stateTag
  }

  /**
   * Rejects if the cluster has another address for this machine. A move needs the storage port, which is in use now.
   * Only the recorded address is saved, so that the next start sees the difference and moves the record.
   */
  async #checkAddress({ host, port }: Assignment): Promise<void> {
    const own = this.assignment
    if (host === own.host && port === own.port) return
    const saved = { ...this.#saved, assignment: { ...own, host, port } }
    await this.#files.save(saved)
    const problem = `the cluster has the address ${addressOf(host, port)} for machine ${own.name}, as after a restore`
    const advice = `start it again with "--advertise ${own.host} --port ${own.port}", which records this address`
    throw new StoreError('ALREADY_EXISTS', `${problem}, but it runs at ${addressOf(own.host, own.port)}: ${advice}`)
  }

  #addresses({ seeds }: Pick<FollowOptions, 'seeds'>): string[] {
    return [...this.assignment.members.map(({ address }) => address), ...seeds]
  }

  /** The certificates on disk are checked only for the first request, to keep an idle machine idle. */
  #request({ s3Names }: Pick<FollowOptions, 's3Names'>, stateTag = ''): holdfast.v1.CheckInRequest.$Properties {
    const { assignment, certificatesTag } = this.#saved
    const isIntact = stateTag !== '' || this.#validUntilMs() > this.#env.clock.wallMs()
    return {
      instance: this.#instance,
      clusterId: assignment.clusterId,
      s3Names: [...s3Names],
      stateTag,
      certificatesTag: isIntact ? certificatesTag : '',
    }
  }

  /** 0 if a certificate is missing or damaged. */
  #validUntilMs(): number {
    const certificates = nodesOfAssignment(this.assignment).map((node) => this.#files.readCertificate(node, this.#key))
    return Math.min(...certificates.map((one) => one?.notAfterMs ?? 0))
  }

  /** 0 unless the answer only replaces certificates that still work. */
  #settleMs(reply: holdfast.v1.CheckInReply): number {
    const [first] = this.#env.pki.parseCertificates(reply.certificates[0]?.pem ?? '')
    if (first === undefined || !isEqual(assignmentOf(reply), this.assignment)) return 0
    const { notBeforeMs, notAfterMs } = first
    const leftMs = this.#validUntilMs() - this.#env.clock.wallMs()
    const isRoutine = leftMs <= (notAfterMs - notBeforeMs) / 2
    return isRoutine ? Math.max(0, Math.min(settleMsMax, leftMs / 10)) : 0
  }

  async #store(reply: holdfast.v1.CheckInReply, signal: AbortSignal): Promise<void> {
    const saved = await install({ files: this.#files, key: this.#key }, reply, signal)
    await this.#files.save(saved)
    this.#saved = saved
  }

  async #renewOffline(outage: Outage): Promise<void> {
    try {
      const count = await renewOffline(this.#files, this.#saved, this.#key)
      if (count > 0) outage.log.info('certificates renewed without a leader', { count })
    } catch (error) {
      const { message: reason } = asStoreError(error, 'renew the certificates')
      if (outage.mayWarn('offline')) outage.log.warn('certificates not renewed without a leader', { reason })
    }
  }
}
