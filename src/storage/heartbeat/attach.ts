/**
 * Keeps the node attached to the meta leader: finds it, registers, and reconnects. See attach-session.ts for one
 * stream.
 *
 * Commands below the highest fence seen are refused. A fence is a term and a cluster incarnation. The term is not
 * persisted: after a restart, commands follow only a Registered, which a deposed leader cannot commit. The incarnation
 * is written to the disks before any command under it, because meta nodes from before a recovery could still form a
 * quorum (docs/RULES.md, rule 2).
 * Invariant: there is at most one current stream. Grants, findings and commands belong to their stream.
 */

import { observedDelayMs } from '../../base/delay/observed-delay.ts'
import { Backoff } from '../../base/backoff.ts'
import { toHex } from '../../base/bytes.ts'
import { isAddress } from '../../model/address.ts'
import { reportMachine } from '../../model/disks/machine.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import type { NodeId, ZoneId } from '../../model/ids.ts'
import { fenceOf, incarnationOf } from '../../model/fence.ts'
import { newestVersion } from '../../model/version.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { askOnce, type LeaderAnswer, LeaderSearch } from '../../wire/leader-search.ts'
import type { holdfast } from '../../wire/messages.ts'
import { nodeMethods } from '../../wire/methods.ts'
import type { CapabilityVerifier } from '../access/verifier.ts'
import { Session, type SessionOwner } from './attach-session.ts'
import type { ClientLoad } from '../rpc/client-load.ts'
import type { DiskFault, Disks, DiskSlot, Host } from '../disks.ts'
import { Findings } from './findings.ts'
import type { DiskStatus } from '../types.ts'
import { scrubReport } from './scrub-report.ts'
import { SuccessorProbe } from './successor.ts'

/** NOT_LEADER hints followed in a row without waiting. */
const hintsMax = 3
/** Errors that last until a certificate is replaced. That needs no restart, so the node keeps trying with backoff. */
const rejections: readonly ErrorCode[] = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'TLS_FAILED']
/** Errors after which another meta node may be the leader. */
const outages: readonly ErrorCode[] = ['UNAVAILABLE', 'TIMEOUT', 'NOT_LEADER']

export interface AttachOptions {
  readonly id: NodeId
  readonly zone: ZoneId
  /** Addresses that others shall use. */
  readonly addresses: readonly string[]
  /** Addresses of meta nodes to start with. */
  readonly meta: readonly string[]
  readonly heartbeatMs: number
  readonly metaSilenceMs: number
  /** Directories that could not be opened, as of now. */
  readonly faults?: readonly DiskFault[]
  readonly machine?: string | undefined
  readonly host?: Host | undefined
  /** Treat an empty directory as a new disk, even while a disk is missing. */
  readonly acceptsEmpty?: boolean
  /** Bytes of puts in flight. */
  readonly inflightBytes: () => number
  readonly clients: ClientLoad
  /** What the health command says; undefined without one. */
  readonly check?: () => holdfast.v1.NodeCheck.$Properties | undefined
  /** Takes the keys from the leader. Absent in security mode `off`. */
  readonly verifier?: CapabilityVerifier | undefined
  /** Called if the node can never attach (wrong cluster, binary too old). */
  readonly onFatal: (error: StoreError) => void
}

export class Attach implements SessionOwner {
  readonly #env: Env
  readonly #disks: Disks
  readonly #options: AttachOptions
  readonly #incarnation: string
  readonly #findings = new Findings()
  readonly #backoff = new Backoff({ firstMs: 100, maxMs: 2000 })
  #meta: readonly string[]
  #hints: string[] = []
  #hintsInRow = 0
  #next = 0
  #session: Session | undefined
  #retry: Timer | undefined
  #sequence = 0
  #registrations = 0
  #termSeen: number
  #wrongCluster = 0
  #lossLogged: string | undefined
  /** The refusal of a leader from before a restore was logged. */
  #outdated = false
  /** A connection was rejected since the node was last attached. */
  #rejected = false
  /** The recorded security mode as last applied. */
  #required: boolean | undefined
  readonly #successor: SuccessorProbe
  readonly #search: LeaderSearch
  /** The fence of the leader that the search last led to. */
  #foundFence = 0
  #stopped = false

  constructor(env: Env, disks: Disks, options: AttachOptions) {
    this.#env = env
    this.#disks = disks
    this.#options = options
    this.#meta = options.meta
    this.#termSeen = fenceOf(0, Math.max(1, ...disks.slots.map(({ engine }) => engine.clusterIncarnation)))
    this.#incarnation = toHex(env.entropy.bytes(16))
    this.#successor = new SuccessorProbe(env, (incarnation, address) => this.#followSuccessor(incarnation, address))
    this.#search = new LeaderSearch(env.clock, {
      ask: (...request) => this.#askForLeader(...request),
      found: (address, fence) => this.#foundLeader(address, fence),
    })
    for (const slot of disks.slots) this.#listen(slot)
  }

  #listen(slot: DiskSlot): void {
    slot.engine.onCorrupt((chunk, finding) => this.#foundCorrupt(slot, chunk, finding))
  }

  /** Registers again after a disk was added. */
  added(slot: DiskSlot): void {
    this.#listen(slot)
    this.#termSeen = Math.max(this.#termSeen, fenceOf(0, slot.engine.clusterIncarnation))
    const session = this.#session
    // Without a session, the node is about to register anyway.
    if (session === undefined || this.#stopped) return
    this.#replaceSession(session, session.address)
  }

  #replaceSession(session: Session, address: string): void {
    session.replace()
    this.#session = undefined
    this.#findings.detach(this.#env.clock.monotonicMs(), session.registered)
    this.#hints = [address]
    this.#connect()
  }

  #askForLeader(address: string, unreachableFence: number, done: (answer: LeaderAnswer | undefined) => void): Timer {
    const { clock, net } = this.#env
    return askOnce(clock, net.open(address, nodeMethods.findLeader), { from: this.#options.id, unreachableFence }, done)
  }

  /** A leader that is only slow keeps its stream. The fence is not recorded, because the answer proves no cluster. */
  #foundLeader(address: string, fence: number): void {
    if (this.isOld(fence)) return
    const session = this.#session
    const isNew = fence !== (session?.registered === true ? this.#termSeen : this.#foundFence)
    // After an outage, TCP may wait many seconds before it retransmits on the old connection.
    const isBroken = this.#search.hasFailed(session?.address ?? address)
    const isDialing = session?.registered === false && session.address === address
    if (!isBroken && (!isNew || isDialing)) return
    this.#foundFence = fence
    if (session?.registered === true && !isNew) this.#replaceSession(session, address)
    else {
      session?.leave(
        new StoreError('TIMEOUT', `the stream to ${session.address} is silent: connecting to the leader at ${address}`),
      )
      this.#retry?.cancel()
      this.#hints = [address]
      this.#connect()
    }
    this.#search.stop()
  }

  /** True while a leader knows the node and answers. */
  get attached(): boolean {
    return this.#session?.registered === true && this.#disks.hasRecentContact()
  }

  /** True if the node is not attached because of its certificate, a meta node's, or the lack of one. */
  get isRejected(): boolean {
    return this.#rejected
  }

  start(): void {
    this.#next = Math.floor(this.#env.entropy.unit() * this.#meta.length)
    this.#connect()
  }

  stop(): void {
    this.#stopped = true
    this.#retry?.cancel()
    this.#search.stop()
    this.#session?.goodbye()
  }

  /** Sends a heartbeat now, because the report changed. */
  changed(): void {
    this.#session?.heartbeat()
  }

  #foundCorrupt(slot: DiskSlot, chunk: number, finding: string): void {
    this.#findings.add({ chunk, slot, finding })
    this.#session?.reportFindings()
  }

  #connect(): void {
    if (this.#stopped || this.#session !== undefined) return
    const hint = this.#hints.shift()
    const address = hint ?? (this.#meta[this.#next % this.#meta.length] as string)
    if (hint === undefined) this.#next = (this.#next + 1) % this.#meta.length
    this.#session = new Session(this.#env, this.#disks, this, address, this.#options)
  }

  // SessionOwner.

  late(session: Session): void {
    if (session === this.#session) this.#search.start([session.address, ...this.#meta])
  }

  answered(session: Session): void {
    if (session === this.#session) this.#search.stop()
  }

  surveyed(): void {
    for (const address of this.#meta) this.#askForLeader(address, 0, () => undefined)
  }

  isOld(term: number): boolean {
    return term < this.#termSeen
  }

  refusalOf(term: number): StoreError {
    const [old, own] = [incarnationOf(term), incarnationOf(this.#termSeen)]
    if (old === own) return new StoreError('NOT_LEADER', `order of fence ${term}: this node has seen a newer leader`)
    const why = `the leader's cluster incarnation is ${old}, but this node has seen ${own}`
    return new StoreError('FENCED', `${why}: the metadata was recovered or restored since, stop that meta node`)
  }

  seen(term: number): void {
    this.#termSeen = Math.max(this.#termSeen, term)
  }

  get clusterId(): string | undefined {
    return this.#disks.slots.find((slot) => slot.engine.clusterId !== undefined)?.engine.clusterId
  }

  registration(): holdfast.v1.Register.$Properties {
    this.#registrations += 1
    const machine = reportMachine(this.#options)
    return {
      node: this.#options.id,
      clusterId: this.clusterId ?? '',
      addresses: [...this.#options.addresses],
      zone: this.#options.zone,
      incarnation: this.#incarnation,
      disks: this.#disks.reported.map((slot) => {
        const mark = slot.engine.mark?.current
        return { ...this.#report(slot), ...slot.checked, blank: this.#isBlank(slot), ...(mark && { mark }) }
      }),
      termSeen: this.#termSeen,
      versionMax: newestVersion,
      sequence: this.#registrations,
      ...(machine && { machine }),
    }
  }

  /** True for a disk created from an empty directory and not yet adopted. */
  #isBlank({ engine, failed }: DiskSlot): boolean {
    return this.#options.acceptsEmpty !== true && !failed && engine.clusterId === undefined
  }

  #faults(): holdfast.v1.DiskFault.$Properties[] {
    const refused = this.#disks.slots.flatMap(({ engine, refused: reason }) =>
      reason === undefined ? [] : [{ path: engine.path, reason }],
    )
    return [...(this.#options.faults ?? []).map(({ path, reason }) => ({ path, reason })), ...refused]
  }

  #report(slot: DiskSlot): holdfast.v1.DiskReport.$Properties {
    const status = slot.engine.status()
    const { capacityBytes, usedBytes, liveBytes, freeForNewBytes, chunks, chunkIdMax, unnamedLosses } = status
    const { id, clean, rebuilt } = slot.engine
    const state = this.#disks.stateOf(slot)
    return {
      id,
      state,
      capacityBytes,
      usedBytes,
      liveBytes,
      path: slot.engine.path,
      ...this.#options.host?.driveOf?.(slot.engine),
      filesystem: this.#options.host?.filesystems.get(slot.engine.path) ?? '',
      freeForNewBytes,
      compactableBytes: status.compactableBytes,
      headroomBytes: status.headroomBytes,
      chunks,
      chunkIdMax,
      clean,
      rebuilt,
      unnamedLosses: this.#findings.comparisons(id, unnamedLosses),
      ...healthOf(status),
      ...scrubReport(slot),
    }
  }

  configureDisks({ clusterVersion, metaFilesystems, metaReserveBytes }: holdfast.v1.Beat): void {
    for (const { engine } of this.#disks.slots) {
      const filesystem = this.#options.host?.filesystems.get(engine.path)
      const isShared = filesystem !== undefined && metaFilesystems.includes(filesystem)
      engine.configure?.({ clusterVersion, metaReserveBytes: isShared ? metaReserveBytes : 0 })
    }
  }

  get unsent(): boolean {
    return this.#findings.unsent
  }

  get nextSequence(): number {
    return this.#sequence + 1
  }

  nextHeartbeat(): { sequence: number; message: holdfast.v1.Heartbeat.$Properties } {
    this.#sequence += 1
    const sequence = this.#sequence
    const check = this.#options.check?.()
    const faults = this.#faults()
    const message = {
      sequence,
      disks: this.#disks.reported.map((slot) => this.#report(slot)),
      inflightBytes: this.#options.inflightBytes(),
      clients: this.#options.clients.take(),
      wantedPeers: this.#disks.peers.wanted,
      corrupt: this.#findings.take(sequence),
      faults,
      machine: this.#options.host?.id ?? '',
      securityMode: this.#env.security?.mode() ?? 'off',
      certificateExpiresMs: this.#env.security?.expiresMs() ?? 0,
      certificates: [...(this.#env.security?.certificates?.() ?? [])],
      wallMs: Math.floor(this.#env.clock.wallMs()),
      opening: this.#disks.slowOpening > 0,
      complete: faults.length === 0 && this.#disks.opening === 0,
      ...(check === undefined ? {} : { check }),
    }
    return { sequence, message }
  }

  copied(disk: string, chunk: number, isLate: boolean): void {
    this.#findings.copied(disk, chunk, this.#env.clock.monotonicMs(), isLate)
  }

  acknowledged(sequence: number, meta: readonly string[]): void {
    this.#findings.acknowledge(sequence)
    const usable = meta.filter(isAddress)
    // Keep the configured addresses, last: after a restore, only the operator may know the first meta node's address.
    if (usable.length === 0) return
    this.#meta = [...new Set([...usable, ...this.#options.meta])]
    const unnamed = this.#options.meta.filter((address) => !usable.includes(address))
    this.#successor.poll(unnamed, this.clusterId ?? '', incarnationOf(this.#termSeen))
  }

  /** The metadata was recovered or restored at `address`, so the current leader must no longer be followed. */
  #followSuccessor(incarnation: number, address: string): void {
    const fence = fenceOf(0, incarnation)
    if (this.#stopped || fence <= this.#termSeen) return
    this.#termSeen = fence
    const text = `the cluster continues as incarnation ${incarnation} at ${address}: stop the old meta nodes`
    this.#env.log.warn('outdated meta nodes lead', { code: 'FENCED', reason: text })
    this.#outdated = true
    this.#hints = [address]
    this.#session?.leave(new StoreError('FENCED', text))
  }

  /**
   * A disk that cannot store its identity fails or turns read-only by itself, and the node continues with the others. A
   * disk added since the registration is skipped, because meta may refuse it.
   */
  async adopt(clusterId: string, incarnation: number, named: ReadonlySet<string>, version: number): Promise<void> {
    for (const slot of this.#disks.slots) {
      if (slot.failed || !named.has(slot.engine.id)) continue
      try {
        await slot.engine.adopt(clusterId, this.#options.id, incarnation, version)
      } catch (error) {
        if (!slot.failed) throw error
      }
    }
  }

  secure(settings: holdfast.v1.StorageSecurity): void {
    this.#options.verifier?.update(settings)
    const { security } = this.#env
    const { required, keys } = settings
    if (security === undefined || required === this.#required) return
    // Only an authenticated leader may lower the mode. It sends keys, and a node in `required` dials only TLS.
    if (!required && keys.length === 0) return
    this.#required = required
    security.setRecorded(required).catch((error: unknown) => {
      const failure = asStoreError(error, 'record the security mode')
      if (failure.code === 'USAGE') this.#options.onFatal(failure)
      else this.#env.log.warn('security mode not recorded', { code: failure.code, reason: failure.message })
    })
  }

  registeredBy(session: Session, term: number): void {
    if (session !== this.#session) return
    this.#backoff.reset()
    this.#hints = []
    this.#hintsInRow = 0
    this.#wrongCluster = 0
    this.#rejected = false
    this.#lossLogged = undefined
    this.#outdated = false
    this.#env.log.info('attached to meta leader', { term })
  }

  sessionEnded(session: Session, error: StoreError | undefined): void {
    if (session !== this.#session) return
    this.#session = undefined
    this.#findings.detach(this.#env.clock.monotonicMs(), session.registered)
    if (this.#stopped) return
    this.#logLoss(error, session.registered)
    const isOutage = error !== undefined && outages.includes(error.code)
    if (!isOutage) this.#search.stop()
    const fatal = this.#fatalOf(error)
    if (fatal !== undefined) {
      this.#stopped = true
      this.#options.onFatal(fatal)
      return
    }
    const leader = error?.code === 'NOT_LEADER' ? (error.details.leader ?? []).filter(isAddress) : []
    if (leader.length > 0 && this.#hintsInRow < hintsMax) {
      this.#hintsInRow += 1
      this.#hints = [...leader]
      this.#connect()
      return
    }
    this.#hintsInRow = 0
    if (isOutage) this.#search.start(this.#meta)
    const delayMs = this.#backoff.next(this.#env.entropy.unit()) + observedDelayMs(this.#env.clock)
    this.#retry = this.#env.clock.after(delayMs, () => this.#connect())
  }

  /** Logs the first failure and each change of reason, not every attempt. */
  #logLoss(error: StoreError | undefined, registered: boolean): void {
    const code = error?.code ?? 'ended'
    if (code === this.#lossLogged) return
    this.#lossLogged = code
    const fields = { code, reason: error?.message }
    if (error !== undefined && rejections.includes(error.code)) {
      if (!this.#rejected) this.#env.log.error('no trusted connection to meta', fields)
      this.#rejected = true
    } else if (code === 'FENCED' && !registered) {
      // Log once, although replies from non-leaders come in between.
      if (!this.#outdated) this.#env.log.warn('outdated meta nodes lead', fields)
      this.#outdated = true
    } else if (code === 'LOCKED') this.#env.log.warn('another process has the name of this node', fields)
    else if (!this.#rejected) this.#env.log.info('not attached to a meta leader', fields)
  }

  /**
   * The error to exit with, if any. A single wrong address is skipped. If all refuse, retrying would hide the mistake.
   */
  #fatalOf(error: StoreError | undefined): StoreError | undefined {
    if (error?.code === 'CONDITION_FAILED') return this.#dropBlankDisks(error)
    // A node that was attached before waits until the other process, most likely a clone, is gone.
    if (error?.code === 'LOCKED') return this.#sequence === 0 ? error : undefined
    if (error?.code !== 'WRONG_CLUSTER' && error?.code !== 'INCOMPATIBLE_VERSION') return undefined
    this.#wrongCluster += 1
    return this.#wrongCluster >= this.#meta.length ? error : undefined
  }

  /** Meta refused the empty directories as new disks. The node continues without them if it has other disks. */
  #dropBlankDisks({ message }: StoreError): StoreError | undefined {
    const blank = this.#disks.reported.filter((slot) => this.#isBlank(slot))
    for (const slot of blank) {
      this.#env.log.error('disk left out', { path: slot.engine.path, reason: message })
      this.#disks.refuse(slot, message)
    }
    const paths = blank.map(({ engine }) => engine.path).join(', ')
    return this.#disks.reported.length > 0 ? undefined : new StoreError('DISK_FAILED', `open disk ${paths}: ${message}`)
  }
}

function healthOf({
  reason,
  restartMends,
  holdsRemovedFiles = false,
  speed,
  sinceSuccessMs = 0,
}: DiskStatus): Pick<
  holdfast.v1.DiskReport,
  | 'reason'
  | 'restartMends'
  | 'holdsRemovedFiles'
  | 'syncUs'
  | 'readUs'
  | 'syncBusyUs'
  | 'readBusyUs'
  | 'errors'
  | 'sinceSuccessMs'
> {
  const { syncMs, readMs, syncBusyMs = 0, readBusyMs = 0, errors } = speed
  return {
    reason,
    restartMends,
    holdsRemovedFiles,
    syncUs: Math.ceil(syncMs * 1000),
    readUs: Math.ceil(readMs * 1000),
    syncBusyUs: Math.floor(syncBusyMs * 1000),
    readBusyUs: Math.floor(readBusyMs * 1000),
    errors,
    sinceSuccessMs: Math.round(sinceSuccessMs),
  }
}
