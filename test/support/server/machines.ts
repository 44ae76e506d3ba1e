/** Machines that run `holdfast server` as real processes. Each has a loopback address of its own. */

import { randomInt } from 'node:crypto'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { type ClusterStatus, connect, type Store } from '../../../src/main/index.ts'
import { type ClusterFile, readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { cliPath, type Ended, freePort, type Running, runCli, spawnServer, until } from '../processes.ts'
import { type RawReply, type RawRequest, sendRaw, signedHeaders } from '../s3/requests.ts'

type Variables = Readonly<Record<string, string>>

export class TestMachine {
  readonly dir: string
  readonly disk: string
  readonly #root: string
  #running: Running | undefined
  #flags: readonly string[] = []
  readonly name: string
  readonly host: string
  readonly port: number
  /** The command line of the build that the server runs. This build starts through bin/holdfast. */
  build = cliPath
  /** A witness is given no disk. */
  hasDisk = true

  constructor(root: string, name: string, host: string, port: number) {
    this.#root = join(root, name)
    this.name = name
    this.host = host
    this.port = port
    this.dir = join(this.#root, 'data')
    this.disk = join(this.#root, 'disk')
  }

  get running(): Running {
    return this.#running!
  }

  get file(): ClusterFile {
    return readClusterFile(this.dir)!
  }

  /** The flags with which another machine joins this one. */
  joinFlags(tokenFile = join(this.dir, 'join-token')): string[] {
    return ['--join', `${this.host}:${this.port}`, '--token-file', tokenFile]
  }

  /** `flags` come last, so they override the machine's own. */
  spawn(flags: readonly string[], env: Variables = {}): Running {
    const disk = flags.includes('--disk') || !this.hasDisk ? [] : ['--disk', this.disk]
    const place = ['--machine', this.name, '--listen', this.host, '--port', String(this.port)]
    return spawnServer(['--data', this.dir, ...disk, ...place, ...flags], { env, cli: this.build })
  }

  /** Starts it without waiting. Default: the command of the last start. */
  launch(flags: readonly string[] = this.#flags, env: Variables = {}): Running {
    this.#flags = flags
    this.#running = this.spawn(flags, env)
    return this.#running
  }

  /** Resolves when the machine is ready. Rejects with its output if it exits first. */
  async start(flags?: readonly string[], env?: Variables): Promise<void> {
    await untilReady(this.launch(flags, env))
  }

  /** Takes a server that was started in another way as this machine's. */
  adopt(running: Running): Running {
    this.#running = running
    return running
  }

  /** Starts it with only `--data`, as the systemd unit does. */
  async startAsUnit(): Promise<void> {
    await untilReady(this.adopt(spawnServer(['--data', this.dir])))
  }

  async stop(): Promise<Ended | undefined> {
    this.#running?.child.kill('SIGTERM')
    return await this.#running?.ended
  }

  /** Kills the server and its children at once, as a power failure would. */
  async kill(): Promise<void> {
    const { pid, child, ended } = this.running
    child.kill('SIGSTOP')
    const children = familyOf(pid).slice(1)
    // The workers of a gateway come before it, because they end by themselves when it has died.
    for (const one of [...children.toReversed(), pid]) signalIfAlive(one, 'SIGKILL')
    await ended
    await until('its children have ended', () => !children.some(isAlive))
  }

  erase(): void {
    rmSync(this.#root, { recursive: true, force: true })
  }

  /** Expects a start to be refused with one line, and to change no file of this machine. Resolves to the line. */
  async refusal(flags: readonly string[], env?: Variables): Promise<string> {
    const before = filesOf(this.#root)
    const started = this.spawn(flags, env)
    await until('the start ends', () => started.child.exitCode !== null || started.output().includes('is ready'))
    started.child.kill('SIGTERM')
    const { code, stdout, stderr } = await started.ended
    expect(stdout, stderr).to.equal('')
    expect(stderr).to.match(/^holdfast: [^\n]+\n$/)
    expect(code, stderr).to.be.within(1, 7)
    expect(filesOf(this.#root), stderr).to.eql(before)
    return stderr
  }

  cli(args: string, input?: string): Promise<Ended> {
    return runCli([...args.split(' '), '--dir', this.dir], input)
  }

  /** The output of a command that must succeed. */
  async ok(args: string, input?: string): Promise<string> {
    const { code, stdout, stderr } = await this.cli(args, input)
    expect(code, `${args}: ${stdout}${stderr}`).to.equal(0)
    return stdout
  }

  async withStore<T>(use: (store: Store) => Promise<T>): Promise<T> {
    const store = await connect({ dir: this.dir })
    try {
      return await use(store)
    } finally {
      await store.close()
    }
  }

  /** Waits until the cluster is healthy, with this many voting members and storage nodes. */
  untilHealthy(members: number, nodes = members): Promise<ClusterStatus> {
    return this.withStore((store) =>
      until(`${members} members and ${nodes} nodes are healthy`, async () => {
        const status = await store.admin.status({ timeoutMs: 3000 })
        const voters = status.meta.filter(({ role, reachable }) => reachable && role !== 'learner')
        const found = {
          verdict: status.verdict,
          voters: voters.length,
          meta: status.meta.length,
          nodes: status.nodes.length,
        }
        expect(found, JSON.stringify(status.codes)).to.eql({
          verdict: 'healthy',
          voters: members,
          meta: members,
          nodes,
        })
        return status
      }),
    )
  }

  /** One S3 request with the key and the CA of cluster.json, without retries. */
  async s3(method: string, path: string, body?: string | Uint8Array): Promise<RawReply> {
    return await this.s3Client()({ method, path, ...(body && { body }) })
  }

  /** The same for many requests. It keeps the settings while the machine restarts and rewrites cluster.json. */
  s3Client(): (request: RawRequest) => Promise<RawReply> {
    const { s3, security } = this.file
    const ca = readFileSync(security!.ca, 'utf8')
    return async (request) => {
      const headers = await signedHeaders(s3!.endpoint, s3!, request)
      return await sendRaw(s3!.endpoint, { ...request, headers }, ca)
    }
  }
}

export async function untilReady(running: Running): Promise<void> {
  const isReady = (): boolean => running.output().includes('holdfast is ready')
  await until('the server is ready', () => isReady() || running.child.exitCode !== null).catch(() => undefined)
  if (!isReady()) throw new Error(`the server is not ready (exit code ${running.child.exitCode}): ${running.output()}`)
}

export function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
}

/** A process and its descendants, each before its children. */
export function familyOf(pid: number): number[] {
  try {
    return [pid, ...childrenOf(pid).flatMap(familyOf)]
  } catch {
    // It has just ended.
    return []
  }
}

/** A process may start short-lived helpers. */
export function signalIfAlive(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

/** Flags for the layout of a machine with many cores. On loopback, a server would choose one storage process. */
export function manyCoreFlags({ disk }: TestMachine): string[] {
  return ['--gateway-workers', '2', '--storage-processes', '2', '--disk', disk, `${disk}-2`]
}

/** Fails unless the machine runs the processes of `manyCoreFlags`. */
export function expectManyCoreLayout({ file }: TestMachine): void {
  expect(new Set(file.storage.map(({ pid }) => pid)).size, 'storage processes').to.equal(2)
  expect(childrenOf(file.s3!.pid), 'gateway workers').to.have.length(2)
}

/** False for a zombie too: its parent may be an init that does not reap. */
export function isAlive(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

/** Each path below `root`, with the time of a file's last change. */
function filesOf(root: string): string[] {
  const names = existsSync(root) ? readdirSync(root, { recursive: true, encoding: 'utf8' }).sort() : []
  return names.map((name) => {
    const found = statSync(join(root, name))
    return found.isFile() ? `${name} ${found.mtimeMs}` : name
  })
}

/** Call it in `describe`. The returned function gives the machine of a name. All are stopped after the suite. */
export function testMachines(): ((name: string) => TestMachine) & { path(name: string): string } {
  const machines = new Map<string, TestMachine>()
  const network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
  let root = ''
  let port = 0
  before(async () => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-server-'))
    port = await freePort()
  })
  afterEach(function () {
    if (this.currentTest?.state !== 'failed') return
    for (const { name, running } of machines.values()) {
      for (const line of running?.output().match(/^(holdfast:|\{).*$/gm) ?? [])
        process.stdout.write(`${name}: ${line}\n`)
    }
  })
  after(async () => {
    await Promise.all([...machines.values()].map((machine) => machine.stop()))
    rmSync(root, { recursive: true, force: true })
  })
  const machineOf = (name: string): TestMachine => {
    const machine = machines.get(name) ?? new TestMachine(root, name, `${network}.${machines.size + 1}`, port)
    machines.set(name, machine)
    return machine
  }
  return Object.assign(machineOf, { path: (name: string) => join(root, name) })
}

/** Puts and reads objects through one gateway until `stop`, which resolves to the keys and rejects if a request failed. */
export function s3Load(machine: TestMachine, bucket: string): { stop(): Promise<string[]> } {
  let isStopped = false
  const prefix = `load-${randomInt(1e9)}`
  const run = async (): Promise<string[]> => {
    const keys: string[] = []
    while (!isStopped || keys.length === 0) {
      const key = `${prefix}-${keys.length}`
      const put = await machine.s3('PUT', `/${bucket}/${key}`, contentOf(key))
      expect(put.status, put.text).to.equal(200)
      keys.push(key)
      await expectStored(machine, bucket, [keys[keys.length >> 1]!])
    }
    return keys
  }
  const running = run()
  running.catch(() => undefined)
  return {
    stop: () => {
      isStopped = true
      return running
    },
  }
}

export function contentOf(key: string): Buffer {
  return Buffer.alloc(key.endsWith('0') ? 300_000 : 1000, key)
}

export async function expectStored(machine: TestMachine, bucket: string, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    const got = await machine.s3('GET', `/${bucket}/${key}`)
    expect(got.status, `${key}: ${got.text.slice(0, 300)}`).to.equal(200)
    expect(got.bytes.equals(contentOf(key)), key).to.equal(true)
  }
}
