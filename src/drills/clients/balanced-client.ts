/**
 * An S3 client that treats several gateways as a load balancer does. It uses them in turn, sends a request again to the
 * next one if a connection fails, and avoids the failed gateway until its /readyz answers.
 */

import * as crypto from 'node:crypto'
import http from 'node:http'
import https from 'node:https'
import { buffer } from 'node:stream/consumers'
import { presignUrl } from '../../core/s3/signature/presign.ts'
import type { LoadClient } from './load-client.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'
import { abortReason, within } from '../../sdk/call/scope.ts'

const checkMs = 500

export interface S3Access {
  /** All use HTTP, or all use HTTPS. */
  readonly endpoints: readonly string[]
  readonly credentials: Credentials
  /** The CA's certificate as PEM text, for HTTPS. */
  readonly ca?: string | undefined
}

interface Answer {
  readonly status: number
  readonly body: Buffer
}

export class BalancedClient implements LoadClient {
  readonly #clock: Clock
  readonly #access: S3Access
  readonly #agent: http.Agent
  /** The gateways that failed, with the time of their next check. */
  readonly #failed = new Map<string, number>()
  #turn = 0

  constructor(clock: Clock, access: S3Access) {
    this.#clock = clock
    this.#access = access
    const { ca } = access
    this.#agent = ca === undefined ? new http.Agent({ keepAlive: true }) : new https.Agent({ keepAlive: true, ca })
  }

  put(bucket: string, key: string, body: Uint8Array, limits: CallLimits): Promise<unknown> {
    return this.#call('PUT', bucket, key, limits, body)
  }

  get(bucket: string, key: string, limits: CallLimits): Promise<Uint8Array> {
    return this.#call('GET', bucket, key, limits)
  }

  delete(bucket: string, key: string, limits: CallLimits): Promise<unknown> {
    return this.#call('DELETE', bucket, key, limits)
  }

  /** A gateway that this client cannot connect to, with the reason. */
  async firstUnreachable(): Promise<string | undefined> {
    for (const endpoint of this.#access.endpoints) {
      try {
        await this.#send('GET', `${endpoint}/readyz`, AbortSignal.timeout(10 * checkMs))
      } catch (error) {
        return `${endpoint} (${error instanceof Error ? error.message : String(error)})`
      }
    }
    return undefined
  }

  close(): void {
    this.#agent.destroy()
  }

  #call(method: string, bucket: string, key: string, limits: CallLimits, body?: Uint8Array): Promise<Uint8Array> {
    const { credentials } = this.#access
    return within(this.#clock, limits, `${method} ${key}`, async (signal) => {
      let reason = ''
      for (const endpoint of this.#order()) {
        const nowMs = this.#clock.wallMs()
        const url = presignUrl(crypto, { endpoint, method, bucket, key, credentials, nowMs, expiresSeconds: 600 })
        let answer: Answer
        try {
          answer = await this.#send(method, url, signal, body)
        } catch (error) {
          if (signal.aborted) throw new StoreError(abortReason(signal).code, `no answer from ${endpoint}`, unknown)
          reason = `${endpoint}: ${error instanceof Error ? error.message : String(error)}`
          this.#failed.set(endpoint, this.#clock.monotonicMs() + checkMs)
          continue
        }
        return bodyOf(answer, endpoint)
      }
      throw new StoreError('UNAVAILABLE', `no gateway answers (${reason})`, unknown)
    })
  }

  /** The gateways to try for one request. Those that failed come last. */
  #order(): string[] {
    const nowMs = this.#clock.monotonicMs()
    for (const [endpoint, dueMs] of this.#failed) if (dueMs <= nowMs) this.#check(endpoint).catch(() => undefined)
    const good = this.#access.endpoints.filter((endpoint) => !this.#failed.has(endpoint))
    const first = this.#turn++ % Math.max(1, good.length)
    return [...good.slice(first), ...good.slice(0, first), ...this.#failed.keys()]
  }

  async #check(endpoint: string): Promise<void> {
    this.#failed.set(endpoint, this.#clock.monotonicMs() + checkMs)
    const answer = await this.#send('GET', `${endpoint}/readyz`, AbortSignal.timeout(checkMs))
    if (answer.status === 200) this.#failed.delete(endpoint)
  }

  async #send(method: string, url: string, signal: AbortSignal, body?: Uint8Array): Promise<Answer> {
    const { request } = this.#access.ca === undefined ? http : https
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      request(url, { method, signal, agent: this.#agent }, resolve).on('error', reject).end(body)
    })
    return { status: response.statusCode ?? 0, body: await buffer(response) }
  }
}

const unknown = { outcome: 'unknown' } as const

function bodyOf({ status, body }: Answer, endpoint: string): Uint8Array {
  if (status < 300) return body
  const code = /<Code>(\w+)<\/Code>/.exec(body.toString('latin1'))?.[1] ?? ''
  const message = `${endpoint} answered ${status} ${code}`
  throw code === 'NoSuchKey' ? new StoreError('NOT_FOUND', message) : new StoreError('UNAVAILABLE', message, unknown)
}
