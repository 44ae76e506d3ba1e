/** Runs a cluster of real processes for a benchmark, and reads their CPU time and memory from /proc (Linux). */

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { connect } from '../../src/main/index.ts'
import type { ClusterFile } from '../../src/main/local/cluster-file.ts'
import { cliPath } from '../../src/main/supervisor/node-process.ts'
import { memoryOf } from './memory.ts'

export interface BenchCluster {
  readonly directory: string
  /** The program that runs the cluster. */
  readonly cli: string
  readonly file: ClusterFile
  readonly process: ChildProcess
  stop(): Promise<void>
}

const stops: (() => Promise<void>)[] = []

/** Registers `stop` to run when the benchmark ends for any reason. It may already have been called. */
export function stopAtEnd(stop: () => Promise<void>): void {
  stops.push(stop)
}

/** Runs `work` in `directory`, then stops its processes and removes its files. */
export async function alone<T>(directory: string, work: (directory: string) => Promise<T>): Promise<T> {
  const before = stops.length
  const result = await work(directory)
  while (stops.length > before) await stops.pop()?.()
  await rm(directory, { recursive: true, force: true })
  return result
}

/** Resolves when the benchmark receives a termination signal. */
function interrupted(): Promise<void> {
  return new Promise((done) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      process.once(signal, () => {
        process.exitCode = 1
        process.stderr.write(`${signal}: stopping the benchmark's processes\n`)
        done()
      })
    }
  })
}

/**
 * Runs a benchmark in a scratch directory below `parent`, then exits. In every case, even after a signal, it stops the
 * started processes in reverse order and removes the files.
 */
export async function runInScratch(parent: string, bench: (scratch: string) => Promise<void>): Promise<never> {
  const scratch = mkdtempSync(join(parent, 'holdfast-bench-'))
  try {
    await Promise.race([bench(scratch), interrupted()])
  } finally {
    for (const stop of stops.reverse()) await stop()
    await rm(scratch, { recursive: true, force: true })
  }
  process.exit()
}

export { cliPath }
/** The command as users run it. */
export const binPath: string = resolve(import.meta.dirname, '../../../bin/holdfast')

/**
 * Starts `holdfast up` in `directory` and resolves when it says that it is ready. `cli` is a built `cli.js`, or a
 * `bin/holdfast`, which runs as it does from a shell.
 */
export async function startCluster(
  directory: string,
  args: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
  cli: string = cliPath,
): Promise<BenchCluster> {
  // Another build may not know the flag. A later --s3 in `args` overrides it.
  const noGateway = cli === cliPath ? ['--s3', 'off'] : []
  const [program, ...script] = cli.endsWith('.js') ? [process.execPath, cli] : [cli]
  const child = spawn(program, [...script, 'up', '--dir', directory, ...noGateway, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, ...env },
  })
  const stop = (): Promise<void> => endProcess(child, 'SIGTERM')
  stopAtEnd(stop)
  await new Promise<void>((ready, reject) => {
    let output = ''
    child.stdout?.on('data', (piece: Buffer) => {
      output += piece.toString()
      if (output.includes('holdfast is ready')) ready()
    })
    child.once('exit', (code) => reject(new Error(`holdfast up ended with ${code}: ${output}`)))
  })
  const file = JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as ClusterFile
  return { directory, cli, file, process: child, stop }
}

/** Like `startCluster`, for a benchmark that needs the space of its deletes back after `grace`. Undo would keep it. */
export async function startFreeingCluster(
  directory: string,
  args: readonly string[],
  grace = '1s',
  cli?: string,
): Promise<BenchCluster> {
  const cluster = await startCluster(directory, args, { HOLDFAST_GC_GRACE: grace }, cli)
  const store = await connect({ dir: directory })
  try {
    // An older build has no undo.
    if ((await store.admin.status()).undo !== undefined) await store.admin.undo.set({ periodMs: 0 })
  } finally {
    await store.close()
  }
  return cluster
}

/** Sends `signal` to a child that still runs and waits for its end. */
export async function endProcess(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exited = new Promise<void>((done) => child.once('exit', () => done()))
  child.kill(signal)
  await exited
}

/** Collects a new child's output until it exits. Rejects on a nonzero exit code. */
export async function outputOf(child: ChildProcess): Promise<string> {
  let text = ''
  child.stdout?.on('data', (piece: Buffer) => {
    text += piece.toString()
  })
  const code = await new Promise<number | null>((done) => child.once('close', done))
  if (code !== 0) throw new Error(`${child.spawnargs.slice(1, 4).join(' ')} ended with ${code}: ${text}`)
  return text
}

/** CPU seconds, user and system, that the process has used; 0 when it is gone. */
export function cpuSeconds(pid: number, of: 'process' | 'main thread' | 'ended children' = 'process'): number {
  const path = of === 'main thread' ? `/proc/${pid}/task/${pid}/stat` : `/proc/${pid}/stat`
  const user = of === 'ended children' ? 13 : 11
  try {
    const fields = readFileSync(path, 'utf8').split(') ')[1]?.split(' ') ?? []
    return (Number(fields[user]) + Number(fields[user + 1])) / 100
  } catch {
    return 0
  }
}

/** Peak resident memory of the process in MiB; 0 when it is gone. */
export const peakMebibytes = (pid: number): number => memoryOf(pid).peakMiB

export function clusterPids(file: ClusterFile): number[] {
  return [...file.meta, ...file.storage].map((node) => node.pid)
}

export interface RunResult {
  readonly seconds: number
  readonly cpu: number
  readonly peakMebibytes: number
  readonly stdout: string
}

/** Runs one CLI command, sampling its CPU time and peak memory. `output`: whether to keep its stdout. */
export async function runCli(args: readonly string[], output: 'kept' | 'dropped' = 'kept'): Promise<RunResult> {
  const start = process.hrtime.bigint()
  const stdout = output === 'kept' ? 'pipe' : 'ignore'
  const child = spawn(process.execPath, [cliPath, ...args], { stdio: ['ignore', stdout, 'inherit'] })
  let printed = ''
  let cpu = 0
  let peak = 0
  child.stdout?.on('data', (piece: Buffer) => {
    printed += piece.toString()
  })
  const sample = setInterval(() => {
    if (child.pid === undefined) return
    cpu = Math.max(cpu, cpuSeconds(child.pid))
    peak = Math.max(peak, peakMebibytes(child.pid))
  }, 50)
  const code = await new Promise<number | null>((done) => child.once('exit', done))
  clearInterval(sample)
  if (code !== 0) throw new Error(`holdfast ${args.join(' ')} ended with ${code}`)
  return { seconds: Number(process.hrtime.bigint() - start) / 1e9, cpu, peakMebibytes: peak, stdout: printed }
}
