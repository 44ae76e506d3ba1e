/**
 * The S3 gateway of `holdfast up`: its port, its process and its key.
 *
 * Invariant: only a port that the user named can stop `up`. Any other failure is reported, and the cluster runs.
 */

import { processClock } from '../../drivers/system/clock.ts'
import { StartTime } from './start-time.ts'
import { adminPortOffset, portTaken } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { typedCommand } from '../process/typed-command.ts'
import { type Child, startFailureOf, type Supervisor } from '../supervisor/supervisor.ts'
import { type ClusterS3, readClusterFile } from './cluster-file.ts'
import { httpOf, isReady } from './node-http.ts'
import { findPorts, isPortFree } from './ports.ts'
import { ensureUser, gatewayFlags, gatewayId, s3User } from './secure.ts'
import { plannedPort, type UpPlan, upHost } from './up-plan.ts'

/** The gateway of a cluster whose first node is at 7400 is at 7480, and its Objects service at 7481. */
const portOffset = 80
/** Another process can take a port between the check and the gateway's start. */
const portTries = 3
const readyMs = 30_000
const pollMs = 25
export const gatewayTitle = 'the S3 gateway'

/** `off`, a port that must be used, or undefined for any. */
export type GatewayPort = 'off' | number | undefined

function nodePorts({ meta, storage }: UpPlan): Set<number> {
  return new Set([...meta, ...storage].map(({ address }) => plannedPort(address)))
}

/** Reads `--s3`. Throws USAGE or PORT_IN_USE. */
export async function gatewayPort(asked: string | undefined, plan: UpPlan): Promise<GatewayPort> {
  if (asked === 'off') return asked
  if (asked === undefined || asked === '0') return undefined
  const port = /^\d{1,5}$/.test(asked) ? Number(asked) : Number.NaN
  if (!(port + adminPortOffset <= 65_535)) {
    throw new StoreError('USAGE', `--s3 ${quote(asked)} is out of bounds: use 0 (any free port) to 64535, or "off"`)
  }
  const isOfNode = [-adminPortOffset, 0, adminPortOffset].some((offset) => nodePorts(plan).has(port + offset))
  if (!isOfNode && (await isPortFree(upHost, port))) return port
  throw new StoreError('PORT_IN_USE', `port ${port} (or ${port + adminPortOffset}) is taken: give another --s3`)
}

export class LocalGateway {
  readonly #plan: UpPlan
  readonly #asked: GatewayPort
  readonly #supervisor: Supervisor
  readonly #say: (line: string) => void
  /** The port of the last start, so that clients keep their endpoint. */
  readonly #portBefore: number | undefined
  readonly #grpcPortBefore: number | undefined
  #running: { readonly child: Child; readonly entry: Omit<ClusterS3, 'pid'> } | undefined

  /** Create it before cluster.json is written again. */
  constructor(plan: UpPlan, asked: GatewayPort, supervisor: Supervisor, say: (line: string) => void) {
    this.#plan = plan
    this.#supervisor = supervisor
    this.#asked = asked
    this.#say = say
    const before = readClusterFile(plan.dir)?.s3
    this.#portBefore = before && plannedPort(before.endpoint)
    this.#grpcPortBefore = typeof before?.grpc === 'string' ? plannedPort(before.grpc) : undefined
  }

  /** The entry `s3` of cluster.json. */
  get entry(): ClusterS3 | undefined {
    return this.#running && { ...this.#running.entry, pid: this.#running.child.pid }
  }

  /** The gateway, once it has served. */
  get child(): Child | undefined {
    return this.#running?.child
  }

  /** Resolves when the gateway serves, or when it was reported that there is none. */
  async start(store: Store, { clusterVersion, clusterId }: ClusterStatus, signal: AbortSignal): Promise<void> {
    if (this.#asked === 'off' || signal.aborted) return
    try {
      if (clusterVersion < s3Version) {
        const steps = `run "${typedCommand()} upgrade --yes" and restart "holdfast up"`
        this.#say(`there is no S3 gateway, because the cluster has version ${clusterVersion}: to get one, ${steps}`)
        return
      }
      const starting = this.#startOnFreePort(signal)
      const admitting = ensureUser(store, s3User(this.#plan.dir), clusterId, signal)
      const [started, admitted] = await Promise.allSettled([starting, admitting])
      if (admitted.status === 'rejected' && started.status === 'fulfilled')
        await this.#supervisor.stop(started.value.child)
      const { credentials, note } = await admitting
      if (note !== undefined) this.#say(note)
      const { child, port, grpc } = await starting
      const endpoint = `${this.#plan.secure ? 'https' : 'http'}://${upHost}:${port}`
      this.#running = { child, entry: { endpoint, grpc, ...credentials } }
    } catch (error) {
      if (!signal.aborted) this.#say(`there is no S3 gateway: ${asStoreError(error, 'start it').message}`)
    }
  }

  async #startOnFreePort(signal: AbortSignal): Promise<{ child: Child; port: number; grpc: string }> {
    const plan = this.#plan
    const taken = nodePorts(plan)
    const first = this.#portBefore ?? Math.min(plannedPort(plan.meta[0]?.address ?? '') + portOffset, 64_400)
    for (let attempt = 1; ; attempt++) {
      const [port = 0] = typeof this.#asked === 'number' ? [this.#asked] : await findPorts(upHost, first, 1, taken)
      const firstGrpc = (port === this.#portBefore && this.#grpcPortBefore) || (port < 64_400 ? port + 1 : 64_000)
      const [grpcPort = 0] = await findPorts(upHost, firstGrpc, 1, new Set([...taken, port]))
      const grpc = `${upHost}:${grpcPort}`
      const listen = ['--listen', `${upHost}:${port}`, '--grpc-listen', grpc]
      const meta = plan.meta.map(({ address }) => address).join(',')
      const args = ['s3', '--id', gatewayId, ...listen, '--meta', meta, '--drain', '5s', ...gatewayFlags(plan)]
      args.push('--local-disk', plan.storage.flatMap(({ disks }) => disks).join(','))
      const spec = { id: gatewayId, kind: 'gateway', title: gatewayTitle, args: () => args, restarts: false } as const
      const child = this.#supervisor.start(spec)
      if (await becomesReady(child, port, signal)) return { child, port, grpc }
      await this.#supervisor.stop(child)
      const failure = startFailureOf(child)
      if (attempt === portTries || !failure.includes(portTaken)) throw new StoreError('UNAVAILABLE', `it ${failure}`)
      taken.add(port)
    }
  }
}

async function becomesReady(child: Child, port: number, signal: AbortSignal): Promise<boolean> {
  const time = new StartTime()
  while (child.alive && !signal.aborted && time.spentMs() < readyMs) {
    if (await isReady(httpOf(`${upHost}:${port}`))) return child.alive
    await new Promise<void>((resolve) => processClock.after(pollMs, resolve))
  }
  return false
}
