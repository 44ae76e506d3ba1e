/** A machine with a data directory and disks, on which `holdfast server` is started, stopped and killed. One without disks is a witness. */

import type { MetaNode } from '../../meta/meta.ts'
import { addressOf } from '../../model/address.ts'
import { isStoreError } from '../../model/errors.ts'
import type { SimProcess } from '../world/clock.ts'
import { SimDataDirectory, SimDirectory } from '../world/directories.ts'
import { SimDevice } from '../world/disk.ts'
import { ServerCommand, type ServerFlags } from './command.ts'
import { capacityBytes, diskTimes, firstPort, type RecoveryContext } from './context.ts'
import { ServerDisk } from './disk.ts'
import { SimLauncher } from './launcher.ts'
import type { ServerPlace } from './supervisor.ts'

/** `RestartSec` of the unit. */
const restartMs = 2000

export const endings = ['stop', 'kill', 'power cut'] as const
export type Ending = (typeof endings)[number]

export class SimServer implements ServerPlace {
  readonly name: string
  readonly host: string
  readonly address: string
  readonly data: SimDataDirectory
  readonly disks: readonly ServerDisk[]
  readonly launcher: SimLauncher = new SimLauncher(() => this.data.at('.').files)
  /** What the last command has printed. */
  lines: string[] = []
  /** The error with which the last command has exited. */
  failure: string | undefined
  readonly #context: RecoveryContext
  #command: ServerCommand | undefined

  constructor(context: RecoveryContext, number: number, diskCount: number) {
    this.#context = context
    this.name = diskCount === 0 ? 'w' : 'abcde'.charAt(number)
    this.host = `10.0.0.${number + 1}`
    this.address = addressOf(this.host, firstPort)
    const random = context.random.fork(this.name)
    const device = (): SimDevice => new SimDevice(context.world, random.fork('device'), diskTimes, capacityBytes)
    this.data = new SimDataDirectory(`/${this.name}/data`, random.fork('data'), device())
    this.disks = Array.from(
      { length: diskCount },
      (_, i) => new ServerDisk(new SimDirectory(`/${this.name}/disk${i + 1}`, random.fork('disk'), device())),
    )
  }

  get isWitness(): boolean {
    return this.disks.length === 0
  }

  get metaNode(): MetaNode | undefined {
    return this.#command?.supervisor.metaNode
  }

  get processes(): readonly SimProcess[] {
    return this.#command?.supervisor.processes ?? []
  }

  get isRunning(): boolean {
    return this.#command !== undefined
  }

  get isReady(): boolean {
    return this.#command?.isReady === true
  }

  readonly say = (line: string): void => {
    this.#context.world.note(this.name, `says: ${line}`)
    this.lines.push(line)
  }

  /** The process of `holdfast server` itself. */
  get mainProcess(): SimProcess | undefined {
    return this.#command?.supervisor.host
  }

  /** Stops the server, and starts it again as systemd does. */
  restart(): void {
    this.end('stop')
      .then(() => this.#startAfter(restartMs))
      .catch((error: unknown) => this.#context.fail(error))
  }

  #startAfter(delayMs: number): void {
    this.#context.world.after(delayMs, 'systemd starts a server', undefined, () => {
      if (!this.isRunning) this.start()
    })
  }

  start(flags: ServerFlags = {}): void {
    const { launcher } = this
    const trialMs = launcher.choose()
    const fault = launcher.faults.get(launcher.running)
    if (fault === 'crashes') return this.#startAfter(restartMs)
    if (fault === 'hangs') return trialMs === undefined ? undefined : this.#startAfter(2 * trialMs)
    const command = new ServerCommand(this.#context, this, flags)
    if (trialMs !== undefined) {
      this.#context.world.after(trialMs, 'a trial ends', undefined, () => {
        if (this.#command === command && !launcher.isRecorded) this.restart()
      })
    }
    this.#command = command
    this.lines = []
    this.failure = undefined
    this.#run(command).catch((error: unknown) => this.#context.fail(error))
  }

  async #run(command: ServerCommand): Promise<void> {
    try {
      await command.run()
    } catch (error) {
      if (this.#command !== command) return
      if (!isStoreError(error) || error.code === 'INTERNAL') throw error
      this.failure = error.message
      this.say(error.message)
    }
    if (this.#command === command) await this.end('kill')
  }

  async untilEnded(): Promise<void> {
    while (this.isRunning) await this.#context.sleep(100)
  }

  /** Kills only the server's own process. Its children notice that, and stop cleanly. */
  async killSupervisor(): Promise<void> {
    const supervisor = this.#command?.supervisor
    if (supervisor !== undefined) supervisor.host.paused = true
    await Promise.race([supervisor?.stopAll(), this.#context.sleep(10_000)])
    await this.end('kill')
  }

  async end(ending: Ending): Promise<void> {
    if (ending === 'stop') {
      this.#command?.stopping.abort()
      return this.untilEnded()
    }
    this.#command?.supervisor.killAll()
    this.#command = undefined
    if (ending === 'power cut') {
      for (const directory of [this.data, ...this.disks.map((disk) => disk.directory)]) directory.crash()
      return
    }
    // The kernel writes out what a killed process has left in the page cache.
    this.data.copyFrom(this.data.copy())
    for (const disk of this.disks) disk.copyFrom(disk.copy())
  }
}

/** The first machine creates the cluster, and the others join it in turn. */
export async function createCluster(context: RecoveryContext, servers: readonly SimServer[]): Promise<void> {
  for (const [at, server] of servers.entries()) {
    server.start(at === 0 ? { start: 'init' } : { start: 'join', join: servers[0]?.address })
    while (!server.isReady) await context.sleep(200)
  }
}
