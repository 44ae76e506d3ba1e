/** A machine that runs `holdfast server`: real meta and storage nodes under a model of the supervisor. */

import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import type { Command } from '../../core/meta/schema/commands.ts'
import { addressOf } from '../../model/address.ts'
import { storagePortOffset } from '../../model/enrollment/machines.ts'
import type { SimContext } from '../cluster/context.ts'
import { metaConfig, type Timers } from '../cluster/meta-config.ts'
import { MetaHost } from '../cluster/meta-host.ts'
import { RealStorageHost } from '../cluster/storage-host.ts'
import type { SimProcess } from '../world/clock.ts'

const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
export const firstPort = 7400

export interface MemberAddress {
  readonly id: string
  readonly address: string
}

export interface MachinePlace {
  readonly name: string
  readonly host: string
  readonly zone: string
}

export class SimMachine {
  readonly place: MachinePlace
  readonly publicKey: Uint8Array
  readonly storages: RealStorageHost[] = []
  meta: MetaHost | undefined
  isRunning = true
  /** It reaches no other machine. */
  isCutOff = false
  /** Its meta node cannot start, as when another program has the port. */
  isPortTaken = false
  readonly #context: SimContext
  readonly #timers: Timers
  /** The saved list. */
  #members: readonly MemberAddress[]

  constructor(context: SimContext, timers: Timers, place: MachinePlace, members: readonly MemberAddress[]) {
    this.#context = context
    this.#timers = timers
    this.place = place
    this.publicKey = context.random.fork('machine key').bytes(16)
    this.#members = members
  }

  get address(): string {
    return addressOf(this.place.host, firstPort)
  }

  get processes(): SimProcess[] {
    return [...this.storages, ...(this.meta === undefined ? [] : [this.meta])].map(({ host }) => host)
  }

  /** Starts an empty meta node. Without other members it creates a cluster. */
  startMeta(id: string, witness = false): void {
    const { address } = this
    const { name: machine, zone } = this.place
    const peers = [...this.#members.filter((one) => one.address !== address), { id, address }]
    const own = { id, listen: address, advertise: [address], peers, machine, zone, witness, gcGraceMs: 900_000 }
    this.meta = new MetaHost(this.#context, { ...metaConfig(0, 1, this.#timers), ...own }, diskTimes, {})
    // The leader may remove it at any time, and then it exits.
    this.meta.removed = true
    this.meta.start()
  }

  /** Does what the record says. Returns the report of a lost directory, if one is due. */
  follow(record: MachineRecord, members: readonly MemberAddress[]): Command | undefined {
    this.#members = members
    for (const id of record.storageIds.slice(this.storages.length)) this.addStorage(id)
    const member = record.lostMember ? undefined : record.member
    if (this.meta?.host.id !== member?.id) this.loseMeta()
    if (member === undefined || this.meta !== undefined) return undefined
    if (member.state === 'member') return { kind: 'noteLostMember', nowMs: 0, publicKey: this.publicKey, id: member.id }
    if (!this.isPortTaken) this.startMeta(member.id, record.role === 'witness')
    return undefined
  }

  addStorage(id: string): void {
    const { name, host, zone } = this.place
    const { heartbeatMs, downMs } = this.#timers.health
    const saved = (): string[] => this.#members.map(({ address }) => address)
    const address = addressOf(host, firstPort + storagePortOffset + this.storages.length)
    const place = {
      id,
      zone,
      address,
      machine: name,
      heartbeatMs,
      metaSilenceMs: downMs / 2,
      get meta(): string[] {
        return saved()
      },
    }
    const storage = new RealStorageHost(this.#context, place, diskTimes, 1)
    this.storages.push(storage)
    storage.start()
  }

  /** Stops the meta node, whose directory is gone or moved aside. */
  loseMeta(): void {
    if (this.meta?.host.alive === true) this.meta.crash()
    this.meta = undefined
  }

  crash(): void {
    this.isRunning = false
    for (const node of [...this.storages, this.meta]) if (node?.host.alive === true) node.crash()
  }

  restart(): void {
    this.isRunning = true
    for (const node of [...this.storages, this.meta]) if (node?.host.alive === false) node.start()
  }
}
