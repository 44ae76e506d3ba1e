/** The leader's checks before a join: the token's secret, the nodes that are taken over, and the address. */

import { emptyBytes, utf8 } from '../../base/bytes.ts'
import { checkJoin, type JoinCommand } from '../../core/meta/machines/join.ts'
import { isRemovedStorageNode, readTokens, revokedMsOf } from '../../core/meta/machines/read.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { unknownToken } from '../../core/meta/machines/tokens.ts'
import { addressOf, isAddress } from '../../model/address.ts'
import { enrollmentLimits, storageCountVersion, storagePortOffset } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { proposeTo } from '../rpc/propose.ts'
import { type EnrollmentDeps, requireSecured } from './deps.ts'
import { type MachineSessions, runsElsewhere } from './sessions.ts'
import { isOrphaned } from './token-creators.ts'

/** Wrong tokens that one host may send in a period. */
const wrongTokensMax = 10
const periodMs = 10_000
const hostsMax = 1024
/** In the record of a machine whose address another one has taken. */
const vacatedPort = 1

/** One request, whose signature is verified. */
export interface CheckIn {
  readonly request: holdfast.v1.CheckInRequest
  readonly challenge: Uint8Array
  /** An earlier request on the stream has proven this key. */
  readonly provenKey?: Uint8Array | undefined
  /** The caller's IP address. */
  readonly from: string
  readonly signal: AbortSignal
}

/** Rejects with CONDITION_FAILED unless the address in the request leads to its sender. */
export async function probeCaller(deps: EnrollmentDeps, { request, challenge }: CheckIn): Promise<void> {
  const address = addressOf(request.host, request.port + storagePortOffset)
  const problem = await requireSecured(deps).driver.probe(address, challenge)
  if (problem === undefined) return
  const advice = 'check --advertise, --listen and the firewall'
  throw new StoreError('CONDITION_FAILED', `the cluster cannot reach this machine at ${problem}: ${advice}`)
}

export class Admission {
  readonly #deps: EnrollmentDeps
  readonly #sessions: MachineSessions
  /** By host, since `#sinceMs`. */
  readonly #wrongTokens = new Map<string, number>()
  #sinceMs = Number.NEGATIVE_INFINITY

  constructor(deps: EnrollmentDeps, sessions: MachineSessions) {
    this.#deps = deps
    this.#sessions = sessions
  }

  /** Resolves when the machine is recorded. */
  async admit(checkIn: CheckIn, join: holdfast.v1.JoinDetails): Promise<void> {
    const deps = this.#deps
    this.#checkSecret(checkIn.from, join)
    const { publicKey, host, port, s3Names } = checkIn.request
    const { tokenId, name, zone, storageIds } = join
    const metaId = this.#wasReplaced(join.metaId) ? '' : join.metaId
    const command: JoinCommand = {
      kind: 'joinMachine',
      nowMs: deps.env.clock.wallMs(),
      tokenId,
      publicKey,
      name,
      host,
      port,
      zone,
      s3Names,
      storageIds,
      metaId,
      replacesKey: emptyBytes,
    }
    const former = checkJoin(deps.machine.points.records, command)
    this.#checkCreator(tokenId)
    if (metaId !== '') this.#checkMember(metaId, addressOf(host, port))
    await probeCaller(deps, checkIn)
    if (former !== undefined && (await this.#presence(former, checkIn)) !== 'stopped') {
      const advice = 'stop it first, or use empty disks if these are copies'
      const running = `which is running at ${addressOf(former.host, former.port)}`
      throw new StoreError('ALREADY_EXISTS', `these disks belong to machine ${former.name}, ${running}: ${advice}`)
    }
    const nodes =
      storageIds.length > 0 ? this.#keptNodes(storageIds, former) : await this.#newNodes(checkIn, join.storageCount)
    // The caller decides how long the probes take.
    this.#checkCreator(tokenId)
    await proposeTo(deps, { ...command, ...nodes, replacesKey: former?.publicKey ?? emptyBytes })
  }

  /** A machine keeps a node whose disks are absent now, so that they can return. The order decides the ports. */
  #keptNodes(brought: readonly string[], former: MachineRecord | undefined): Pick<JoinCommand, 'storageIds'> {
    const kept = former?.storageIds.filter((id) => !isRemovedStorageNode(this.#deps.machine.points.records, id)) ?? []
    return { storageIds: [...new Set([...kept, ...brought])] }
  }

  /** A node behind a firewall would count as up but be unreachable, so the machine gets only those whose ports answer. */
  async #newNodes({ request, challenge }: CheckIn, asked: number): Promise<Pick<JoinCommand, 'storageCount'>> {
    if ((this.#deps.machine.cluster()?.version ?? 0) < storageCountVersion) return {}
    const { driver } = requireSecured(this.#deps)
    let storageCount = 1
    for (; storageCount < Math.min(asked, enrollmentLimits.newStorageIdsMax); storageCount++) {
      const address = addressOf(request.host, request.port + storagePortOffset + storageCount)
      if (!isAddress(address) || (await driver.probe(address, challenge)) !== undefined) break
    }
    return storageCount > 1 ? { storageCount } : {}
  }

  #checkCreator(tokenId: string): void {
    const { points } = this.#deps.machine
    const nowMs = this.#deps.env.clock.wallMs()
    if (!readTokens(points.records).some((token) => token.id === tokenId && isOrphaned(points, token, nowMs))) return
    const cause = `token ${tokenId} was revoked with the key or the rights of its creator`
    throw new StoreError('UNAUTHENTICATED', `${cause}: get a new one with "holdfast token create"`)
  }

  /** Rejects while the machine that the caller wants to move may be running at its recorded address. */
  async checkStopped(machine: MachineRecord, checkIn: CheckIn): Promise<void> {
    const presence = await this.#presence(machine, checkIn)
    if (presence === 'running') throw runsElsewhere(machine)
    if (presence === 'stopped') return
    const problem = `something still answers at ${machine.host}, the former address of machine ${machine.name}`
    throw new StoreError('UNAVAILABLE', `${problem}: wait until its storage node counts as down`)
  }

  /**
   * Takes the caller's new address from the record of a stopped machine. Otherwise two machines that have swapped their
   * addresses would wait for each other. That machine records its own address when it starts.
   */
  async vacate(checkIn: CheckIn, caller: MachineRecord): Promise<void> {
    const deps = this.#deps
    const holderOf = (port: number): MachineRecord | undefined =>
      deps.machine.points
        .machines()
        .find((one) => one.host.toLowerCase() === checkIn.request.host.toLowerCase() && one.port === port)
    const holder = holderOf(checkIn.request.port)
    if (holder === undefined || holder.name === caller.name || holder.isRevoked) return
    const address = addressOf(holder.host, holder.port + storagePortOffset)
    if ((await requireSecured(deps).driver.probe(address, checkIn.challenge)) !== undefined) return
    const [presence] = await Promise.all([this.#presence(holder, checkIn), this.checkStopped(caller, checkIn)])
    if (presence !== 'stopped' || holderOf(holder.port)?.name !== holder.name) return
    let port = vacatedPort
    while (holderOf(port) !== undefined) port++
    const { publicKey, host, s3Names } = holder
    await proposeTo(deps, { kind: 'renewMachine', nowMs: deps.env.clock.wallMs(), publicKey, host, port, s3Names })
  }

  /**
   * Whether the machine runs at its recorded address, and is not the caller. After an election its supervisor and its
   * storage node may both need longer than the wait to find the leader, so an open port counts until the node is down.
   */
  async #presence(
    machine: MachineRecord,
    { request, challenge, signal }: CheckIn,
  ): Promise<'running' | 'port-open' | 'stopped'> {
    const address = addressOf(machine.host, machine.port + storagePortOffset)
    const { sessions, topology } = await this.#deps.control.loadedLeader()
    const isNotDown = (id: string): boolean => (topology.nodes.get(id)?.health ?? 'down') !== 'down'
    const [answers, isTaken] = await Promise.all([
      this.#sessions.anotherAnswers(machine, request.instance, signal),
      machine.port !== vacatedPort &&
        machine.storageIds.some(isNotDown) &&
        requireSecured(this.#deps).driver.isTaken(address, challenge),
    ])
    if (answers || machine.storageIds.some((id) => sessions.of(id) !== undefined)) return 'running'
    return isTaken ? 'port-open' : 'stopped'
  }

  /** A machine that was stopped by a revocation may return after the leader has replaced its member. */
  #wasReplaced(id: string): boolean {
    const { machine, replicator } = this.#deps
    const isRevoked = revokedMsOf(machine.points.records, { role: 'meta', id }) !== undefined
    return isRevoked && !replicator.status().peers.some((one) => one.id === id)
  }

  /** Only a caller who has the secret learns whether a token exists, or why it has ended. */
  #checkSecret(from: string, { tokenId, tokenSecret }: holdfast.v1.JoinDetails): void {
    const nowMs = this.#deps.env.clock.monotonicMs()
    if (nowMs - this.#sinceMs >= periodMs || this.#wrongTokens.size >= hostsMax) {
      this.#wrongTokens.clear()
      this.#sinceMs = nowMs
    }
    const wrong = this.#wrongTokens.get(from) ?? 0
    if (wrong >= wrongTokensMax) {
      throw new StoreError('OVERLOADED', `too many wrong tokens came from ${from}: try again in ${periodMs / 1000} s`)
    }
    const { crypto } = requireSecured(this.#deps)
    const token = readTokens(this.#deps.machine.points.records).find(({ id }) => id === tokenId)
    const isRight = crypto.equal(crypto.sha256(utf8(tokenSecret)), token?.secretHash ?? new Uint8Array(32))
    if (token !== undefined && isRight) return
    this.#wrongTokens.set(from, wrong + 1)
    throw new StoreError('UNAUTHENTICATED', unknownToken)
  }

  #checkMember(id: string, address: string): void {
    const member = this.#deps.replicator.status().peers.find((one) => one.id === id && one.role !== 'witness')
    if (member === undefined) {
      const advice = 'join without its directory'
      throw new StoreError('CONDITION_FAILED', `meta node ${id} is not a full member of the cluster: ${advice}`)
    }
    if (member.addresses.includes(address)) return
    const where = `meta node ${id} has the address ${member.addresses.join(', ')}, not ${address}`
    throw new StoreError('CONDITION_FAILED', `${where}: give the machine that host and first port`)
  }
}
