/**
 * Two servers and a witness run the code of `holdfast server` with default timers, and fail and return in any order
 * (docs/RULES.md, pair rules). Each server has a client, as its gateway is one. A third client reaches both.
 */

import type { MetaConfig } from '../../config/types.ts'
import { asStoreError, isStoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { checkHistory, History } from '../check/history.ts'
import { retryUntilSolved } from '../check/retry.ts'
import { JudgedVolume } from '../claims/volume.ts'
import { chunkBytes } from '../clients/store-worker.ts'
import { Values } from '../clients/values.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { bucket, type RecoveryContext } from '../recovery/context.ts'
import { createCluster, SimServer } from '../recovery/server.ts'
import { spaceDiskSizes } from '../space/plan.ts'
import { SimNet } from '../world/net.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { PairFaults } from './faults.ts'
import { isAtRest, PairOracle } from './oracle.ts'
import { drawPairPlan, machineNames, type PairPlan, type Step } from './plan.ts'
import { PairUser, sharedKeys, type Workload } from './user.ts'

export const defaultSettings = {
  raft: { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false },
  health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000, refusalsDown: 3 },
  repair: {
    waitDegradedMs: 300_000,
    waitAtRiskMs: 15_000,
    stopGraceMs: 300_000,
    copiesMax: 32,
    copiesPerNode: 8,
    stormMs: 1_800_000,
  },
  gcGraceMs: 900_000,
  gcGraceYields: true,
} as const satisfies Partial<MetaConfig>

const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
const pauseMsMax = 5000
/** After an outage, machines start, and connections and clients leave their backoff. */
const resumeMs = 10_000
/** `status` may miss a shorter fault, and the machine may lack entries for as long again. */
const noticeMs = 3000
const statusEveryMs = 400
const healMs = 120_000

export class PairScenario extends SimRun implements RecoveryContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly crypto: Crypto
  readonly masterKey: Uint8Array = this.random.bytes(32)
  readonly backupMs: number = 3_600_000
  readonly compactEntries: number = this.random.pick([60, 20_000])
  readonly tuning: RecoveryContext['tuning'] = { meta: defaultSettings, metaSilenceMs: 5000, diskSizes: spaceDiskSizes }
  readonly #plan: PairPlan
  readonly #steps: string[]
  readonly #machines: readonly SimServer[]
  readonly #servers: readonly SimServer[]
  readonly #faults: PairFaults
  readonly #oracle: PairOracle
  readonly #work: Workload = { history: new History(), values: new Values(), kept: [] }
  readonly #store: Store
  readonly #volume: JudgedVolume
  readonly #users: readonly PairUser[]
  readonly #outside: PairUser
  #isLoaded = false
  #leader = ''
  #longestMs = 0
  #periods = 0

  constructor(options: SimOptions, crypto: Crypto, plan: PairPlan = drawPairPlan(options.seed)) {
    super(options)
    this.crypto = crypto
    this.#plan = plan
    this.#steps = [`servers with ${plan.disks.join('+')} disks`]
    this.#machines = [...plan.disks, 0].map((disks, at) => new SimServer(this, at, disks))
    this.#servers = this.#machines.filter(({ isWitness }) => !isWitness)
    this.#faults = this.net.links = new PairFaults(this, this.#machines)
    this.#oracle = new PairOracle(this.#servers)
    this.#store = this.connect()
    const nowMs = (): number => this.world.nowMs
    this.#volume = new JudgedVolume({ store: this.connect(), nowMs, sleep: (delayMs) => this.sleep(delayMs) })
    const userOn = (machine: string): PairUser => new PairUser(this, machine, this.connect(machine), this.#work)
    this.#outside = userOn('outside')
    this.#users = [this.#outside, ...this.#servers.map(({ name }) => userOn(name))]
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'a user waits', undefined, resolve))
  }

  tell(step: string): void {
    this.world.note('operator', step)
    this.#steps.push(step)
  }

  connect(machine = 'outside'): Store {
    const meta = this.random.shuffle(this.#servers.map(({ address }) => address))
    const env = { ...this.env(bystander(`${machine}/user`)), crypto: this.crypto }
    return createClient(env, { meta, chunkBytes }, { inlineChunksMax: 2 })
  }

  protected override logged({ event, host, fields }: LoggedEvent): void {
    if (event === 'elected leader') this.#leader = host.replace(/\/.*/, '')
    if (event === 'server writes alone') this.#periods++
    if (event === 'chunk copied' && !this.#faults.hasLostDisk)
      this.watch(() => this.#oracle.checkCopy(String(fields?.['chunk'])))
  }

  protected async steps(): Promise<void> {
    await this.during('create the cluster', healMs, () => this.#create())
    await this.during('the failures and returns', 4 * healMs, () => this.#failAndReturn())
    await this.during('read everything', healMs, () => this.#verify())
    checkHistory(this.#work.history)
  }

  async #create(): Promise<void> {
    await createCluster(this, this.#machines)
    await this.#untilAtRest()
    await this.#store.buckets.create(bucket)
    await this.#volume.create()
    for (let left = 8; left > 0; left--) await this.#outside.keep()
    await this.#untilAtRest()
  }

  async #status(timeoutMs: number): Promise<ClusterStatus> {
    const objects = this.#work.kept.filter(({ chunks }) => chunks.length > 0)
    const status = await this.#store.admin.status({ timeoutMs })
    this.world.note('operator', `status: ${status.summary}`)
    this.watch(() => this.#oracle.checkStatus(status, objects, this.world.nowMs))
    return status
  }

  #untilAtRest(): Promise<void> {
    return retryUntilSolved(this.world, { who: 'operator', what: 'all is healthy', forMs: healMs / 2 }, async () => {
      const status = await this.#status(pauseMsMax)
      if (isAtRest(status) && status.tolerance?.machines === 1) return undefined
      return [status.summary, ...status.codes.map(({ summary }) => summary), JSON.stringify(status.repair)].join('; ')
    })
  }

  async #watchStatus(): Promise<void> {
    while (this.#isLoaded) await Promise.all([this.#status(2000).catch(unlessInternal), this.sleep(statusEveryMs)])
  }

  async #failAndReturn(): Promise<void> {
    await this.#volume.use()
    this.#isLoaded = true
    const running = [this.#watchStatus(), ...this.#users.map((user) => user.run())]
    const returns: Promise<void>[] = []
    for (const work of running) work.catch((error: unknown) => this.fail(error))
    await this.sleep(this.random.between(3000, 4000))
    for (const step of this.#plan.steps) {
      const machine = this.#machines[machineNames.indexOf(step.machine)] as SimServer
      if (step.fault !== undefined) await this.#strike(machine, step)
      else returns.push(this.#faults.end(machine, this.#store).catch((error: unknown) => this.fail(error)))
      await this.sleep(step.waitMs)
    }
    await Promise.all(returns)
    await this.#untilAtRest()
    this.#isLoaded = false
    for (const user of this.#users) user.stopped = true
    await Promise.all(running)
  }

  async #strike(machine: SimServer, step: Step): Promise<void> {
    const { active, lastReturnMs } = this.#faults
    const mayPromise = active.size === 0 && this.world.nowMs > lastReturnMs + noticeMs
    const status = mayPromise ? await this.#status(1000).catch(unlessInternal) : undefined
    await this.#faults.strike(machine, step, Boolean(status?.tolerance?.machines), this.#store)
  }

  async #verify(): Promise<void> {
    const reader = new PairUser(this, 'outside', this.connect(), this.#work)
    for (const key of sharedKeys) await reader.read(key)
    for (const object of this.#work.kept) await reader.readKept(object)
    const error = await this.#volume.crash()
    if (error !== undefined) throw asStoreError(error, 'write the volume')
    const difference = await this.#volume.check()
    if (difference !== undefined) throw new Error(difference)
  }

  protected checkEvent(): void {
    const { last, nowMs } = this.world
    for (const server of this.#servers) if (last?.id === `${server.name}/meta`) this.#oracle.checkApplied(server)
    if (!this.#isLoaded) return
    const faults = this.#faults
    const { mustServe } = faults
    for (const user of this.#users) {
      // The floating address leaves a server that reaches no leader.
      const isCutOff = faults.isSilent(user.machine) || faults.isCut(user.machine, this.#leader)
      if (!mustServe || isCutOff) user.servedFromMs = nowMs + resumeMs
      if (user.call !== undefined) this.#checkPause(user, user.call.startMs, user.call.what)
    }
    this.#checkPause(this.#outside, this.#volume.nextFlushMs, 'the volume')
  }

  #checkPause({ machine, servedFromMs }: PairUser, startMs: number, what: string): void {
    this.#longestMs = Math.max(this.#longestMs, this.world.nowMs - Math.max(startMs, servedFromMs))
    if (this.#longestMs > pauseMsMax) throw new Error(`${what} on ${machine} has waited for ${pauseMsMax} ms`)
  }

  protected summary(): RunSummary {
    const operations = this.#users.reduce((sum, { done }) => sum + done, 0)
    const counts = `${this.#periods} periods alone, longest pause ${Math.round(this.#longestMs)} ms`
    return { operations, applied: 0, plan: `${this.#steps.join(', ')}; ${counts}`, volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} at ${Math.round(this.world.nowMs)} ms (${this.#steps.join(', ')})`, { cause })
  }
}

function unlessInternal(error: unknown): undefined {
  if (!isStoreError(error) || error.code === 'INTERNAL') throw error
}
