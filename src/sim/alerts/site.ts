/** Machines that run the code of `holdfast server` with an alert target and a heartbeat, and checks of what arrives. */

import type { Clock } from '../../ports/clock.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { bucket, closeAfter, type RecoveryContext } from '../recovery/context.ts'
import { createCluster, SimServer } from '../recovery/server.ts'
import { SimNet } from '../world/net.ts'
import { alertUrl, heartbeatUrl, type ReceivedAlert, SimReceiver } from './receiver.ts'

const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
const scriptMs = 3 * 3_600_000

export type AlertScript = (site: AlertSite) => Promise<void>

export class AlertSite extends SimRun implements RecoveryContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly crypto: Crypto
  readonly masterKey: Uint8Array = this.random.bytes(32)
  readonly backupMs: number = 3_600_000
  readonly compactEntries: number = 20_000
  readonly receiver: SimReceiver = new SimReceiver(this.world)
  readonly servers: readonly SimServer[]
  readonly #script: AlertScript
  readonly #plan: string[]
  #checked = 0

  /** `pair`: two servers and a witness. */
  constructor(options: SimOptions, crypto: Crypto, machines: number | 'pair', script: AlertScript) {
    super(options)
    this.crypto = crypto
    const draw = (): number => this.random.pick([1, 2])
    this.servers =
      machines === 'pair'
        ? [2, 2, 0].map((disks, i) => new SimServer(this, i, disks))
        : Array.from({ length: machines }, (_, i) => new SimServer(this, i, draw()))
    this.#script = script
    this.#plan = [`servers with ${this.servers.map(({ disks }) => disks.length).join('+')} disks`]
  }

  posterOf(machine: string, clock: Clock): OpenPoster {
    return this.receiver.posterOf(machine, clock)
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'the operator waits', undefined, resolve))
  }

  tell(step: string): void {
    this.world.note('operator', step)
    this.#plan.push(step)
  }

  connect(): Store {
    const meta = this.servers.flatMap(({ isWitness, address }) => (isWitness ? [] : address))
    return createClient({ ...this.env(bystander('user')), crypto: this.crypto }, { meta })
  }

  withStore<T>(use: (store: Store) => Promise<T>): Promise<T> {
    const store = this.connect()
    return closeAfter(store, use(store))
  }

  /** Starts the servers that are off, and waits until all are ready. */
  async startAll(): Promise<void> {
    for (const server of this.servers) if (!server.isRunning) server.start()
    while (!this.servers.every(({ isReady }) => isReady)) await this.sleep(500)
  }

  /** The next message must arrive within `withinMs`, and its title must match. */
  async expectMessage(title: RegExp, withinMs: number): Promise<ReceivedAlert> {
    const endMs = this.world.nowMs + withinMs
    while (this.receiver.messages.length === this.#checked && this.world.nowMs < endMs) await this.sleep(500)
    const message = this.receiver.messages[this.#checked++]
    if (message !== undefined && title.test(message.title)) return message
    throw new Error(
      `expected ${title} within ${withinMs / 1000} s, and got ${JSON.stringify(message?.text ?? 'nothing')}`,
    )
  }

  /** Resolves to the number of heartbeats meanwhile. */
  async expectSilence(forMs: number): Promise<number> {
    const { heartbeats } = this.receiver
    await this.sleep(forMs)
    const message = this.receiver.messages[this.#checked]
    if (message !== undefined) throw new Error(`an unexpected message: ${JSON.stringify(message.text)}`)
    return this.receiver.heartbeats - heartbeats
  }

  async #create(): Promise<void> {
    await createCluster(this, this.servers)
    await this.withStore(async (store) => {
      await store.admin.alerts.add('ops', { url: alertUrl })
      await store.admin.alerts.add('pulse', { url: heartbeatUrl, heartbeatMs: 30_000 })
      await store.buckets.create(bucket)
      await store.put(bucket, 'object', this.random.bytes(1000))
    })
    await this.expectMessage(/test of alert target ops/, 0)
    await this.expectSilence(this.random.between(20_000, 30_000))
  }

  protected async steps(): Promise<void> {
    await this.during('create the cluster', 300_000, () => this.#create())
    await this.during('the incident', scriptMs, () => this.#script(this))
  }

  protected checkEvent(): void {}

  protected summary(): RunSummary {
    return { operations: this.receiver.messages.length, applied: 0, plan: this.#plan.join(', '), volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} (${this.#plan.join(', ')})`, { cause })
  }
}
