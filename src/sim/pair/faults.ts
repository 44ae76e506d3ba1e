/** The failures and returns of two servers and a witness, and the network between them. */

import { hostOf } from '../../model/address.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { retryUntilSolved } from '../check/retry.ts'
import type { RecoveryContext } from '../recovery/context.ts'
import type { ServerDisk } from '../recovery/disk.ts'
import type { SimServer } from '../recovery/server.ts'
import type { SimProcess } from '../world/clock.ts'
import type { Links } from '../world/net.ts'
import type { PairFault, Step } from './plan.ts'

const witnessRoundTripMs = 40
const commandMs = 1000
/** A command that needs a leader may have to wait for all other steps. */
const patienceMs = 240_000

interface ActiveFault {
  readonly fault: PairFault
  readonly peer: string | undefined
  /** `status` had said that any machine may fail. */
  readonly isPromised: boolean
}

const silentFaults: readonly (PairFault | undefined)[] = ['power cut', 'freeze', 'silence']

function dyingDisks({ disks }: SimServer, fault: PairFault | undefined): readonly ServerDisk[] {
  return fault === 'dead disks' ? disks : disks.slice(0, fault === 'dead disk' ? 1 : 0)
}

export class PairFaults implements Links {
  /** By machine. */
  readonly active: Map<string, ActiveFault> = new Map()
  hasLostDisk = false
  lastReturnMs = 0
  readonly #context: RecoveryContext
  readonly #machines: readonly SimServer[]

  constructor(context: RecoveryContext, machines: readonly SimServer[]) {
    this.#context = context
    this.#machines = machines
  }

  #ends({ id }: SimProcess, address: string): readonly [string, string] {
    return [id.replace(/\/.*/, ''), this.#machines.find(({ host }) => host === hostOf(address))?.name ?? '']
  }

  delayMs(client: SimProcess, address: string): number {
    const [from, to] = this.#ends(client, address)
    return (from === 'w') === (to === 'w') ? 0 : witnessRoundTripMs / 2
  }

  isDown(client: SimProcess, address: string): boolean {
    if (this.active.size === 0) return false
    const [from, to] = this.#ends(client, address)
    return from !== to && (this.isSilent(from) || this.isSilent(to) || this.isCut(from, to))
  }

  isSilent(machine: string): boolean {
    return silentFaults.includes(this.active.get(machine)?.fault)
  }

  isCut(one: string, other: string): boolean {
    return this.active.get(one)?.peer === other || this.active.get(other)?.peer === one
  }

  /** False if the machines that run may lack the quorum, the newest log or some chunks. */
  get mustServe(): boolean {
    return this.active.size <= 1 && [...this.active].every(([name, { isPromised }]) => isPromised || name === 'w')
  }

  async strike(
    server: SimServer,
    { fault: drawn = 'kill', peer }: Step,
    isPromised: boolean,
    store: Store,
  ): Promise<void> {
    const { name } = server
    // Disks that hold the only replicas must return.
    const fault = dyingDisks(server, drawn).length > 0 && !isPromised ? 'power cut' : drawn
    this.#context.tell(`${fault} of ${name}${peer ? ` to ${peer}` : ''}${isPromised ? '' : ' without a promise'}`)
    if (fault === 'maintenance') await this.#maintain(name, isPromised, store)
    this.active.set(name, { fault, peer, isPromised })
    // Without power, a machine closes no connection. Its processes end when it starts again.
    if (fault === 'power cut' || fault === 'freeze') for (const host of server.processes) host.paused = true
    if (fault === 'kill') await server.end('kill')
    if (fault === 'maintenance') await server.end('stop')
    for (const disk of dyingDisks(server, fault)) {
      this.hasLostDisk = true
      disk.die()
    }
  }

  /** After a refusal, the operator stops the machine all the same. */
  async #maintain(name: string, isPromised: boolean, { admin }: Store): Promise<void> {
    try {
      await admin.machines.maintain(name, isPromised ? {} : { timeoutMs: commandMs })
    } catch (error) {
      if (isPromised || !isStoreError(error) || error.code === 'INTERNAL') throw error
    }
  }

  /** Resolves when the operator's commands have succeeded too. */
  async end(server: SimServer, { admin }: Store): Promise<void> {
    const { name } = server
    const { world } = this.#context
    const fault = this.active.get(name)?.fault
    const command = (what: string, run: () => Promise<unknown>): Promise<void> =>
      retryUntilSolved(world, { who: 'operator', what, forMs: patienceMs }, () => run().then(() => undefined))
    this.#context.tell(`${name} returns`)
    if (fault === 'freeze') for (const host of server.processes) world.resume(host)
    if (fault === 'power cut') await server.end('power cut')
    if (!server.isRunning) server.start()
    if (fault === 'maintenance') await command(`activate ${name}`, () => admin.machines.activate(name))
    for (const disk of dyingDisks(server, fault)) {
      const { path } = disk.directory
      await retryUntilSolved(world, { who: 'operator', what: `see ${path} fail`, forMs: patienceMs }, async () => {
        const disks = (await admin.status()).nodes.flatMap((node) => node.disks)
        return disks.some((one) => one.path === path && one.state === 'ok') ? 'it is ok' : undefined
      })
      disk.swap()
      await command(`replace ${path}`, () => admin.disks.replace(`${name}:${path}`))
    }
    this.active.delete(name)
    this.lastReturnMs = world.nowMs
  }
}
