/** A trace collector that accepts OTLP as JSON over HTTP and keeps the spans. */

import { createServer, type Server } from 'node:http'
import { resolve } from 'node:path'

interface Value {
  readonly stringValue?: string
  readonly intValue?: number
}

interface Attributes {
  readonly attributes: readonly { readonly key: string; readonly value: Value }[]
}

interface SentSpan extends Attributes {
  readonly traceId: string
  readonly spanId: string
  readonly parentSpanId?: string
  readonly name: string
  readonly status: { readonly code?: number }
  readonly events: readonly { readonly name: string }[]
}

interface Sent {
  readonly resourceSpans: readonly {
    readonly resource: Attributes
    readonly scopeSpans: readonly { readonly spans: readonly SentSpan[] }[]
  }[]
}

export interface CollectedSpan {
  readonly trace: string
  readonly id: string
  readonly parent: string
  readonly name: string
  readonly failed: boolean
  readonly events: readonly string[]
  /** The attributes of the span and of its process. */
  readonly attributes: Readonly<Record<string, string>>
}

function attributesOf({ attributes }: Attributes): Record<string, string> {
  return Object.fromEntries(
    attributes.map(({ key, value }) => [key, String(value.stringValue ?? value.intValue ?? '')]),
  )
}

export class TraceCollector {
  readonly spans: CollectedSpan[] = []
  readonly #server: Server
  #port = 0

  constructor() {
    this.#server = createServer((request, response) => {
      const pieces: Buffer[] = []
      request.on('data', (piece: Buffer) => pieces.push(piece))
      request.on('end', () => {
        if (request.url === '/v1/traces') this.#take(JSON.parse(Buffer.concat(pieces).toString()) as Sent)
        response.writeHead(200, { 'content-type': 'application/json' }).end('{}')
      })
    })
  }

  async start(): Promise<void> {
    await new Promise<void>((done) => this.#server.listen(0, '127.0.0.1', done))
    this.#port = (this.#server.address() as { port: number }).port
  }

  /** The environment that makes a process send its traces here, using the tracing file that operators get. */
  get env(): Readonly<Record<string, string>> {
    return {
      NODE_OPTIONS: `--import ${resolve('deploy/tracing.mjs')}`,
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${this.#port}`,
      OTEL_BSP_SCHEDULE_DELAY: '100',
    }
  }

  #take({ resourceSpans }: Sent): void {
    for (const { resource, scopeSpans } of resourceSpans) {
      for (const span of scopeSpans.flatMap(({ spans }) => spans)) {
        this.spans.push({
          trace: span.traceId,
          id: span.spanId,
          parent: span.parentSpanId ?? '',
          name: span.name,
          failed: span.status.code === 2,
          events: span.events.map(({ name }) => name),
          attributes: { ...attributesOf(resource), ...attributesOf(span) },
        })
      }
    }
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections()
    await new Promise((done) => this.#server.close(done))
  }
}
