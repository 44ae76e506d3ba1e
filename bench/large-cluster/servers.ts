/** Three secure machines of `holdfast server` with two disks each, on loopback addresses. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type ClusterStatus, connect, type Store } from '../../src/main/index.ts'
import { type ClusterFile, readClusterFile } from '../../src/main/local/cluster-file.ts'
import type { MachineFiles } from '../generator/generate.ts'
import { nowMs, pause, say } from '../lib/figures.ts'
import { binPath, stopAtEnd } from '../lib/processes.ts'
import { Daemons, freePorts } from '../peers/daemons.ts'
import { Client } from '../s3/client.ts'

export class Machine implements MachineFiles {
  readonly name: string
  readonly data: string
  readonly disks: readonly string[]
  readonly #root: string
  #daemons: Daemons | undefined

  constructor(root: string, name: string, disks: readonly string[] = ['a', 'b']) {
    this.#root = root
    this.name = name
    this.data = join(root, name)
    this.disks = disks.map((disk) => `${this.data}-${disk}`)
  }

  get pid(): number {
    return this.#daemons?.pids[this.name] ?? 0
  }

  get file(): ClusterFile {
    return readClusterFile(this.data) as ClusterFile
  }

  async start(flags: readonly string[] = []): Promise<void> {
    const daemons = (this.#daemons = new Daemons(this.#root))
    stopAtEnd(() => daemons.stop('SIGTERM'))
    daemons.start(this.name, binPath, ['server', '--data', this.data, ...flags])
    await daemons.until(
      `${this.name} is ready`,
      async () => this.file.pid === this.pid && Boolean(this.file.s3?.pid),
      Number.POSITIVE_INFINITY,
    )
  }

  async stop(): Promise<void> {
    await this.#daemons?.stop('SIGTERM')
  }
}

function isHealthy({ verdict, meta, nodes, chunks }: ClusterStatus): boolean {
  const voters = meta.filter(({ role, reachable }) => reachable && role !== 'learner')
  const areUp = nodes.every(({ health, mode }) => health === 'up' && mode === 'active')
  return verdict === 'healthy' && voters.length === 3 && areUp && chunks.full === chunks.total
}

export class Servers {
  readonly machines: readonly [Machine, Machine, Machine]
  #store: Store | undefined

  constructor(root: string) {
    this.machines = [new Machine(root, 'm1'), new Machine(root, 'm2'), new Machine(root, 'm3')]
  }

  get exists(): boolean {
    return existsSync(this.machines[0].data)
  }

  /** Only while the cluster runs. */
  get store(): Store {
    return this.#store as Store
  }

  /** An S3 client of the gateways of `machines`, over HTTPS. */
  client(machines: readonly Machine[] = this.machines): Client {
    const { s3, security } = this.machines[0].file
    const endpoints = machines.map(({ file }) => new URL(file.s3!.endpoint).host)
    return new Client({ ...s3!, endpoints, ca: readFileSync(security!.ca, 'utf8') })
  }

  /** `network`: the first three numbers of the addresses. */
  async create(network: string): Promise<void> {
    const [port = 0] = await freePorts(1)
    const hostOf = (at: number): string => `${network}.${at + 1}`
    const joining = ['--join', `${hostOf(0)}:${port}`, '--token-file', join(this.machines[0].data, 'join-token')]
    for (const [at, machine] of this.machines.entries()) {
      const place = ['--machine', machine.name, '--listen', hostOf(at), '--port', String(port)]
      await machine.start([...place, ...(at === 0 ? ['--init'] : joining), '--disk', ...machine.disks])
    }
    await this.#connect()
    await this.client().makeBucket()
  }

  async start(flags: readonly string[] = []): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.start(flags)))
    await this.#connect()
  }

  async stop(): Promise<void> {
    await this.#store?.close()
    await Promise.all(this.machines.map((machine) => machine.stop()))
  }

  /** Waits without a limit, and shows the findings of a long wait. */
  async until(holds: (status: ClusterStatus) => boolean = isHealthy): Promise<ClusterStatus> {
    for (let saidMs = nowMs(); ; await pause(200)) {
      const status = await this.store.admin.status({ timeoutMs: 3000 }).catch(() => undefined)
      if (status !== undefined && holds(status)) return status
      if (nowMs() < saidMs + 20_000) continue
      saidMs = nowMs()
      say(`waiting: ${status?.summary ?? 'no status'} ${status?.codes.map(({ code }) => code).join(' ') ?? ''}`)
    }
  }

  async #connect(): Promise<void> {
    this.#store = await connect({ dir: this.machines[0].data })
    await this.until()
  }
}
