/** The measurements of the footprint benchmark. Each starts a new store in `directory`, which must not exist yet. */

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LoopFigures } from '../../src/cli/bench/closed-loop.ts'
import { median, nowMs, pause } from '../lib/figures.ts'
import { binPath, outputOf } from '../lib/processes.ts'
import { bucket, type Subject, withStore } from './subjects.ts'
import { diskTaken, type Idle, idleOf } from '../lib/usage.ts'

export const idleAfterSeconds = 15
const commandRuns = 11
const fileBytes = 600
const filesPerFolder = 100

export interface Start {
  readonly seconds: number
  readonly smallMiB?: number
  readonly largeMiB?: number
}

/** The time until a bucket exists and a put of 3 bytes is answered. With `withDisk`, also the disk taken. */
export async function measureStart(subject: Subject, directory: string, withDisk: boolean): Promise<Start> {
  const startMs = nowMs()
  const running = await subject.start(directory, 'default')
  await running.put(3)
  const seconds = (nowMs() - startMs) / 1000
  if (!withDisk) return { seconds }
  const smallMiB = await diskTaken(directory)
  await pause(Math.max(0, startMs + running.settleMs - nowMs()))
  await running.put(100e6)
  return { seconds, smallMiB, largeMiB: await diskTaken(directory) }
}

/** The idle use of each group of processes, after one put. */
export async function measureIdle(subject: Subject, directory: string, seconds: number): Promise<Record<string, Idle>> {
  const startMs = nowMs()
  const running = await subject.start(directory, '3+3')
  await running.put(3)
  await pause(Math.max(0, startMs + idleAfterSeconds * 1000 - nowMs()))
  const groups = Object.entries(running.groups()).map(
    async ([name, pids]) => [name, await idleOf(pids, seconds)] as const,
  )
  return Object.fromEntries(await Promise.all(groups))
}

/** Runs a whole process. Rejects if it fails. */
async function timed(program: string, ...args: string[]): Promise<{ readonly ms: number; readonly stdout: string }> {
  const startMs = nowMs()
  const stdout = await outputOf(spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] }))
  return { ms: nowMs() - startMs, stdout }
}

export interface Ls {
  readonly lsMs: number
  readonly nodeMs: number
}

/** Medians of alternating runs. */
export async function measureLs(subject: Subject, directory: string): Promise<Ls> {
  await (await subject.start(directory, 'default')).put(3)
  const ls: number[] = []
  const node: number[] = []
  for (let run = 0; run < commandRuns; run++) {
    const { ms, stdout } = await timed(binPath, 'ls', '--dir', directory)
    if (!stdout.includes(bucket)) throw new Error(`holdfast ls does not list the bucket: ${stdout}`)
    ls.push(ms)
    node.push((await timed('node', '-e', '0')).ms)
  }
  return { lsMs: median(ls), nodeMs: median(node) }
}

export interface TreePut {
  readonly files: number
  readonly filesPerSecond: number
  readonly benchPerSecond: number
}

/** `put -r` as a whole process, as the cluster's first load. Then `bench put` on the same cluster. */
export async function measureTreePut(subject: Subject, directory: string, files: number): Promise<TreePut> {
  const [tree, dir] = [join(directory, 'tree'), join(directory, 'cluster')]
  for (let number = 0; number < files; number++) {
    const folder = join(tree, `${Math.floor(number / filesPerFolder)}`)
    if (number % filesPerFolder === 0) mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, `${number}`), randomBytes(fileBytes))
  }
  // Otherwise the cluster's first syncs would pay for writing the files.
  await timed('sync', '--file-system', tree)
  await subject.start(dir, 'default')
  const { ms } = await timed(binPath, 'put', '-r', tree, `${bucket}/tree`, '--dir', dir)
  await withStore(dir, async (store) => {
    const { objects } = await store.admin.status()
    if (objects !== files) throw new Error(`put -r stored ${objects} of ${files} files`)
  })
  const load = ['--size', '4KiB', '--parallel', '64', '--keep', '--no-floors']
  const { stdout } = await timed(binPath, 'bench', 'put', ...load, '--json', '--dir', dir)
  const { runs } = JSON.parse(stdout) as { runs: [LoopFigures] }
  return { files, filesPerSecond: (files * 1000) / ms, benchPerSecond: runs[0].perSecond }
}
