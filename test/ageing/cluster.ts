/** The machines of an ageing run. Each data disk is a small tmpfs. */

import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { appendFileSync, cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Mutex } from '../../src/base/async/mutex.ts'
import { connect, isStoreError, type Store } from '../../src/main/index.ts'
import { metaTimesDefault } from '../../src/sdk/meta/session.ts'
import { freePort, until } from '../support/processes.ts'
import { TestMachine, untilReady } from '../support/server/machines.ts'
import type { Tally } from './tally.ts'
import { witnessToken } from '../support/server/witness.ts'

export interface Sizes {
  /** Puts leave over 100 MiB free, so a disk below 512 MiB cannot be kept 70 % full. */
  readonly diskMiB: number
  /** The size of another program's file on each disk. It saves the time to write, archive and restore that much. */
  readonly foreignMiB: number
  /** Of the small objects. Each takes 8 KB of metadata, and LevelDB's first level holds 10 MiB. */
  readonly keys: number
  /** Of backups and of archive points. */
  readonly intervalSeconds: number
}

export const sizes = {
  normal: { diskMiB: 768, foreignMiB: 0, keys: 1600, intervalSeconds: 10 },
  small: { diskMiB: 512, foreignMiB: 250, keys: 480, intervalSeconds: 5 },
} as const

const smallLimits = {
  HOLDFAST_SMALL_LEVELDB: 'tiny',
  HOLDFAST_SMALL_LIMITS: 'on',
  HOLDFAST_EXTENT_SIZE: '16MiB',
  HOLDFAST_SCRUB_PERIOD: '2m',
  HOLDFAST_LIFECYCLE_DAY: '10s',
}

const overruledLine = 'meta node w is restarted, because it ended (exit code 6): a restore has overruled this witness'

export interface Shape {
  readonly machines: number
  readonly single: boolean
  /** Each machine has a second disk, so that three of them hold stripes of 4+2. */
  readonly stripes: boolean
  /** The archive is in a directory, and not in a bucket. */
  readonly directory: boolean
  readonly sizes: Sizes
}

export class Cluster {
  readonly root: string
  readonly machines: TestMachine[] = []
  /** It lasts through all restarts. */
  store!: Store
  readonly shape: Shape
  /** Held while a machine is away, because the cluster survives only one at a time. */
  readonly faults: Mutex = new Mutex()
  readonly #tally: Tally
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
  readonly #all: TestMachine[] = []
  /** The machines that must not end. */
  readonly #running = new Set<TestMachine>()
  #port = 0
  #witness: TestMachine | undefined
  /** True from the start of a restore until it has made the witness restart. */
  #isOverruling = false
  #outageEndMs = 0

  constructor(root: string, shape: Shape, tally: Tally) {
    this.root = root
    this.shape = shape
    this.#tally = tally
  }

  get running(): TestMachine[] {
    return this.machines.filter((machine) => this.#running.has(machine))
  }

  get #witnesses(): number {
    return this.shape.machines === 2 ? 1 : 0
  }

  disksOf({ disk }: TestMachine): string[] {
    return this.shape.stripes ? [disk, `${disk}-2`] : [disk]
  }

  get disks(): string[] {
    return this.machines.flatMap((machine) => this.disksOf(machine))
  }

  /** Call `close` also if this fails. */
  async create(): Promise<void> {
    this.#port = await freePort()
    for (const name of ['a', 'b', 'c'].slice(0, this.shape.machines)) this.machines.push(this.add(name))
    const [first, ...others] = this.machines as [TestMachine, ...TestMachine[]]
    for (const disk of this.disks) {
      mkdirSync(disk, { recursive: true })
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${this.shape.sizes.diskMiB}m,mode=755`, 'tmpfs', disk])
    }
    const interval = ['--backup-interval', `${this.shape.sizes.intervalSeconds}s`]
    const flagsOf = (machine: TestMachine): string[] => ['--disk', ...this.disksOf(machine), ...interval]
    const single = this.shape.single ? ['--single'] : []
    // No machine can join one that was created with --single.
    await this.start(first, ['--init', ...flagsOf(first), ...(others.length === 0 ? single : [])])
    await Promise.all(
      others.map((machine) => this.start(machine, [...first.joinFlags(), ...flagsOf(machine), ...single])),
    )
    if (this.#witnesses > 0) {
      this.#witness = Object.assign(this.add('w'), { hasDisk: false })
      await this.start(this.#witness, first.joinFlags(await witnessToken(first)))
    }
    await first.untilHealthy(this.machines.length + this.#witnesses, this.machines.length)
    this.store = await connect({ dir: first.dir, meta: this.machines.map(({ host, port }) => `${host}:${port}`) })
  }

  /** A machine with an address of its own. `close` stops it. */
  add(name: string): TestMachine {
    const machine = new TestMachine(this.root, name, `${this.#network}.${this.#all.length + 1}`, this.#port)
    this.#all.push(machine)
    return machine
  }

  /** From now on, the run fails if the server or one of its processes ends. Default: the flags of the last start. */
  async start(
    machine: TestMachine,
    flags?: readonly string[],
    variables: Record<string, string> = smallLimits,
  ): Promise<void> {
    const server = machine.launch(flags, variables)
    createInterface(server.child.stderr!).on('line', (line) => {
      appendFileSync(this.outputOf(machine), `${line}\n`)
      if (this.#isOverruling && machine === this.#witness && line.includes(overruledLine)) this.#isOverruling = false
      else if (/is restarted, because|broken invariant/.test(line)) this.#tally.fail(`machine ${machine.name}: ${line}`)
    })
    await untilReady(server)
    this.#running.add(machine)
    server.child.once('close', (code, signal) => {
      if (machine.running === server && this.#running.delete(machine))
        this.#tally.fail(`machine ${machine.name} ended by itself (${signal ?? code}): ${server.output().slice(-500)}`)
    })
  }

  /** Runs a `server --restore`, which must make a witness restart exactly once. */
  async overrulingWitness(restore: () => Promise<unknown>): Promise<void> {
    this.#isOverruling = this.#witness !== undefined
    await restore()
    await until('the overruled witness restarts', () => !this.#isOverruling)
  }

  /** The file with what the server has printed in all its starts. */
  outputOf({ name }: TestMachine): string {
    return join(this.root, `${name}.log`)
  }

  async stop(machine: TestMachine, how: 'stop' | 'kill' = 'stop'): Promise<void> {
    this.#running.delete(machine)
    if (how === 'kill') return await machine.kill()
    const ended = await machine.stop()
    if (ended?.code !== 0) throw new Error(`machine ${machine.name} stopped with ${ended?.signal ?? ended?.code}`)
  }

  /** Requests that overlap `work` may fail. */
  async outage(work: () => Promise<void>): Promise<void> {
    this.#outageEndMs = Infinity
    await work()
    this.#outageEndMs = Date.now()
  }

  /** Resolves to undefined if an outage made the request fail. No outage excuses an error such as DATA_LOST or NO_SPACE. */
  async attempt<T>(what: string, request: () => Promise<T>): Promise<T | undefined> {
    const startMs = Date.now()
    try {
      return await request()
    } catch (error) {
      const codes = ['UNAVAILABLE', 'NO_QUORUM', 'TIMEOUT', 'SHUTTING_DOWN']
      // A put must wait for a restart, but on a slow host the restart can outlast its retries.
      if (Date.now() - startMs >= metaTimesDefault.retryMs) codes.push('NO_PLACEMENT')
      const isOutage = isStoreError(error) && codes.includes(error.code)
      if (!isOutage || startMs > this.#outageEndMs)
        throw new Error(`${what}: ${isStoreError(error) ? error.code : ''} ${String(error)}`, { cause: error })
      this.#tally.count('requests that failed in a restart')
      return undefined
    }
  }

  /** If `work` fails with DATA_LOST while a machine is away, it runs once more while all machines are up. */
  async repeatingAfterAbsence<T>(work: () => Promise<T>): Promise<T> {
    const startMs = Date.now()
    try {
      return await work()
    } catch (error) {
      const wasAway = this.running.length < this.machines.length || startMs <= this.#outageEndMs
      if (!wasAway || !isStoreError(error) || error.code !== 'DATA_LOST') throw error
      this.#tally.count('losses that ended with a restart')
      return await this.faults.run(work)
    }
  }

  /** Waits until each running machine has a member and a storage node, and with `isWhole` until no replica is missing. */
  async untilUp(isWhole: boolean): Promise<void> {
    await until(
      'the cluster has recovered',
      async () => {
        if (this.#tally.failed.aborted) return true
        const { meta, nodes, chunks, codes } = await this.store.admin.status({ timeoutMs: 5000 })
        const members = meta.filter(({ reachable }) => reachable).length - this.#witnesses
        const up = [members, nodes.filter(({ health }) => health === 'up').length]
        const isCopied = chunks.degraded === 0 && codes.every(({ code }) => code !== 'WRITING_ALONE')
        if (up.every((count) => count === this.running.length) && (!isWhole || isCopied)) return true
        throw new Error(JSON.stringify({ chunks, codes }))
      },
      300_000,
    )
  }

  /** The data disks vanish with this process, so a failed run keeps a copy of each. */
  async close(keepsDisks: boolean): Promise<void> {
    this.#running.clear()
    await Promise.all(this.#all.map((machine) => machine.stop()))
    for (const disk of this.disks) {
      if (keepsDisks) cpSync(disk, `${disk}-copy`, { recursive: true })
      execFileSync('umount', ['--lazy', disk])
    }
  }
}
