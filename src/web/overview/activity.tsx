/** The charts of the last hour, from the cluster's history and the samples that have arrived since. */

import type { VNode } from 'preact'
import { useRef } from 'preact/hooks'
import { showBytes } from '../../cli/format.ts'
import type { History, HistoryPage, HistoryPoint } from '../../console/protocol.ts'
import { showPeriod } from '../../console/trend.ts'
import { useQuery } from '../api.ts'
import { Chart, type Mark } from '../chart.tsx'
import { Panel, showCount } from '../labels.tsx'
import type { Live } from '../live.ts'

const refreshMs = 60_000
const chartMs = 3_600_000

/** `inner` replaces the part of `outer` that it covers. */
function spliced(outer: History, inner: History): History {
  const [fromMs, toMs] = [inner[0]?.atMs ?? 0, inner.at(-1)?.atMs ?? 0]
  return [...outer.filter(({ atMs }) => atMs < fromMs), ...inner, ...outer.filter(({ atMs }) => atMs > toMs)]
}

export function useHistory({ state, points }: Live): HistoryPage {
  const nowMs = state?.nowMs ?? 0
  const { value } = useQuery<HistoryPage>('/api/history', Math.floor((state?.statusMs ?? 0) / refreshMs))
  // A new leader has no samples of the time before it, so the page keeps those that it has.
  const known = useRef<History>([])
  known.current = spliced(known.current, value?.points ?? []).filter(({ atMs }) => atMs >= nowMs - chartMs)
  return { points: spliced(points, known.current), growth: value?.growth ?? [] }
}

function bytesRate(value: number): string {
  return `${showBytes(Math.round(value))}/s`
}

function milliseconds(value: number): string {
  return `${value.toFixed(value < 10 ? 1 : 0)} ms`
}

export function Charts({
  points,
  marks,
}: {
  readonly points: readonly HistoryPoint[]
  readonly marks: readonly Mark[]
}): VNode {
  const timesMs = points.map(({ atMs }) => atMs)
  const service = (of: (service: NonNullable<HistoryPoint['service']>) => number | null): (number | null)[] =>
    points.map((point) => (point.service === null ? null : of(point.service)))
  const wait = ({ perSecond, meanWaitMs }: { perSecond: number; meanWaitMs: number }): number | null =>
    perSecond === 0 ? null : meanWaitMs
  const spanMs = (timesMs.at(-1) ?? 0) - (timesMs[0] ?? 0)
  const recorded = spanMs < 60_000 ? 'less than a minute' : showPeriod(spanMs)
  const note = spanMs > chartMs - refreshMs ? 'the last hour' : `${recorded} recorded`
  const shared = { timesMs, marks, sync: 'overview' }
  return (
    <Panel title="Activity" note={note} wide>
      <div class="charts">
        <Chart
          {...shared}
          title="Throughput"
          show={bytesRate}
          unit="bytes"
          least={1024 * 1024}
          lines={[
            { name: 'write', colour: 'one', values: service(({ puts }) => puts.bytesPerSecond) },
            { name: 'read', colour: 'two', dashed: true, values: service(({ gets }) => gets.bytesPerSecond) },
          ]}
        />
        <Chart
          {...shared}
          title="Delay"
          show={milliseconds}
          least={10}
          lines={[
            { name: 'write', colour: 'one', values: service(({ puts }) => wait(puts)) },
            { name: 'read', colour: 'two', dashed: true, values: service(({ gets }) => wait(gets)) },
          ]}
        />
        <Chart
          {...shared}
          title="Short of copies"
          show={(value) => showCount(Math.round(value))}
          least={10}
          lines={[{ name: 'pieces of files', colour: 'warn', filled: true, values: points.map(({ short }) => short) }]}
        />
      </div>
    </Panel>
  )
}
