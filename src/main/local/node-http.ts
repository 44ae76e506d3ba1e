/** Reads the readiness and CPU time of nodes from their HTTP ports. */

import { clusterHeader } from '../../drivers/net/http-admin.ts'
import { StoreError } from '../../model/errors.ts'

const answerMs = 500
/** A longer timeout, for checks that must not mistake a busy node for a dead one. */
const longTimeoutMs = 3000
const readyMs = 120_000
const askEveryMs = 50

/** `http`: `host:port` of the node's HTTP port. */
async function ask(http: string, page: string, timeoutMs = answerMs): Promise<Response | undefined> {
  return fetch(`http://${http}/${page}`, { signal: AbortSignal.timeout(timeoutMs) }).catch(() => undefined)
}

/** True if the node accepts traffic. A storage node is ready when it has contact with a meta leader. */
export async function isReady(http: string): Promise<boolean> {
  return (await ask(http, 'readyz'))?.status === 200
}

/** The cluster id of a ready node. Empty for versions before 0.2.0; undefined if the node is not ready. */
export async function clusterServed(http: string): Promise<string | undefined> {
  const response = await ask(http, 'readyz', longTimeoutMs)
  return response?.status === 200 ? (response.headers.get(clusterHeader) ?? '') : undefined
}

/** Waits until the node is ready. Rejects with the error that `failure` returns, or with TIMEOUT after two minutes. */
export async function untilReady(id: string, http: string, failure?: () => StoreError | undefined): Promise<void> {
  const endMs = performance.now() + readyMs
  while (!(await isReady(http))) {
    const error = failure?.()
    if (error !== undefined) throw error
    if (performance.now() > endMs) {
      throw new StoreError('TIMEOUT', `node ${id} was started and is not ready after ${readyMs / 1000} s: see its log`)
    }
    await new Promise((resolve) => setTimeout(resolve, askEveryMs))
  }
}

/** Processor time of each node so far in milliseconds; those that do not answer are left out. */
export async function cpuOf(nodes: ReadonlyMap<string, string>): Promise<ReadonlyMap<string, number>> {
  const used = new Map<string, number>()
  const look = async ([id, http]: readonly [string, string]): Promise<void> => {
    const text = await (await ask(http, 'metrics'))?.text().catch(() => '')
    const found = /^process_cpu_seconds_total (\S+)$/m.exec(text ?? '')
    if (found !== null) used.set(id, Number(found[1]) * 1000)
  }
  await Promise.all([...nodes].map(look))
  return used
}
