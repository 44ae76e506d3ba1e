/**
 * Counters, gauges and histograms; what there is, and what it means, is in src/model/metrics.ts.
 * Label values come from closed or small sets, never from object names or client addresses.
 */

import type { Histogram } from '../base/histogram.ts'
import type { MetricOf } from '../model/metrics.ts'

export type Labels = Readonly<Record<string, string>>

/** One value read at the moment of a scrape. */
export interface Sample {
  readonly name: MetricOf<'counter' | 'gauge'>
  readonly value: number
  readonly labels?: Labels
}

export interface Metrics {
  /** Adds to a counter; by 1 by default. */
  count(name: MetricOf<'counter'>, by?: number, labels?: Labels): void
  gauge(name: MetricOf<'gauge'>, value: number, labels?: Labels): void
  /** Look it up once and reuse it. Values are in seconds. */
  histogram(name: MetricOf<'histogram'>, labels?: Labels): Histogram
  /** Adds `labels` to every metric. Counters with no other labels start at 0, so their first increase is visible. */
  with(labels: Labels): Metrics
}
