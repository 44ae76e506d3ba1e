/**
 * Finds the meta members when their addresses have changed. It needs no quorum.
 *
 * A member asks each meta node that it can reach for the addresses of the others, and tells its own node. A machine that
 * is no member passes addresses on at its first port (hints.ts), so that `--join` may name any machine.
 *
 * Invariant: the search changes only where a node dials. Raft still checks the certificate, the id and the incarnation of
 * each peer, and only a leader records an address.
 */

import { addressOf, isAddress, splitAddress } from '../../model/address.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Log } from '../../ports/log.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { raftMethods } from '../../wire/methods.ts'
import { isValidAt } from './clock-skew.ts'
import { fileNames, type MachineFiles, nodesOfAssignment } from './files.ts'
import { decodeHints, encodeHints, hintsMax } from './hints.ts'
import type { Certificate, MachineKey } from './ports.ts'
import { certifiedAddress } from './trust.ts'

const roundMs = 1000
/** A search that has lasted this many rounds slows down. */
const fastRounds = 60
const slowRoundMs = 5000
const timeoutMs = 3000

export interface SearchOptions {
  readonly log: Log
  /** The address of `--join`. */
  readonly seeds: readonly string[]
  /** Where the machine is now. */
  readonly host: string
  readonly port: number
  /** Without it, the machine passes no hints on. */
  readonly listenHost?: string
}

/** Adds `address` as the newest, and drops the oldest beyond the limit. */
function remember(addresses: Set<string>, address: string): void {
  addresses.delete(address)
  const [oldest = ''] = addresses.add(address)
  if (addresses.size > hintsMax) addresses.delete(oldest)
}

export class MemberSearch {
  readonly #files: MachineFiles
  readonly #key: MachineKey
  readonly #assignment: () => Assignment
  readonly #options: SearchOptions
  readonly #own: string
  readonly #stopping = new AbortController()
  readonly #hints = new Set<string>()
  /** Where a meta node of this cluster has answered. */
  readonly #found = new Set<string>()
  /** An old address may take seconds to fail, and must not delay the others. */
  readonly #visiting = new Set<string>()
  /** The seeds that may still depend on this machine to find the cluster. */
  readonly #untold = new Set<string>()
  #listener: Promise<{ close(): Promise<void> } | undefined> | undefined
  #hasLeader = true
  #hasNews = false
  #isRunning = false

  constructor(files: MachineFiles, key: MachineKey, assignment: () => Assignment, options: SearchOptions) {
    this.#files = files
    this.#key = key
    this.#assignment = assignment
    this.#options = options
    this.#own = addressOf(options.host, options.port)
  }

  /** Where to ask for the leader, the likeliest first. */
  get addresses(): string[] {
    const { role, member, members } = this.#assignment()
    const recorded = members.map(({ address }) => address)
    return [
      ...new Set([
        ...(member && role !== 'witness' ? [this.#own] : []),
        ...this.#found,
        ...recorded,
        ...this.#options.seeds,
      ]),
    ]
  }

  /** Without the addresses that the search has found silent, once it has found a meta node. */
  get answering(): string[] {
    return this.#found.size > 0 ? [...this.#found] : this.addresses
  }

  /** This machine has a new address, so the others may have new ones too. */
  moved(): void {
    for (const seed of this.#options.seeds) this.#untold.add(seed)
    this.#listen()
    this.#start()
  }

  leaderLost(): void {
    this.#hasLeader = false
    this.#start()
  }

  /** Call it after each answer of the leader. If the machine is a member now, its first port is free afterwards. */
  async leaderAnswered(before: Assignment): Promise<void> {
    const { member, members } = this.#assignment()
    this.#hasLeader = true
    if (member === undefined) return
    // The meta node knows the others only from its command line and its log, which it may no longer receive.
    this.#hasNews ||= members.some(
      ({ id, address }) => !before.members.some((one) => one.id === id && one.address === address),
    )
    this.#start()
    await this.#stopListening()
  }

  stop(): Promise<void> {
    this.#stopping.abort()
    return this.#stopListening()
  }

  get #isNeeded(): boolean {
    if (this.#untold.size > 0) return true
    const { member, members } = this.#assignment()
    if (members.every(({ id }) => id === member?.id)) return false
    const isUnrecorded = members.some(({ id, address }) => id === member?.id && address !== this.#own)
    return !this.#hasLeader || this.#hasNews || isUnrecorded
  }

  #start(): void {
    if (this.#isRunning || !this.#isNeeded) return
    this.#isRunning = true
    // It rejects only when it is stopped.
    this.#run().catch(() => undefined)
  }

  async #run(): Promise<void> {
    for (let round = 0; ; round++) {
      // An election ends before the first round.
      await sleep(this.#files.env.clock, round < fastRounds ? roundMs : slowRoundMs, this.#stopping.signal)
      if (!this.#isNeeded) break
      this.#hasNews = false
      this.#listen()
      for (const address of [...this.addresses, ...this.#hints]) {
        if (this.#visiting.has(address)) continue
        this.#visiting.add(address)
        void this.#visit(address)
          .catch((error: unknown) => {
            this.#options.log.debug('no member found', { address, reason: asStoreError(error, 'ask it').message })
          })
          .finally(() => this.#visiting.delete(address))
      }
    }
    this.#isRunning = false
  }

  async #visit(given: string): Promise<void> {
    const [leaf, ...issuers] = await this.#files.env.network.fetchChain(given, this.#stopping.signal).catch(() => [])
    this.#stopping.signal.throwIfAborted()
    if (leaf?.role !== 'meta' || !this.#files.readTrusted().some((ca) => leaf.isSignedBy(ca))) {
      this.#found.delete(given)
      this.#hints.delete(given)
      if (leaf === undefined && this.#options.seeds.includes(given)) await this.#exchangeHints(given)
      return
    }
    await this.#trustRenewed(issuers)
    const address = certifiedAddress(leaf, splitAddress(given))
    remember(this.#found, address)
    await this.#introduce(address)
    this.#untold.delete(given)
  }

  /** A machine that does not hold the CA's key takes a renewed certificate of the CA from a member. */
  async #trustRenewed(issuers: readonly Certificate[]): Promise<void> {
    const [trusted, nowMs] = [this.#files.readTrusted(), this.#files.env.clock.wallMs()]
    if (trusted.some((ca) => isValidAt(ca, nowMs))) return
    const renewed = issuers.find((one) => isValidAt(one, nowMs) && trusted.some(({ hash }) => hash === one.renews))
    if (renewed !== undefined) await this.#files.write(fileNames.ca, renewed.pem + this.#files.readCa())
  }

  /** Asks the meta node at `address` where the others are, and tells this machine's node about it. */
  async #introduce(address: string): Promise<void> {
    const { member, clusterId } = this.#assignment()
    const certificate = member && this.#files.readCertificate({ role: 'meta', id: member.id }, this.#key)
    if (member === undefined || certificate === undefined) return
    const own = { cert: certificate.pem, key: this.#key.pem }
    const net = this.#files.env.network.connect(this.#files.readCa(), this.#options.log, own)
    const limits = { timeoutMs, signal: this.#stopping.signal }
    try {
      const reply = await net.call(address, raftMethods.hello, { from: member.id, searches: true }, limits)
      if (reply.clusterId !== clusterId) return
      for (const hint of reply.memberAddresses.filter(isAddress)) remember(this.#hints, hint)
      if (reply.node === member.id) return
      const found = { id: reply.node, incarnation: reply.incarnation, addresses: [address] }
      await net.call(this.#own, raftMethods.hello, { from: member.id, found }, limits)
    } finally {
      await net.close()
    }
  }

  #ownHints(): string | undefined {
    const nodes = nodesOfAssignment(this.#assignment())
    const [certificate] = nodes.flatMap((node) => this.#files.readCertificate(node, this.#key) ?? [])
    return certificate && encodeHints(this.#key, certificate, this.addresses)
  }

  /** False for a message from outside the cluster. */
  #takeHints(text: string): boolean {
    const hints = decodeHints(this.#files.env.pki, this.#files.readTrusted(), text)
    for (const hint of hints ?? []) remember(this.#hints, hint)
    return hints !== undefined
  }

  async #exchangeHints(seed: string): Promise<void> {
    const [text, hasLeader] = [this.#ownHints(), this.#hasLeader && this.#found.size > 0]
    const answer = text && (await this.#files.env.network.hints?.exchange(seed, text, this.#stopping.signal))
    if (this.#takeHints(answer ?? '') && hasLeader) this.#untold.delete(seed)
  }

  /** It keeps listening after the search, for machines that start later. */
  #listen(): void {
    const { listenHost, port } = this.#options
    if (listenHost === undefined || this.#assignment().member !== undefined) return
    const answer = (text: string): string | undefined => (this.#takeHints(text) ? this.#ownHints() : undefined)
    // The node of a former member may still have the port.
    const tryLater = (): undefined => (this.#listener = undefined)
    this.#listener ??= this.#files.env.network.hints?.listen(listenHost, port, answer).catch(tryLater)
  }

  async #stopListening(): Promise<void> {
    const listener = this.#listener
    this.#listener = undefined
    await (await listener)?.close()
  }
}
