/**
 * Plots a drill's latency over time with T0 to T4 marked, as SVG or as a text sparkline. The scale is logarithmic,
 * because latency during a failure can be a hundred times the baseline.
 */

import type { LoadSeries, TimelinePoint } from './types.ts'

const width = 960
const height = 300
const left = 56
const right = 12
const top = 62
const bottom = 30
const columnsMax = 240
const leastMs = 1
const labelWidth = 26
const labelRows = 4
const labelHeight = 13

interface Column {
  readonly atMs: number
  readonly meanMs: number
  readonly maxMs: number
  readonly failed: number
}

/** Merges adjacent slices into at most `most` columns. */
function columnsOf({ fromMs, sliceMs, done, failed, meanMs, maxMs }: LoadSeries, most: number): Column[] {
  const joined = Math.max(1, Math.ceil(done.length / most))
  const columns: Column[] = []
  for (let at = 0; at < done.length; at += joined) {
    let count = 0
    let sumMs = 0
    let failures = 0
    for (let i = at; i < Math.min(done.length, at + joined); i++) {
      count += done[i] ?? 0
      sumMs += (meanMs[i] ?? 0) * (done[i] ?? 0)
      failures += failed[i] ?? 0
    }
    const longest = Math.max(...maxMs.slice(at, at + joined))
    // No requests in this interval.
    if (count === 0 && longest === 0) continue
    columns.push({
      atMs: fromMs + at * sliceMs,
      meanMs: count === 0 ? longest : sumMs / count,
      maxMs: longest,
      failed: failures,
    })
  }
  return columns
}

function ceilingOf(columns: readonly Column[]): number {
  return 10 ** Math.ceil(Math.log10(Math.max(100, ...columns.map(({ maxMs }) => maxMs))))
}

/** The position of `ms` on the logarithmic scale, from 0 to 1. */
function heightOf(ms: number, mostMs: number): number {
  return Math.log(Math.max(leastMs, ms) / leastMs) / Math.log(mostMs / leastMs)
}

const short = (value: number): string => String(Math.round(value * 10) / 10)

/** Places each label in the first row where it fits. */
function marksOf(timeline: readonly TimelinePoint[], x: (ms: number) => number): string {
  const ends: number[] = []
  const marks = timeline.flatMap(({ name, atMs }) => {
    if (atMs === null) return []
    const at = x(atMs)
    const free = ends.findIndex((end) => end <= at - labelWidth / 2)
    const row = free >= 0 ? free : Math.min(ends.length, labelRows - 1)
    ends[row] = at + labelWidth / 2
    const y = 12 + row * labelHeight
    return [
      `<line class="mark" x1="${short(at)}" x2="${short(at)}" y1="${y + 3}" y2="${height - bottom}"/>`,
      `<text class="name" x="${short(at)}" y="${y}">${name}</text>`,
    ]
  })
  return marks.join('')
}

/** Returns an SVG element. The enclosing page styles it through CSS classes. */
export function latencyChart(series: LoadSeries, timeline: readonly TimelinePoint[]): string {
  const columns = columnsOf(series, columnsMax)
  const mostMs = ceilingOf(columns)
  const spanMs = Math.max(1, series.done.length * series.sliceMs)
  const x = (ms: number): number => left + ((ms - series.fromMs) / spanMs) * (width - left - right)
  const y = (ms: number): number => height - bottom - heightOf(ms, mostMs) * (height - top - bottom)
  const line = (of: (column: Column) => number): string =>
    columns.map((column) => `${short(x(column.atMs))},${short(y(of(column)))}`).join(' ')
  const parts: string[] = []
  for (let ms = leastMs; ms <= mostMs; ms *= 10) {
    const at = short(y(ms))
    const label = ms < 1000 ? `${ms} ms` : `${ms / 1000} s`
    parts.push(`<line class="grid" x1="${left}" x2="${width - right}" y1="${at}" y2="${at}"/>`)
    parts.push(`<text class="scale" x="${left - 6}" y="${Number(at) + 4}">${label}</text>`)
  }
  const stepMs = [1, 2, 5, 10, 20, 50, 100, 200].find((seconds) => spanMs / (seconds * 1000) <= 14) ?? 500
  for (let s = Math.ceil(series.fromMs / 1000 / stepMs) * stepMs; s * 1000 <= series.fromMs + spanMs; s += stepMs) {
    parts.push(`<text class="time" x="${short(x(s * 1000))}" y="${height - 10}">${s} s</text>`)
  }
  parts.push(`<polyline class="max" points="${line(({ maxMs }) => maxMs)}"/>`)
  parts.push(`<polyline class="mean" points="${line(({ meanMs }) => meanMs)}"/>`)
  for (const { atMs, failed } of columns) {
    if (failed > 0) parts.push(`<circle class="failed" cx="${short(x(atMs))}" cy="${height - bottom}" r="3"/>`)
  }
  const title = 'Mean and maximum client latency over time'
  return `<svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${title}">${parts.join('')}${marksOf(timeline, x)}</svg>`
}

const blocks = '▁▂▃▄▅▆▇█'
const textColumns = 96

/** Returns two lines: a sparkline of the mean latency, and below it the digits of T0 to T4. */
export function latencyLine(series: LoadSeries, timeline: readonly TimelinePoint[]): string {
  const columns = columnsOf(series, textColumns)
  const waits = columns.map(({ meanMs }) => Math.log(Math.max(leastMs, meanMs)))
  const least = Math.min(...waits)
  const step = Math.max(Math.log(2), Math.max(...waits) - least) / (blocks.length - 0.01)
  const bars = waits.map((wait) => blocks[Math.floor((wait - least) / step)] ?? '')
  const marks = columns.map(() => ' ')
  for (const { name, atMs } of timeline) {
    if (atMs === null) continue
    let at = Math.max(
      0,
      columns.findLastIndex((column) => column.atMs <= atMs),
    )
    while (marks[at] !== undefined && marks[at] !== ' ') at++
    if (at < marks.length) marks[at] = name.slice(1)
  }
  return `${bars.join('')}\n${marks.join('').trimEnd()}`
}
