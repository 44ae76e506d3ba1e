/**
 * `grpc.health.v1` for the whole server (the name "") and for each of its services.
 *
 * Readiness is computed on demand, so it is polled while anybody watches. A watcher that does not read gets the newest status
 * when it reads again; nothing queues for it.
 */

import { createRequire } from 'node:module'
import {
  type MethodDefinition,
  type sendUnaryData,
  type Server,
  type ServerUnaryCall,
  type ServerWritableStream,
  status as Status,
} from '@grpc/grpc-js'
import type * as HealthCheck from 'grpc-health-check'

const pollMs = 100
export const watchersMax = 1024
/** A watch keeps its request in memory. */
const nameLengthMax = 1024

type Request = { readonly service: string }
type Reply = { readonly status: HealthCheck.ServingStatus | 'SERVICE_UNKNOWN' }
type Watch = ServerWritableStream<Request, Reply>

/** The library parses a .proto file while it loads, which costs a node megabytes. It is loaded for the first request. */
function method(name: string, responseStream: boolean): MethodDefinition<unknown, unknown> {
  let known: MethodDefinition<unknown, unknown> | undefined
  const loaded = (): MethodDefinition<unknown, unknown> =>
    (known ??= (createRequire(import.meta.url)('grpc-health-check') as typeof HealthCheck).service[name] as never)
  return {
    path: `/grpc.health.v1.Health/${name}`,
    requestStream: false,
    responseStream,
    requestSerialize: (message) => loaded().requestSerialize(message),
    requestDeserialize: (bytes) => loaded().requestDeserialize(bytes),
    responseSerialize: (message) => loaded().responseSerialize(message),
    responseDeserialize: (bytes) => loaded().responseDeserialize(bytes),
  }
}

const service = { check: method('Check', false), list: method('List', false), watch: method('Watch', true) }

export interface HealthSource {
  /** Full names of the server's services. */
  readonly services: () => readonly string[]
  /** True while the server should get traffic. */
  readonly serving: () => boolean
}

export class HealthService {
  readonly #source: HealthSource
  /** The status that each watcher was last sent. */
  readonly #watchers = new Map<Watch, Reply['status']>()
  #poll: NodeJS.Timeout | undefined
  #closed = false

  constructor(server: Server, source: HealthSource) {
    this.#source = source
    server.addService(service, {
      check: (call: ServerUnaryCall<Request, Reply>, respond: sendUnaryData<Reply>) => {
        const status = this.#statuses()(call.request.service)
        if (status !== 'SERVICE_UNKNOWN') respond(null, { status })
        else {
          const name = call.request.service.slice(0, nameLengthMax)
          respond({ code: Status.NOT_FOUND, details: `Health status unknown for service ${name}` })
        }
      },
      list: (_call: unknown, respond: sendUnaryData<{ statuses: Record<string, Reply> }>) => {
        const statusOf = this.#statuses()
        const entries = ['', ...source.services()].map((name) => [name, { status: statusOf(name) }] as const)
        respond(null, { statuses: Object.fromEntries(entries) })
      },
      watch: (call: Watch) => this.#watch(call),
    })
  }

  /** The status of each name at this moment. */
  #statuses(): (name: string) => Reply['status'] {
    const status = this.#source.serving() ? 'SERVING' : 'NOT_SERVING'
    const services = this.#source.services()
    return (name) => (name === '' || services.includes(name) ? status : 'SERVICE_UNKNOWN')
  }

  #watch(call: Watch): void {
    if (call.request.service.length > nameLengthMax) {
      const details = `watch health: a service name has at most ${nameLengthMax} characters`
      call.emit('error', { code: Status.INVALID_ARGUMENT, details })
      return
    }
    if (this.#watchers.size >= watchersMax) {
      const details = `watch health: this node already has ${watchersMax} watchers; use Check instead`
      call.emit('error', { code: Status.RESOURCE_EXHAUSTED, details })
      return
    }
    const status = this.#statuses()(call.request.service)
    call.write({ status })
    if (this.#closed) {
      call.end()
      return
    }
    this.#watchers.set(call, status)
    call.once('close', () => this.#forget(call))
    this.#poll ??= setInterval(() => this.refresh(), pollMs).unref()
  }

  #forget(call: Watch): void {
    this.#watchers.delete(call)
    if (this.#watchers.size > 0) return
    clearInterval(this.#poll)
    this.#poll = undefined
  }

  /** Sends changes to the watchers now. */
  refresh(): void {
    if (this.#watchers.size === 0) return
    const statusOf = this.#statuses()
    for (const [call, sent] of this.#watchers) {
      const status = statusOf(call.request.service)
      if (status === sent || (call.writableNeedDrain && !this.#closed)) continue
      this.#watchers.set(call, status)
      call.write({ status })
    }
  }

  /** Sends the last status and ends every watch with OK, so that watchers do not delay the shutdown. */
  close(): void {
    this.#closed = true
    this.refresh()
    for (const call of this.#watchers.keys()) {
      this.#forget(call)
      call.end()
    }
  }
}
