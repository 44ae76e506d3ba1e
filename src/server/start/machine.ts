/**
 * Runs the nodes and services of a machine that has joined, and follows what the cluster assigns to it.
 *
 * Invariants: an only member waits for its backups before it serves clients. The backups stop after the gateways and storage
 * nodes and before the meta node, so that they see the last change that this machine has acknowledged.
 */

import { withTimeout } from '../../base/async/timeout.ts'
import { shellWord } from '../../base/shell-word.ts'
import { addressOf } from '../../model/address.ts'
import type { ActionHandlers } from '../../model/enrollment/machine-actions.ts'
import { type Assignment, type MachineNode, memberAddresses } from '../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { isOnlyMember } from '../member/meta-directory.ts'
import type {
  Backups,
  Client,
  Death,
  MachineAddress,
  Member,
  Membership,
  Processes,
  Reports,
  Services,
} from './ports.ts'
import { asSeenBy, awaitsVote, witnessNotes } from '../member/witness.ts'
import type { MachineReleases } from '../releases/machine-releases.ts'
import type { EndpointReport } from '../../model/endpoint/setting.ts'

export interface MachineParts {
  readonly env: Pick<Env, 'clock' | 'log' | 'tasks'>
  readonly say: (line: string) => void
  readonly enrollment: Membership
  readonly member: Member
  /** Rejects with DATA_LOST if the meta directory is from before this incarnation of the cluster. */
  readonly checkIncarnation: (incarnation: number) => Promise<void>
  readonly backups: Backups
  readonly processes: Processes
  /** Without them, the machine runs only its nodes. */
  readonly services?: Services
  readonly reports: Reports
  readonly releases?: MachineReleases
  /** Gets the alert settings of each check-in. */
  readonly onAlerts?: (json: string) => void
  readonly address?: MachineAddress | undefined
  readonly endpointReport?: () => EndpointReport | undefined
  /** What the leader may request from this machine. */
  readonly actions?: ActionHandlers
}

export interface MachineOptions {
  /** The data directory, for messages. */
  readonly dir: string
  readonly host: string
  readonly port: number
  readonly listenHost: string
  readonly s3Names: readonly string[]
  /** The address of `--join`. */
  readonly join: string | undefined
  readonly storageIds: readonly string[]
  readonly acceptsEmpty: boolean
}

const pollMs = 20
/** A machine that is not ready by then says what it waits for, and polls less often. */
const slowMs = 10_000
const slowPollMs = 500
const certificatePollMs = 250
const verdictMs = 5000
/** A large backup or a hung disk must not delay a start or a stop for longer. */
const backupsReadyMs = 2000
const backupsStopMs = 3000

export class Machine {
  readonly #parts: MachineParts
  readonly #options: MachineOptions
  readonly #stopping = new AbortController()
  readonly #stopped = new Promise((resolve) => this.#stopping.signal.addEventListener('abort', resolve))
  readonly #tasks = new Set<Promise<void>>()
  /** The machine is ready when these are. */
  readonly #clients: Client[] = []
  readonly #storage = new Map<string, Client>()
  #console: Client | undefined
  #jobs: { readonly stop: AbortController; readonly seeds: readonly string[] } | undefined
  #failure: StoreError | undefined
  #witnessNotes: readonly string[] = []
  #hasStartedStorage = false
  #isReady = false

  constructor(parts: MachineParts, options: MachineOptions) {
    this.#parts = parts
    this.#options = options
  }

  get #assignment(): Assignment {
    return this.#parts.enrollment.assignment
  }

  /** Resolves when `signal` has aborted and all children have stopped. Rejects if the machine cannot go on. */
  async run(signal: AbortSignal): Promise<void> {
    const { processes, backups, address, say } = this.#parts
    const stopping = this.#stopping.signal
    const stop = (): void => this.#stopping.abort()
    if (signal.aborted) stop()
    signal.addEventListener('abort', stop)
    processes.watch({ onChange: () => this.#publish(), onDeath: (death) => this.#spawn(() => this.#onDeath(death)) })
    this.#spawn(async () => this.#parts.releases?.run(stopping))
    this.#spawn(() => this.#startAll())
    await this.#stopped
    this.#jobs?.stop.abort()
    await Promise.all([address?.handOver(), this.#atMost(slowMs, Promise.all(this.#tasks))])
    await processes.stopClients().finally(() => address?.close())
    await this.#atMost(backupsStopMs, backups.stop()).catch((error: unknown) =>
      say(asStoreError(error, 'stop the backups').message),
    )
    await processes.stopAll()
    this.#publish()
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Restarts a storage node and the backups, so that both close the old disks and open the new ones. */
  async restartStorage(id: string, whileStopped: () => Promise<void>): Promise<void> {
    // The start saves its own list of disks when it is ready.
    for (let waitedMs = 0; !this.#isReady && waitedMs < slowMs; waitedMs += pollMs) await this.#sleep(pollMs)
    if (!this.#isReady || this.#stopping.signal.aborted)
      throw new StoreError('CONDITION_FAILED', `machine ${this.#assignment.name} is starting or stopping: try again`)
    await this.#storage.get(id)?.replace(whileStopped)
    await this.#atMost(backupsStopMs, this.#parts.backups.stop())
    this.#followBackups()
  }

  /** Restarts the meta node, whose start rebuilds a state that was found wrong. Resolves when it is started. */
  restartMember(): Promise<void> {
    const { member, enrollment } = this.#parts
    const restart = async (): Promise<void> => {
      await member.restart()
      enrollment.refreshSoon()
      this.#publish()
    }
    return new Promise((resolve) => {
      if (this.#stopping.signal.aborted) resolve()
      this.#spawn(() => restart().finally(resolve))
    })
  }

  #atMost(limitMs: number, work: Promise<unknown>): Promise<unknown> {
    return withTimeout(this.#parts.env.clock, limitMs, work, () => undefined)
  }

  #sleep(delayMs: number): Promise<void> {
    return sleep(this.#parts.env.clock, delayMs, this.#stopping.signal)
  }

  #fail(error: unknown): void {
    if (this.#stopping.signal.aborted) return
    this.#failure = asSeenBy(this.#assignment, asStoreError(error, 'run the server'))
    this.#stopping.abort()
  }

  async #onDeath({ isMeta, restarts, reason, message }: Death): Promise<void> {
    this.#parts.address?.checkGateway()
    if (restarts) return isMeta ? this.#followMember() : undefined
    // If the cluster refuses the whole machine, `follow` is about to say why and what to do.
    if (['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(reason)) await this.#sleep(verdictMs)
    const advice = isMeta && reason === 'INTERNAL' ? '. Start the server again: it then checks its metadata' : ''
    throw new StoreError('UNAVAILABLE', message + advice, { outcome: 'definite' })
  }

  /** A task that rejects stops the machine. */
  #spawn(task: () => Promise<void>): void {
    if (this.#stopping.signal.aborted) return
    const running: Promise<void> = task()
      .catch((error: unknown) => this.#fail(error))
      .finally(() => this.#tasks.delete(running))
    this.#tasks.add(running)
  }

  /** Tells the cluster a new address, and then follows it until the machine stops. */
  async #followCluster(): Promise<void> {
    const { env, enrollment, member, checkIncarnation, actions, onAlerts, endpointReport, say } = this.#parts
    const { signal } = this.#stopping
    const { host, port, listenHost, s3Names, join } = this.#options
    const options = { log: env.log, tasks: env.tasks, s3Names, listenHost, seeds: join === undefined ? [] : [join] }
    const [before, now] = [enrollment.recordedAddress, addressOf(host, port)]
    if (before !== now) {
      const command = `holdfast server --data ${shellWord(this.#options.dir)} --join ${shellWord(now)}`
      const advice = `If the others have new addresses too, run "${command}" on each of them`
      const onWait = (): void => say(`this machine needs a majority of the meta members to move to ${now}. ${advice}`)
      await enrollment.move({ ...options, host, port, checkIncarnation, onWait, signal })
      say(`this machine has moved from ${before} to ${now}`)
    }
    const own = this.#parts.releases
    const releases = own && ((): string => JSON.stringify(own.state))
    const onChange = (): void => this.#spawn(() => this.#followAssignment())
    this.#spawn(() =>
      enrollment.follow(
        {
          ...options,
          actions,
          onAlerts,
          endpointReport,
          address: this.#parts.address,
          releases,
          lostMemberId: () => member.lostId,
          checkIncarnation,
          onChange,
        },
        signal,
      ),
    )
  }

  async #startAll(): Promise<void> {
    const { backups, reports, services, say } = this.#parts
    const { gatewayId } = this.#assignment
    await this.#followMember()
    await this.#followCluster()
    this.#publish()
    await this.#startStorage()
    this.#followBackups()
    const backedUp = isOnlyMember(this.#assignment) ? this.#untilBackedUp() : undefined
    if (gatewayId !== undefined && services !== undefined) await this.#startServices(services, gatewayId, backedUp)
    await this.#untilReady()
    // The message of a witness that is ready says whether it votes.
    for (let waitedMs = 0; awaitsVote(this.#assignment) && waitedMs < slowMs; waitedMs += pollMs)
      await this.#sleep(pollMs)
    await reports.saveState().catch((error: unknown) => say(asStoreError(error, 'save the options').message))
    await (backedUp ?? this.#atMost(backupsReadyMs, backups.ready()))
    this.#stopping.signal.throwIfAborted()
    this.#isReady = true
    this.#parts.releases?.ready()
    this.#publish()
    await reports.ready(this.#stopping.signal)
  }

  /** Until then, the meta directory of an only member would have the only record of a write. */
  async #untilBackedUp(): Promise<void> {
    const { env, backups, say } = this.#parts
    await withTimeout(env.clock, slowMs, Promise.race([backups.ready(), this.#stopped]), () =>
      say(`the disks have no current backup of the metadata yet, and the start goes on; see ${this.#options.dir}/logs`),
    )
  }

  /** An expired certificate is renewed as soon as the cluster answers. */
  async #untilCertified(node: MachineNode): Promise<void> {
    const { processes, say } = this.#parts
    for (let isFirst = true; ; isFirst = false) {
      try {
        await processes.checkCertificate(node)
        return
      } catch (error) {
        if (isFirst) say(`waiting for the cluster to renew a certificate: ${asStoreError(error, 'read it').message}`)
        await this.#sleep(certificatePollMs)
      }
    }
  }

  async #startStorage(): Promise<void> {
    const { storageIds } = this.#options
    for (const id of storageIds) await this.#untilCertified({ role: 'storage', id })
    this.#stopping.signal.throwIfAborted()
    // After the first start, an empty directory is an unmounted disk again.
    const acceptsEmpty = (): boolean => this.#options.acceptsEmpty && !this.#isReady
    for (const id of storageIds) this.#storage.set(id, this.#parts.processes.startStorage(id, acceptsEmpty))
    this.#clients.push(...this.#storage.values())
    this.#hasStartedStorage = true
  }

  async #startServices(services: Services, id: string, backedUp: Promise<void> | undefined): Promise<void> {
    const { signal } = this.#stopping
    await this.#untilCertified({ role: 'gateway', id })
    await services.updateRootKey(signal)
    // The buckets come first, because a client may take an open S3 port to mean that they exist.
    await services.createBuckets(signal)
    // If the cluster is slow to answer, the start goes on and the file is applied later.
    const applied = services.applyFile(signal)
    this.#spawn(() => applied)
    await Promise.all([this.#atMost(slowMs, applied), backedUp])
    signal.throwIfAborted()
    this.#clients.push(services.startGateway(id))
    this.#console = services.startConsole(id)
    await this.#followJobs(services, id)
    // The test of an archive's directory is a job.
    this.#spawn(() => applied.then(() => services.finishFile(signal)))
  }

  #followJobs(services: Services, id: string): Promise<void> {
    const stop = new AbortController()
    this.#jobs?.stop.abort()
    this.#jobs = { stop, seeds: memberAddresses(this.#assignment) }
    return new Promise((resolve, reject) => {
      this.#stopping.signal.throwIfAborted()
      this.#spawn(() => services.followJobs(id, resolve, stop.signal).finally(reject))
    })
  }

  async #untilReady(): Promise<void> {
    const { env, say } = this.#parts
    const startMs = env.clock.monotonicMs()
    let isSlow = false
    for (const client of this.#clients) {
      while (!(await client.isReady())) {
        if (!isSlow && env.clock.monotonicMs() - startMs > slowMs) {
          isSlow = true
          const need = `It needs a majority of the meta members (${memberAddresses(this.#assignment).join(', ')})`
          say(`${client.title} is not ready yet. ${need}; see ${this.#options.dir}/logs`)
        }
        await this.#sleep(isSlow ? slowPollMs : pollMs)
      }
    }
  }

  async #followMember(): Promise<void> {
    const { member, enrollment, say } = this.#parts
    const notes = witnessNotes(this.#assignment)
    for (const note of notes) if (!this.#witnessNotes.includes(note)) say(note)
    this.#witnessNotes = notes
    const lostBefore = member.lostId
    await member.follow(this.#assignment)
    if (member.lostId !== lostBefore) enrollment.refreshSoon()
  }

  async #followAssignment(): Promise<void> {
    await this.#followMember()
    this.#publish()
    this.#followBackups()
    const members = memberAddresses(this.#assignment)
    const isStale = (user: Pick<Client, 'seeds'> | undefined): boolean =>
      user?.seeds.every((seed) => !members.includes(seed)) === true
    // A client learns the members from the cluster. One that never reached it, as an idle console, must be told.
    for (const client of this.#clients) if (!this.#isReady && isStale(client)) await client.replace()
    if (isStale(this.#console)) await this.#console?.replace()
    const { services } = this.#parts
    const { gatewayId } = this.#assignment
    if (this.#isReady || services === undefined || gatewayId === undefined) return
    if (isStale(this.#jobs)) await this.#followJobs(services, gatewayId)
  }

  /** The backups are no task, because they outlive the others. */
  #followBackups(): void {
    const { backups, enrollment } = this.#parts
    if (!this.#hasStartedStorage || this.#stopping.signal.aborted) return
    backups.follow(this.#assignment, enrollment.sealedCaKey).catch((error: unknown) => this.#fail(error))
  }

  #publish(): void {
    this.#parts.reports.publish({ isReady: this.#isReady, isStopping: this.#stopping.signal.aborted })
  }
}
