/**
 * The machines of a soak: three servers, a fourth that is the second site, and a client with the NBD gateway, the
 * alert target and the archive's store.
 *
 * Each data disk is a small tmpfs in its machine's mount namespace. The data directories, with the logs, are below `root`.
 */

import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { quoted } from '../../src/drills/schedule.ts'
import { type ClusterFile, readClusterFile } from '../../src/main/local/cluster-file.ts'
import type { ClusterStatus } from '../../src/sdk/api/admin-types.ts'
import { addressNeeds, startUnit } from '../support/address/unit.ts'
import { type Chat, startChat } from '../support/alerts/chat.ts'
import { Dialer } from '../support/endpoint/client.ts'
import { type Machine, Network, type Program } from '../support/endpoint/network.ts'
import { type OtherStore, startMinioOn } from '../support/peers/minio-machine.ts'
import type { Requirement } from '../support/requires.ts'
import { childrenOf } from '../support/server/machines.ts'
import { isHealthy } from './checks/health.ts'

export const diskMiB = 320
export const diskPaths: readonly string[] = ['/run/disk-1', '/run/disk-2']
export const floatingAddress = '10.0.0.10'
const clientAddress = '10.0.0.100'
export const lifecycleDayMs = 5000
const holdfast = fileURLToPath(new URL('../../../bin/holdfast', import.meta.url))
const heapProbe = new URL('heap-probe-program.js', import.meta.url).href
const priority = new URL('priority-program.js', import.meta.url).href
export const waitMaxMs = 180_000
const pollMs = { min: 500, max: 5000 }
/**
 * Linux may share the CPU by session (autogroup), and each node has one. In the soak's own session, all servers and commands
 * together would get the share of one node. A starved server gives up the floating address.
 */
const ownSession = ['setsid', '--wait']

export function soakNeeds(): Requirement[] {
  return [...addressNeeds(), 'minio', 'curl']
}

export interface Process {
  /** As the host sees it. */
  readonly pid: number
  /** The word after `holdfast`, or `archiver`. */
  readonly command: string
}

function processesBelow(pid: number): Process[] {
  try {
    const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    const [program = '', , command = ''] = words.filter((word) => !word.startsWith('-'))
    const isHoldfast = /(^|\/)node$/.test(program) && /^[a-z\d]+$/.test(command)
    const isArchiver = words.some((word) => word.startsWith('--archive-dir'))
    return [
      ...(isHoldfast ? [{ pid, command: isArchiver ? 'archiver' : command }] : []),
      ...childrenOf(pid).flatMap(processesBelow),
    ]
  } catch {
    return [] // it has just ended
  }
}

export function send(processes: readonly Process[], signal: NodeJS.Signals): void {
  if (processes.length === 0) throw new Error(`there is no process for ${signal}`)
  for (const { pid } of processes) process.kill(pid, signal)
}

export function killAll(processes: readonly Process[]): void {
  // No process may see another one die.
  send(processes, 'SIGSTOP')
  send(processes, 'SIGKILL')
}

/** Most checks start a process, so the pauses grow with their duration. `check` throws to say what is missing. */
export async function eventually<T>(what: string, signal: AbortSignal, check: () => Promise<T> | T): Promise<T> {
  for (const endMs = Date.now() + waitMaxMs; ;) {
    const startMs = Date.now()
    try {
      return await check()
    } catch (error) {
      if (Date.now() > endMs) throw new Error(`waited ${waitMaxMs / 1000} s until ${what}: ${String(error)}`)
    }
    await delay(Math.min(Math.max(2 * (Date.now() - startMs), pollMs.min), pollMs.max), undefined, { signal })
  }
}

/** A `holdfast` command that keeps running on a machine. */
export class Service {
  readonly machine: Machine
  readonly #log: string
  #program: Program | undefined

  constructor(machine: Machine, root: string) {
    this.machine = machine
    this.#log = join(root, `${machine.name}.log`)
  }

  get processes(): Process[] {
    return this.#program?.isRunning ? processesBelow(this.#program.child.pid!) : []
  }

  /** Resolves when it is ready. */
  async launch(command: readonly string[], signal: AbortSignal): Promise<void> {
    const settings = [`HOLDFAST_LIFECYCLE_DAY=${lifecycleDayMs}ms`, 'HOLDFAST_SMALL_LEVELDB=on']
    const probe = [`NODE_OPTIONS=--import=${heapProbe} --import=${priority}`, `SOAK_MACHINE=${this.machine.name}`]
    const program = this.machine.spawn([...ownSession, 'env', ...settings, ...probe, ...command, '--json'])
    this.#program = program
    program.child.stderr?.on('data', (piece: Buffer) => appendFileSync(this.#log, piece))
    let isReady = false
    program.child.stdout?.once('data', () => (isReady = true))
    await eventually(`${this.machine.name} is ready`, signal, () => {
      if (!isReady && program.isRunning) throw new Error(program.output)
    })
    if (!program.isRunning) throw new Error(`${this.machine.name} did not start: ${program.output}`)
  }

  /** Resolves to the exit code. */
  async ended(): Promise<number | null | undefined> {
    return await this.#program?.ended
  }
}

export class Server extends Service {
  readonly address: string
  readonly dir: string
  readonly paths: readonly string[]

  constructor(machine: Machine, root: string, address: string, paths: readonly string[]) {
    super(machine, root)
    this.address = address
    this.paths = paths
    this.dir = join(root, machine.name)
  }

  get file(): ClusterFile {
    return readClusterFile(this.dir)!
  }

  /** Where this process finds the machine's data disks. */
  get disks(): string[] {
    return this.paths.map((path) => `/proc/${this.machine.pid}/root${path}`)
  }

  async mountEmptyDisk(path: string): Promise<void> {
    await this.machine.run(`mkdir -p ${path}; mount -t tmpfs -o size=${diskMiB}m,mode=755 disk ${path}`)
  }

  async growDisks(addedMiB: number): Promise<void> {
    for (const path of this.paths) await this.machine.run(`mount -o remount,size=${diskMiB + addedMiB}m ${path}`)
  }

  /** Runs `holdfast WORDS` on this machine. Rejects if it fails. */
  async run(words: string, variables: readonly string[] = []): Promise<void> {
    await this.machine.run(quoted(['env', ...variables, holdfast, ...words.split(' ')]))
  }

  /** Without `flags`, it keeps those of its last start. */
  start(signal: AbortSignal, flags: readonly string[] = []): Promise<void> {
    return this.launch([`${holdfast}-launch`, 'server', '--data', this.dir, ...flags], signal)
  }
}

export class Sites {
  readonly root: string
  readonly signal: AbortSignal
  network!: Network
  servers!: readonly [Server, Server, Server]
  second!: Server
  nbd!: Service
  dialer!: Dialer
  chat!: Chat
  vault!: OtherStore

  /** `signal` ends every wait. */
  constructor(root: string, signal: AbortSignal) {
    this.root = root
    this.signal = signal
  }

  get nbdSocket(): string {
    return join(this.root, 'nbd.socket')
  }

  get vaultKey(): string[] {
    const { accessKeyId, secretAccessKey } = this.vault.key
    return [`AWS_ACCESS_KEY_ID=${accessKeyId}`, `AWS_SECRET_ACCESS_KEY=${secretAccessKey}`]
  }

  /** Call `stop` also if this fails. */
  async start(): Promise<void> {
    const { signal } = this
    this.network = await Network.start()
    this.servers = [await this.add('a', 1), await this.add('b', 2), await this.add('c', 3)]
    this.second = await this.add('second', 4, diskPaths.slice(0, 1))
    this.nbd = new Service(await this.network.add('client', [clientAddress]), this.root)
    this.dialer = new Dialer(this.nbd.machine)
    this.chat = await startChat(this.nbd.machine, clientAddress)
    this.vault = await startMinioOn(this.nbd.machine, `${clientAddress}:9000`, join(this.root, 'vault'))
    for (const { machine } of this.servers) startUnit(machine)
    const [first, ...others] = this.servers
    const start = (server: Server, ...flags: string[]): Promise<void> =>
      server.start(signal, [
        ...flags,
        '--machine',
        server.machine.name,
        '--disk',
        ...server.paths,
        '--backup-interval',
        '2m',
      ])
    await Promise.all([start(first, '--init'), start(this.second, '--init')])
    const token = join(first.dir, 'join-token')
    await Promise.all(others.map((server) => start(server, '--join', first.address, '--token-file', token)))
    await this.untilHealthy()
  }

  async add(name: string, number: number, paths: readonly string[] = diskPaths): Promise<Server> {
    const address = `10.0.0.${number}`
    const server = new Server(await this.network.add(name, [address]), this.root, address, paths)
    for (const path of paths) await server.mountEmptyDisk(path)
    return server
  }

  #clusterFlags(servers: readonly Server[]): string[] {
    return ['--dir', servers[0]!.dir, '--meta', servers.map(({ address }) => `${address}:7400`).join()]
  }

  startNbd(flags: readonly string[] = [], servers: readonly Server[] = this.servers): Promise<void> {
    const args = [holdfast, 'nbd', '--socket', this.nbdSocket, ...this.#clusterFlags(servers), ...flags]
    return this.nbd.launch(args, this.signal)
  }

  #commandLine(words: string, servers: readonly Server[]): string {
    const flags = [...words.split(' '), ...this.#clusterFlags(servers)]
    const variables = [`NODE_OPTIONS=--import=${priority}`, ...this.vaultKey]
    const command = quoted([...ownSession, 'env', ...variables, holdfast, ...flags])
    return `XDG_CONFIG_HOME=${quoted([this.root])} ${command}`
  }

  /** Runs `holdfast WORDS` on the client. Rejects if it fails. */
  async run(words: string, input: string = '', timeoutMs: number = 60_000): Promise<void> {
    const command = this.#commandLine(`${words} --timeout ${timeoutMs}ms`, this.servers)
    await this.nbd.machine.run(`printf %s ${quoted([input])} | ${command}`)
  }

  /** The JSON that a command prints, whatever its exit code. */
  async report<T extends object>(words: string, servers: readonly Server[] = this.servers): Promise<T> {
    const text = await this.nbd.machine.run(`${this.#commandLine(`${words} --json`, servers)} || true`)
    if (text === '') throw new Error(`"holdfast ${words}" printed nothing`)
    const report = JSON.parse(text) as T
    if ('error' in report) throw new Error(`holdfast ${words}: ${text}`)
    return report
  }

  status(servers: readonly Server[] = this.servers): Promise<ClusterStatus> {
    return this.report('status --timeout 10s', servers)
  }

  /** Waits until each of the servers has a voting member, a storage node and a gateway, and replication has caught up. */
  untilHealthy(servers: readonly Server[] = this.servers, accepts = isHealthy): Promise<ClusterStatus> {
    return eventually('the cluster is healthy', this.signal, async () => {
      const status = await this.status(servers)
      const { verdict, codes, meta, nodes, gateways, repair, replication } = status
      const up = [
        meta.filter(({ role, reachable }) => reachable && role !== 'learner'),
        nodes.filter(({ health }) => health === 'up'),
        gateways.filter(({ state }) => state === 'up'),
      ].map(({ length }) => length)
      const isCopied = replication.every(({ state, lagSeconds }) => state === 'following' && lagSeconds < 10)
      if (accepts(status) && up.every((count) => count === servers.length) && isCopied) return status
      const freeBytes = nodes.flatMap(({ disks }) => disks.map(({ freeForNewBytes }) => freeForNewBytes))
      throw new Error(JSON.stringify({ verdict, codes, up, repair, freeBytes, replication }))
    })
  }

  async stop(): Promise<void> {
    await (this.network as Network | undefined)?.stop()
  }
}
