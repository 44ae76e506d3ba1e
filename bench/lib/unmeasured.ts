/**
 * Loaded before a node's program, it takes out what measures and follows: metrics, what clients wait for, incidents. This is the
 * off switch of the bench `overhead`; the product has none.
 *
 * It replaces methods of the real classes, so that everything else is the very same code.
 */

import { createTextMetrics } from '../../src/drivers/telemetry/metrics-text.ts'
import type { Metrics } from '../../src/ports/metrics.ts'
import { ClientTraffic } from '../../src/meta/control/incidents/client-traffic.ts'
import { Incidents } from '../../src/meta/control/incidents/incidents.ts'
import { LastAliveMarker } from '../../src/meta/common/last-alive.ts'
import { ClientLoad } from '../../src/storage/rpc/client-load.ts'

const nothing = (): void => undefined
const metrics = Object.getPrototypeOf(Object.getPrototypeOf(createTextMetrics())) as Metrics
const { histogram } = metrics

Object.assign(metrics, {
  count: nothing,
  gauge: nothing,
  // Only those that are told: nodes also judge their disks by histograms.
  histogram(this: Metrics, ...which: Parameters<Metrics['histogram']>) {
    return Object.assign(histogram.apply(this, which), { observe: nothing })
  },
})
Object.assign(ClientLoad.prototype, { put: nothing, get: nothing, take: () => ({}) })
Object.assign(ClientTraffic.prototype, { heard: nothing })
Object.assign(Incidents.prototype, { load: () => Promise.resolve(), waited: nothing })
Object.assign(LastAliveMarker.prototype, { start: nothing })
