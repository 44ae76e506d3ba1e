/** Holdfast as an S3 store: `holdfast up` with its gateway, and further gateways on the same cluster. */

import { spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeSettings } from '../../src/main/node/node-settings.ts'
import { type BenchCluster, endProcess, startCluster, stopAtEnd } from '../lib/processes.ts'
import { childrenOf } from '../lib/usage.ts'
import { freePorts, loopback } from '../peers/daemons.ts'
import type { S3Access, S3Store } from '../peers/s3-store.ts'

export interface Gateway extends S3Access {
  /** The gateway and its workers. */
  readonly pids: Readonly<Record<string, number>>
  stop(): Promise<void>
}

/** Three meta nodes, and `storage` storage nodes with a zone each. */
export async function startUp(
  directory: string,
  storage: number,
  { cli, isSecure }: HoldfastOptions = {},
): Promise<BenchCluster> {
  const [port] = await freePorts(1)
  const flags = { storage, zones: storage, port, console: 'off', s3: 0 }
  return startCluster(
    directory,
    [
      ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, String(value)]),
      ...(isSecure ? ['--secure'] : []),
    ],
    {},
    cli,
  )
}

export function gatewayOfUp({ file }: BenchCluster): Omit<Gateway, 'stop'> {
  if (file.s3 === undefined) throw new Error('holdfast up started no gateway')
  const { endpoint, pid, ...key } = file.s3
  const ca = file.security && readFileSync(file.security.ca, 'utf8')
  return { ...key, ca, endpoints: [new URL(endpoint).host], pids: { gateway: pid } }
}

/** Starts `holdfast s3` with the settings that `holdfast up` gives its own gateway, which then stays idle. */
export async function startGateway(cluster: BenchCluster, workers: number, isLocal = true): Promise<Gateway> {
  const meta = cluster.file.meta.map((node) => node.address).join(',')
  const args = ['s3', '--meta', meta, '--listen', `${loopback}:0`, '--workers', String(workers), '--drain', '1s']
  if (isLocal) args.push('--local-disk', cluster.file.storage.flatMap(({ disks }) => disks).join(','))
  const logPath = join(cluster.directory, 'logs', 'bench-gateway.log')
  const log = openSync(logPath, 'w')
  const child = spawn(process.execPath, [cluster.cli, ...args, '--json', '--end-with-stdin'], {
    stdio: ['pipe', 'pipe', log],
    env: { ...process.env, ...nodeSettings('gateway', process.env) },
  })
  closeSync(log)
  const stop = (): Promise<void> => endProcess(child, 'SIGTERM')
  stopAtEnd(stop)
  const line = await new Promise<string>((ready, reject) => {
    child.stdout?.once('data', (piece: Buffer) => ready(piece.toString()))
    child.once('exit', () => reject(new Error(`holdfast s3 ended: ${readFileSync(logPath, 'utf8').slice(-1000)}`)))
  })
  const { endpoint, pid } = JSON.parse(line) as { endpoint: string; pid: number }
  const pids = Object.fromEntries(childrenOf(pid).map((worker, index) => [`worker${index + 1}`, worker]))
  return { ...gatewayOfUp(cluster), endpoints: [new URL(endpoint).host], pids: { gateway: pid, ...pids }, stop }
}

export interface HoldfastOptions {
  readonly workers?: number
  /** The gateway reads through the storage nodes' sockets, as on another machine. */
  readonly isRemote?: boolean
  readonly isSecure?: boolean
  /** The program of another build. */
  readonly cli?: string
}

export async function startHoldfast(directory: string, options: HoldfastOptions = {}): Promise<S3Store> {
  const { workers = 1, isRemote = false, cli } = options
  const cluster = await startUp(directory, 3, options)
  const own =
    workers === 1 && !isRemote ? undefined : await startGateway(cluster, workers, !isRemote && cli === undefined)
  const gateway = own ?? gatewayOfUp(cluster)
  const nodes = [...cluster.file.meta, ...cluster.file.storage]
  return {
    ...gateway,
    pids: { ...gateway.pids, ...Object.fromEntries(nodes.map(({ id, pid }) => [id, pid])) },
    dataDirectories: nodes.map(({ id }) => join(directory, id)),
    async stop() {
      await own?.stop()
      await cluster.stop()
    },
  }
}
