/** The fio jobs of the volume benchmark, and the NBD gateway that they run against. */

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { pause } from '../lib/figures.ts'
import type { RbdImage } from '../peers/ceph.ts'
import { endProcess, outputOf, peakMebibytes, stopAtEnd } from '../lib/processes.ts'

/** How fio reaches a volume. */
export type Target = RbdImage

export interface Job {
  readonly args: readonly string[]
  readonly unit: 'MB/s' | 'IOPS'
  /** The least ratio of Holdfast's rate to that of RBD. */
  readonly goal: number
  /** A job that leaves unflushed writes gets no warm-up, because those would be stored in the measured time. */
  readonly warmsUp: boolean
}

const sequential = ['--bs=1M', '--iodepth=8']
const random = ['--bs=4k', '--norandommap', '--randrepeat=0', '--random_generator=tausworthe64']
export const randomWrites: readonly string[] = ['--rw=randwrite', ...random]

export type JobName = 'write' | 'read' | 'random-write' | 'flush' | 'random-read'

export const jobs: Readonly<Record<JobName, Job>> = {
  write: { args: ['--rw=write', ...sequential, '--end_fsync=1'], unit: 'MB/s', goal: 1, warmsUp: false },
  read: { args: ['--rw=read', ...sequential], unit: 'MB/s', goal: 0.8, warmsUp: true },
  'random-write': {
    args: [...randomWrites, '--iodepth=32', '--end_fsync=1'],
    unit: 'IOPS',
    goal: 3,
    warmsUp: false,
  },
  flush: { args: [...randomWrites, '--iodepth=1', '--fsync=1'], unit: 'IOPS', goal: 1, warmsUp: true },
  'random-read': {
    args: ['--rw=randread', ...random, '--iodepth=32'],
    unit: 'IOPS',
    goal: 1,
    warmsUp: true,
  },
}

export interface FioFigures {
  readonly operations: number
  readonly bytes: number
  /** Includes the final flush. */
  readonly seconds: number
  /** The highest latency of a request. */
  readonly longestSeconds: number
}

export function startFio(target: Target, args: readonly string[], stderr: 'inherit' | 'ignore'): ChildProcess {
  // With --thread there is one process, so a signal ends all of fio.
  const common = ['--output-format=json', '--thread', '--name=job', '--invalidate=0']
  const child = spawn('fio', [...common, ...target.fioArgs, ...args], {
    stdio: ['ignore', 'pipe', stderr],
    env: { ...process.env, ...target.env },
  })
  stopAtEnd(() => endProcess(child, 'SIGKILL'))
  return child
}

export async function runFio(target: Target, args: readonly string[]): Promise<FioFigures> {
  type Direction = { total_ios: number; io_bytes: number; runtime: number; lat_ns: { max: number } }
  const text = await outputOf(startFio(target, args, 'inherit'))
  // The engines print lines of their own before the report.
  const report = JSON.parse(text.slice(text.indexOf('{'))) as { jobs: [Record<'read' | 'write', Direction>] }
  const { read, write } = report.jobs[0]
  const done = write.total_ios > 0 ? write : read
  if (done.total_ios === 0) throw new Error(`fio ${args.join(' ')} completed no request`)
  const times = { seconds: done.runtime / 1000, longestSeconds: done.lat_ns.max / 1e9 }
  return { operations: done.total_ios, bytes: done.io_bytes, ...times }
}

export function runJob(target: Target, { args, warmsUp }: Job, seconds: number): Promise<FioFigures> {
  const warmUp = warmsUp ? [`--ramp_time=${seconds * 250}ms`] : []
  return runFio(target, [...args, '--time_based', `--runtime=${seconds}`, ...warmUp])
}

export interface Gateway {
  readonly pid: number
  readonly socket: string
  uri(volume: string): string
  target(volume: string): Target
  /** Sends SIGKILL, and resolves with the peak resident memory in MiB. */
  kill(): Promise<number>
}

const uriOf = (socket: string, name: string): string => `nbd+unix:///${name}?socket=${encodeURI(socket)}`
const targetAt = (uri: string): Target => ({ fioArgs: ['--ioengine=nbd', `--uri=${uri}`], env: {} })

/** `args` must make it listen on `socket`. */
export async function startGateway(
  program: string,
  cluster: string,
  socket: string,
  args: readonly string[],
): Promise<Gateway> {
  const child = spawn(program, ['nbd', '--dir', cluster, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  stopAtEnd(() => endProcess(child, 'SIGKILL'))
  let log = ''
  child.stderr.on('data', (piece: Buffer) => {
    log = (log + piece.toString()).slice(-2000)
  })
  const ended = (): Error => new Error(`holdfast nbd ended with ${child.exitCode ?? child.signalCode}: ${log}`)
  await new Promise<void>((ready, reject) => {
    child.stdout.once('data', () => ready())
    child.once('close', () => reject(ended()))
  })
  const pid = child.pid as number
  return {
    pid,
    socket,
    uri: (volume) => uriOf(socket, volume),
    target: (volume) => targetAt(uriOf(socket, volume)),
    kill: async () => {
      const peakMiB = peakMebibytes(pid)
      if (peakMiB === 0) throw ended()
      await endProcess(child, 'SIGKILL')
      return peakMiB
    },
  }
}

export interface Relay {
  readonly target: Target
  stop(): Promise<void>
}

/** A qemu-nbd between fio and the gateway, with the options of deploy/holdfast-volume-unit. */
export async function startRelay(gateway: Gateway, exportName: string, socket: string): Promise<Relay> {
  const image = `driver=nbd,path=${gateway.socket},export=${exportName},reconnect-delay=120`
  const args = ['--persistent', '--socket', socket, '--cache', 'none', '--discard', 'unmap', '--image-opts', image]
  const child = spawn('qemu-nbd', args, { stdio: ['ignore', 'ignore', 'inherit'] })
  stopAtEnd(() => endProcess(child, 'SIGKILL'))
  for (; !existsSync(socket); await pause(20)) {
    if (child.exitCode !== null) throw new Error(`qemu-nbd ended with ${child.exitCode}`)
  }
  return { target: targetAt(uriOf(socket, '')), stop: () => endProcess(child, 'SIGTERM') }
}
