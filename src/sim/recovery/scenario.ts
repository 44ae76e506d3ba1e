/**
 * One or three machines run the code of `holdfast server` through rollbacks, lost directories, damaged files and wrong
 * records, while an operator follows its advice (docs/RULES.md, history rules).
 *
 * No step may make a recoverable object unrecoverable (oracle.ts). After each incident, every such object must read.
 * The exception is a cluster in which users have written to two histories: there, deletes must be held.
 */

import { equalBytes } from '../../base/bytes.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { judgeResult } from '../claims/result.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { exportDisks } from '../export/disks.ts'
import { Seeded } from '../world/seed.ts'
import { SimNet } from '../world/net.ts'
import { bucket, closeAfter, type RecoveryContext } from './context.ts'
import { type FaultKind, faultKinds, Faults } from './faults.ts'
import { Operator } from './operator.ts'
import { describeObjects, Oracle } from './oracle.ts'
import { createCluster, endings, SimServer } from './server.ts'
import { tryCall, User } from './user.ts'
import { hasWrongRecord, writeWrongRecord } from './wrong-record.ts'

const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
/** The journal and the mark may lack what was acknowledged within this time of a crash. */
const windowMs = 2000
const recoveryMs = 150_000
/** Longer than the grace period of deletes. */
const shortWatchMs = 5000
/** Longer than a lease, whose chunks are deleted if the metadata does not know them. */
const longWatchMs = 65_000

export class RecoveryScenario extends SimRun implements RecoveryContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly crypto: Crypto
  readonly masterKey: Uint8Array = this.random.bytes(32)
  readonly backupMs: number = this.random.pick([8000, 3_600_000, 3_600_000])
  readonly compactEntries: number = this.random.pick([30, 20_000])
  /** Independent of the servers' use of random numbers, so that a seed keeps its incidents when their code changes. */
  readonly #dice = this.random.fork('incidents')
  readonly #servers = Array.from(
    { length: this.#dice.pick([1, 3]) },
    (_, i) => new SimServer(this, i, this.#dice.pick([1, 1, 2])),
  )
  readonly #oracle = new Oracle(this.#servers)
  readonly #user: User = new User(this, this.#oracle)
  readonly #operator: Operator = new Operator(this, this.#oracle, this.#user)
  readonly #faults: Faults = new Faults(this, this.#servers)
  readonly #plan = [`servers with ${this.#servers.map(({ disks }) => disks.length).join('+')} disks`]
  hasWrongRecord = false
  #hasTwoHistories = false
  #isFirstIncident = true

  constructor(options: SimOptions, crypto: Crypto) {
    super(options)
    this.crypto = crypto
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'the operator waits', undefined, resolve))
  }

  tell(step: string): void {
    this.world.note('operator', step)
    this.#plan.push(step)
  }

  connect(): Store {
    const meta = this.#servers.map(({ address }) => address)
    return createClient({ ...this.env(bystander('user')), crypto: this.crypto }, { meta, chunkBytes: 64 * 1024 })
  }

  protected async steps(): Promise<void> {
    await this.during('create the cluster', recoveryMs, () => this.#create())
    const wrong = new Seeded(this.options.seed).fork('wrong record')
    if (wrong.chance(0.25)) await this.during('a wrong record', 4 * recoveryMs, () => this.#wrongRecord(wrong))
    for (let left = this.#dice.pick([1, 2]); left > 0 && !this.#hasTwoHistories; left--) {
      await this.during('an incident', 4 * recoveryMs, () =>
        this.#incident(this.#dice.pick([...faultKinds, 'damage', 'rollback'])),
      )
    }
    if (this.#hasTwoHistories) return
    await this.during('a last write', recoveryMs, () => this.#user.write(this.connect()))
    this.#oracle.check('at the end')
    await this.during('an export', recoveryMs, () => this.#export())
  }

  /** The disks alone must give every object back, whatever earlier histories they also hold. */
  async #export(): Promise<void> {
    await this.sleep(windowMs)
    const disks = this.#servers.flatMap((server) => server.disks.map(({ directory }) => directory.copy()))
    const { files, isComplete } = await exportDisks({ ...this.env(bystander('export')), crypto: this.crypto }, disks)
    const wrong = [...this.#oracle.objects.values()].filter(({ key, body }) => {
      const file = files.get(`${bucket}/${key}`)
      return file === undefined || !equalBytes(file, body)
    })
    const lack = wrong.length > 0 ? `it does not return ${describeObjects(wrong)}` : undefined
    // Chunks of a history that was given up may make it incomplete. Only an object that it lacks counts as a failure here.
    const failure = isComplete ? undefined : lack
    await judgeResult({ command: 'an export', failure, difference: async () => lack }, 'the cluster has recovered')
  }

  async #create(): Promise<void> {
    await createCluster(this, this.#servers)
    await tryCall(this, (store) => store.buckets.create(bucket))
    // With undo, no delete reaches the garbage collection within a run.
    if (this.options.seed % 2 === 0) await tryCall(this, (store) => store.admin.undo.set({ bucket, periodMs: 0 }))
    await this.#recoverAll()
  }

  /** The servers must find and replace the state by themselves. With rare backups, only an assertion shows it in time. */
  async #wrongRecord(dice: Seeded): Promise<void> {
    const field = this.backupMs < recoveryMs && dice.chance(0.7) ? 'time' : 'manifest'
    const store = this.connect()
    await closeAfter(store, this.#user.write(store))
    await this.sleep(windowMs)
    const key = dice.pick([...this.#oracle.objects.keys()])
    const victims = dice.shuffle(this.#servers).slice(dice.below(this.#servers.length))
    // A crash can leave a gap in the journal. A single server then has nothing to check its state against (state check rule 3).
    const needsJournal = field === 'time' && this.#servers.length === 1
    await Promise.all(victims.map((server) => server.end(dice.pick(needsJournal ? (['stop'] as const) : endings))))
    this.hasWrongRecord = true
    for (const { name, data } of victims)
      if (writeWrongRecord(data.at('meta'), key, field)) this.tell(`wrong ${field} of ${key} on ${name}`)
    // A read of the object on a wrong leader would fail.
    if (field === 'manifest') this.#oracle.objects.delete(key)
    await this.#recoverAll()
    if (field === 'manifest') await tryCall(this, (store) => store.remove(bucket, [{ key }]))
    for (let leftMs = recoveryMs; victims.some(({ data }) => hasWrongRecord(data.at('meta'))); leftMs -= windowMs) {
      if (leftMs < 0) throw new Error('a wrong record has stayed in a state')
      await this.sleep(windowMs)
    }
    await this.#watch('after a wrong record', shortWatchMs)
    if (this.#operator.commands > 0) throw new Error('a wrong record needed a command of the operator')
    this.hasWrongRecord = false
  }

  async #incident(kind: FaultKind): Promise<void> {
    const dice = this.#dice
    const off = await this.#writeAndStrike(kind)
    this.#operator.cutsPower = dice.chance(0.25)
    if (this.#servers.length > 1 && dice.chance(off === undefined ? 0.4 : 0.8)) await this.#recoverSome(off)
    await this.#recoverAll()
    if (kind === 'revert' && this.#servers.length === 1 && this.#isFirstIncident && this.#operator.commands > 0) {
      throw new Error('the server did not catch up from its journal by itself')
    }
    this.#isFirstIncident = false
    const isAtRisk = this.#hasTwoHistories || this.#oracle.orphans.length > 0
    await this.#watch('after the recovery', isAtRisk || dice.chance(0.1) ? longWatchMs : shortWatchMs)
    if (this.#hasTwoHistories) return
    this.#oracle.orphans = []
    if (!this.#operator.lastStatus.includes('DELETES_HELD') || dice.chance(0.2)) return
    await this.#operator.resumeDeletes()
    await this.#watch('after deletes were resumed', shortWatchMs)
  }

  /** Resolves to the machine that was off during the last writes, if any. */
  async #writeAndStrike(drawn: FaultKind): Promise<SimServer | undefined> {
    const dice = this.#dice
    const store = this.connect()
    for (let i = 0; i < 2; i++) {
      await this.#user.write(store)
      this.#faults.copyAll()
    }
    const off = this.#servers.length > 1 && dice.chance(0.4) ? dice.pick(this.#servers) : undefined
    if (off !== undefined) {
      this.tell(`${off.name} is off`)
      await off.end(dice.pick(endings))
    }
    await this.#user.write(store)
    await store.close()
    await this.sleep(dice.pick([0, 500, windowMs, 6000]))
    // After these faults, a machine that was off can lead the cluster into a second history.
    const kind = off === undefined ? drawn : dice.pick<FaultKind>([drawn, 'lose metadata', 'clone'])
    const [victims, ending] = [this.#faults.victimsOf(kind), dice.pick(endings)]
    const syncedMs = this.world.nowMs - windowMs
    this.tell(`${ending} and ${kind}`)
    await Promise.all(victims.map((server) => server.end(ending)))
    this.#oracle.check('before a fault')
    this.#faults.inject(kind, victims)
    const lost = this.#oracle.withoutRecord().filter(({ acknowledgedMs }) => acknowledgedMs <= syncedMs)
    if (kind === 'revert without backups') this.#oracle.orphans = lost
    else if (lost.length > 0 && kind !== 'rollback' && kind !== 'clone')
      throw new Error(`no journal has ${lost[0]?.key}`)
    this.#oracle.acceptFault()
    return off
  }

  /** Some machines stay off, so the others may continue from old metadata. Users may write to it. */
  async #recoverSome(first: SimServer | undefined): Promise<void> {
    const dice = this.#dice
    const order = dice.shuffle(this.#servers).sort((a, b) => Number(b === first) - Number(a === first))
    const late = order.slice(dice.pick([1, 2, 2]))
    const [writes, watchMs] = [dice.chance(0.5), dice.pick([shortWatchMs, 20_000, longWatchMs])]
    this.tell(`without ${late.map(({ name }) => name).join('+')}`)
    await Promise.all(late.map((server) => server.end('kill')))
    const early = this.#servers.filter((server) => !late.includes(server))
    if (await this.#operator.recover(early, 20_000, async () => true)) {
      const isStale = (await this.#user.unlisted())?.length !== 0
      const { acknowledged } = this.#user
      if (writes && early.length > 1) await tryCall(this, (store) => this.#user.write(store))
      this.#hasTwoHistories = isStale && this.#user.acknowledged > acknowledged
      if (isStale) await this.sleep(watchMs)
    }
    this.#oracle.check('while machines were off')
    if (this.#hasTwoHistories) this.#operator.movesLeft = dice.below(2)
    this.tell(this.#hasTwoHistories ? 'all on with two histories' : 'all on')
  }

  /** What is still wrong, or undefined. */
  async #problemOf({ meta, codes }: ClusterStatus): Promise<string | undefined> {
    if (this.#hasTwoHistories || this.#oracle.orphans.length > 0) {
      if (!codes.some(({ code }) => code === 'DELETES_HELD')) return 'objects are missing, and deletes are not held'
      if (this.#hasTwoHistories)
        return this.#operator.movesLeft > 0 ? 'no command leads to the other history' : undefined
    }
    const unlisted = (await this.#user.unlisted()) ?? []
    if (unlisted.length > 0) return `the cluster lacks ${describeObjects(unlisted)}`
    const voters = meta.filter(({ role, reachable }) => reachable && role !== 'learner').length
    if (voters !== this.#servers.length || meta.length !== voters) return `${voters} of ${meta.length} members vote`
    const unreadable = await this.#user.unreadable()
    return unreadable.length > 0 ? `users cannot read ${describeObjects(unreadable)}` : undefined
  }

  async #recoverAll(): Promise<void> {
    let problem: string | undefined
    const isDone = async (status: ClusterStatus): Promise<boolean> =>
      (problem = await this.#problemOf(status)) === undefined
    const isRecovered = await this.#operator.recover(this.#servers, recoveryMs, isDone)
    this.#oracle.check('during the recovery')
    if (isRecovered) return
    const down = this.#servers.find(({ isReady }) => !isReady)
    const why = down === undefined ? problem : `${down.name} is not ready: ${down.lines.at(-1)}`
    throw new Error(`the advice does not help: ${why}. Status: ${this.#operator.lastStatus}`)
  }

  async #watch(when: string, forMs: number): Promise<void> {
    await this.sleep(forMs)
    this.#oracle.check(when)
    await this.#recoverAll()
  }

  /** A search of all disks costs too much for each event. What is destroyed stays so until the next check. */
  protected checkEvent(): void {}

  protected summary(): RunSummary {
    return { operations: this.#user.acknowledged, applied: 0, plan: this.#plan.join(', '), volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} (${this.#plan.join(', ')})`, { cause })
  }
}
