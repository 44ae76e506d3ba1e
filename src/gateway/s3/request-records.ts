/**
 * The metrics, the usage and the access log of S3 requests and of the calls of the Objects service.
 *
 * Invariant: the log has no query and no header but the user agent, because those carry signatures and keys.
 */

import type { Histogram } from '../../base/histogram.ts'
import type { S3ErrorCode } from '../../core/s3/errors.ts'
import type { RequestHead } from '../../core/s3/request/head.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import { noName } from '../../model/usage/traffic.ts'
import type { Log } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { UsageMeter } from '../../telemetry/usage-meter.ts'
import type { GatewayAccess } from '../access/gateway-access.ts'
import type { ErrorShare } from './error-share.ts'

/** What is known of a request, or of a call of the Objects service, at its end. */
export interface Recorded {
  readonly id?: string
  readonly request: { readonly from: string; readonly method: string }
  readonly head?: Pick<RequestHead, 'sourceIp' | 'bucket' | 'key' | 'headers'>
  readonly operation?: { readonly name: string }
  readonly key?: { readonly user: Owner } | undefined
  readonly payload?: { readonly receivedBytes: number }
}

export interface Outcome {
  /** 499 if the client left before there was an answer. */
  status: number
  code: S3ErrorCode | undefined
  sentBytes: number
  /** The user's request limit refused it. */
  isThrottled: boolean
}

export interface RecordParts {
  readonly metrics: Metrics
  readonly accessLog: Log | undefined
  readonly meter: Pick<UsageMeter, 'add'>
  readonly access: Pick<GatewayAccess, 'knowsBucket'>
}

export class RequestRecords {
  readonly #metrics: Metrics
  readonly #accessLog: Log | undefined
  readonly #meter: RecordParts['meter']
  readonly #access: RecordParts['access']
  readonly #errors: ErrorShare | undefined
  readonly #series = new Map<string, { readonly latency: Histogram; readonly statuses: Map<number, Metrics> }>()

  constructor({ metrics, accessLog, meter, access }: RecordParts, errors?: ErrorShare) {
    this.#errors = errors
    this.#meter = meter
    this.#access = access
    this.#metrics = metrics
    this.#accessLog = accessLog
  }

  record(progress: Recorded, { status, code, sentBytes, isThrottled }: Outcome, isSent: boolean, ms: number): void {
    const { id, request, head, key } = progress
    const metrics = this.#metrics
    const operation = progress.operation?.name ?? 'Unknown'
    const receivedBytes = progress.payload?.receivedBytes ?? 0
    this.#count(operation, status, ms)
    this.#errors?.count(status)
    if (receivedBytes > 0) metrics.count('holdfast_s3_received_bytes_total', receivedBytes)
    if (sentBytes > 0) metrics.count('holdfast_s3_sent_bytes_total', sentBytes)
    if (code !== undefined) metrics.count('holdfast_s3_errors_total', 1, { code })
    if (!isSent) metrics.count('holdfast_s3_broken_responses_total')
    if (isThrottled) metrics.count('holdfast_s3_throttled_requests_total')
    // Anyone can make up bucket names, and those must take no memory.
    const bucket = head !== undefined && (status < 300 || this.#access.knowsBucket(head.bucket)) ? head.bucket : noName
    this.#meter.add(bucket, key?.user, { requests: 1, receivedBytes, sentBytes, throttled: Number(isThrottled) })
    this.#accessLog?.info('s3 request', {
      requestId: id,
      from: head?.sourceIp ?? request.from,
      user: key?.user.name,
      method: request.method,
      operation,
      bucket: head?.bucket || undefined,
      key: head?.key || undefined,
      status,
      code,
      broken: isSent ? undefined : true,
      receivedBytes,
      sentBytes,
      ms: Math.round(ms * 10) / 10,
      userAgent: head?.headers['user-agent']?.slice(0, 64),
    })
  }

  #count(operation: string, status: number, ms: number): void {
    let series = this.#series.get(operation)
    if (series === undefined) {
      series = { latency: this.#metrics.histogram('holdfast_s3_request_seconds', { operation }), statuses: new Map() }
      this.#series.set(operation, series)
    }
    let counter = series.statuses.get(status)
    if (counter === undefined) {
      counter = this.#metrics.with({ operation, status: String(status) })
      series.statuses.set(status, counter)
    }
    series.latency.observe(ms / 1000)
    counter.count('holdfast_s3_requests_total')
  }
}
