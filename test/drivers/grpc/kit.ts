/** A server and a client of the real drivers on a free loopback port, torn down after each test. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createGrpcClient, type GrpcClientOptions } from '../../../src/drivers/grpc/client.ts'
import { createGrpcServer, type GrpcServer, type GrpcServerOptions } from '../../../src/drivers/grpc/server.ts'
import { createTextMetrics, type TextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { WindowPool } from '../../../src/drivers/grpc/windows.ts'
import type { BulkCodec, Method, NetClient } from '../../../src/ports/net.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

const identity = (bytes: Uint8Array): Uint8Array => bytes

/** A method of plain bytes. */
export function bytesMethod(path: string, kind: 'unary' | 'stream'): Method<Uint8Array, Uint8Array> {
  return {
    path,
    kind,
    encodeRequest: identity,
    decodeRequest: identity,
    encodeReply: identity,
    decodeReply: identity,
  }
}

/** A method of plain bytes whose messages of 1 KiB and more are bulk. `brings`: as in the port. */
export function bulkMethod(
  path: string,
  brings?: (message: Uint8Array) => boolean | undefined,
): Method<Uint8Array, Uint8Array> {
  const codec: BulkCodec<Uint8Array> = {
    split: (bytes) => (bytes.length < 1024 ? undefined : { request: 2 ** 40 + 1, bytes }),
    join: ({ request, bytes }) => {
      if (request !== 2 ** 40 + 1) throw new Error(`request ${request}`)
      return bytes
    },
  }
  return { ...bytesMethod(path, 'stream'), bulk: { request: codec, reply: codec, ...(brings && { brings }) } }
}

export interface Kit {
  readonly server: GrpcServer
  readonly client: NetClient
  readonly metrics: TextMetrics
  readonly serverWindows: WindowPool
  readonly clientWindows: WindowPool
  /** Registers with `bind`, listens, and gives the address. */
  start(bind: (server: GrpcServer) => void): Promise<string>
  stop(): Promise<void>
}

/** Options of a server and its client that choose the path between them. */
export type Route = Pick<GrpcServerOptions, 'inProcess' | 'security' | 'unixSocket'> &
  Pick<GrpcClientOptions, 'security' | 'socketDirectory'>

/** Lanes move to Unix sockets in a new directory, which is removed after the calling suite. */
export function unixRoute(): Route & { readonly socketDirectory: string } {
  const directory = join(tmpdir(), `hf-${randomBytes(6).toString('hex')}`)
  after(() => rmSync(directory, { recursive: true, force: true }))
  return { socketDirectory: directory, unixSocket: { directory, onUnavailable: assert.ifError } }
}

/** A fresh server and client. */
export function createKit(bulkPaths: readonly string[] = [], lane = true, route: Route = {}): Kit {
  const metrics = createTextMetrics()
  const serverWindows = new WindowPool()
  const clientWindows = new WindowPool()
  const server = createGrpcServer({ log: silentLog, metrics, windows: serverWindows, bulkPaths, lane, ...route })
  const client = createGrpcClient({ log: silentLog, windows: clientWindows, openMs: 2000, lane, ...route })
  return {
    server,
    client,
    metrics,
    serverWindows,
    clientWindows,
    start: async (bind) => {
      bind(server)
      return `127.0.0.1:${await server.listen('127.0.0.1:0')}`
    },
    stop: async () => {
      await client.close()
      await server.close(100)
    },
  }
}

/** Resolves when `condition` holds; polls on the event loop, fails after `timeoutMs`. */
export async function until(condition: () => boolean, what: string, timeoutMs = 120_000): Promise<void> {
  const end = Date.now() + timeoutMs
  while (!condition()) {
    if (Date.now() > end) throw new Error(`gave up waiting until ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}
