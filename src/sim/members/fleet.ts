/**
 * The machines of a simulated cluster that runs `holdfast server`. Joins and the supervisors' calls need certificates,
 * so they go straight to the leader's state.
 */

import { decode } from '../../base/schema.ts'
import { machineKeys, type MachineRecord, machinesRecord } from '../../core/meta/machines/schema.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import type { PeerStatus } from '../../meta/common/types.ts'
import type { MetaNode } from '../../meta/meta.ts'
import type { MachineRole } from '../../model/enrollment/machines.ts'
import { equalBytes } from '../../base/bytes.ts'
import type { SimContext } from '../cluster/context.ts'
import type { Timers } from '../cluster/meta-config.ts'
import { firstPort, type MachinePlace, type MemberAddress, SimMachine } from './machine.ts'

const tokenIds: Readonly<Record<MachineRole, string>> = {
  server: '0'.repeat(12),
  storage: '1'.repeat(12),
  witness: '2'.repeat(12),
}

interface JoinOptions {
  readonly role?: MachineRole
  readonly storageIds?: readonly string[]
  readonly storageCount?: number
}

export class Fleet {
  /** Also those that were removed. */
  readonly machines: SimMachine[] = []
  readonly #context: SimContext
  readonly #timers: Timers

  constructor(context: SimContext, timers: Timers) {
    this.#context = context
    this.#timers = timers
  }

  /** The machine whose meta node leads in the highest term. */
  get leader(): SimMachine | undefined {
    const termOf = ({ meta }: SimMachine): number => meta?.node?.status().term ?? 0
    const leading = this.machines.filter(({ meta }) => meta?.node?.status().role === 'leader')
    return leading.sort((a, b) => termOf(b) - termOf(a))[0]
  }

  get #node(): MetaNode | undefined {
    return this.leader?.meta?.node
  }

  /** Empty without a leader. */
  get peers(): readonly PeerStatus[] {
    return this.#node?.status().peers ?? []
  }

  get records(): readonly MachineRecord[] {
    const bytes = this.#node?.peek(machineKeys.machines())
    return bytes === undefined ? [] : decode(machinesRecord, bytes)
  }

  get #members(): MemberAddress[] {
    return this.peers.map(({ id, addresses: [address = ''] }) => ({ id, address }))
  }

  /** The ids of the voters, if all are reachable, none is joining, and the records agree. Otherwise undefined. */
  get settledVoters(): string[] | undefined {
    const { peers, records } = this
    const isSettled =
      peers.length > 0 &&
      peers.every(({ role, reachable }) => role !== 'learner' && reachable) &&
      records.every(({ member, lostMember }) => {
        return (
          member === undefined || (member.state === 'member' && !lostMember && peers.some(({ id }) => id === member.id))
        )
      })
    return isSettled ? peers.map(({ id }) => id) : undefined
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#context.world.after(delayMs, 'the fleet waits', undefined, resolve))
  }

  /** A machine that has not joined. */
  add(place: MachinePlace): SimMachine {
    const machine = new SimMachine(this.#context, this.#timers, place, this.#members)
    this.machines.push(machine)
    return machine
  }

  /** Creates the cluster on its first machine. */
  async init(place: MachinePlace): Promise<SimMachine> {
    const machine = this.add(place)
    machine.startMeta(place.name)
    const authority = { cert: '', sealedKey: new Uint8Array(), certificateMs: 1, adminKeyId: '', s3KeyId: '' }
    await this.propose({ kind: 'importAuthority', nowMs: 0, ...authority })
    for (const role of ['server', 'storage'] as const) await this.createToken(role)
    await this.enroll(machine)
    this.#supervise().catch((error: unknown) => this.#context.fail(error))
    return machine
  }

  async createToken(role: MachineRole): Promise<void> {
    const token = { id: tokenIds[role], secretHash: new Uint8Array(32), role, usesMax: 0, ttlMs: 86_400_000 * 365 }
    await this.propose({ kind: 'createToken', nowMs: 0, ...token })
  }

  async join(place: MachinePlace, options: JoinOptions = {}): Promise<SimMachine> {
    const machine = this.add(place)
    await this.enroll(machine, options)
    return machine
  }

  /** It brings its meta node, if it has one. */
  async enroll(
    { place, publicKey, meta }: SimMachine,
    { role = 'server', storageIds = [], ...count }: JoinOptions = {},
  ): Promise<void> {
    const nodes = { ...count, storageIds, metaId: meta?.host.id ?? '', replacesKey: new Uint8Array() }
    const location = { ...place, port: firstPort, s3Names: [] }
    await this.propose({ kind: 'joinMachine', nowMs: 0, tokenId: tokenIds[role], publicKey, ...location, ...nodes })
  }

  /** Retries until a leader of a founded cluster answers. Throws if it refuses. */
  async propose(command: Command): Promise<void> {
    for (;;) {
      const node = this.#node
      const asked = node !== undefined && node.applied().index > 2 ? node.propose(command) : undefined
      // A leader that crashes never answers.
      const reply = await Promise.race([asked?.catch(() => undefined), this.sleep(5000)])
      if (reply?.ok === true) return
      if (reply !== undefined) throw new Error(`${command.kind} was refused: ${reply.message}`)
      await this.sleep(100)
    }
  }

  async #supervise(): Promise<void> {
    for (;;) {
      await this.sleep(this.#timers.health.heartbeatMs / 2)
      const { leader, records } = this
      if (leader === undefined || records.length === 0) continue
      for (const machine of this.machines) {
        if (!machine.isRunning || (machine !== leader && (machine.isCutOff || leader.isCutOff))) continue
        const record = records.find(({ publicKey }) => equalBytes(publicKey, machine.publicKey))
        if (record?.role === 'witness') this.#node?.machineSessions.take(record, record.name)
        const report = record && machine.follow(record, this.#members)
        if (report !== undefined) this.#node?.propose(report).catch(() => undefined)
        if (this.#node?.peek(machineKeys.retired(machine.publicKey)) !== undefined) machine.crash()
      }
    }
  }

  /** Drops all packets between the machine and the others. */
  cutOff(machine: SimMachine): void {
    machine.isCutOff = true
    for (const other of this.machines.flatMap((one) => (one === machine ? [] : one.processes))) {
      for (const own of machine.processes) {
        this.#context.net.drop(own, other)
        this.#context.net.drop(other, own)
      }
    }
  }

  heal(): void {
    for (const machine of this.machines) machine.isCutOff = false
    this.#context.net.heal()
  }
}
