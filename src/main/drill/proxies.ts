/**
 * TCP proxies in front of a drill's nodes. They run in a worker thread (proxy-thread.ts), so that the drill's clients cannot delay
 * traffic between nodes.
 */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Order, ProxiedNode } from './proxy-thread.ts'

export class DrillProxies {
  readonly #worker: Worker

  private constructor(worker: Worker) {
    this.#worker = worker
  }

  /** Rejects when a port is taken. */
  static async open(nodes: readonly ProxiedNode[]): Promise<DrillProxies> {
    const worker = new Worker(new URL('proxy-thread.js', import.meta.url), { workerData: nodes })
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
