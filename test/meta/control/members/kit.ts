/** A cluster of `server` machines in virtual time, with the real nodes and SDK. */

import { expect } from 'chai'
import type { StoreError } from '../../../../src/model/errors.ts'
import type { PutOptions, Store } from '../../../../src/sdk/api/types.ts'
import { createClient } from '../../../../src/sdk/client.ts'
import { MemberAddresses } from '../../../../src/sdk/meta/member-addresses.ts'
import { ReadinessMonitor } from '../../../../src/sdk/readiness/monitor.ts'
import { History } from '../../../../src/sim/check/history.ts'
import { Invariants } from '../../../../src/sim/check/invariants.ts'
import type { Timers } from '../../../../src/sim/cluster/meta-config.ts'
import { bystander, type RunSummary, SimRun } from '../../../../src/sim/cluster/run.ts'
import { Fleet } from '../../../../src/sim/members/fleet.ts'
import type { MachinePlace, SimMachine } from '../../../../src/sim/members/machine.ts'
import { slowTimers } from '../../../../src/sim/members/scenario.ts'
import { SimNet } from '../../../../src/sim/world/net.ts'
import type { LoggedEvent } from '../../../../src/sim/world/sinks.ts'
import { turns } from '../../../../tools/turns.ts'

const netFaults = { delayMinMs: 0.2, delayMeanMs: 0.5, lossRate: 0, duplicateRate: 0 }

export function placeOf(name: string): MachinePlace {
  return { name, host: `10.0.0.${name.charCodeAt(0) - 96}`, zone: 'z1' }
}

export class Servers extends SimRun {
  readonly net = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly invariants = new Invariants([], new History())
  readonly scrubs = false
  readonly logs: LoggedEvent[] = []
  readonly fleet: Fleet
  readonly store: Store = this.connect()
  /** The leader's configuration must never have fewer voters. */
  votersMin = 0
  readonly #keys: string[] = []

  constructor(timers: Timers = slowTimers) {
    super({ seed: 1, turns, chaosMs: 0, healMs: 0 })
    this.fleet = new Fleet(this, timers)
  }

  /** A healthy cluster with a machine for each letter, and some objects. */
  static async of(names: string, timers?: Timers): Promise<Servers> {
    const servers = new Servers(timers)
    const { fleet, store } = servers
    await servers.wait(fleet.init(placeOf('a')))
    await servers.wait(store.admin.defaults.set({ replicas: 'grow' }))
    await servers.wait(store.buckets.create('photos'))
    for (const name of names.slice(1)) await servers.wait(fleet.join(placeOf(name)))
    await servers.voters(...names.split('', 3))
    await servers.healthy()
    await servers.put(4)
    return servers
  }

  /** The servers a and b, and the witness w. */
  static async withWitness(timers?: Timers): Promise<Servers> {
    const servers = await Servers.of('ab', timers)
    await servers.joinWitness('w')
    await servers.voters('a', 'b', 'w')
    return servers
  }

  async joinWitness(name: string): Promise<void> {
    await this.wait(this.fleet.createToken('witness'))
    await this.wait(this.fleet.join(placeOf(name), { role: 'witness' }))
  }

  connect(): Store {
    const meta = ['10.0.0.1:7400', '10.0.0.2:7400']
    return createClient(this.env(bystander('client')), { meta, chunkBytes: 64 * 1024, retryMs: 60_000 })
  }

  /** The readiness probes of a gateway that a balancer checks. `changes` gets each new verdict. */
  async gateway(id: string, meta: readonly string[]) {
    const host = bystander(`gateway-${id}`)
    const [env, members] = [this.env(host), new MemberAddresses(meta)]
    await this.wait(createClient(env, { meta, members }).buckets.list())
    const changes: string[] = []
    const onChange = (unready = 'ready'): void => void changes.push(unready)
    const monitor = new ReadinessMonitor(env, { meta, members, identity: { id, startedMs: 1 }, needed: 2, onChange })
    const check = (): void => {
      monitor.checked()
      env.clock.after(500, check)
    }
    check()
    return { host, changes }
  }

  /** The newest machine of that name. */
  machine(name: string): SimMachine {
    return this.fleet.machines.findLast(({ place }) => place.name === name)!
  }

  wait<T>(work: Promise<T>, limitMs = 600_000): Promise<T> {
    return this.during('a step of the test', limitMs, () => work)
  }

  pass(ms: number): Promise<void> {
    return this.runFor(ms)
  }

  /** The error with which `work` rejects, as `CODE: message`. */
  refusal(work: Promise<unknown>): Promise<string> {
    return this.wait(work.then(String, ({ code, message }: StoreError) => `${code}: ${message}`))
  }

  async eventually(what: string, isDone: () => boolean | Promise<boolean>, limitMs = 600_000): Promise<void> {
    await this.during(what, limitMs, async () => {
      while (!(await isDone())) await this.fleet.sleep(limitMs / 600)
    })
  }

  /** Waits until exactly these members vote and are reachable. */
  voters(...ids: readonly string[]): Promise<void> {
    return this.eventually(`the voters are ${ids.join()}`, () => this.fleet.settledVoters?.join() === ids.join())
  }

  healthy(): Promise<void> {
    const witnesses = this.fleet.records.flatMap(({ role, name }) => (role === 'witness' ? name : []))
    const running = this.fleet.machines.filter(({ isRunning, place }) => isRunning && !witnesses.includes(place.name))
    return this.eventually('the cluster is healthy', async () => {
      const { verdict, nodes } = await this.store.admin.status()
      const up = new Set(nodes.flatMap(({ health, machine }) => (health === 'up' ? machine : [])))
      return verdict === 'healthy' && running.every(({ place, isRunning }) => !isRunning || up.has(place.name))
    })
  }

  async put(count: number, options: PutOptions = {}): Promise<void> {
    for (let i = 0; i < count; i++) {
      const key = `key-${this.#keys.length}`
      await this.wait(this.store.put('photos', key, key, options))
      this.#keys.push(key)
    }
  }

  async expectReadable(): Promise<void> {
    for (const key of this.#keys) {
      const bytes = await this.wait(this.store.get('photos', key).then((object) => object.bytes()))
      expect(Buffer.from(bytes).toString()).to.equal(key)
    }
  }

  protected override logged(event: LoggedEvent): void {
    this.logs.push(event)
    if (event.level === 'error') this.fail(new Error(`${event.event}: ${JSON.stringify(event.fields)}`))
  }

  protected checkEvent(): void {
    const voters = this.votersMin === 0 ? [] : this.fleet.peers.filter(({ role }) => role !== 'learner')
    if (voters.length > 0) expect(voters.length, 'voters').to.be.at.least(this.votersMin)
  }

  protected steps(): Promise<void> {
    throw new Error('the test drives this run')
  }

  protected summary(): RunSummary {
    throw new Error('the test drives this run')
  }

  protected failure(cause: Error): Error {
    return cause
  }
}
