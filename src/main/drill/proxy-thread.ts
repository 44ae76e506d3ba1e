/** The worker thread that runs a drill's TCP proxies. It obeys `DrillProxies` (proxies.ts). */

import { parentPort, workerData } from 'node:worker_threads'
import { connectionOwner } from '../../drivers/net/connection-owner.ts'
import { TcpProxy } from '../../drivers/net/tcp-proxy.ts'

/** A node: `port` is what others connect to, `target` where it listens. */
export interface ProxiedNode {
  readonly id: string
  readonly port: number
  readonly target: number
}

export type Order =
  /** The pid of each node, which identifies the source of a connection. */
  | { readonly kind: 'pids'; readonly pids: ReadonlyMap<string, number> }
  /** Blocks or unblocks traffic in both directions between `ids` and all others. */
  | { readonly kind: 'part'; readonly ids: readonly string[]; readonly hold: boolean }

/** The source name of any process that is not a node. */
const clientName = 'client'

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

await serve(workerData as readonly ProxiedNode[])
