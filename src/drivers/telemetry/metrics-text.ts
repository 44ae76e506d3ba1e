/**
 * The metrics port, kept in memory and rendered as Prometheus text (exposition format 0.0.4).
 *
 * A scrape lists every metric of the node's role, even without a value, so that a valid query does not look like a
 * typo. Series above `seriesMax` are dropped and counted, so that bad labels cannot exhaust memory. Output is sorted.
 */

import { Histogram } from '../../base/histogram.ts'
import { type MetricName, type MetricOf, type MetricRow, metricTable } from '../../model/metrics.ts'
import type { Labels, Metrics, Sample } from '../../ports/metrics.ts'

const seriesMax = 10_000
const dropped = 'holdfast_metrics_dropped_total'

/** The role selects the metrics that a process lists. */
export type NodeRole = 'meta' | 'storage' | 'gateway' | 'replicator' | 'nbd' | 'console'

interface Family {
  readonly row: MetricRow
  readonly values: Map<string, number>
  readonly histograms: Map<string, Histogram>
}

export interface TextMetrics extends Metrics {
  render(): string
  /**
   * Calls `source` on every scrape. Series that it stops returning disappear, so that a deposed leader exports no stale
   * values. Its metric names must not be written in any other way.
   */
  onScrape(source: () => readonly Sample[]): void
}

function escapeValue(value: string): string {
  if (!/[\\"\n]/.test(value)) return value
  return value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
}

function labelText(labels: Labels | undefined): string {
  if (labels === undefined) return ''
  const names = Object.keys(labels)
  if (names.length > 1) names.sort()
  return names.map((name) => `${name}="${escapeValue(labels[name] ?? '')}"`).join(',')
}

function line(name: string, labels: string, value: number): string {
  return `${name}${labels === '' ? '' : `{${labels}}`} ${value}\n`
}

function histogramLines(name: string, labels: string, histogram: Histogram): string {
  const prefix = labels === '' ? '' : `${labels},`
  let out = ''
  let cumulative = 0
  for (let i = 0; i < histogram.bounds.length; i++) {
    cumulative += histogram.counts[i] ?? 0
    out += line(`${name}_bucket`, `${prefix}le="${histogram.bounds[i]}"`, cumulative)
  }
  out += line(`${name}_bucket`, `${prefix}le="+Inf"`, histogram.count)
  out += line(`${name}_sum`, labels, histogram.sum)
  return out + line(`${name}_count`, labels, histogram.count)
}

/** Every series of a process, by the text of its labels. */
class SeriesStore {
  readonly #families = new Map<MetricName, Family>()
  readonly #sources: (() => readonly Sample[])[] = []
  /** Metrics that the sources returned at the last scrape. */
  readonly #sampled = new Set<MetricName>()
  #series = 0

  constructor(role: NodeRole | undefined) {
    if (role === undefined) return
    for (const [name, { of }] of Object.entries(metricTable) as [MetricName, MetricRow][]) {
      if (of === 'all' || of === role || (of === 'leader' && role === 'meta')) this.#family(name)
    }
  }

  #family(name: MetricName): Family {
    let family = this.#families.get(name)
    if (family === undefined) {
      family = { row: metricTable[name], values: new Map(), histograms: new Map() }
      this.#families.set(name, family)
    }
    return family
  }

  /** Initializes the counters with exactly these labels to 0. */
  begin(labels: Labels): void {
    const key = labelText(labels)
    const names = Object.keys(labels).sort().join()
    for (const [name, { row }] of this.#families) {
      if (row.kind === 'counter' && [...row.labels].sort().join() === names) this.add(name, key, 0)
    }
  }

  /** True when a new series may be kept. */
  #admit(): boolean {
    if (this.#series >= seriesMax) {
      this.add(dropped, '', 1)
      return false
    }
    this.#series += 1
    return true
  }

  add(name: MetricName, key: string, by: number): void {
    const { values } = this.#family(name)
    const before = values.get(key)
    if (before === undefined && name !== dropped && !this.#admit()) return
    values.set(key, (before ?? 0) + by)
  }

  set(name: MetricName, key: string, value: number): void {
    const { values } = this.#family(name)
    if (values.has(key) || this.#admit()) values.set(key, value)
  }

  histogram(name: MetricName, key: string): Histogram {
    const { row, histograms } = this.#family(name)
    let histogram = histograms.get(key)
    if (histogram === undefined) {
      histogram = new Histogram(row.bounds)
      if (this.#admit()) histograms.set(key, histogram)
    }
    return histogram
  }

  onScrape(source: () => readonly Sample[]): void {
    this.#sources.push(source)
  }

  #sample(): void {
    for (const name of this.#sampled) {
      const { values } = this.#family(name)
      this.#series -= values.size
      values.clear()
    }
    this.#sampled.clear()
    for (const source of this.#sources) {
      for (const { name, value, labels } of source()) {
        this.#sampled.add(name)
        this.set(name, labelText(labels), value)
      }
    }
  }

  render(): string {
    this.#sample()
    let out = ''
    for (const name of [...this.#families.keys()].sort()) {
      const { row, values, histograms } = this.#family(name)
      out += `# HELP ${name} ${row.help}\n# TYPE ${name} ${row.kind}\n`
      for (const key of [...values.keys()].sort()) out += line(name, key, values.get(key) ?? 0)
      for (const key of [...histograms.keys()].sort()) out += histogramLines(name, key, this.histogram(name, key))
    }
    return out
  }
}

/** A view of the store with fixed labels. */
class LabelledMetrics implements Metrics {
  protected readonly store: SeriesStore
  readonly #labels: Labels
  /** Precomputed, so that counting without extra labels is one lookup. */
  readonly #key: string

  constructor(store: SeriesStore, labels: Labels) {
    this.store = store
    this.#labels = labels
    this.#key = labelText(labels)
    store.begin(labels)
  }

  #keyOf(labels: Labels | undefined): string {
    return labels === undefined ? this.#key : labelText({ ...this.#labels, ...labels })
  }

  count(name: MetricOf<'counter'>, by = 1, labels?: Labels): void {
    this.store.add(name, this.#keyOf(labels), by)
  }

  gauge(name: MetricOf<'gauge'>, value: number, labels?: Labels): void {
    this.store.set(name, this.#keyOf(labels), value)
  }

  histogram(name: MetricOf<'histogram'>, labels?: Labels): Histogram {
    return this.store.histogram(name, this.#keyOf(labels))
  }

  with(labels: Labels): Metrics {
    return new LabelledMetrics(this.store, { ...this.#labels, ...labels })
  }
}

class TextMetricsDriver extends LabelledMetrics implements TextMetrics {
  onScrape(source: () => readonly Sample[]): void {
    this.store.onScrape(source)
  }

  render(): string {
    return this.store.render()
  }
}

/** Without a role, only metrics that have values are listed. */
export function createTextMetrics(role?: NodeRole): TextMetrics {
  return new TextMetricsDriver(new SeriesStore(role), {})
}
