/**
 * Temporary machines of `holdfast server` with default settings, for the drills lose-metadata and lose-everything.
 *
 * Invariant: `close` leaves no process or file. If this process dies first, the servers exit.
 */

import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { environmentName, socketDirectoryVariable } from '../../config/environment.ts'
import { serverOptions, serverVariables } from '../../config/options/server.ts'
import { masterKeyVariable } from '../../config/secrets.ts'
import type { DiskBackups } from '../../drills/metadata/disk-backups.ts'
import type { Credentials } from '../../model/access/security.ts'
import { storagePortOffset } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { FaultAction, FaultInjector } from '../../ports/fault-injector.ts'
import type { Connection } from '../find-cluster.ts'
import { readClusterFile } from '../local/cluster-file.ts'
import { cpuOf, httpOf } from '../local/node-http.ts'
import { isPortFree } from '../local/ports.ts'
import { securityEntry } from '../local/secure.ts'
import { directorySecurity } from '../local/security-files.ts'
import { upHost } from '../local/up-plan.ts'
import { cliPath, NodeProcess } from '../supervisor/node-process.ts'

const names = ['s1', 's2', 's3'] as const
const storeName = 'store'
const restoredName = 'restored'
const allNames = [...names, storeName, restoredName]
/** Of the meta node, the storage node, S3 and the console. The machines have consecutive first ports. */
const portOffsets = [0, storagePortOffset, 80, 90]
/** Below the ephemeral port range. */
const portRanges = { first: 20_000, count: 100, ports: 100 }
const pollMs = 20
const readyMs = 120_000
/** These would give the drill the disks and the keys of the real server on this machine. */
const hidden = [
  ...serverOptions.map(({ name }) => environmentName(name)),
  ...serverVariables,
  masterKeyVariable,
  ...Object.keys(process.env).filter((name) => /^(AWS|MINIO_NOTIFY)_/.test(name)),
]

async function freeFirstPort(): Promise<number> {
  for (let step = 0; step < portRanges.count; step++) {
    // Concurrent drills begin at different ranges.
    const first = portRanges.first + ((process.pid + step) % portRanges.count) * portRanges.ports
    const ports = allNames.flatMap((_, at) => portOffsets.map((offset) => first + at + offset))
    if ((await Promise.all(ports.map((port) => isPortFree(upHost, port)))).every(Boolean)) return first
  }
  throw new StoreError('PORT_IN_USE', `cannot find free ports for the drill from ${portRanges.first} up`)
}

export class DrillServers implements FaultInjector, DiskBackups {
  readonly abilities: ReadonlySet<FaultAction> = new Set<FaultAction>(['kill', 'start'])
  readonly #root: string
  readonly #port: number
  readonly #signal: AbortSignal
  readonly #processes = new Map<string, NodeProcess>()

  private constructor(root: string, port: number, signal: AbortSignal) {
    this.#root = root
    this.#port = port
    this.#signal = signal
  }

  /** Starts nothing yet. */
  static async plan(signal: AbortSignal): Promise<DrillServers> {
    const port = await freeFirstPort()
    return new DrillServers(await mkdtemp(join(tmpdir(), 'holdfast-drill-')), port, signal)
  }

  /** Resolves when all machines are ready. */
  async start(): Promise<Connection> {
    const [first, ...others] = names
    const dir = this.#dirOf(first)
    await this.#serve(first, ['--init', ...this.#place(first)])
    const joining = ['--join', this.#addressOf(first), '--token-file', join(dir, 'join-token')]
    await Promise.all(others.map((name) => this.#serve(name, [...joining, ...this.#place(name)])))
    return this.#connectionTo(names)
  }

  /** Starts a separate cluster of one process. `origin` is its S3 endpoint. */
  async startStore(): Promise<Connection & { readonly origin: string }> {
    await this.#serve(storeName, ['--init', '--single', '--s3-tls', 'off', ...this.#place(storeName)])
    return { ...this.#connectionTo([storeName]), origin: readClusterFile(this.#dirOf(storeName))?.s3?.endpoint ?? '' }
  }

  /** Resolves to the path of the file, which `destroyAll` leaves. */
  async exportMasterKey(): Promise<string> {
    const file = join(this.#root, 'master.key')
    const args = [cliPath, 'master-key', 'export', file, '--dir', this.#dirOf(names[0])]
    // A variable could name the real cluster.
    await promisify(execFile)(process.execPath, args, { env: { HOME: this.#root }, signal: this.#signal })
    return file
  }

  async destroyAll(): Promise<void> {
    await this.act('kill', names)
    for (const name of names.flatMap((one) => [one, `${one}-disk`]))
      await rm(this.#dirOf(name), { recursive: true, maxRetries: 3 })
  }

  restoreFrom(url: string, key: Credentials, masterKeyFile: string): Promise<unknown> {
    const flags = [`--from=${url}`, '--master-key-file', masterKeyFile, ...this.#place(restoredName)]
    return this.restore(restoredName, flags, {
      AWS_ACCESS_KEY_ID: key.accessKeyId,
      AWS_SECRET_ACCESS_KEY: key.secretAccessKey,
    })
  }

  startRestored(): Promise<void> {
    return this.#serve(restoredName, [])
  }

  get restoredAddress(): string {
    return this.#addressOf(restoredName)
  }

  #addressOf(name: string): string {
    return `${upHost}:${this.#port + allNames.indexOf(name)}`
  }

  #place(name: string): string[] {
    const [port, disk] = [String(this.#port + allNames.indexOf(name)), this.#dirOf(`${name}-disk`)]
    return ['--machine', name, '--listen', upHost, '--port', port, '--disk', disk, '--gateway-workers', '1']
  }

  #connectionTo(machines: readonly [string, ...string[]]): Connection {
    const dir = this.#dirOf(machines[0])
    const stored = directorySecurity(dir, securityEntry(dir))
    return { meta: machines.map((name) => this.#addressOf(name)), ca: stored.ca, ...stored.identity() }
  }

  #dirOf(name: string): string {
    return join(this.#root, name)
  }

  #spawn(
    name: string,
    flags: readonly string[],
    logName: string = name,
    variables: Record<string, string> = {},
  ): NodeProcess {
    this.#signal.throwIfAborted()
    const args = ['server', '--data', this.#dirOf(name), ...flags]
    // A killed machine leaves its sockets, so they must be where `close` removes them.
    const all = { ...variables, [socketDirectoryVariable]: this.#dirOf(`${name}-sockets`) }
    const server = new NodeProcess(name, 'meta', args, this.#root, { logName, hidden, variables: all })
    this.#processes.set(name, server)
    return server
  }

  async #serve(name: string, flags: readonly string[]): Promise<void> {
    const server = this.#spawn(name, flags)
    const endMs = performance.now() + readyMs
    while (server.alive && performance.now() < endMs) {
      const file = readClusterFile(this.#dirOf(name))
      if (file?.pid === server.pid && file.s3 !== undefined) return
      await delay(pollMs, undefined, { signal: this.#signal })
    }
    throw new StoreError('UNAVAILABLE', `machine ${name} did not start: ${server.lastLine()}`)
  }

  /** The server dies first, so that it cannot finish its journal. Its console then exits by itself. */
  async #kill(name: string): Promise<void> {
    const server = this.#processes.get(name)
    if (server?.alive !== true) return
    const { meta = [], storage = [], s3 } = readClusterFile(this.#dirOf(name)) ?? {}
    server.signal('SIGKILL')
    for (const pid of [...meta, ...storage, s3].map((child) => child?.pid ?? 0)) {
      try {
        if (pid !== 0) process.kill(pid, 'SIGKILL')
      } catch {
        // It has ended with its server.
      }
    }
    await server.ended
  }

  async act(action: FaultAction, machines: readonly string[]): Promise<void> {
    await Promise.all(machines.map((name) => (action === 'kill' ? this.#kill(name) : this.#serve(name, []))))
  }

  corrupt(): Promise<never> {
    return Promise.reject(new StoreError('CONDITION_FAILED', 'the disks of these machines cannot be corrupted'))
  }

  cpuMs(): Promise<ReadonlyMap<string, number>> {
    const ports = names.flatMap((_, at) => [this.#port + at, this.#port + at + storagePortOffset])
    return cpuOf(new Map(ports.map((port) => [String(port), httpOf(`${upHost}:${port}`)])))
  }

  async destroyMeta(): Promise<void> {
    for (const name of names) await rm(join(this.#dirOf(name), 'meta'), { recursive: true, maxRetries: 3 })
  }

  async restore(
    name: string,
    flags: readonly string[] = [],
    variables?: Record<string, string>,
  ): ReturnType<DiskBackups['restore']> {
    const command = this.#spawn(name, ['--restore', '--json', ...flags], 'restore', variables)
    await command.ended
    const [report] = /^\{"restored":true.*$/m.exec(await readFile(command.logPath, 'utf8')) ?? []
    if (report === undefined) throw new StoreError('UNAVAILABLE', `the restore failed: ${command.lastLine()}`)
    return JSON.parse(report) as Awaited<ReturnType<DiskBackups['restore']>>
  }

  async close(): Promise<void> {
    const servers = [...this.#processes.values()]
    // A server ends only after its children.
    for (const server of servers) server.signal('SIGTERM')
    await Promise.all(servers.map(({ ended }) => ended))
    await rm(this.#root, { recursive: true, force: true })
  }
}
