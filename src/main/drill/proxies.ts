/**
 * TCP proxies in front of a drill's nodes. They run in a worker thread, so that the drill's clients cannot delay
 * traffic between nodes. `DrillProxies` runs in the main thread and `serve` in the worker.
 */

import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { connectionOwner } from '../../drivers/net/connection-owner.ts'
import { TcpProxy } from '../../drivers/net/tcp-proxy.ts'

/** A node: `port` is what others connect to, `target` where it listens. */
export interface ProxiedNode {
  readonly id: string
  readonly port: number
  readonly target: number
}

type Order =
  /** The pid of each node, which identifies the source of a connection. */
  | { readonly kind: 'pids'; readonly pids: ReadonlyMap<string, number> }
  /** Blocks or unblocks traffic in both directions between `ids` and all others. */
  | { readonly kind: 'part'; readonly ids: readonly string[]; readonly hold: boolean }

/** The source name of any process that is not a node. */
const clientName = 'client'

export class DrillProxies {
  readonly #worker: Worker

  private constructor(worker: Worker) {
    this.#worker = worker
  }

  /** Rejects when a port is taken. */
  static async open(nodes: readonly ProxiedNode[]): Promise<DrillProxies> {
    const worker = new Worker(new URL(import.meta.url), { workerData: { proxied: nodes } })
    await once(worker, 'message')
    return new DrillProxies(worker)
  }

  async order(order: Order): Promise<void> {
    const done = once(this.#worker, 'message')
    this.#worker.postMessage(order)
    await done
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}

async function serve(nodes: readonly ProxiedNode[]): Promise<void> {
  let pids: ReadonlyMap<string, number> = new Map()
  const owner = (from: number, to: number): string => connectionOwner(from, to, pids) ?? clientName
  const proxies = new Map<string, TcpProxy>()
  for (const { id, port, target } of nodes) proxies.set(id, await TcpProxy.open(port, target, owner))
  parentPort?.on('message', (order: Order) => {
    if (order.kind === 'pids') pids = order.pids
    else {
      const { ids, hold } = order
      for (const [to, proxy] of proxies) {
        for (const from of [...proxies.keys(), clientName]) {
          if (ids.includes(to) !== ids.includes(from)) proxy.set(from, { holdThere: hold, holdBack: hold })
        }
      }
    }
    parentPort?.postMessage('done')
  })
  parentPort?.postMessage('open')
}

const { proxied } = (workerData ?? {}) as { readonly proxied?: readonly ProxiedNode[] }
if (!isMainThread && proxied !== undefined) await serve(proxied)
