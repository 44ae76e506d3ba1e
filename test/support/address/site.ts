/** Two or three default servers with the unit `holdfast-address`, and a client, on one switch of namespaces. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { familyOf } from '../../../bench/lib/usage.ts'
import type { ClusterStatus } from '../../../src/main/index.ts'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { addressOf } from '../../../src/model/address.ts'
import type { LoadResult } from '../endpoint/load.ts'
import { type Machine, Network, type Program } from '../endpoint/network.ts'
import { cliPath, holdfastCommand, until } from '../processes.ts'
import type { LoadCommand } from './load-program.ts'
import { hasAddress, startUnit } from './unit.ts'

export const floating = '10.74.0.10'
export const clientHost = '10.74.0.50'

export class Server {
  readonly machine: Machine
  readonly dir: string
  unit: Program | undefined
  program!: Program

  constructor(machine: Machine, root: string) {
    this.machine = machine
    this.dir = join(root, machine.name)
  }

  async start(...flags: string[]): Promise<void> {
    const program = this.machine.spawn([...holdfastCommand, 'server', '--data', this.dir, ...flags])
    this.program = program
    await until(
      `${this.machine.name} is ready`,
      () => program.output.includes('holdfast is ready') || !program.isRunning,
    )
    if (!program.isRunning) throw new Error(program.output)
  }

  /** Signals only the server, as systemd does. */
  async stop(signal: 'TERM' | 'KILL' = 'TERM'): Promise<void> {
    await this.machine.run(`kill -${signal} ${readClusterFile(this.dir)!.pid}`)
    await this.program.ended
  }

  signalGateway(signal: NodeJS.Signals): void {
    const isGateway = (pid: number): boolean => /[\0 ]s3[\0 ]/.test(readFileSync(`/proc/${pid}/cmdline`, 'latin1'))
    for (const pid of familyOf(familyOf(this.program.child.pid!).find(isGateway)!)) process.kill(pid, signal)
  }

  /** The output, followed by the exit code unless that is 0. */
  cli(args: string): Promise<string> {
    return this.machine.run(
      `'${process.execPath}' '${cliPath}' ${args} --dir '${this.dir}' 2>&1 || echo "exit code $?"`,
    )
  }

  /** The standard output of a command that must succeed. */
  ok(args: string): Promise<string> {
    return this.machine.run(`'${process.execPath}' '${cliPath}' ${args} --dir '${this.dir}'`)
  }

  async status(): Promise<ClusterStatus> {
    return JSON.parse((await this.cli('status --json')).replace(/exit code \d+\n$/, '')) as ClusterStatus
  }
}

export class AddressSite {
  readonly servers: Server[] = []
  address: string = floating
  network!: Network
  client!: Machine
  #load!: Program

  get first(): Server {
    return this.servers[0]!
  }

  /** The units do not run yet, and no address is set. */
  async start(root: string, servers = 3): Promise<void> {
    this.network = await Network.start()
    this.client = await this.network.add('client', [clientHost])
    for (const [at, name] of ['alpha', 'beta', 'gamma'].slice(0, servers).entries()) {
      const server = new Server(await this.network.add(name, [`10.74.0.${at + 1}`]), root)
      this.servers.push(server)
      await server.machine.run(`hostname ${name}`)
      const how = at === 0 ? ['--init'] : ['--join', '10.74.0.1', '--token-file', join(this.first.dir, 'join-token')]
      await server.start(...how, '--disk', `${server.dir}-disk`, ...(servers === 2 ? [`${server.dir}-disk-2`] : []))
    }
    await this.first.cli('mb photos')
    const trust = `NODE_EXTRA_CA_CERTS=${readClusterFile(this.first.dir)!.security!.ca}`
    const command = ['env', trust, process.execPath, join(import.meta.dirname, 'load-program.js')]
    this.#load = this.client.spawn(command, ['ignore', 'pipe', 'pipe', 'ipc'])
  }

  /** `roundTripMs` is added between the witness and all others. It needs Python. */
  async addWitness(root: string, roundTripMs: number): Promise<Server> {
    const witness = new Server(await this.network.add('witness', ['10.74.0.3']), root)
    await this.network.delay(witness.machine, roundTripMs / 2)
    await witness.machine.run('hostname witness')
    witness.machine.write('/run/token', await this.first.ok('token create --role witness'), 0o600)
    await witness.start('--join', '10.74.0.1', '--token-file', '/run/token')
    return witness
  }

  startUnits(): void {
    for (const server of this.servers) if (server.unit?.isRunning !== true) server.unit = startUnit(server.machine)
  }

  /** By the kernels of the machines. */
  async holders(): Promise<Server[]> {
    const has = await Promise.all(this.servers.map(({ machine }) => hasAddress(machine, this.address)))
    return this.servers.filter((_, at) => has[at])
  }

  /** Resolves to the holder, when the cluster is healthy and all other servers could take over. */
  untilSettled(): Promise<Server> {
    return until('one holder and its standbys', async () => {
      const { verdict, endpoint, meta, codes } = await this.first.status()
      const holders = await this.holders()
      const hasQuorum = meta.filter(({ role, reachable }) => reachable && role !== 'learner').length === 3
      if (
        verdict === 'healthy' &&
        hasQuorum &&
        endpoint?.standbys.length === this.servers.length - 1 &&
        holders.length === 1
      )
        return holders[0]
      await new Promise((resolve) => setTimeout(resolve, 1000))
      throw new Error(JSON.stringify({ codes, endpoint }))
    })
  }

  async lead(server: Server): Promise<void> {
    await until(`${server.machine.name} leads`, async () => {
      const member = (await server.status()).meta.find(({ machine }) => machine === server.machine.name)!
      if (member.role !== 'leader') throw new Error(await server.cli(`meta transfer ${member.id}`))
      return true
    })
  }

  /** Ends when every client is served again. Without `retries`, the SDK sends each request once. */
  async underLoad(retries: boolean, fault: () => Promise<unknown>): Promise<LoadResult> {
    const ask = async (command: LoadCommand): Promise<LoadResult> => {
      this.#load.child.send(command)
      const [answer] = await once(this.#load.child, 'message', { signal: AbortSignal.timeout(50_000) }).catch(
        async () => {
          throw new Error(
            `a client is not served. The client machine's connections:\n${await this.client.run('ss -tnoi')}`,
          )
        },
      )
      return answer as LoadResult
    }
    const { accessKeyId, secretAccessKey } = readClusterFile(this.first.dir)!.s3!
    const config = { endpoint: `https://${addressOf(this.address, 7480)}`, region: 'us-east-1', forcePathStyle: true }
    // This SDK's early TCP keepalives would find a lost connection, which most other clients do not.
    const requestHandler = { httpsAgent: { keepAliveMsecs: 60_000 } }
    await ask({
      ...config,
      requestHandler,
      credentials: { accessKeyId, secretAccessKey },
      ...(!retries && { maxAttempts: 1 }),
    })
    await fault()
    return ask('stop')
  }

  get logs(): string {
    const programs = [this.#load, ...this.servers.flatMap(({ program, unit }) => [program, unit])]
    return programs.map((program) => program?.output.slice(-1500)).join('\n---\n')
  }

  async stop(): Promise<void> {
    await this.network?.stop()
  }
}
