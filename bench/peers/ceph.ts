/**
 * Ceph RADOS (Debian packages) in the data benchmark: one monitor, one manager and three OSDs (BlueStore on prewritten
 * files), with three replicas, on 127.0.0.1 and in the scratch directory only. The client is `rados bench`. A write is
 * acknowledged when it is durable on all three OSDs.
 *
 * Object gets use `seq`, after dropping Ceph's caches and the page cache. Chunk gets use `rand`, which rereads objects
 * from memory, as Holdfast does, after an equally long warm-up.
 */

import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { dropPageCache } from '../../src/cli/bench/baselines.ts'
import type { Scheme } from '../../src/model/erasure/scheme.ts'
import { pause } from '../lib/figures.ts'
import { endProcess, outputOf, stopAtEnd } from '../lib/processes.ts'
import { type BenchStore, type Figures, figuresOf, type Work } from '../data/store.ts'
import { ProcessWatch } from '../lib/watch.ts'
import { type PeerRepair, peerRepair } from './repair.ts'

const run = promisify(execFile)
const dataOsds = { count: 3, mebibytes: 4 * 1024 }
const groups = '64'
const cleanMs = 60_000

/** What is installed, or undefined. */
export function cephVersion(): string | undefined {
  try {
    return execFileSync('ceph-osd', ['--version'], { encoding: 'utf8' }).trim()
  } catch {
    return undefined
  }
}

function configuration(directory: string, id: string): string {
  const settings = {
    fsid: id,
    'mon initial members': 'a',
    'mon host': '127.0.0.1:6789',
    'public network': '127.0.0.0/8',
    'auth cluster required': 'none',
    'auth service required': 'none',
    'auth client required': 'none',
    'osd pool default size': '3',
    'osd pool default min size': '2',
    'osd pool default pg autoscale mode': 'off',
    // Three OSDs of one host are three failure domains here.
    'osd crush chooseleaf type': '0',
    'mon data avail warn': '1',
    'mon data avail crit': '1',
    'mon data': `${directory}/mon`,
    'mgr data': `${directory}/mgr`,
    'osd data': `${directory}/osd.$id`,
    keyring: `${directory}/keyring`,
    'run dir': directory,
    'admin socket': `${directory}/$name.asok`,
    'log file': `${directory}/$name.log`,
    'mon cluster log file': `${directory}/cluster.log`,
    'crash dir': directory,
  }
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}`)
  return `[global]\n${lines.join('\n')}\n`
}

export class Ceph {
  readonly #directory: string
  readonly #config: string
  readonly #osds: readonly number[]
  readonly #osdMebibytes: number
  readonly daemons: ChildProcess[] = []
  readonly osdDaemons = new Map<number, ChildProcess>()

  constructor(directory: string, { count, mebibytes } = dataOsds) {
    this.#directory = directory
    this.#config = join(directory, 'ceph.conf')
    this.#osds = Array.from({ length: count }, (_, osd) => osd)
    this.#osdMebibytes = mebibytes
  }

  /** Runs one of its tools to the end. */
  async tool(name: string, ...args: string[]): Promise<string> {
    for (let tries = 1; ; tries++) {
      try {
        return (await run(name, ['-c', this.#config, ...args], { maxBuffer: 1 << 26 })).stdout
      } catch (error) {
        // `ceph` fails like this now and then on a busy machine, before it has sent the command.
        if (tries === 3 || !String(error).includes('problem getting command descriptions')) throw error
      }
    }
  }

  client(...args: string[]): ChildProcess {
    return spawn('rados', ['-c', this.#config, '-p', 'bench', ...args], { stdio: ['ignore', 'pipe', 'ignore'] })
  }

  #daemon(name: string, id: string): ChildProcess {
    const log = openSync(join(this.#directory, `${name}.${id}.out`), 'a')
    // The daemon exits with the benchmark, even if that is killed.
    const args = ['--pdeathsig', 'KILL', name, '-c', this.#config, '-f', '-i', id]
    const daemon = spawn('setpriv', args, { stdio: ['ignore', log, log] })
    stopAtEnd(() => endProcess(daemon, 'SIGKILL'))
    this.daemons.push(daemon)
    return daemon
  }

  /** Starting the OSDs together is faster, but leaves `daemons` in no fixed order. */
  async start(osds: 'in order' | 'together' = 'in order', code?: Scheme): Promise<void> {
    const at = (name: string): string => join(this.#directory, name)
    for (const name of ['mon', 'mgr', ...this.#osds.map((osd) => `osd.${osd}`)])
      mkdirSync(at(name), { recursive: true })
    const id = randomUUID()
    writeFileSync(this.#config, configuration(this.#directory, id))
    await run('ceph-authtool', [
      '--create-keyring',
      at('keyring'),
      '--gen-key',
      '-n',
      'mon.',
      '--cap',
      'mon',
      'allow *',
    ])
    const all = ['mon', 'osd', 'mgr'].flatMap((service) => ['--cap', service, 'allow *'])
    await run('ceph-authtool', [at('keyring'), '--gen-key', '-n', 'client.admin', ...all])
    await run('monmaptool', ['--create', '--add', 'a', '127.0.0.1:6789', '--fsid', id, at('monmap')])
    await this.tool('ceph-mon', '--mkfs', '-i', 'a', '--monmap', at('monmap'), '--keyring', at('keyring'))
    this.#daemon('ceph-mon', 'a')
    this.#daemon('ceph-mgr', 'x')
    if (osds === 'together') await Promise.all(this.#osds.map((osd) => this.#startOsd(osd)))
    else for (const osd of this.#osds) await this.#startOsd(osd)
    const kind = code === undefined ? [] : ['erasure', 'bench']
    if (code !== undefined) {
      const profile = [`k=${code.k}`, `m=${code.m}`, 'crush-failure-domain=osd']
      await this.tool('ceph', 'osd', 'erasure-code-profile', 'set', 'bench', ...profile)
    }
    await this.tool('ceph', 'osd', 'pool', 'create', 'bench', groups, groups, ...kind)
    await this.clean()
  }

  async #startOsd(osd: number): Promise<void> {
    const file = join(this.#directory, `osd.${osd}`, 'block')
    const blocks = this.#osdMebibytes / 4
    await run('dd', ['if=/dev/zero', `of=${file}`, 'bs=4M', `count=${blocks}`, 'oflag=direct', 'conv=fdatasync'])
    const id = randomUUID()
    await this.tool('ceph', 'osd', 'new', id, `${osd}`)
    await this.tool('ceph-osd', '-i', `${osd}`, '--mkfs', '--osd-uuid', id)
    let daemon = this.#daemon('ceph-osd', `${osd}`)
    // The monitor refuses a question now and then while it starts.
    const up = (): Promise<string> => this.tool('ceph', 'osd', 'tree', 'up')
    // An OSD that reaches the monitor before it has its map is rejected ("wrong fsid") and exits.
    for (let tries = 1; !(await up().catch(up)).includes(`osd.${osd} `); await pause(200)) {
      if (daemon.exitCode === null) continue
      if (tries++ === 5) throw new Error(`osd.${osd} of Ceph exits immediately after starting`)
      daemon = this.#daemon('ceph-osd', `${osd}`)
    }
    this.osdDaemons.set(osd, daemon)
  }

  /** Waits until every placement group has all its copies. */
  async clean(): Promise<void> {
    let stat = ''
    for (const endMs = Date.now() + cleanMs; Date.now() < endMs; await pause(500)) {
      stat = await this.tool('ceph', 'pg', 'stat')
      // The manager adds a pool of its own, with a group of its own.
      if (/^(\d+) pgs: \1 active\+clean;/.test(stat)) return
    }
    throw new Error(`Ceph is not clean after ${cleanMs / 1000} s: ${stat.trim()}`)
  }

  /** Times of the lines of the cluster's log, since 1970, that `wanted` gives true for. */
  events(wanted: (line: string) => boolean): number[] {
    const lines = readFileSync(join(this.#directory, 'cluster.log'), 'utf8').split('\n')
    return lines.filter(wanted).map((line) => Date.parse(line.split(' ', 1)[0] as string))
  }

  async forget(): Promise<void> {
    for (const osd of this.#osds) await this.tool('ceph', 'tell', `osd.${osd}`, 'cache', 'drop')
    await dropPageCache()
  }
}

export function numberAfter(text: string, label: RegExp): number {
  return Number(new RegExp(`${label.source}[^\\n:]*:\\s*([0-9.e+-]+)`).exec(text)?.[1] ?? Number.NaN)
}

async function measure(ceph: Ceph, work: Work): Promise<Figures> {
  const name = `bench-${work.bytes}`
  const mode = work.kind === 'put' ? 'write' : work.chunks ? 'rand' : 'seq'
  const args = ['bench', `${work.seconds}`, mode, '-t', `${work.inFlight}`, '--run-name', name]
  if (work.chunks) await outputOf(ceph.client(...args))
  if (work.kind === 'put') {
    await outputOf(ceph.client('cleanup', '--run-name', name)).catch(() => '') // there is none before the first
    args.push('-b', `${work.bytes}`, '--no-cleanup')
  } else if (!work.chunks) await ceph.forget()
  const client = ceph.client(...args)
  const watch = new ProcessWatch({ client: [client.pid as number], ceph: ceph.daemons.map((one) => one.pid as number) })
  const fromMs = Date.now()
  const text = await outputOf(client)
  const operations = numberAfter(text, /Total (?:writes|reads) made/)
  const seconds = numberAfter(text, /Total time run/)
  const loop = {
    operations,
    seconds,
    perSecond: operations / seconds,
    megabytesPerSecond: (operations * work.bytes) / 1e6 / seconds,
    p50Ms: Number.NaN,
    p99Ms: Number.NaN,
    maxMs: numberAfter(text, /Max latency/) * 1000,
    cpuSeconds: 0, // the watch has it
    fromMs,
    untilMs: Date.now(),
  }
  return figuresOf(work, loop, watch)
}

export async function startCeph(directory: string): Promise<BenchStore> {
  const ceph = new Ceph(directory)
  await ceph.start()
  return { name: 'ceph', can: (work) => work.write === 'all', run: (work) => measure(ceph, work) }
}

/** An RBD image with the default features and client cache, as fio's `rbd` engine needs it. */
export interface RbdImage {
  readonly fioArgs: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

export async function startRbd(directory: string, mebibytes: number): Promise<RbdImage> {
  // BlueStore writes new data before it frees the old, and keeps its database on the same device.
  const ceph = new Ceph(directory, { count: 3, mebibytes: (Math.ceil((mebibytes * 1.5) / 1024) + 2) * 1024 })
  await ceph.start('together')
  // Off is the default. `--force` accepts the option before the manager has declared it.
  await ceph.tool('ceph', 'config', 'set', 'mgr', 'mgr/telemetry/enabled', 'false', '--force')
  await ceph.tool('rbd', 'pool', 'init', 'bench')
  await ceph.tool('rbd', 'create', 'bench/image', '--size', `${mebibytes}M`)
  return {
    fioArgs: ['--ioengine=rbd', '--clientname=admin', '--pool=bench', '--rbdname=image'],
    env: { CEPH_CONF: join(directory, 'ceph.conf') },
  }
}

/** Lifts Ceph's recovery throttles, so that it recovers as fast as it can. */
const lifted = {
  osd_max_backfills: 16,
  osd_recovery_max_active: 64,
  osd_recovery_max_single_start: 8,
  osd_recovery_sleep: 0,
  osd_recovery_sleep_hdd: 0,
  osd_recovery_sleep_ssd: 0,
  osd_recovery_sleep_hybrid: 0,
}

async function soon(holds: () => boolean): Promise<void> {
  while (!holds()) await pause(50)
}

/**
 * Kills one of four OSDs that hold `gib` each, marks it out immediately (Ceph would wait ten minutes), and waits for
 * full redundancy. Times come from the cluster log, which has one-second resolution.
 */
export async function cephRepair(directory: string, gib: number): Promise<PeerRepair> {
  const ceph = new Ceph(directory, { count: 4, mebibytes: Math.ceil(gib * 2) * 1024 })
  await ceph.start()
  await fillForRepair(ceph, Math.round((gib * 1024) / 3))
  return loseOsd(ceph, 3)
}

/** Writes objects of 4 MiB, and prepares Ceph to recover at full speed. */
export async function fillForRepair(ceph: Ceph, objects: number): Promise<void> {
  await ceph.tool('ceph', 'config', 'set', 'mgr', 'mgr_stats_period', '1')
  for (const [name, value] of Object.entries(lifted)) await ceph.tool('ceph', 'config', 'set', 'osd', name, `${value}`)
  await outputOf(ceph.client('bench', '600', 'write', '-t', '16', '--no-cleanup', '--max-objects', `${objects}`))
  await ceph.clean()
  await pause(3000)
}

/** The bytes of object data on each OSD. */
export async function dataBytesOf(ceph: Ceph): Promise<Map<number, number>> {
  const { nodes } = JSON.parse(await ceph.tool('ceph', 'osd', 'df', '-f', 'json')) as {
    nodes: { id: number; kb_used_data: number }[]
  }
  return new Map(nodes.map((node) => [node.id, node.kb_used_data * 1024]))
}

export async function loseOsd(ceph: Ceph, victim: number): Promise<PeerRepair> {
  const bytes = (await dataBytesOf(ceph)).get(victim) ?? Number.NaN
  const killedMs = Date.now()
  await endProcess(ceph.osdDaemons.get(victim) as ChildProcess, 'SIGKILL')
  const noticed = (): number[] => ceph.events((line) => line.includes(`osd.${victim} failed`))
  await soon(() => noticed().length > 0)
  await ceph.tool('ceph', 'osd', 'out', `${victim}`)
  const outMs = Date.now()
  const isClean = (line: string): boolean => /pgmap v\d+: (\d+) pgs: \1 active\+clean;/.test(line)
  const after = (wanted: (line: string) => boolean, ms: number): number | undefined =>
    ceph.events(wanted).find((atMs) => atMs > ms)
  const brokenMs = (): number | undefined => after((line) => line.includes('pgmap') && !isClean(line), outMs)
  await soon(() => brokenMs() !== undefined && after(isClean, brokenMs() as number) !== undefined)
  const wholeMs = after(isClean, brokenMs() as number) as number
  return peerRepair('ceph', bytes, (noticed()[0] as number) - killedMs, wholeMs - outMs, wholeMs)
}
