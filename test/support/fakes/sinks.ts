/** A log and metrics that discard everything. */

import type { Log } from '../../../src/ports/log.ts'
import type { Metrics } from '../../../src/ports/metrics.ts'
import { simMetrics } from '../../../src/sim/world/sinks.ts'

export const silentLog: Log = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  with: () => silentLog,
}

export const silentMetrics: Metrics = simMetrics
