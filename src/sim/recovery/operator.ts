/**
 * An operator who knows nothing of the fault, and runs the commands that the servers and `status` print. Where a message
 * offers a choice, the operator takes the other history only if users miss objects.
 */

import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Seeded } from '../world/seed.ts'
import type { ServerFlags } from './command.ts'
import type { RecoveryContext } from './context.ts'
import type { Oracle } from './oracle.ts'
import type { SimServer } from './server.ts'
import { tryCall, type User } from './user.ts'

const lookMs = 2000
/** A cluster without a leader, or with an outdated one, gets this long before anything is restored. */
const patienceMs = 12_000
const restoreAdvice = /"holdfast server --restore(?: --backup (\S+))? --data ([^\s"]+)/
const moveAdvice = /"mv \S+\/meta \S+\/([^\s"']+)'?"/

export class Operator {
  /** The number of advised commands that were run. */
  commands = 0
  /** Users have written to two histories, so no restore can bring all objects. The operator changes sides once. */
  movesLeft: number = Number.POSITIVE_INFINITY
  /** The power fails during one of the next commands. */
  cutsPower = false
  /** What `status` said last. */
  lastStatus = ''
  readonly #context: RecoveryContext
  readonly #oracle: Oracle
  readonly #user: User
  readonly #random: Seeded
  /** The machines that are switched on. */
  #servers: readonly SimServer[] = []

  constructor(context: RecoveryContext, oracle: Oracle, user: User) {
    this.#context = context
    this.#oracle = oracle
    this.#user = user
    this.#random = context.random.fork('operator')
  }

  /** Undefined without a leader. */
  async status(): Promise<ClusterStatus | undefined> {
    const status = await tryCall(this.#context, ({ admin }) => admin.status({ timeoutMs: lookMs }))
    const text = status?.codes.map(({ code, summary }) => `${code}: ${summary}`).join('; ') ?? 'no leader'
    if (text !== this.lastStatus) this.#context.world.note('operator', `status: ${text}`)
    this.lastStatus = text
    return status
  }

  /** Starts these machines, and follows their advice until `isDone`. False if that takes longer than `forMs`. */
  async recover(
    servers: readonly SimServer[],
    forMs: number,
    isDone: (status: ClusterStatus) => Promise<boolean>,
  ): Promise<boolean> {
    const { world } = this.#context
    this.#servers = this.#random.shuffle(servers)
    const endMs = world.nowMs + forMs
    let progressMs = world.nowMs
    while (world.nowMs < endMs) {
      for (const server of this.#servers)
        if (!server.isRunning && server.failure === undefined) await this.#start(server)
      await this.#context.sleep(lookMs)
      const status = await this.status()
      if (status !== undefined && servers.every(({ isReady }) => isReady) && (await isDone(status))) return true
      if (status !== undefined && !this.lastStatus.includes('META_OUTDATED')) await this.#followRunning(status)
      else if (world.nowMs - progressMs < patienceMs && servers.some(({ isRunning }) => isRunning)) continue
      else await this.#followLeaderless()
      progressMs = world.nowMs
    }
    return false
  }

  async #start(server: SimServer, flags?: ServerFlags): Promise<void> {
    const random = this.#random
    server.start(flags)
    if (!this.cutsPower || random.chance(0.5)) return
    this.cutsPower = false
    await this.#context.sleep(random.pick([30, 100, 2000]) * random.unit())
    if (!server.isRunning) return
    this.#context.tell(`power cut of ${server.name}`)
    await server.end('power cut')
  }

  async #followRunning({ meta }: ClusterStatus): Promise<void> {
    const unlisted = await this.#user.unlisted()
    if (unlisted === undefined) return
    const wantsOther = unlisted.length > 0 && this.movesLeft > 0
    const leader = meta.find(({ role }) => role === 'leader')?.address
    for (const server of this.#servers) {
      const { failure } = server
      if (failure === undefined) continue
      const aside = moveAdvice.exec(failure)?.[1]
      if (aside !== undefined && !wantsOther) this.#moveAside(server, aside)
      else if (failure.includes('--join')) await this.#run(server, { start: 'join', join: leader })
      else if (await this.#restoreAsAdvised(failure)) return
      else await this.#repeat(server)
    }
    if (wantsOther) await this.#restoreAsAdvised(this.lastStatus)
    else if (unlisted.length === 0 && this.lastStatus.includes('has another history')) await this.resumeDeletes()
  }

  /** Gives up every other history. Call it only if users miss no object. */
  async resumeDeletes(): Promise<void> {
    this.#oracle.check('before deletes were resumed')
    this.#oracle.orphans = []
    if (await tryCall(this.#context, ({ admin }) => admin.deletes.resume().then(() => true)))
      this.#context.tell('deletes resume')
  }

  async #followLeaderless(): Promise<void> {
    const servers = this.#servers
    const interrupted = servers.find(({ failure }) => failure?.includes('was interrupted'))
    if (interrupted !== undefined) return this.#repeat(interrupted)
    const advice = [this.lastStatus, ...servers.flatMap(({ lines }) => lines)].findLast((line) =>
      restoreAdvice.test(line),
    )
    // The manual says the same for machines that have lost their whole data directory.
    const anywhere =
      advice?.includes('on one machine') ?? servers.some(({ failure }) => failure?.includes('no cluster'))
    const hasOwn = ({ data }: SimServer): boolean => data.names.includes('meta')
    const full = servers.filter(({ isWitness }) => !isWitness)
    if (anywhere) await this.#restore(full.find(hasOwn) ?? this.#random.pick(full))
    else if (advice !== undefined) await this.#restoreAsAdvised(advice)
    else for (const server of servers) server.failure = undefined
  }

  async #repeat(server: SimServer): Promise<void> {
    if (server.failure?.includes('was interrupted')) await this.#restore(server)
    else await this.#start(server)
  }

  #moveAside(server: SimServer, name: string): void {
    this.#context.tell(`mv on ${server.name}`)
    this.commands++
    server.data.at(name).copyFrom(server.data.at('meta'))
    server.data.at('meta').wipe()
    server.failure = undefined
  }

  async #run(server: SimServer, flags: ServerFlags): Promise<void> {
    this.#oracle.check('before an advised command')
    this.#context.tell(
      `--${flags.start}${flags.backup === undefined ? '' : ` --backup ${flags.backup}`} on ${server.name}`,
    )
    this.commands++
    await server.end('stop')
    await this.#start(server, flags)
  }

  /** False if the message advises no restore on a machine that is on. */
  async #restoreAsAdvised(message: string): Promise<boolean> {
    const [, backup, dir] = restoreAdvice.exec(message) ?? []
    const server = this.#servers.find(({ data }) => data.path === dir)
    if (server === undefined) return false
    this.movesLeft--
    await this.#restore(server, backup?.replaceAll("'", ''))
    return true
  }

  async #restore(server: SimServer, backup?: string): Promise<void> {
    await this.#run(server, { start: 'restore', backup })
    await server.untilEnded()
    this.#oracle.check('during a restore')
    const refusal = server.failure ?? ''
    for (const one of this.#servers) one.failure = undefined
    if (refusal.includes('stop the other servers')) {
      await Promise.all(this.#servers.map((one) => one.end('stop')))
      await this.#restore(server, backup)
    } else if (refusal.includes('on machine')) await this.#restoreAsAdvised(refusal)
  }
}
