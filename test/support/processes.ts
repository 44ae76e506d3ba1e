/**
 * Real processes for tests: one child per node, killed by its own pid, its output kept for the report of a failure.
 *
 * Conditions are waited for, never times. Ports are asked from the system: a port counts as free when it and the one 1000
 * above it (the node's HTTP port) are both free.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { isPortFree } from '../../src/main/local/ports.ts'
import { cliPath } from '../../src/main/supervisor/node-process.ts'

export { cliPath }

/** The `holdfast` that users run. It sets the flags of V8 and glibc for a server. */
export const installedCommand: string = fileURLToPath(new URL('../../../bin/holdfast', import.meta.url))

/** The words that start this build as users do. bin/holdfast runs dist/, so the build of a mutant cannot use it. */
export const holdfastCommand: readonly [string, ...string[]] =
  cliPath === fileURLToPath(new URL('../../../dist/src/main/cli.js', import.meta.url))
    ? [installedCommand]
    : [process.execPath, cliPath]

/** How one command of the CLI ended. */
export interface Ended {
  /** Exit code; -1 when a signal ended it. */
  readonly code: number
  readonly signal: string | null
  readonly stdout: string
  readonly stderr: string
}

/** A running command of the CLI. */
export interface Running {
  readonly pid: number
  readonly child: ChildProcess
  readonly ended: Promise<Ended>
  /** What it has written to stdout and stderr so far. */
  output(): string
}

/** What a child gets beside its arguments. */
export interface SpawnOptions {
  /** Goes to its stdin. */
  readonly input?: Uint8Array | string | undefined
  readonly cwd?: string | undefined
  /** The command line of another build. */
  readonly cli?: string | undefined
  /** Further environment variables. */
  readonly env?: Readonly<Record<string, string>> | undefined
}

/** The environment of every child: no colours, no settings of the machine. Extra CA certificates would slow every start. */
function environment(further: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(
    ([name]) => !name.startsWith('HOLDFAST_') && name !== 'NODE_EXTRA_CA_CERTS',
  )
  // A command without a cluster must not find the server of another test, or of the developer.
  return { ...Object.fromEntries(kept), NO_COLOR: '1', HOLDFAST_SERVER_SEARCH: 'off', ...further }
}

/** Children that run; none outlives this process, however it ends. */
const children = new Set<ChildProcess>()
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

/** Starts `holdfast ARGS`, as users do: without source maps, which make each start a fifth dearer. */
export function spawnCli(args: readonly string[], options: SpawnOptions = {}): Running {
  return spawnProgram(process.execPath, [options.cli ?? cliPath, ...args], options)
}

/** Starts `holdfast server ARGS`, through bin/holdfast unless `options.cli` names another build. */
export function spawnServer(args: readonly string[], options: SpawnOptions = {}): Running {
  if ((options.cli ?? cliPath) !== cliPath) return spawnCli(['server', ...args], options)
  const [program, ...words] = holdfastCommand
  return spawnProgram(program, [...words, 'server', ...args], options)
}

/** Runs a shell script to its end; `$0` is node, `$1` the command line of this build, `$2` and so on are `args`. */
export async function shell(script: string, ...args: string[]): Promise<Ended> {
  return await spawnProgram('sh', ['-c', script, process.execPath, cliPath, ...args]).ended
}

/** Starts any program. Like a node, it does not outlive this process. */
export function spawnProgram(program: string, args: readonly string[], options: SpawnOptions = {}): Running {
  const { cwd } = options
  const child = spawn(program, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    // No result may depend on this machine's free space or cores. A release would warn of the unknown variables.
    env: environment({
      ...((program === installedCommand || args.includes(cliPath)) && {
        HOLDFAST_SPACE_WARNING: '0',
        HOLDFAST_CORES: '2',
      }),
      ...options.env,
    }),
    ...(cwd === undefined ? {} : { cwd }),
  })
  children.add(child)
  child.once('exit', () => children.delete(child))
  const stdout: Buffer[] = []
  const stderr: Buffer[] = []
  child.stdout.on('data', (piece: Buffer) => stdout.push(piece))
  child.stderr.on('data', (piece: Buffer) => {
    stderr.push(piece)
    if (stderr.length > 2000) stderr.splice(0, 1000)
  })
  child.stdin.on('error', () => {})
  child.stdin.end(options.input ?? '')
  const text = (pieces: Buffer[]): string => Buffer.concat(pieces).toString()
  const ended = new Promise<Ended>((done, reject) => {
    child.once('error', reject)
    child.once('close', (code, signal) =>
      done({ code: code ?? -1, signal, stdout: text(stdout), stderr: text(stderr) }),
    )
  })
  ended.catch(() => {})
  return { pid: child.pid ?? 0, child, ended, output: () => text(stdout) + text(stderr) }
}

/** Runs `holdfast ARGS` to its end. */
export async function runCli(args: readonly string[], input?: Uint8Array | string, cwd?: string): Promise<Ended> {
  return await spawnCli(args, { input, cwd }).ended
}

const given = new Set<number>()
/** Both ports lie below those that Linux gives to outgoing connections (from 32,768 on), which come and go. */
const ports = { first: 10_000, count: 15_000 }
/** Test files that run side by side take different ones: a port and the one 1000 above it have the same remainder. */
const lanes = 8
const lane = Number(process.env['MOCHA_WORKER_ID'] ?? 0) % lanes

/** A port that is free, and the one 1000 above it too; never the same one twice. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = ports.first + lanes * Math.floor((Math.random() * ports.count) / lanes) + lane
    if (given.has(port) || given.has(port - 1000) || given.has(port + 1000)) continue
    if (!(await isPortFree('127.0.0.1', port))) continue
    given.add(port)
    return port
  }
}

/**
 * `holdfast up` has two pairs of thousands above Linux's ephemeral ports. Drills choose from 10,000 to 31,000, and their ports
 * look free while they have killed their servers.
 */
const upPorts = { first: 61_000, pairs: 2, starts: [0, 15, 30] }
let ups = Math.floor(Math.random() * upPorts.pairs * upPorts.starts.length)

/**
 * A port for `holdfast up --port`. That command also takes the next ports, some from 80 to 90 above, and each of them plus 1000.
 * All of those stay in this lane, so that no other test takes one between the check of `up` and the start of its node.
 */
export function portForUp(): number {
  const { first, pairs, starts } = upPorts
  const turn = ups++
  const start = starts[Math.floor(turn / pairs) % starts.length] as number
  return first + 2000 * (turn % pairs) + lane * (1000 / lanes) + start
}

/** Waits until `condition` gives something else than undefined or false; fails with `what` and the last error. */
export async function until<T>(
  what: string,
  condition: () => Promise<T | undefined | false> | T | undefined | false,
  timeoutMs = 120_000,
): Promise<T> {
  const endMs = performance.now() + timeoutMs
  let last: unknown
  for (;;) {
    try {
      const found = await condition()
      if (found !== undefined && found !== false) return found
      last = undefined
    } catch (error) {
      last = error
    }
    if (performance.now() > endMs) {
      const reason = last instanceof Error ? `: ${last.stack ?? last.message}` : ''
      throw new Error(`waited ${timeoutMs} ms for: ${what}${reason}`)
    }
    await new Promise((done) => setTimeout(done, 50))
  }
}

/** Highest resident memory of the process so far, in MiB; undefined when it is gone. Linux. */
export function peakResidentMiB(pid: number): number | undefined {
  return memoryMiB(pid, 'VmHWM')
}

/** Resident memory of the process now, in MiB; undefined when it is gone. Linux. */
export function residentMiB(pid: number): number | undefined {
  return memoryMiB(pid, 'VmRSS')
}

function memoryMiB(pid: number, field: string): number | undefined {
  try {
    const match = new RegExp(`${field}:\\s+(\\d+) kB`).exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
    return match === null ? undefined : Number(match[1]) / 1024
  } catch {
    return undefined
  }
}

/** Runs any command to its end and gives its exit code (127: it could not be started) and everything it printed. */
export async function runCommand(
  command: string,
  args: readonly string[],
  timeoutMs?: number,
): Promise<{ code: number; output: string }> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'], timeout: timeoutMs })
  let output = ''
  child.stdout.on('data', (piece: Buffer) => (output += piece.toString()))
  child.stderr.on('data', (piece: Buffer) => (output += piece.toString()))
  return await new Promise((done) => {
    child.once('error', () => done({ code: 127, output }))
    child.once('close', (code) => done({ code: code ?? -1, output }))
  })
}
