/** The judge's testbed in the simulator: machines that run the code of `holdfast server`, and an operator. */

import { StoreError } from '../../model/errors.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { retryUntilSolved } from '../check/retry.ts'
import type { RecoveryContext } from '../recovery/context.ts'
import type { ServerDisk } from '../recovery/disk.ts'
import { Operator } from '../recovery/operator.ts'
import { Oracle } from '../recovery/oracle.ts'
import type { SimServer } from '../recovery/server.ts'
import { User } from '../recovery/user.ts'
import { epochMs } from '../world/clock.ts'
import type { Seeded } from '../world/seed.ts'
import { SimExports } from './exports.ts'
import type { ExportNames, ExportRun, ExportSource, Repair, Testbed } from './testbed.ts'

/** The time within which `status` must show a fault, and the advice must end it. */
const patienceMs = 150_000

export class Servers implements Testbed {
  readonly hasOtherWriters = false
  readonly delayMaxMs = 40_000
  readonly exports: SimExports
  store: Store
  withRestoredSite?: NonNullable<Testbed['withRestoredSite']>
  readonly #context: RecoveryContext
  readonly #random: Seeded
  readonly #servers: readonly SimServer[]
  readonly #operator: Operator
  /** The machines that have lost power. */
  readonly #off = new Set<SimServer>()

  constructor(context: RecoveryContext, servers: readonly SimServer[]) {
    this.#context = context
    this.#random = context.random.fork('losses')
    this.#servers = servers
    this.store = context.connect()
    this.exports = new SimExports(context, servers)
    // The judge has its own model, so this oracle tracks no object.
    const oracle = new Oracle(servers)
    this.#operator = new Operator(context, oracle, new User(context, oracle))
  }

  get #running(): SimServer[] {
    return this.#servers.filter((server) => !this.#off.has(server))
  }

  /** The running machines that are no witness. */
  get #serving(): SimServer[] {
    return this.#running.filter(({ isWitness }) => !isWitness)
  }

  nowMs(): number {
    return epochMs + this.#context.world.nowMs
  }

  sleep(delayMs: number): Promise<void> {
    return this.#context.sleep(delayMs)
  }

  until(what: string, isDone: (status: ClusterStatus) => boolean): Promise<void> {
    return retryUntilSolved(this.#context.world, { who: 'operator', what, forMs: patienceMs }, async () => {
      const status = await this.store.admin.status()
      return isDone(status) ? undefined : status.summary
    })
  }

  /** Waits until each machine that is on serves and votes. */
  untilUp(): Promise<void> {
    const running = this.#running
    return this.until('all machines serve', ({ nodes, meta }) =>
      running.every(
        ({ name, isReady, isWitness, address }) =>
          isReady &&
          (isWitness || nodes.some(({ machine, health }) => machine === name && health === 'up')) &&
          meta.some((member) => member.address === address && member.reachable && member.role !== 'learner'),
      ),
    )
  }

  async revert(bucket: string, prefix: string, at: number): Promise<string | undefined> {
    const { rewind } = this.store
    this.#context.tell(`revert ${bucket}/${prefix}`)
    const point = await rewind.begin(bucket, { at, prefix })
    let [failure, after]: (string | undefined)[] = []
    do {
      const { isComplete, loss, outcomes, next } = await rewind.step(point, { after, limit: 20 })
      if (!isComplete) failure = JSON.stringify(loss ?? outcomes.find(({ action }) => action !== 'restore') ?? {})
      after = next
    } while (after !== undefined)
    return failure
  }

  async loseDisks(count: number): Promise<Repair> {
    const working = this.#running.flatMap((server) =>
      server.disks.filter((disk) => !disk.isDead).map((disk) => ({ server, disk })),
    )
    const lost = this.#random.shuffle(working).slice(0, count)
    for (const { disk } of lost) {
      this.#context.tell(`${disk.directory.path} dies`)
      disk.die()
    }
    return async () => {
      await this.untilNoticed()
      for (const { server, disk } of lost) await this.#replace(server, disk)
    }
  }

  /** A fault that the cluster cannot know of yet makes no line of `status` a lie. */
  untilNoticed(): Promise<void> {
    const dead = this.#running.flatMap(({ disks }) => disks.flatMap((disk) => (disk.isDead ? disk.directory.path : [])))
    const off = [...this.#off].map(({ name }) => name)
    const witnesses = [...this.#off].flatMap(({ isWitness, address }) => (isWitness ? address : []))
    return this.until(
      'status shows the fault',
      ({ nodes, meta }) =>
        !meta.some(({ address, reachable }) => reachable && witnesses.includes(address)) &&
        nodes
          .filter(({ mode }) => mode !== 'decommissioned')
          .every(({ machine, health, disks }) =>
            off.includes(machine)
              ? health === 'down'
              : disks.every(({ path, state }) => state !== 'ok' || !dead.includes(path)),
          ),
    )
  }

  async #replace(server: SimServer, disk: ServerDisk): Promise<void> {
    // Its whole machine may have been replaced since.
    if (!disk.isDead) return
    const name = `${server.name}:${disk.directory.path}`
    this.#context.tell(`disk replace ${name}`)
    disk.swap()
    await this.store.admin.disks.replace(name)
    await this.untilUp()
  }

  async loseMachines(count: number): Promise<Repair> {
    const lost = this.#random.shuffle(this.#running).slice(0, count)
    for (const server of lost) {
      this.#context.tell(`${server.name} loses power`)
      this.#off.add(server)
      await server.end('power cut')
    }
    return async () => {
      await this.untilNoticed()
      for (const server of lost) {
        // The restore of all metadata starts every machine.
        if (!this.#off.has(server)) continue
        if (this.#random.chance(0.5)) await this.#replaceMachine(server)
        else server.start()
        this.#off.delete(server)
        await this.untilUp()
      }
    }
  }

  async #replaceMachine(server: SimServer): Promise<void> {
    this.#context.tell(`machine remove ${server.name}, and join`)
    await this.store.admin.machines.remove(server.name, { timeoutMs: patienceMs })
    for (const name of server.data.names) server.data.at(name).wipe()
    for (const disk of server.disks) disk.swap()
    server.start({ start: 'join', join: this.#serving[0]?.address })
  }

  async loseAndRestoreMetadata(): Promise<void> {
    const [servers, operator] = [this.#servers, this.#operator]
    this.#context.tell('all metadata is lost')
    for (const server of servers) await server.end('power cut')
    await this.store.close()
    for (const { data } of servers) data.at('meta').wipe()
    this.#off.clear()
    const isWhole = async ({ meta }: ClusterStatus): Promise<boolean> =>
      meta.filter(({ role, reachable }) => reachable && role !== 'learner').length === servers.length
    const isRecovered = await operator.recover(servers, patienceMs, isWhole)
    this.store = this.#context.connect()
    if (!isRecovered) throw new StoreError('UNAVAILABLE', `the advice does not help: ${operator.lastStatus}`)
    await this.untilUp()
    await operator.resumeDeletes()
  }

  exportDisks(names: ExportNames, source: ExportSource): Promise<ExportRun> {
    return this.exports.run(names, source, this.#random.pick(this.#serving))
  }
}
