/** A machine's membership in a cluster: its assignment, and the certificates and keys that its nodes need. */

import { brokenAssertionIn } from '../../base/assert.ts'
import { onAbort } from '../../base/async/on-abort.ts'
import { toHex } from '../../base/bytes.ts'
import { shellWord } from '../../base/shell-word.ts'
import { pollMs } from '../../meta/enrollment/sessions.ts'
import { addressOf } from '../../model/address.ts'
import type { ActionHandlers } from '../../model/enrollment/machine-actions.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import type { Log } from '../../ports/log.ts'
import { type Task, taskOf, type WithTasks } from '../../ports/tasks.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { holdfast } from '../../wire/messages.ts'
import { TaskReportPace } from '../../wire/task-reports.ts'
import type { FloatingAddress } from '../address/floating-address.ts'
import { RequestRunner } from '../requests/runner.ts'
import { isValidAt } from './clock-skew.ts'
import { fileNames, MachineFiles, nodesOfAssignment } from './files.ts'
import { assignmentOf, install } from './install.ts'
import { askWithProbe, checkedHost, joinCluster, type JoinOptions } from './join.ts'
import { LeaderLink, type SignedRequest } from './leader-link.ts'
import { MemberSearch, type SearchOptions } from './member-search.ts'
import { renewOffline } from './offline.ts'
import { isOutage, Outage } from './outage.ts'
import type { Certificate, EnrollmentEnv, MachineKey } from './ports.ts'
import type { SavedMachine } from './record.ts'
import { findMachineKey, repairFiles, repairMasterKey } from './repair.ts'
import type { EndpointReport } from '../../model/endpoint/setting.ts'

/** Machines whose clocks are behind refuse a new certificate, so a renewal waits this long before it is used. */
const settleMsMax = 5000
/** How often a running machine checks its files, while its certificates are valid and the leader answers. */
const checkEveryMs = 600_000
/** The leader's list of servers is current until its next answer is overdue. */
const presentMs = pollMs + 1000
/** After a restore, the machine may be unknown, or have metadata that the cluster has lost. */
const restoreCodes: readonly ErrorCode[] = ['NOT_FOUND', 'DATA_LOST']
/** The machine may also be removed, revoked, a clone or recorded elsewhere. */
const finalCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([...restoreCodes, 'PERMISSION_DENIED', 'ALREADY_EXISTS'])

interface PollParts {
  readonly link: LeaderLink
  readonly search: MemberSearch
  readonly runner: RequestRunner
  readonly reports: TaskReportPace
}

export interface FollowOptions extends WithTasks {
  readonly log: Log
  readonly s3Names: readonly string[]
  /** Addresses of other machines, to try besides the saved members. */
  readonly seeds: readonly string[]
  readonly listenHost?: string
  /** Gets the plan of each new state, even if the files cannot be written. */
  readonly address?: Pick<FloatingAddress, 'follow' | 'report'> | undefined
  readonly endpointReport?: (() => EndpointReport | undefined) | undefined
  /** What the leader may request from this machine. */
  readonly actions?: ActionHandlers | undefined
  /** The machine's releases for each check-in, as JSON. */
  readonly releases?: (() => string) | undefined
  /** Gets the alert settings of each new state, even if the files cannot be written. */
  readonly onAlerts?: ((json: string) => void) | undefined
  /** The id of the assigned meta node, if its directory is lost. */
  readonly lostMemberId: () => string | undefined
  /** Gets the leader's cluster incarnation before anything is saved. Rejecting with DATA_LOST ends `follow`. */
  readonly checkIncarnation?: (clusterIncarnation: number) => Promise<void>
  /** Called after the files are written, also when only the certificates or the access keys are new. */
  readonly onChange: (assignment: Assignment) => void
}

export interface MoveOptions extends Pick<FollowOptions, 'log' | 's3Names' | 'seeds' | 'checkIncarnation'> {
  /** Called when no leader has answered for some seconds, and then rarely. */
  readonly onWait?: (error: StoreError) => void
  readonly host: string
  readonly port: number
  readonly listenHost: string
  readonly signal: AbortSignal
}

export interface OpenOptions {
  /** The machine's new address. */
  readonly host?: string
  /** Keys from the operator, for a member that has lost the current one. */
  readonly masterKeys?: readonly Uint8Array[]
}

function newInstance({ entropy }: EnrollmentEnv): string {
  return toHex(entropy.bytes(16))
}

/** For plain data whose fields are always made in the same order. */
function isEqual(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

export class Enrollment {
  /** `follow` has ended because the cluster has another address for this machine. The next start records this one. */
  mustMove = false
  /** `follow` has ended because of the leader at this address, whose cluster may have been restored. */
  refusedBy: string | undefined
  readonly #env: EnrollmentEnv
  readonly #files: MachineFiles
  readonly #key: MachineKey
  readonly #instance: string
  #saved: SavedMachine
  /** Ends the current request or pause of `follow`. */
  #wait = new AbortController()
  /** The last check of the files: its monotonic time, and each node's certificate unless that was damaged. */
  #checked = { atMs: 0, certificates: [] as readonly (Certificate | undefined)[] }
  /** Set from a move until `follow` has reported its assignment. */
  #hasMoved = false
  /** From the leader's last answer, with its monotonic time. */
  #present: { readonly servers: readonly string[]; readonly atMs: number } | undefined

  private constructor(files: MachineFiles, saved: SavedMachine, instance: string) {
    this.#env = files.env
    this.#files = files
    this.#key = findMachineKey(files, saved)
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
   * Undefined if the machine has never joined. Uses no network. Repairs the files. A member issues the certificates that it
   * needs, and its meta node's becomes valid for `host` too, so that the node can start at a new address before `move`.
   */
  static async open(env: EnrollmentEnv, { host, masterKeys = [] }: OpenOptions = {}): Promise<Enrollment | undefined> {
    const files = new MachineFiles(env)
    const saved = files.read()
    if (saved === undefined) return undefined
    const enrollment = new Enrollment(files, saved, newInstance(env))
    const key = enrollment.#key
    // A join was interrupted just before its last step.
    if (files.textOf(fileNames.joiningKey) === key.pem) env.directory.remove(fileNames.joiningKey)
    for (const given of saved.authority === undefined ? [] : masterKeys) await files.copyMasterKey(given)
    await repairMasterKey(files, saved)
    await enrollment.#checkFiles(host && checkedHost(host, saved.assignment.port)).catch((error: unknown) => {
      // After a new master key, only the leader can renew. `follow` logs that.
      if (asStoreError(error, 'renew the certificates').code !== 'CONDITION_FAILED') throw error
    })
    return enrollment
  }

  get assignment(): Assignment {
    return this.#saved.assignment
  }

  /** The address that the cluster has for this machine. */
  get recordedAddress(): string {
    return this.#saved.recordedAddress ?? addressOf(this.assignment.host, this.assignment.port)
  }

  get #ca(): string {
    return this.#saved.copies?.ca ?? this.#files.readCa()
  }

  /** With these, the machine calls the Enrollment service. */
  get credentials(): { readonly ca: string; readonly key: MachineKey } {
    return { ca: this.#ca, key: this.#key }
  }

  /** Only on a member. It changes with the CA and with the master key. */
  get sealedCaKey(): string | undefined {
    return this.#saved.authority?.sealedKey
  }

  /** The addresses of the servers while all of them check in with a leader of this cluster incarnation, and otherwise none. */
  presentServers(incarnation: number): readonly string[] {
    if (this.#present === undefined || this.#saved.incarnation !== incarnation) return []
    return this.#env.clock.monotonicMs() - this.#present.atMs < presentMs ? this.#present.servers : []
  }

  /** Ends the current wait of `follow`, which then asks again. */
  refreshSoon(): void {
    this.#wait.abort()
  }

  /**
   * Records a new address after the leader's probe. Call it before `follow`, while the storage port is free. It waits
   * without limit for a leader, because the other members may have to move too.
   */
  async move(options: MoveOptions): Promise<void> {
    const { port, log, signal } = options
    const host = checkedHost(options.host, port)
    const outage = new Outage(this.#env.clock, log, options.onWait)
    const search = this.#search({ ...options, host })
    search.moved()
    search.leaderLost()
    try {
      for (;;) {
        try {
          const request = { ...this.#request(options), host, port }
          const asking = { ...options, addresses: search.answering, isOnce: true }
          const reply = await askWithProbe({ env: this.#env, ca: this.#ca, log }, { key: this.#key, request }, asking)
          await options.checkIncarnation?.(reply.assignment?.clusterIncarnation ?? 0)
          await this.#store(reply, signal)
          this.#hasMoved = true
          return
        } catch (cause) {
          const error = asStoreError(cause, 'record the new address')
          if (signal.aborted || !isOutage(error)) throw error
          await this.#maintain(outage, host)
          await sleep(this.#env.clock, outage.failed(error), signal)
        }
      }
    } finally {
      await search.stop()
    }
  }

  /**
   * Keeps the assignment and the certificates current through any outage, until `signal` aborts. Rejects if the machine
   * must stop: PERMISSION_DENIED with the reason `machine-removed` or `key-revoked`, NOT_FOUND if the cluster does not
   * know it, and ALREADY_EXISTS if it runs twice or is recorded at another address.
   */
  async follow(options: FollowOptions, signal: AbortSignal): Promise<void> {
    const { log } = options
    let link = new LeaderLink(this.#env, this.#ca, log)
    const search = this.#search({ ...options, host: this.assignment.host, port: this.assignment.port })
    if (this.#hasMoved) search.moved()
    const stopListening = onAbort(signal, () => this.#wait.abort())
    const outage = new Outage(this.#env.clock, log)
    const runner = new RequestRunner(options.actions ?? {}, () => this.refreshSoon())
    const reports = new TaskReportPace({ clock: this.#env.clock, tasks: options.tasks })
    let stateTag = ''
    const task = taskOf(options, 'follow the assignment')
    const renewal = taskOf(options, 'check the security files')
    this.#readCertificates()
    try {
      while (!signal.aborted) {
        this.#wait = new AbortController()
        const waiting = this.#wait.signal
        try {
          // Open connections outlive a change of the clock, so no failure shows it.
          const isCheckDue = !this.#isCertified || this.#env.clock.monotonicMs() - this.#checked.atMs > checkEveryMs
          if (isCheckDue) await this.#maintain(outage, undefined, renewal)
          if (link.ca !== this.#ca) {
            await link.close()
            link = new LeaderLink(this.#env, this.#ca, log)
          }
          stateTag = await this.#poll({ link, search, runner, reports }, options, stateTag, { waiting, signal })
          outage.ended()
          task.succeeded()
        } catch (cause) {
          this.#present = undefined
          if (waiting.aborted) continue
          const error = asStoreError(cause, 'follow the cluster')
          if (restoreCodes.includes(error.code)) this.refusedBy = link.lastAsked
          if (finalCodes.has(error.code) || brokenAssertionIn(error)) throw error
          task.failed(error)
          reports.reset()
          if (isOutage(error)) search.leaderLost()
          await this.#maintain(outage, undefined, renewal)
          await sleep(this.#env.clock, outage.failed(error), waiting).catch(() => undefined)
        }
      }
    } finally {
      stopListening()
      await Promise.all([link.close(), search.stop()])
    }
  }

  /** Resolves with the tag of the state that is now on disk. */
  async #poll(
    { link, search, runner, reports }: PollParts,
    options: FollowOptions,
    stateTag: string,
    { waiting, signal }: Record<'waiting' | 'signal', AbortSignal>,
  ): Promise<string> {
    const requests = runner.progress()
    const tasks = reports.take()
    const endpoint = options.endpointReport?.()
    const held = options.address?.report
    const make = (): SignedRequest => ({
      key: this.#key,
      request: {
        ...this.#request(options, stateTag),
        lostMemberId: options.lostMemberId() ?? '',
        requests,
        ...(held && { addressReport: { ...held, unheard: [...held.unheard] } }),
        ...(endpoint && { endpoint: { ...endpoint, warnings: [...endpoint.warnings] } }),
        tasks,
        releases: options.releases?.() ?? '',
        keepsStream: true,
      },
    })
    const reply = await link.checkIn(search.addresses, make, waiting)
    this.#present = { servers: reply.presentServers, atMs: this.#env.clock.monotonicMs() }
    runner.answered(requests, reply.requests)
    await search.leaderAnswered(this.assignment)
    if (!reply.assignment) return stateTag
    await options.checkIncarnation?.(reply.assignment.clusterIncarnation)
    options.onAlerts?.(reply.alerts)
    options.address?.follow(reply.addressPlan ?? undefined)
    await this.#checkAddress(assignmentOf(reply))
    await sleep(this.#env.clock, this.#settleMs(reply), waiting)
    const keys = (): unknown => [this.#files.readAccessKeys(), this.sealedCaKey]
    const [before, keysBefore] = [this.assignment, keys()]
    await this.#store(reply, signal)
    await search.leaderAnswered(before)
    const isRenewed = reply.certificates.length > 0
    if (isRenewed) options.log.info('certificates renewed', { machine: before.name })
    const isSame = isEqual([before, keysBefore], [this.assignment, keys()])
    if (isRenewed || !isSame || this.#hasMoved) options.onChange(this.assignment)
    this.#hasMoved = false
    return reply.stateTag
  }

  /**
   * Rejects if the cluster has another address for this machine. A move needs the storage port, which is in use now.
   * Only the recorded address is saved, so that the next start sees the difference and moves the record.
   */
  async #checkAddress({ host, port }: Assignment): Promise<void> {
    const own = this.assignment
    if (host === own.host && port === own.port) return
    const saved = { ...this.#saved, recordedAddress: addressOf(host, port) }
    await this.#files.save(saved)
    this.mustMove = true
    const problem = `the cluster has the address ${addressOf(host, port)} for machine ${own.name}, as after a restore`
    const advice = `run "holdfast server --data ${shellWord(this.#files.dataPath)}" again, which records this address`
    throw new StoreError('ALREADY_EXISTS', `${problem}, but it runs at ${addressOf(own.host, own.port)}: ${advice}`)
  }

  #search(options: SearchOptions): MemberSearch {
    return new MemberSearch(this.#files, this.#key, () => this.assignment, options)
  }

  #request({ s3Names }: Pick<FollowOptions, 's3Names'>, stateTag = ''): holdfast.v1.CheckInRequest.$Properties {
    const { assignment, certificatesTag } = this.#saved
    return {
      instance: this.#instance,
      clusterId: assignment.clusterId,
      clusterIncarnation: this.#saved.incarnation ?? 0,
      s3Names: [...s3Names],
      boot: assignment.role === 'witness' ? (this.#env.boot ?? '') : '',
      stateTag,
      certificatesTag: this.#isCertified ? certificatesTag : '',
    }
  }

  get #isCertified(): boolean {
    return this.#checked.certificates.every((one) => one !== undefined && isValidAt(one, this.#env.clock.wallMs()))
  }

  #readCertificates(): void {
    const certificates = nodesOfAssignment(this.assignment).map((node) => this.#files.readCertificate(node, this.#key))
    this.#checked = { atMs: this.#env.clock.monotonicMs(), certificates }
  }

  /** 0 unless the answer only replaces certificates that still work. */
  #settleMs(reply: holdfast.v1.CheckInReply): number {
    const [first] = this.#env.pki.parseCertificates(reply.certificates[0]?.pem ?? '')
    if (first === undefined || !this.#isCertified || !isEqual(assignmentOf(reply), this.assignment)) return 0
    const { notBeforeMs, notAfterMs } = first
    const leftMs = Math.min(...this.#checked.certificates.map((one) => one?.notAfterMs ?? 0)) - this.#env.clock.wallMs()
    const isRoutine = leftMs <= (notAfterMs - notBeforeMs) / 2
    return isRoutine ? Math.max(0, Math.min(settleMsMax, leftMs / 10)) : 0
  }

  async #store(reply: holdfast.v1.CheckInReply, signal: AbortSignal): Promise<void> {
    const saved = await install({ files: this.#files, key: this.#key, ca: this.#ca }, reply, signal)
    await this.#files.save(saved)
    this.#saved = saved
    this.#readCertificates()
  }

  /** Repairs the files, and issues what a member needs. Resolves with the number of new certificates. */
  async #checkFiles(host?: string): Promise<number> {
    try {
      this.#saved = await repairFiles(this.#files, this.#saved, this.#key)
      const count = await renewOffline(this.#files, this.#saved, this.#key, host)
      // The CA file may have gained a renewed CA.
      if (count > 0) this.#saved = await repairFiles(this.#files, this.#saved, this.#key)
      return count
    } finally {
      this.#readCertificates()
    }
  }

  async #maintain(outage: Outage, host?: string, task?: Task): Promise<void> {
    try {
      const count = await this.#checkFiles(host)
      task?.succeeded()
      if (count > 0) outage.log.info('certificates renewed without a leader', { count })
    } catch (error) {
      task?.failed(error)
      const { message: reason } = asStoreError(error, 'renew the certificates')
      if (outage.mayWarn('offline')) outage.log.warn('certificates not renewed without a leader', { reason })
    }
  }
}
