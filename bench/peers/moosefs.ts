/**
 * MooseFS (Debian packages) in the repair benchmark: one master, four chunk servers on plain directories, goal 3, and
 * its FUSE mount. It rejects 127.0.0.0/8, so it runs in a temporary network namespace with another loopback address.
 * Needs root, `ip`, `nsenter`, `setpriv` and /dev/fuse.
 *
 * Each object is a file. Acknowledgements are weaker than Holdfast's: chunk servers sync a chunk on close, but the
 * master never syncs.
 */

import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { closedLoop } from '../../src/cli/bench/closed-loop.ts'
import { pause } from '../lib/figures.ts'
import { endProcess, stopAtEnd } from '../lib/processes.ts'
import { type PeerRepair, peerRepair } from './repair.ts'

const run = promisify(execFile)
const address = '10.99.0.1'
/** Of the chunk servers. */
const ports = [9501, 9502, 9503, 9504]
const patienceMs = 20_000

/** What is installed, or undefined. */
export function moosefsVersion(): string | undefined {
  if (!existsSync('/dev/fuse')) return undefined
  try {
    execFileSync('mfsmount', ['-V'], { stdio: 'ignore' })
    return execFileSync('mfsmaster', ['-v'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim()
  } catch {
    return undefined
  }
}

function writeSettings(file: string, settings: Readonly<Record<string, string | number>>): void {
  const all = { WORKING_USER: 'root', WORKING_GROUP: 'root', ...settings }
  writeFileSync(
    file,
    Object.entries(all)
      .map(([name, value]) => `${name} = ${value}\n`)
      .join(''),
  )
}

async function until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
  for (const endMs = Date.now() + patienceMs; !(await holds()); await pause(100)) {
    if (Date.now() > endMs) throw new Error(`MooseFS: ${what} did not happen within ${patienceMs / 1000} s`)
  }
}

class MooseFs {
  readonly #directory: string
  readonly #network = `holdfast-bench-${process.pid}`
  readonly mountPoint: string
  readonly daemons: ChildProcess[] = []
  /** Of the master, beside those that it needs. */
  readonly #settings: Readonly<Record<string, number>>
  #mount: ChildProcess | undefined

  constructor(directory: string, settings: Readonly<Record<string, number>>) {
    this.#directory = directory
    this.#settings = settings
    this.mountPoint = join(directory, 'mount')
  }

  /** Starts a program in the namespace; it ends with the bench, even if that is killed. */
  #spawn(name: string, ...args: string[]): ChildProcess {
    const log = openSync(join(this.#directory, `${name}.log`), 'a')
    const inside = [`--net=/run/netns/${this.#network}`, 'setpriv', '--pdeathsig', 'KILL', name, ...args]
    const child = spawn('nsenter', inside, { stdio: ['ignore', log, log] })
    stopAtEnd(() => endProcess(child, 'SIGKILL'))
    return child
  }

  async start(): Promise<void> {
    mkdirSync(this.mountPoint, { recursive: true })
    await run('ip', ['netns', 'add', this.#network])
    stopAtEnd(async () => void (await run('ip', ['netns', 'delete', this.#network])))
    const inside = (...args: string[]) => run('ip', ['-n', this.#network, ...args])
    await inside('link', 'set', 'lo', 'up')
    await inside('address', 'add', `${address}/32`, 'dev', 'lo')
    this.#startMaster()
    for (const port of ports) this.#startServer(port)
    await this.mount()
    await until('all chunk servers', async () => {
      const servers = await this.#tool('mfscli', '-H', address, '-SCS')
      // A server receives no chunks until it has reported its space.
      return ports.every((port) => new RegExp(`\\t${port}\\t.*\\t\\d{6,}\\t\\d{6,}\\t`).test(servers))
    })
    await this.#tool('mfssetgoal', '-r', '3', this.mountPoint)
    await this.#tool('mfssettrashtime', '-r', '0', this.mountPoint)
  }

  /** Runs one of its tools to the end: they talk to the master. */
  async #tool(name: string, ...args: string[]): Promise<string> {
    return (await run('nsenter', [`--net=/run/netns/${this.#network}`, name, ...args])).stdout
  }

  #startMaster(): void {
    const at = join(this.#directory, 'master')
    mkdirSync(at)
    writeFileSync(join(at, 'metadata.mfs'), 'MFSM NEW')
    writeFileSync(join(at, 'exports.cfg'), '* / rw,alldirs,maproot=0\n')
    const listen = { MATOML_LISTEN_HOST: address, MATOCS_LISTEN_HOST: address, MATOCL_LISTEN_HOST: address }
    const config = join(at, 'master.cfg')
    writeSettings(config, { DATA_PATH: at, EXPORTS_FILENAME: join(at, 'exports.cfg'), ...listen, ...this.#settings })
    this.daemons.push(this.#spawn('mfsmaster', '-c', config, '-f', 'start'))
  }

  #startServer(port: number): void {
    const at = join(this.#directory, `server-${port}`)
    mkdirSync(join(at, 'data'), { recursive: true })
    writeFileSync(join(at, 'disks.cfg'), `${at}/data\n`)
    const config = join(at, 'server.cfg')
    writeSettings(config, {
      DATA_PATH: at,
      HDD_CONF_FILENAME: join(at, 'disks.cfg'),
      MASTER_HOST: address,
      BIND_HOST: address,
      CSSERV_LISTEN_HOST: address,
      CSSERV_LISTEN_PORT: port,
      HDD_FSYNC_BEFORE_CLOSE: 1,
    })
    this.daemons.push(this.#spawn('mfschunkserver', '-c', config, '-f', 'start'))
  }

  /** Copies of chunks on the servers that are connected, and how many of these there are. */
  async held(): Promise<{ readonly servers: number; readonly copies: number }> {
    const text = await this.#tool('mfscli', '-H', address, '-SCS')
    const chunks = [...text.matchAll(/^chunk servers:(?:\t[^\t]*){7}\t(\d+)\t/gm)].map((match) => Number(match[1]))
    return { servers: chunks.length, copies: chunks.reduce((sum, count) => sum + count, 0) }
  }

  #isMounted(): boolean {
    return readFileSync('/proc/mounts', 'utf8').includes(` ${this.mountPoint} `)
  }

  async mount(): Promise<void> {
    await until('a mount', async () => {
      if (this.#mount === undefined || this.#mount.exitCode !== null) {
        this.#mount = this.#spawn('mfsmount', this.mountPoint, '-H', address, '-f')
      }
      await pause(200)
      return this.#isMounted()
    })
    stopAtEnd(() => this.unmount())
  }

  async unmount(): Promise<void> {
    if (!this.#isMounted()) return
    await run('umount', [this.mountPoint])
      .catch(() => run('umount', ['--lazy', this.mountPoint]))
      .catch((error: unknown) => {
        if (this.#isMounted()) throw error
      })
    if (this.#mount !== undefined) await endProcess(this.#mount, 'SIGTERM')
  }
}

/** The master's replication throttles: lifted for maximum speed, or left at their defaults. */
const replicationLimits = {
  moosefs: { CHUNKS_WRITE_REP_LIMIT: 50, CHUNKS_READ_REP_LIMIT: 50 },
  'moosefs-default': {},
}
/** A master that was just started replicates nothing for a while. */
const settleMs = 20_000

/**
 * Kills one of four chunk servers that hold `gib` each, and waits for full redundancy. The servers sync files on close.
 * The master responds slowly during a loss, so the split between detection and copying is imprecise, but their sum is
 * right.
 */
export async function moosefsRepair(
  directory: string,
  gib: number,
  store: keyof typeof replicationLimits,
): Promise<PeerRepair> {
  const startMs = Date.now()
  const moosefs = new MooseFs(directory, {
    ...replicationLimits[store],
    REPLICATIONS_DELAY_INIT: 5,
  })
  await moosefs.start()
  const files = Math.round((gib * 1024) / 3)
  const payload = randomBytes(4 << 20)
  await closedLoop({ inFlight: 8, seconds: 600, warmSeconds: 0, bytes: payload.length }, async (number) => {
    if (number >= files) return false
    await writeFile(join(moosefs.mountPoint, `${number}`), payload)
    return true
  })
  await run('sync')
  await pause(Math.max(3000, startMs + settleMs - Date.now()))
  const { stdout } = await run('du', ['-sb', join(directory, 'server-9504', 'data')])
  if (Number.parseInt(stdout, 10) < payload.length)
    throw new Error('MooseFS has put nothing on the server to be killed')
  const killedMs = Date.now()
  await endProcess(moosefs.daemons.at(-1) as ChildProcess, 'SIGKILL')
  let held = await moosefs.held()
  while (held.servers === ports.length) held = await moosefs.held()
  const noticedMs = Date.now()
  for (; held.copies < files * 3; await pause(100)) held = await moosefs.held()
  const wholeMs = Date.now()
  return peerRepair(store, Number.parseInt(stdout, 10), noticedMs - killedMs, wholeMs - noticedMs, wholeMs)
}
