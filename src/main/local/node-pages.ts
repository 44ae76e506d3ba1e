/**
 * What nodes say of themselves over HTTP, for whoever has them in hand: whether they are ready, and how much processor time they
 * have used.
 */

import { clusterHeader } from '../../drivers/net/http-admin.ts'
import { StoreError } from '../../model/errors.ts'

const answerMs = 500
/** A busy node has so long where it matters that it is there. */
const patientMs = 3000
const readyMs = 120_000
const askEveryMs = 50

/** `http`: `host:port` of the node's HTTP port. */
async function ask(http: string, page: string, timeoutMs = answerMs): Promise<Response | undefined> {
  return fetch(`http://${http}/${page}`, { signal: AbortSignal.timeout(timeoutMs) }).catch(() => undefined)
}

/** True when the node takes traffic; of a storage node: when it has contact with a meta leader. */
export async function isReady(http: string): Promise<boolean> {
  return (await ask(http, 'readyz'))?.status === 200
}

/** The cluster that the node takes traffic for: empty when it does not say, as before 0.2.0; undefined when it takes none. */
export async function clusterServed(http: string): Promise<string | undefined> {
  const response = await ask(http, 'readyz', patientMs)
  return response?.status === 200 ? (response.headers.get(clusterHeader) ?? '') : undefined
}

/** Resolves when the node takes traffic. Rejects with what `failure` says, or with TIMEOUT after two minutes. */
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
