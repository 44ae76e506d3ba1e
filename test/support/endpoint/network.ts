/**
 * Machines on one switch, made of Linux namespaces. The host's own network is not touched.
 *
 * The namespaces have no names. Each machine's first process reads a pipe from this process, and the kernel removes the
 * machine with all its processes, interfaces and files when that pipe closes. Nothing is left even after kill -9.
 */

import { type ChildProcess, execFile, spawn, spawnSync, type StdioOptions } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { childrenOf } from '../../../bench/lib/usage.ts'

const namespaces = ['--net', '--mount', '--pid', '--uts']
const unshareFlags = [...namespaces, '--fork', '--kill-child', '--mount-proc']
const boot = 'mount -t tmpfs -o mode=755 run /run; ip link set lo up'
const outputMax = 20_000
/** No proxy and no cluster of the developer. */
const env = { PATH: process.env['PATH'], NO_COLOR: '1', HOLDFAST_CORES: '2' }

/** Whether this process may make machines and a switch. */
export function hasNamespaces(): boolean {
  const script = `${boot}; ip link add name switch type bridge; ip link add name p1 type veth peer name p2; bridge link`
  return spawnSync('unshare', [...unshareFlags, 'sh', '-ec', script], { stdio: 'ignore' }).status === 0
}

function descendantsOf(pid: number): number[] {
  return childrenOf(pid).flatMap((child) => [child, ...descendantsOf(child)])
}

/** A program that runs on a machine. */
export class Program {
  readonly child: ChildProcess
  /** Resolves with the exit code. */
  readonly ended: Promise<number | null>
  /** The end of stdout and stderr. */
  output = ''

  constructor(child: ChildProcess) {
    this.child = child
    this.ended = new Promise((done) => child.once('exit', done))
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (piece: Buffer) => (this.output = (this.output + piece.toString()).slice(-outputMax)))
    }
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  /** Signals the program and its children, but not nsenter and the shell above it. */
  signal(signal: NodeJS.Signals): void {
    if (!this.isRunning) return
    for (const pid of descendantsOf(this.child.pid!).slice(1)) {
      try {
        process.kill(pid, signal)
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
  }
}

/** Has its own network, processes, host name and /run. It shares the other files with the host. */
export class Machine {
  readonly name: string
  /** The host's id of the machine's first process. */
  readonly pid: number
  readonly programs: Program[] = []
  readonly #first: Program

  private constructor(name: string, first: Program) {
    this.name = name
    this.#first = first
    const [pid] = childrenOf(first.child.pid!)
    if (pid === undefined) throw new Error(`the machine ${name} did not start: ${first.output}`)
    this.pid = pid
  }

  static async start(name: string): Promise<Machine> {
    const child = spawn('unshare', [...unshareFlags, 'sh', '-ec', `${boot}; echo; exec cat`], { env })
    const first = new Program(child)
    await Promise.race([once(child.stdout, 'data'), once(child, 'close')])
    return new Machine(name, first)
  }

  #enter(...command: readonly string[]): string[] {
    if (!this.#first.isRunning) throw new Error(`the machine ${this.name} is off`)
    return ['--target', String(this.pid), ...namespaces, ...command]
  }

  /** Runs a shell script to its end and returns its stdout. Rejects if a command fails. */
  async run(script: string): Promise<string> {
    return (await promisify(execFile)('nsenter', this.#enter('sh', '-ec', script), { env })).stdout
  }

  spawn(command: readonly string[], stdio: StdioOptions = ['ignore', 'pipe', 'pipe']): Program {
    // nsenter stops itself when its child is stopped, and would then outlive the machine. The shell is never stopped.
    const args = this.#enter('sh', '-c', '"$@"; exit $?', 'sh', ...command)
    const program = new Program(spawn('nsenter', args, { env, stdio }))
    this.programs.push(program)
    return program
  }

  /** `path` is below the machine's /run. */
  write(path: `/run/${string}`, text: string, mode = 0o644): void {
    const outside = `/proc/${this.pid}/root${path}`
    mkdirSync(dirname(outside), { recursive: true })
    writeFileSync(outside, text, { mode })
  }

  async stop(): Promise<void> {
    this.#first.child.stdin?.destroy()
    await Promise.all([this.#first, ...this.programs].map(({ ended }) => ended))
  }
}

export class Network {
  readonly machines: Machine[] = []
  readonly #switch: Machine
  readonly #delayed = new Set<Machine>()

  private constructor(machine: Machine) {
    this.#switch = machine
  }

  static async start(): Promise<Network> {
    const machine = await Machine.start('switch')
    await machine.run('ip link add name switch type bridge; ip link set switch up')
    return new Network(machine)
  }

  #portOf(machine: Machine): string {
    return `port${this.machines.indexOf(machine)}`
  }

  /** The frames of a delayed machine reach the switch through a further pair of interfaces. */
  #bridgedPortOf(machine: Machine): string {
    return `${this.#portOf(machine)}${this.#delayed.has(machine) ? 'b' : ''}`
  }

  /** Starts a machine whose eth0 has these addresses in a /24. */
  async add(name: string, addresses: readonly string[]): Promise<Machine> {
    const machine = await Machine.start(name)
    this.machines.push(machine)
    const port = this.#portOf(machine)
    // Only the host's /proc shows both machines.
    const pair = ['name', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', String(machine.pid)]
    await promisify(execFile)('nsenter', ['--target', String(this.#switch.pid), '--net', 'ip', 'link', 'add', ...pair])
    await this.#switch.run(`ip link set ${port} master switch up`)
    await machine.run(`${addresses.map((one) => `ip address add ${one}/24 dev eth0; `).join('')}ip link set eth0 up`)
    return machine
  }

  /** The packets of a machine that is unplugged are dropped. Its own link stays up. */
  async plug(machine: Machine, state: 'in' | 'out'): Promise<void> {
    await this.#switch.run(
      `ip link set ${this.#bridgedPortOf(machine)} ${state === 'in' ? 'master switch' : 'nomaster'}`,
    )
  }

  /** Limits a machine's link in both directions. 0 removes the limit. */
  async limit(machine: Machine, mbit: number): Promise<void> {
    const queue = mbit === 0 ? 'pfifo_fast' : `tbf rate ${mbit}mbit burst 256k latency 50ms`
    await machine.run(`tc qdisc replace dev eth0 root ${queue}`)
    await this.#switch.run(`tc qdisc replace dev ${this.#portOf(machine)} root ${queue}`)
  }

  /** From now on, each frame to or from the machine takes `ms` longer. It needs Python. */
  async delay(machine: Machine, ms: number): Promise<void> {
    const port = this.#portOf(machine)
    await this.#switch.run(
      `ip link add name ${port}a type veth peer name ${port}b; ip link set ${port}a up; ip link set ${port}b master switch up`,
    )
    const script = resolve('test/support/address/delay.py')
    await this.plug(machine, 'out')
    this.#delayed.add(machine)
    const { child } = this.#switch.spawn(['nice', '-n', '-10', 'python3', script, port, `${port}a`, String(ms)])
    await once(child.stdout!, 'data')
  }

  /** Like a power failure: the machine sends no reset and no last advertisement. */
  async powerOff(machine: Machine): Promise<void> {
    await this.plug(machine, 'out')
    await machine.stop()
  }

  /** Isolated machines reach all others, but not each other. */
  async isolate(machines: readonly Machine[], state: 'on' | 'off'): Promise<void> {
    await this.#switch.run(
      machines.map((one) => `bridge link set dev ${this.#bridgedPortOf(one)} isolated ${state}`).join(';'),
    )
  }

  async stop(): Promise<void> {
    await Promise.all([this.#switch, ...this.machines].map((machine) => machine.stop()))
  }
}
