/**
 * The composition root: creates the drivers that every process needs. Clients load this file too, so drivers that only
 * nodes need are in main/node/listen.ts.
 */

import { socketDirectoryVariable } from '../config/environment.ts'
import { parseBoolean } from '../config/units.ts'
import type { Env } from '../ports/env.ts'
import type { LogFields } from '../ports/log.ts'
import { watchActivity } from '../drivers/system/activity.ts'
import { createNodeClock } from '../drivers/system/clock.ts'
import { nodeCrypto } from '../drivers/system/crypto.ts'
import { createNodeEntropy } from '../drivers/system/entropy.ts'
import { createGrpcClient } from '../drivers/grpc/client.ts'
import type { InProcessServers } from '../drivers/in-process/server.ts'
import { plainKernel } from '../core/erasure/field.ts'
import { createSimdKernel } from '../drivers/erasure/simd-kernel.ts'
import { createXxHasher } from '../drivers/system/hasher.ts'
import { createJsonLog, type LogLevel } from '../drivers/telemetry/log-json.ts'
import { findTracer } from '../drivers/telemetry/open-telemetry.ts'
import { createTextMetrics, type NodeRole, type TextMetrics } from '../drivers/telemetry/metrics-text.ts'
import { processSamples } from '../drivers/telemetry/process-metrics.ts'
import type { ClientSecurity } from '../drivers/tls/types.ts'
import type { WithTasks } from '../ports/tasks.ts'
import { taskSamples } from '../telemetry/task-samples.ts'
import { packageVersion } from './process/package-version.ts'

/** False if `HOLDFAST_LANE=off`: this process then uses gRPC instead of the TCP lane. */
export const lane: boolean = parseBoolean(process.env['HOLDFAST_LANE'] ?? '') !== false

/** The nodes that share this process. Its clients call them without a socket. */
export const inProcess: InProcessServers | undefined = lane ? new Map() : undefined

/** Where the nodes of this machine have their Unix sockets. `holdfast server` sets it while it starts. */
export function socketDirectory(): string | undefined {
  const directory = process.env[socketDirectoryVariable] ?? ''
  return lane && directory.startsWith('/') ? directory : undefined
}

/** Without `security`, its connections use plain text. */
export function createNodeNet(log: Env['log'], security: ClientSecurity | undefined): Env['net'] {
  return createGrpcClient({ log, lane, inProcess, socketDirectory: socketDirectory(), security })
}

export interface NodeEnvOptions extends WithTasks {
  /** Events below this level are dropped; default `info`. */
  readonly level?: LogLevel
  /** Fields of every log event, for example the node's id. */
  readonly fields?: LogFields
  /** Set for nodes, which then also export process metrics. */
  readonly role?: NodeRole
  /** Without it, outgoing connections use plain text. */
  readonly clientSecurity?: ClientSecurity | undefined
}

/** The real drivers. `env.net.close()` closes the connections. */
export interface NodeEnv extends Env {
  readonly metrics: TextMetrics
}

export async function createNodeEnv(options: NodeEnvOptions = {}): Promise<NodeEnv> {
  const metrics = createTextMetrics(options.role)
  if (options.role !== undefined) {
    const version = packageVersion()
    metrics.onScrape(() => processSamples(version))
    metrics.onScrape(() => taskSamples(options.tasks?.list() ?? []))
    const delay = metrics.histogram('holdfast_event_loop_delay_seconds')
    watchActivity(({ delayMs }) => delay.observe(delayMs / 1000))
  }
  const log = createJsonLog({ level: options.level ?? 'info', ...(options.fields ? { fields: options.fields } : {}) })
  const by = options.fields?.['by']
  const clock = createNodeClock()
  return {
    clock,
    tasks: options.tasks,
    entropy: createNodeEntropy(),
    crypto: nodeCrypto,
    hasher: await createXxHasher(),
    erasureKernel: createSimdKernel(plainKernel),
    net: createNodeNet(log, options.clientSecurity),
    log,
    metrics,
    tracer: await findTracer(packageVersion, by === undefined ? undefined : String(by)),
  }
}
