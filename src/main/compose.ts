/**
 * What every process is put together from: the drivers behind the ports.
 *
 * A composition root: the only kind of code that names a driver. Programs that only call a cluster load this too, so what only
 * nodes need is elsewhere (main/node/listen.ts).
 */

import { parseBoolean } from '../config/units.ts'
import type { Env } from '../ports/env.ts'
import type { LogFields } from '../ports/log.ts'
import { createNodeClock } from '../drivers/system/clock.ts'
import { createNodeEntropy } from '../drivers/system/entropy.ts'
import { createGrpcClient } from '../drivers/grpc/client.ts'
import { createXxHasher } from '../drivers/system/hasher.ts'
import { createJsonLog, type LogLevel } from '../drivers/telemetry/log-json.ts'
import { findTracer } from '../drivers/telemetry/open-telemetry.ts'
import { createTextMetrics, type NodeRole, type TextMetrics } from '../drivers/telemetry/metrics-text.ts'
import { processSamples, watchEventLoop } from '../drivers/telemetry/process-metrics.ts'
import { compileByWork } from '../drivers/system/v8-compiler.ts'
import { packageVersion } from './process/package-version.ts'

/** `HOLDFAST_LANE=off`: chunks travel by gRPC too, between nodes and to this process's clients. */
export const lane: boolean = parseBoolean(process.env['HOLDFAST_LANE'] ?? '') !== false

export interface NodeEnvOptions {
  /** Events below this level are dropped; default `info`. */
  readonly level?: LogLevel
  /** Fields of every log event, for example the node's id. */
  readonly fields?: LogFields
  /** Set for a node: then its metrics say what it is and what it uses. */
  readonly role?: NodeRole
}

/** The real world. `env.net.close()` ends its connections. */
export interface NodeEnv extends Env {
  readonly metrics: TextMetrics
}

/** Builds the bundle of drivers of one process. */
export async function createNodeEnv(options: NodeEnvOptions = {}): Promise<NodeEnv> {
  const metrics = createTextMetrics(options.role)
  if (options.role !== undefined) {
    const version = packageVersion()
    metrics.onScrape(() => processSamples(version))
    watchEventLoop(metrics)
    compileByWork((name) => metrics.total(name))
  }
  const log = createJsonLog({ level: options.level ?? 'info', ...(options.fields ? { fields: options.fields } : {}) })
  const by = options.fields?.['by']
  return {
    clock: createNodeClock(),
    entropy: createNodeEntropy(),
    hasher: await createXxHasher(),
    net: createGrpcClient({ log, lane }),
    log,
    metrics,
    tracer: await findTracer(packageVersion, by === undefined ? undefined : String(by)),
  }
}
