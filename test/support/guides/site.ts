/** The machines of the install guides, 10.0.0.1 and up, and the reader's own. docs/TESTING.md lists what is stood in for. */

import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { hasNamespaces, Network, type Program } from '../endpoint/network.ts'
import { until } from '../processes.ts'
import type { Requirement } from '../requires.ts'
import type { Block } from './guide.ts'
import { home, Host, standInSocket } from './host.ts'
import type { Outcome, StandInCall } from './stand-in-program.ts'
import { Units } from './units.ts'

function hasOverlays(): boolean {
  const layers = 'lowerdir=/,upperdir=/run/upper,workdir=/run/work'
  const script = `mount -t tmpfs run /run; cd /run; mkdir upper work root; mount -t overlay -o ${layers} overlay root`
  return spawnSync('unshare', ['--mount', 'sh', '-ec', script], { stdio: 'ignore' }).status === 0
}

export function siteRequirements(): Requirement[] {
  return ['aws', 'curl', 'openssl', 'setpriv', 'useradd', { namespaces: hasNamespaces(), overlayfs: hasOverlays() }]
}

export class Site {
  readonly #network: Network
  readonly #shared = mkdtempSync(join(tmpdir(), 'holdfast-guide-'))
  readonly #server: Server
  readonly #units = new Map<Host, Units>()

  private constructor(network: Network) {
    this.#network = network
    this.#server = createServer({ allowHalfOpen: true }, (socket) => {
      let text = ''
      socket.on('error', () => undefined).on('data', (piece: Buffer) => (text += piece.toString()))
      socket.on('end', () => {
        const answer = (outcome: Outcome): void => void socket.end(JSON.stringify(outcome))
        const fail = (error: unknown): void => answer({ code: 1, stdout: '', stderr: `${String(error)}\n` })
        this.#standIn(JSON.parse(text) as StandInCall).then(answer, fail)
      })
    })
  }

  /** `disksOf` names the mount points of the empty filesystems of each machine. */
  static async start(count: number, disksOf: (machine: number) => readonly string[]): Promise<Site> {
    const site = new Site(await Network.start())
    try {
      const socket = join(site.#shared, standInSocket)
      await once(site.#server.listen(socket), 'listening')
      chmodSync(site.#shared, 0o711)
      chmodSync(socket, 0o666)
      for (let number = 0; number <= count; number++) await site.add(number, number === 0 ? [] : disksOf(number))
    } catch (error) {
      await site.stop()
      throw error
    }
    return site
  }

  /** Number 0 is the reader's own machine. */
  async add(number: number, disks: readonly string[]): Promise<Host> {
    const address = `10.0.0.${number === 0 ? 100 : number}`
    const machine = await this.#network.add(number === 0 ? 'laptop' : `machine${number}`, [address])
    const host = await Host.boot(machine, address, number, this.#shared)
    this.#units.set(host, new Units(host))
    for (const path of disks) await machine.run(`mkdir -p ${path}; mount -t tmpfs -o size=32g,mode=755 disk ${path}`)
    return host
  }

  #find(matches: (host: Host) => boolean): Host {
    const host = [...this.#units.keys()].find(matches)
    if (host === undefined) throw new Error('there is no such machine')
    return host
  }

  machine(number: number): Host {
    return this.#find((host) => host.number === number)
  }

  get own(): Host {
    return this.machine(0)
  }

  /** The machines that the block names. */
  hostsOf({ machines, code }: Block): Host[] {
    if (machines === undefined) throw new Error(`this block does not name its machine:\n${code}`)
    if (machines === 'each') return [...this.#units.keys()].filter(({ number }) => number > 0)
    return machines === 'own' ? [this.own] : machines.map((number) => this.machine(number))
  }

  /** Runs the block on each machine that it names. Resolves to what they printed, and rejects if a command fails. */
  async run(block: Block, input?: string): Promise<string> {
    return (await Promise.all(this.hostsOf(block).map((host) => host.run(block.code, input)))).join('')
  }

  journal(number: number, unit?: string): string {
    return this.#units.get(this.machine(number))?.journal(unit) ?? ''
  }

  /** Like `until`, and adds the end of each machine's journal to a failure. */
  async until<T>(what: string, condition: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
    return await until(what, condition, 90_000).catch((error: unknown) => {
      const journals = [...this.#units].map(
        ([{ machine }, units]) => `${machine.name}:\n${units.journal().slice(-3000)}`,
      )
      throw new Error([String(error), ...journals].join('\n'), { cause: error })
    })
  }

  /** Waits for a probe at each HOST:PORT. A reader takes longer between two blocks than the services do. */
  async untilProbe(probe: 'livez' | 'readyz', addresses: readonly string[]): Promise<void> {
    const curl = 'curl -sSf --max-time 5 --retry 5 --retry-connrefused --retry-delay 1'
    const script = addresses.map((address) => `${curl} http://${address}/${probe}`).join('\n')
    await this.until(probe, () => this.own.run(script))
  }

  /** Waits until `command`, a `holdfast status`, shows three healthy machines with a member and a gateway each. */
  async untilHealthy(host: Host, command: string): Promise<ClusterStatus> {
    return await this.until('a healthy cluster', async () => {
      const { stdout, stderr } = await host.attempt(`${command} --json`)
      const status = JSON.parse(stdout) as ClusterStatus
      const voters = status.meta?.filter(({ role }) => role !== 'learner')
      if (status.verdict === 'healthy' && [voters, status.nodes, status.gateways].every(({ length }) => length === 3))
        return status
      const { codes, meta, gateways } = status
      throw new Error(`${stderr}${JSON.stringify({ codes, meta, gateways })}`)
    })
  }

  /** Leaves a script that ends in `holdfast server` running in a terminal. Resolves when it is ready. */
  async serve(host: Host, script: string): Promise<Program> {
    const terminal = host.start(script)
    const isOver = (): boolean => !terminal.isRunning || terminal.output.includes('holdfast is ready')
    await this.until(`${host.machine.name} is ready`, isOver).catch(() => undefined)
    if (terminal.isRunning && isOver()) return terminal
    throw new Error(`not ready on ${host.machine.name}:\n${script}\n${terminal.output}`)
  }

  /** Ctrl-C. */
  async interrupt(terminal: Program): Promise<void> {
    terminal.signal('SIGINT')
    await terminal.ended
  }

  /** Like a power failure. The machine does not come back. */
  async powerOff(number: number): Promise<void> {
    const host = this.machine(number)
    this.#units.get(host)?.end()
    this.#units.delete(host)
    await this.#network.powerOff(host.machine)
  }

  async #standIn({ machine, program, args, cwd, isRoot }: StandInCall): Promise<Outcome> {
    const from = this.#find((host) => host.machine.name === machine)
    const units = this.#units.get(from)
    const [first = '', ...rest] = args
    let stdout = ''
    if (program === 'ssh') return await this.#find(({ address }) => address === first).attempt(rest.join(' '))
    if (program === 'scp') await this.#copy(from, cwd, args)
    else if (!isRoot) throw new Error(`${program} needs sudo`)
    else if (program === 'systemctl') stdout = (await units?.systemctl(args)) ?? ''
    else stdout = units?.journal(args[args.indexOf('-u') + 1]) ?? ''
    return { code: 0, stdout, stderr: '' }
  }

  async #copy(from: Host, cwd: string, args: readonly string[]): Promise<void> {
    const words = args.map((word) => {
      const [, address, path = ''] = /^([\d.]+):(.*)/.exec(word) ?? []
      if (address !== undefined) return this.#find((host) => host.address === address).outside(resolve(home, path))
      return word.startsWith('-') ? word : from.outside(resolve(cwd, word))
    })
    // The user has the same id on all machines, and must be able to read the files.
    const sources = args.slice(0, -1).filter((word) => !/^-|:/.test(word))
    for (const source of sources) await from.run(`test -r '${resolve(cwd, source)}'`)
    await promisify(execFile)('cp', ['--preserve=mode,ownership', ...words])
  }

  async stop(): Promise<void> {
    for (const units of this.#units.values()) units.end()
    await this.#network.stop()
    this.#server.close()
    rmSync(this.#shared, { recursive: true, force: true })
  }
}
