/**
 * A time-series chart (uPlot) whose legend shows the latest values. Charts with the same `sync` key share a cursor.
 * Colours come from the style sheet and follow the light or dark theme.
 */

import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'

export interface Line {
  readonly name: string
  /** The name of a CSS custom property. */
  readonly colour: string
  readonly dashed?: boolean
  readonly filled?: boolean
  readonly values: readonly (number | null)[]
}

export interface Mark {
  readonly atMs: number
  readonly text: string
}

interface ChartProps {
  readonly title: string
  readonly timesMs: readonly number[]
  readonly lines: readonly Line[]
  readonly show: (value: number) => string
  /** Makes the y axis use round steps of this unit. */
  readonly unit?: 'bytes'
  /** Default: linear. A logarithmic scale starts at 1. */
  readonly scale?: 'log'
  /** The y axis extends at least to this value. */
  readonly least: number
  readonly marks?: readonly Mark[]
  readonly sync?: string
  /** Labels the x axis in seconds since this time. Default: time of day. */
  readonly sinceMs?: number
  /** Minimum time span of the x axis. */
  readonly spanMs?: number
}

const height = 132
/** Axis steps for bytes: 1, 2, 4 ... 512 of each unit. */
const byteSteps = Array.from({ length: 50 }, (_, power) => 2 ** power)
const dayMs = 86_400_000
const minutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((count) => count * 60_000)
const clockSteps = [...minutes, ...[1, 2, 5, 10, 30].map((count) => count * dayMs)]
const seconds = [1, 2, 5, 10, 20, 30, 60, 120].map((count) => count * 1000)
const powersOfTen = Array.from({ length: 9 }, (_, power) => 10 ** power)
const spanMsDefault = 120_000

function clock(ms: number, stepMs: number): string {
  if (stepMs >= dayMs) return new Date(ms).toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })
  return new Date(ms).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' })
}

/** Multiples of `stepMs` from `originMs` within the range. */
function timesBetween(fromMs: number, toMs: number, stepMs: number, originMs: number): number[] {
  const first = Math.ceil((fromMs - originMs) / stepMs)
  const last = Math.floor((toMs - originMs) / stepMs)
  return Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => originMs + (first + at) * stepMs)
}

function colourOf(element: Element, name: string): string {
  return getComputedStyle(element).getPropertyValue(`--${name}`).trim()
}

/** Builds the uPlot options. Callbacks read `props()` on every draw, so they see the current data. */
function optionsOf(box: HTMLElement, width: number, props: () => ChartProps): uPlot.Options {
  const { lines, show, sync, unit, scale } = props()
  const ink = colourOf(box, 'muted')
  const grid = { stroke: colourOf(box, 'line'), width: 1 }
  const axis = { stroke: ink, grid, ticks: { show: false }, font: '11px system-ui, sans-serif' }
  const time = (ms: number, stepMs: number): string => {
    const { sinceMs } = props()
    return sinceMs === undefined ? clock(ms, stepMs) : `${Math.round((ms - sinceMs) / 1000)} s`
  }
  return {
    width,
    height,
    padding: [8, 8, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      points: { size: 5 },
      drag: { x: false, y: false },
      ...(sync === undefined ? {} : { sync: { key: sync } }),
    },
    scales: {
      x: {
        time: false,
        range: (_plot, min, max) => [Math.min(min, max - (props().spanMs ?? spanMsDefault)), max],
      },
      y:
        scale === 'log'
          ? { distr: 3, range: (_plot, _min, max) => [1, Math.max(props().least, max ?? 1)] }
          : { range: (_plot, _min, max) => [0, Math.max(props().least, (max ?? 0) * 1.1)] },
    },
    axes: [
      {
        ...axis,
        size: 22,
        space: 70,
        incrs: () => (props().sinceMs === undefined ? clockSteps : seconds),
        splits: (_plot, _axis, min, max, step) => timesBetween(min, max, step, props().sinceMs ?? 0),
        values: (_plot, splits, _axis, _space, step) => splits.map((ms) => time(ms, step)),
      },
      {
        ...axis,
        size: 62,
        space: 34,
        values: (_plot, splits) => splits.map(show),
        ...(unit === 'bytes' ? { incrs: byteSteps } : {}),
        ...(scale === 'log'
          ? {
              splits: (_plot, _axis, _min, max) => powersOfTen.filter((one) => one <= max),
              filter: (_plot, splits) => splits,
            }
          : {}),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour, dashed, filled }) => ({
        stroke: colourOf(box, colour),
        width: 1.5,
        points: { show: false },
        ...(dashed === true ? { dash: [5, 3] } : {}),
        ...(filled === true ? { fill: `${colourOf(box, colour)}33` } : {}),
      })),
    ],
    hooks: { draw: [(plot) => drawMarks(plot, props().marks ?? [], ink)] },
  }
}

function drawMarks(plot: uPlot, marks: readonly Mark[], ink: string): void {
  const { ctx, bbox } = plot
  const ratio = devicePixelRatio
  ctx.save()
  ctx.strokeStyle = ink
  ctx.fillStyle = ink
  ctx.font = `${10 * ratio}px system-ui, sans-serif`
  ctx.textAlign = 'left'
  ctx.setLineDash([2 * ratio, 3 * ratio])
  let writtenTo = bbox.left
  for (const { atMs, text } of marks.toSorted((a, b) => a.atMs - b.atMs)) {
    const x = plot.valToPos(atMs, 'x', true)
    if (x < bbox.left || x > bbox.left + bbox.width) continue
    ctx.beginPath()
    ctx.moveTo(x, bbox.top)
    ctx.lineTo(x, bbox.top + bbox.height)
    ctx.stroke()
    // If labels would overlap, only the first is drawn.
    const width = ctx.measureText(text).width + 4 * ratio
    const from = x + width > bbox.left + bbox.width ? x - width : x + 4 * ratio
    if (from < writtenTo) continue
    ctx.fillText(text, from, bbox.top + 9 * ratio)
    writtenTo = from + width
  }
  ctx.restore()
}

function columnsOf({ timesMs, lines }: ChartProps): uPlot.AlignedData {
  return [[...timesMs], ...lines.map(({ values }) => [...values])]
}

export function Chart(props: ChartProps): VNode {
  const { title, lines, show } = props
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  const latest = useRef(props)
  latest.current = props

  useEffect(() => {
    const element = box.current
    if (element === null) return undefined
    const draw = (): void => {
      plot.current?.destroy()
      const width = Math.max(120, element.clientWidth)
      plot.current = new uPlot(
        optionsOf(element, width, () => latest.current),
        columnsOf(latest.current),
        element,
      )
    }
    draw()
    const sizes = new ResizeObserver(() => plot.current?.setSize({ width: Math.max(120, element.clientWidth), height }))
    sizes.observe(element)
    const dark = matchMedia('(prefers-color-scheme: dark)')
    dark.addEventListener('change', draw)
    return () => {
      sizes.disconnect()
      dark.removeEventListener('change', draw)
      plot.current?.destroy()
    }
  }, [])
  useEffect(() => plot.current?.setData(columnsOf(props)))

  const newest = lines.map(({ name, values }) => {
    const value = values.at(-1) ?? null
    return { name, text: value === null ? '–' : show(value) }
  })
  return (
    <figure class="chart">
      <figcaption>
        <strong>{title}</strong>
        {newest.map(({ name, text }, at) => (
          <span key={name}>
            <i
              class={lines[at]?.dashed === true ? 'key dashed' : 'key'}
              data-colour={lines[at]?.colour}
              aria-hidden="true"
            />
            {name} <b>{text}</b>
          </span>
        ))}
      </figcaption>
      <div ref={box} aria-hidden="true" />
    </figure>
  )
}
