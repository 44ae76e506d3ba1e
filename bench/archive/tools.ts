/** The two programs that the benchmark compares, each with a prefix of its own in one S3 store, or with a directory. */

import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { connect, type Store } from '../../src/main/index.ts'
import { archiveStateOf, type ArchiveState } from '../../src/model/archive/state.ts'
import { Machine } from '../large-cluster/servers.ts'
import { cpuOf, nowMs, pause } from '../lib/figures.ts'
import { binPath, endProcess, outputOf, peakMebibytes, stopAtEnd } from '../lib/processes.ts'
import { childrenOf, commandLineOf, familyOf } from '../lib/usage.ts'
import { freePorts, loopback } from '../peers/daemons.ts'
import type { S3Access } from '../peers/s3-store.ts'
import { bucketPath, Client, elements } from '../s3/client.ts'

export type Figures = Record<string, number>

export class Site {
  readonly url: string
  readonly #store: S3Access | undefined
  readonly #prefix: string
  readonly #home: string

  /** Without a store, it is a folder in `home`. */
  constructor(store: S3Access | undefined, prefix: string, home: string) {
    this.url = store ? `http://${store.endpoints[0]}${bucketPath}/${prefix}` : join(home, prefix)
    if (store === undefined) mkdirSync(this.url, { recursive: true })
    this.#store = store
    this.#prefix = prefix
    this.#home = home
  }

  get addFlags(): string[] {
    return ['--to', this.url, ...(this.#store ? [] : ['--shared-filesystem'])]
  }

  /** Times a whole command. */
  async run(program: string, ...args: string[]): Promise<{ s: number; MiB: number }> {
    const key = { AWS_ACCESS_KEY_ID: this.#store?.accessKeyId, AWS_SECRET_ACCESS_KEY: this.#store?.secretAccessKey }
    const restic = { RESTIC_REPOSITORY: this.#store ? `s3:${this.url}` : this.url, RESTIC_PASSWORD: 'bench' }
    const env = { PATH: process.env['PATH'], HOME: this.#home, TMPDIR: this.#home, ...key, ...restic }
    const startMs = nowMs()
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'], env })
    stopAtEnd(() => endProcess(child, 'SIGTERM'))
    let MiB = 0
    const sampler = setInterval(() => (MiB = Math.max(MiB, peakMebibytes(child.pid ?? 0))), 50)
    await outputOf(child).finally(() => clearInterval(sampler))
    return { s: (nowMs() - startMs) / 1000, MiB }
  }

  /** As the store lists them. */
  async storedBytes(): Promise<number> {
    if (this.#store === undefined) {
      const files = readdirSync(this.url, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
      return files.reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size, 0)
    }
    let bytes = 0
    for (let after: string | undefined = ''; after !== undefined;) {
      const query = `list-type=2&prefix=${this.#prefix}%2F&start-after=${encodeURIComponent(after)}`
      const page = await new Client(this.#store).call('GET', `${bucketPath}?${query}`)
      for (const size of elements(page, 'Size')) bytes += Number(size)
      after = elements(page, 'Key').at(-1)
    }
    return bytes
  }
}

export async function firstSnapshot(site: Site, files: string): Promise<Figures> {
  const setup = await site.run('restic', 'init')
  return { ...(await site.run('restic', 'backup', '--quiet', files)), 'setup s': setup.s }
}

/** One secure machine of `holdfast server`. With one disk it stores each byte once, as restic's files do. */
export class Server {
  readonly machine: Machine
  readonly keyFile: string
  #store: Store | undefined

  constructor(root: string, name: string) {
    this.machine = new Machine(root, name, ['disk'])
    this.keyFile = join(root, `${name}.key`)
  }

  get store(): Store {
    return this.#store as Store
  }

  get exists(): boolean {
    return existsSync(this.machine.data)
  }

  async start(): Promise<void> {
    await this.machine.start(this.exists ? [] : ['--init', ...(await this.#place())])
    this.#store = await connect({ dir: this.machine.data })
  }

  async stop(): Promise<void> {
    await this.#store?.close()
    await this.machine.stop()
  }

  cli(site: Site, ...args: string[]): Promise<{ s: number }> {
    return site.run(binPath, ...args, '--dir', this.machine.data)
  }

  /** Timed from the end of `archive add`, so the start of the archiver counts. */
  async firstPoint(site: Site): Promise<Figures> {
    if (!existsSync(this.keyFile)) await this.cli(site, 'master-key', 'export', this.keyFile)
    await this.untilIdle()
    const setup = await this.cli(site, 'archive', 'add', ...site.addFlags)
    const [startMs, cpuBefore] = [nowMs(), cpuOf(familyOf(this.machine.pid))]
    for (let state: ArchiveState = {}; state.newestComplete === undefined; await pause(100)) {
      const { jobs } = await this.store.admin.jobs.list()
      state = archiveStateOf(jobs[0] ?? { state: '' })
      if (state.runs?.point?.failure) throw new Error(state.runs.point.failure.message)
    }
    return {
      s: (nowMs() - startMs) / 1000,
      MiB: peakMebibytes(this.#archiver()),
      'setup s': setup.s,
      'archiver CPU s': cpuOf([this.#archiver()]),
      'CPU s with the nodes': cpuOf(familyOf(this.machine.pid)) - cpuBefore,
    }
  }

  /** The memory is the archiver's peak since its start. */
  async nextPoint(site: Site): Promise<Figures> {
    await this.untilIdle()
    const { s } = await this.cli(site, 'archive', 'run', '--wait')
    return { s, MiB: peakMebibytes(this.#archiver()) }
  }

  async restore(site: Site, keyFile: string): Promise<Figures> {
    const from = ['--restore', '--from', site.url, '--master-key-file', keyFile]
    return site.run(binPath, 'server', ...from, '--data', this.machine.data, ...(await this.#place()))
  }

  /** Waits for the end of compactions, pruning and the first rehearsal. */
  async untilIdle(): Promise<void> {
    for (let used = Infinity; used > 0.2;) {
      const pids = familyOf(this.machine.pid)
      const before = cpuOf(pids)
      await pause(1000)
      used = Math.abs(cpuOf(pids) - before)
    }
  }

  #archiver(): number {
    const isArchiver = (pid: number): boolean => commandLineOf(pid).includes('--archive-dir')
    const pid = childrenOf(this.machine.pid).find(isArchiver)
    if (pid === undefined) throw new Error('the server has no archiver')
    return pid
  }

  async #place(): Promise<string[]> {
    const [port] = await freePorts(1)
    const { name, disks } = this.machine
    return ['--machine', name, '--listen', loopback, '--port', String(port), '--disk', ...disks]
  }
}
