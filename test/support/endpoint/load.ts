/** Clients that write new objects through the virtual address and read them back. A request that fails is not repeated. */

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { content } from '../content.ts'
import { until } from '../processes.ts'
import type { Client, Request } from './client.ts'
import { bucket, type Site } from './site.ts'

const clientCount = 8
const pauseMs = 60
/** The largest does not fit into a balancer's buffer. */
const sizes = [100, 100, 4096, 4096, 100_000]

export interface LoadResult {
  readonly acknowledged: number
  /** Each request that got no answer, or not 200. */
  readonly failures: readonly string[]
  /** Acknowledged writes that were then missing or different. */
  readonly lost: readonly string[]
  /** The longest time for which one of the clients had no successful request. */
  readonly outageMs: number
}

const bodyOf = (number: number): Uint8Array => content(number, sizes[number % sizes.length]!)

export class Load {
  readonly #site: Site
  readonly #timeoutMs: number
  readonly #prefix = `/${bucket}/${randomUUID()}`
  readonly #acknowledged: number[] = []
  readonly #failures: string[] = []
  readonly #lost = new Set<string>()
  /** For each client, its successful requests since its last failure. */
  readonly #streaks = Array.from({ length: clientCount }, () => 0)
  readonly #running: Promise<unknown>
  #numbers = 0
  #outageMs = 0
  #isStopped = false

  /** A client gives up a request after `timeoutMs`. */
  constructor(site: Site, timeoutMs: number) {
    this.#site = site
    this.#timeoutMs = timeoutMs
    this.#running = Promise.all(this.#streaks.map((_, index) => this.#run(index)))
  }

  async #run(index: number): Promise<void> {
    const client = this.#site.client()
    let succeededMs: number | undefined
    const send = async (request: Request): Promise<Buffer | undefined> => {
      const reply = await client.send(this.#site.signed(request), this.#timeoutMs).catch((error: Error) => error)
      if (reply instanceof Error || reply.status !== 200) {
        this.#failures.push(
          `${request.method} ${request.path}: ${reply instanceof Error ? reply.message : reply.status}`,
        )
        if (!(reply instanceof Error) && reply.status === 404) this.#lost.add(request.path)
        this.#streaks[index] = 0
        return undefined
      }
      const nowMs = performance.now()
      this.#outageMs = Math.max(this.#outageMs, nowMs - (succeededMs ?? nowMs))
      succeededMs = nowMs
      this.#streaks[index]!++
      return reply.bytes
    }
    while (!this.#isStopped) {
      const number = ++this.#numbers
      const path = `${this.#prefix}/${number}`
      if ((await send({ method: 'PUT', path, body: bodyOf(number) })) !== undefined) {
        this.#acknowledged.push(number)
        if ((await send({ method: 'GET', path }))?.equals(bodyOf(number)) === false) this.#lost.add(path)
      }
      await pause(pauseMs)
    }
    client.destroy()
  }

  /** Resolves when every client has had six more successful requests in a row. */
  async steady(): Promise<void> {
    this.#streaks.fill(0)
    await until('every client is served', () => this.#streaks.every((streak) => streak >= 6), 60_000)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  /** Stops, and reads every acknowledged write again. */
  async verify(): Promise<LoadResult> {
    await this.stop()
    const numbers = this.#acknowledged.values()
    const readAll = async (client: Client): Promise<void> => {
      for (const number of numbers) {
        const path = `${this.#prefix}/${number}`
        const { status, bytes } = await client.send(this.#site.signed({ method: 'GET', path }))
        if (status !== 200 || !bytes.equals(bodyOf(number))) this.#lost.add(path)
      }
      client.destroy()
    }
    await Promise.all(this.#streaks.map(() => readAll(this.#site.client())))
    const acknowledged = this.#acknowledged.length
    return { acknowledged, failures: this.#failures, lost: [...this.#lost], outageMs: this.#outageMs }
  }
}
