/**
 * Fault injectors for existing clusters: `holdfast up`, Docker Compose, or any other through --fault-command. Each
 * lists the actions that it supports, so that an unsupported scenario is rejected before anything is touched.
 */

import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { StoreError } from '../../model/errors.ts'
import { type FaultAction, type FaultInjector, faultActions } from '../../ports/fault-injector.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { type ClusterFile, clusterFilePath, readClusterFile, reviveSignal } from '../local/cluster-file.ts'
import { flipPieces } from './damage.ts'
import { DrillPauses } from '../supervisor/pauses.ts'
import { cpuOf, httpOf, untilReady } from '../local/node-http.ts'

const run = promisify(execFile)
const commandTimeoutMs = 120_000
const pollMs = 50
const goneMs = 20_000

type Act = Exclude<FaultAction, 'corrupt'>

/** An existing cluster and its fault injector. */
export interface LiveCluster {
  readonly about: string
  /** Known settings that affect recovery time. */
  readonly settings?: readonly string[]
  readonly meta: readonly string[]
  readonly hands: FaultInjector
}

interface LiveParts {
  readonly abilities: readonly FaultAction[]
  /** `host:port` of each node's HTTP port, if known. */
  readonly http: ReadonlyMap<string, string>
  readonly act: (action: Act, node: string) => Promise<void>
  /** A program that resumes the node, with its arguments. */
  readonly resume: (node: string) => readonly string[]
  /** Directories of a node's disks. */
  readonly disks?: (node: string) => readonly string[]
}

function liveInjector({ abilities, http, act, resume, disks }: LiveParts): FaultInjector {
  const pauses = new DrillPauses()
  const actOn = async (action: Act, node: string): Promise<void> => {
    if (action === 'pause') pauses.begin(node, resume(node))
    await act(action, node)
    if (action === 'resume') pauses.end(node)
    const page = http.get(node)
    if (action === 'start' && page !== undefined) await untilReady(node, page)
  }
  return {
    abilities: new Set(abilities),
    act: async (action, nodes) => {
      await Promise.all(nodes.map((node) => actOn(action, node)))
    },
    corrupt: async (node, pieces) => flipPieces(disks?.(node) ?? [], pieces),
    cpuMs: () => cpuOf(http),
  }
}

const signals: Partial<Readonly<Record<Act, NodeJS.Signals>>> = {
  kill: 'SIGKILL',
  stop: 'SIGTERM',
  pause: 'SIGSTOP',
  resume: 'SIGCONT',
}

function readNow(dir: string): ClusterFile {
  const file = readClusterFile(dir)
  if (file?.machine !== undefined) {
    // Its pids are those of one machine only, and the signal that revives the nodes of `up` would end a server.
    const message = `--live: ${dir} belongs to "holdfast server": give --fault-command COMMAND, which kills and starts the nodes`
    throw new StoreError('USAGE', message)
  }
  if (file?.single === true) {
    const message = `--live: the cluster in ${dir} was started with --single, so its nodes cannot fail one by one: restart "holdfast up" without --single, or drill a temporary cluster without --live`
    throw new StoreError('USAGE', message)
  }
  if (file !== undefined) return file
  const path = clusterFilePath(dir)
  const message = `--live: there is no ${path}: name the cluster of "holdfast up" with --dir, or give --meta and --fault-command`
  throw new StoreError('USAGE', message)
}

function pidOf(file: ClusterFile, id: string): number {
  return [...file.meta, ...file.storage].find((node) => node.id === id)?.pid ?? 0
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

async function untilPid(dir: string, id: string, isThere: boolean): Promise<void> {
  for (const endMs = performance.now() + goneMs; ;) {
    const pid = pidOf(readNow(dir), id)
    if ((pid !== 0 && isAlive(pid)) === isThere) return
    if (performance.now() > endMs) {
      throw new StoreError('TIMEOUT', `node ${id} ${isThere ? 'was not restarted' : 'did not exit'}: see "holdfast up"`)
    }
    await new Promise((done) => setTimeout(done, pollMs))
  }
}

/** The cluster that `holdfast up` runs in `dir`. Throws USAGE when there is none, if it is one process, or for a server. */
export function upCluster(dir: string): LiveCluster {
  const file = readNow(dir)
  const { pid = 0 } = file
  if (!isAlive(pid)) throw new StoreError('UNAVAILABLE', `"holdfast up" is not running for ${dir}: start it first`)
  const nodes = [...file.meta, ...file.storage]
  return {
    about: `the cluster of "holdfast up" in ${dir}`,
    meta: file.meta.map(({ address }) => address),
    hands: liveInjector({
      abilities: ['kill', 'stop', 'start', 'pause', 'resume', 'corrupt'],
      http: new Map(nodes.map(({ id, address }) => [id, httpOf(address)])),
      disks: (node) => file.storage.find(({ id }) => id === node)?.disks ?? [],
      resume: (node) => ['kill', '-CONT', String(pidOf(readNow(dir), node))],
      act: async (action, node) => {
        const signal = signals[action]
        if (signal === undefined) {
          process.kill(pid, reviveSignal)
          return untilPid(dir, node, true)
        }
        const own = pidOf(readNow(dir), node)
        // Pid 0 would signal this process's own group.
        if (own === 0) throw new StoreError('NOT_FOUND', `node ${node} is not running`)
        process.kill(own, signal)
        return action === 'kill' || action === 'stop' ? untilPid(dir, node, false) : undefined
      },
    }),
  }
}

/** Returns a program's stdout. On failure, throws UNAVAILABLE with the last line of its stderr. */
async function command(program: string, args: readonly string[]): Promise<string> {
  try {
    return (await run(program, args, { timeout: commandTimeoutMs, maxBuffer: 16 * 1024 * 1024 })).stdout
  } catch (error) {
    const { stderr = '', message, code } = error as Error & { stderr?: string; code?: unknown }
    const line = code === 'ENOENT' ? 'it is not installed' : stderr.trim().split('\n').at(-1) || message.split('\n')[0]
    throw new StoreError('UNAVAILABLE', `${program} ${args.join(' ')}: ${line}`, { cause: error, outcome: 'definite' })
  }
}

/** `docker compose`, or else `docker-compose`. Throws UNAVAILABLE if both are missing or Docker is not running. */
async function composeProgram(): Promise<readonly [program: string, ...args: string[]]> {
  // Check the engine first: "version" succeeds without one, and the later error would be obscure.
  await command('docker', ['ps', '--quiet'])
  const known = [['docker', 'compose'] as const, ['docker-compose'] as const]
  for (const [program, ...args] of known) {
    const answers = await run(program, [...args, 'version']).catch(() => undefined)
    if (answers !== undefined) return [program, ...args]
  }
  throw new StoreError('UNAVAILABLE', 'neither "docker compose" nor "docker-compose" is installed: install one of them')
}

interface Container {
  readonly Id: string
  readonly Config: { readonly Cmd: readonly string[] | null; readonly Env: readonly string[] | null }
}

interface ComposeNode {
  readonly id: string
  readonly isMeta: boolean
  readonly container: string
  /** The last advertised address, which is the one that the host can reach (docker-compose.yml). */
  readonly address: string
}

function composeNode({ Id, Config: { Cmd } }: Container): ComposeNode | undefined {
  const [kind = '', ...flags] = Cmd ?? []
  const valueOf = (flag: string): string | undefined =>
    flags.includes(flag) ? flags[flags.indexOf(flag) + 1] : undefined
  const id = valueOf('--id')
  const address = valueOf('--advertise')?.split(',').at(-1)
  if (!['meta', 'witness', 'storage'].includes(kind) || id === undefined || address === undefined) return undefined
  return { id, isMeta: kind === 'meta', container: Id, address }
}

/** The report lists the nodes' variables, but never one that may hold a secret. */
const shownSetting = /^HOLDFAST_(?!META=|\w*KEY=)/

const dockerWords: Partial<Readonly<Record<Act, string>>> = { resume: 'unpause' }

/**
 * The cluster of a Compose file. Faults use docker directly, because Compose takes a second to start, which would skew
 * T0. Throws UNAVAILABLE if Docker is not running.
 */
export async function composeCluster(file: string): Promise<LiveCluster> {
  const [program, ...args] = await composeProgram()
  const ids = await command(program, [...args, '--file', resolve(file), 'ps', '--quiet'])
  const listed = ids.split(/\s+/).filter((id) => id !== '')
  const containers =
    listed.length === 0 ? [] : (JSON.parse(await command('docker', ['inspect', ...listed])) as readonly Container[])
  const nodes = containers.map(composeNode).filter((node) => node !== undefined)
  const meta = nodes.filter(({ isMeta }) => isMeta).map(({ address }) => address)
  if (meta.length === 0) {
    const up = [program, ...args, '--file', file, 'up', '--detach'].join(' ')
    const message = `no container of ${file} runs "meta" with --id and --advertise: start it with "${up}"`
    throw new StoreError('UNAVAILABLE', message)
  }
  const containerOf = (id: string): string => {
    const node = nodes.find((one) => one.id === id)
    if (node === undefined) throw new StoreError('NOT_FOUND', `node ${id} is in no container of ${file}`)
    return node.container
  }
  const environment = new Set(containers.flatMap(({ Config: { Env } }) => Env ?? []))
  return {
    about: `the cluster of ${file}`,
    settings: [...environment].filter((variable) => shownSetting.test(variable)).sort(),
    meta: meta.sort(),
    hands: liveInjector({
      abilities: ['kill', 'stop', 'start', 'pause', 'resume'],
      http: new Map(nodes.map(({ id, address }) => [id, httpOf(address)])),
      act: async (action, id) => {
        await command('docker', [dockerWords[action] ?? action, containerOf(id)])
      },
      resume: (id) => ['docker', 'unpause', containerOf(id)],
    }),
  }
}

/**
 * Any cluster, through the operator's --fault-command. `COMMAND abilities` prints the supported actions. `COMMAND
 * ACTION NODE` performs one and exits with 0 when it is done.
 */
export async function commandCluster(
  text: string,
  meta: readonly string[],
  status: ClusterStatus,
): Promise<LiveCluster> {
  const inShell = ['-c', `${text} "$@"`, 'sh'] as const
  const shell = (words: readonly string[]): Promise<string> => command('/bin/sh', [...inShell, ...words])
  const said = new Set((await shell(['abilities'])).split(/\s+/))
  return {
    about: `the cluster of ${meta.join(', ')}`,
    meta,
    hands: liveInjector({
      abilities: faultActions.filter((action) => action !== 'corrupt' && said.has(action)),
      http: new Map([...status.meta, ...status.nodes].map(({ id, address }) => [id, httpOf(address)])),
      act: async (action, node) => {
        await shell([action, node])
      },
      resume: (node) => ['/bin/sh', ...inShell, 'resume', node],
    }),
  }
}
