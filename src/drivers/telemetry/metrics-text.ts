/**
 * The metrics port kept in memory and written as Prometheus text (exposition format 0.0.4).
 *
 * A page names every metric of its kind of node, also those without a value yet, so that a query for one is never taken for
 * a mistake. Bounded: at most `seriesMax` series; further label combinations are counted and dropped, because a label from a
 * hostile or careless source must not grow memory. Families and series are written in name order, so that two scrapes compare.
 */

import { Histogram } from '../../base/histogram.ts'
import { type MetricName, type MetricOf, type MetricRow, metricTable } from '../../model/metrics.ts'
import type { Labels, Metrics, Sample } from '../../ports/metrics.ts'

const seriesMax = 10_000
const dropped = 'holdfast_metrics_dropped_total'

/** What a process is: decides which metrics it names. */
export type NodeRole = 'meta' | 'storage'

interface Family {
  readonly row: MetricRow
  readonly values: Map<string, number>
  readonly histograms: Map<string, Histogram>
}

/** Metrics that can be scraped. */
export interface TextMetrics extends Metrics {
  /** The whole page. */
  render(): string
  /** Over all its series: what a counter has counted, or how many values a histogram has seen. */
  total(name: MetricName): number
  /**
   * `source` is asked at every scrape for values that are cheap to read and dear to keep. A series it no longer gives is
   * gone from the page: a leader that was deposed must not go on saying what it knew. Its names are used nowhere else.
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
  /** What the sources gave at the last scrape. */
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

  /** Counters with exactly these labels begin at 0. */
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

  total(name: MetricName): number {
    const family = this.#families.get(name)
    let total = 0
    for (const value of family?.values.values() ?? []) total += value
    for (const { count } of family?.histograms.values() ?? []) total += count
    return total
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

/** The port over the store, with labels of its own. */
class LabelledMetrics implements Metrics {
  protected readonly store: SeriesStore
  readonly #labels: Labels
  /** What counting without further labels costs is one look-up of this. */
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

  total(name: MetricName): number {
    return this.store.total(name)
  }
}

/** Metrics in memory; without a role only what is counted is named. */
export function createTextMetrics(role?: NodeRole): TextMetrics {
  return new TextMetricsDriver(new SeriesStore(role), {})
}
