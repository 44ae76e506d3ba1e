/**
 * Proxies in front of every node of a drill's cluster, in a thread of their own: what the drill's clients compute must not hold up
 * the network between the nodes.
 *
 * This file is both sides: the class runs in the thread of the drill, `serve` in the one that it starts.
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
  /** Processes of the nodes by id: who connects is found out by them. */
  | { readonly kind: 'pids'; readonly pids: ReadonlyMap<string, number> }
  /** Everything between `ids` and all others is held, either way, or let through again. */
  | { readonly kind: 'part'; readonly ids: readonly string[]; readonly hold: boolean }

/** Whoever is no node. */
const stranger = 'client'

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
  const owner = (from: number, to: number): string => connectionOwner(from, to, pids) ?? stranger
  const proxies = new Map<string, TcpProxy>()
  for (const { id, port, target } of nodes) proxies.set(id, await TcpProxy.open(port, target, owner))
  parentPort?.on('message', (order: Order) => {
    if (order.kind === 'pids') pids = order.pids
    else {
      const { ids, hold } = order
      for (const [to, proxy] of proxies) {
        for (const from of [...proxies.keys(), stranger]) {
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
