/** Reads the readiness and CPU time of nodes from their HTTP ports. */

import { get, type IncomingMessage } from 'node:http'
import { processClock } from '../../drivers/system/clock.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { clusterHeader } from '../../drivers/http/http-admin.ts'
import { adminPortOffset, portOf } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'

const answerMs = 500
/** A longer timeout, for checks that must not mistake a busy node for a dead one. */
const longTimeoutMs = 3000
const readyMs = 120_000
const askEveryMs = 50
const answerLengthMax = 16 * 1024 * 1024

interface Answer {
  readonly status: number | undefined
  readonly cluster: string
  readonly text: string
}

/** `host:port` of the HTTP port of the node at `address`. */
export function httpOf(address: string): string {
  return `${address.slice(0, address.lastIndexOf(':'))}:${(portOf(address) ?? 0) + adminPortOffset}`
}

/** `http`: `host:port` of the node's HTTP port. This avoids `fetch`, whose first use loads a large module. */
async function ask(http: string, page: string, timeoutMs = answerMs): Promise<Answer | undefined> {
  const limitMs = Math.ceil(timeoutMs + allowanceMs(processClock))
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(`http://${http}/${page}`, { agent: false, signal: AbortSignal.timeout(limitMs) }, resolve).on('error', reject)
    })
    let text = ''
    for await (const part of response.setEncoding('utf8')) {
      text += String(part)
      if (text.length > answerLengthMax) break
    }
    return { status: response.statusCode, cluster: String(response.headers[clusterHeader.toLowerCase()] ?? ''), text }
  } catch {
    return undefined
  }
}

/** True if the node has opened its HTTP port. */
export async function isLive(http: string): Promise<boolean> {
  return (await ask(http, 'livez')) !== undefined
}

/**
 * True if the node accepts traffic, or refuses it for the reason `excused`. A storage node is ready when it has contact
 * with a meta leader.
 */
export async function isReady(http: string, excused?: string): Promise<boolean> {
  const answer = await ask(http, 'readyz')
  return answer?.status === 200 || (excused !== undefined && answer?.text.includes(excused) === true)
}

/** Waits long for a slow gateway. A passive check lets its probes rest. */
export async function isGatewayReady(http: string, isPassive: boolean): Promise<boolean> {
  return (await ask(http, isPassive ? 'readyz?passive' : 'readyz', 15_000))?.status === 200
}

/** The cluster id of a ready node. Empty for versions before 0.2.0; undefined if the node is not ready. */
export async function clusterServed(http: string): Promise<string | undefined> {
  const answer = await ask(http, 'readyz', longTimeoutMs)
  return answer?.status === 200 ? answer.cluster : undefined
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

/** The text of the node's metrics. Empty if it does not answer. */
export async function metricsOf(http: string, timeoutMs: number = answerMs): Promise<string> {
  return (await ask(http, 'metrics', timeoutMs))?.text ?? ''
}

/** Processor time of each node so far in milliseconds; those that do not answer are left out. */
export async function cpuOf(nodes: ReadonlyMap<string, string>): Promise<ReadonlyMap<string, number>> {
  const used = new Map<string, number>()
  const look = async ([id, http]: readonly [string, string]): Promise<void> => {
    const found = /^process_cpu_seconds_total (\S+)$/m.exec(await metricsOf(http))
    if (found !== null) used.set(id, Number(found[1]) * 1000)
  }
  await Promise.all([...nodes].map(look))
  return used
}
