/**
 * Preloaded into a node by the `overhead` benchmark to disable metrics, client latency tracking and incidents. The
 * product has no such switch. It patches methods of the real classes, so all other code is unchanged.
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
  // Disables only exported histograms. Nodes also use histograms to assess their disks.
  histogram(this: Metrics, ...which: Parameters<Metrics['histogram']>) {
    return Object.assign(histogram.apply(this, which), { observe: nothing })
  },
})
Object.assign(ClientLoad.prototype, { put: nothing, get: nothing, take: () => ({}) })
Object.assign(ClientTraffic.prototype, { heard: nothing })
Object.assign(Incidents.prototype, { load: () => Promise.resolve(), waited: nothing })
Object.assign(LastAliveMarker.prototype, { start: nothing })
