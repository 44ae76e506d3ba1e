/**
 * Measures client latency at this node: from a put's last byte to its acknowledgement, and from a get to its first
 * bytes. Neither depends on request size, so figures are comparable over time. Repair reads are excluded.
 * Failed and slow operations are logged with the client's trace number, at most a few lines per second.
 */

import type { Histogram } from '../../base/histogram.ts'
import type { ErrorCode, StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId, formatTrace } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { holdfast } from '../../wire/messages.ts'
import { slowMs, RateLimitedLog } from '../../telemetry/rate-limited-log.ts'
import type { Subject } from './operations.ts'

export class ClientLoad {
  readonly #metrics: Metrics
  readonly #problemLog: RateLimitedLog
  readonly #putSeconds: Histogram
  readonly #getSeconds: Histogram
  readonly #cpuUs: () => number
  readonly #sums = { puts: 0, putMs: 0, putBytes: 0, gets: 0, getMs: 0, getBytes: 0, failures: 0 }
  #cpuBefore: number

  /** `cpuUs`: processor time of this process so far. */
  constructor({ metrics, log, clock }: Pick<Env, 'metrics' | 'log' | 'clock'>, cpuUs: () => number) {
    this.#metrics = metrics
    this.#problemLog = new RateLimitedLog(log, clock)
    this.#putSeconds = metrics.histogram('holdfast_chunk_seconds', { operation: 'put' })
    this.#getSeconds = metrics.histogram('holdfast_chunk_seconds', { operation: 'get' })
    this.#cpuUs = cpuUs
    this.#cpuBefore = cpuUs()
  }

  put(ms: number, bytes: number, trace: number, chunk: ChunkId): void {
    if (ms >= slowMs) this.#problemLog.info('slow put', { ...facts(trace, chunk), ms: Math.round(ms) })
    this.#sums.puts++
    this.#sums.putBytes += bytes
    this.#sums.putMs += ms
    this.#putSeconds.observe(ms / 1000)
  }

  get(ms: number, bytes: number, trace: number, chunk: ChunkId): void {
    if (ms >= slowMs) this.#problemLog.info('slow get', { ...facts(trace, chunk), ms: Math.round(ms) })
    this.#sums.gets++
    this.#sums.getBytes += bytes
    this.#sums.getMs += ms
    this.#getSeconds.observe(ms / 1000)
  }

  /**
   * Records a failed call. Caller errors do not count as service failures. Nor do checksum mismatches on put: they
   * usually come from a slow extra replica write whose buffer the caller has already reused.
   */
  failed({ code, message }: StoreError, { method, trace, chunk }: Subject): void {
    this.#metrics.count('holdfast_chunk_failures_total', 1, { code })
    if (ownFailures.has(code) && !(method === 'putChunk' && code === 'CORRUPT')) this.#sums.failures++
    this.#problemLog.info('chunk operation failed', { ...facts(trace, chunk), code, reason: message })
  }

  /** Returns and resets the totals. */
  take(): holdfast.v1.ClientLoad.$Properties {
    const { puts, putMs, putBytes, gets, getMs, getBytes, failures } = this.#sums
    Object.assign(this.#sums, { puts: 0, putMs: 0, putBytes: 0, gets: 0, getMs: 0, getBytes: 0, failures: 0 })
    const cpuNow = this.#cpuUs()
    const cpuUs = Math.max(0, Math.round(cpuNow - this.#cpuBefore))
    this.#cpuBefore = cpuNow
    const mean = (sumMs: number, count: number): number => (count === 0 ? 0 : Math.ceil((sumMs * 1000) / count))
    return { puts, putUs: mean(putMs, puts), putBytes, gets, getUs: mean(getMs, gets), getBytes, failures, cpuUs }
  }
}

function facts(trace: number, chunk: ChunkId): { readonly trace: string; readonly chunk: string } {
  return { trace: formatTrace(trace), chunk: formatChunkId(chunk) }
}

const ownFailures: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'OVERLOADED',
  'NO_SPACE',
  'CORRUPT',
  'DISK_FAILED',
  'TIMEOUT',
  'IO',
  'INTERNAL',
])
