/** The space of the cluster, and the growth of what it stores. */

import type { VNode } from 'preact'
import { showUsable } from '../../cli/erasure/text.ts'
import { showBytes } from '../../cli/format.ts'
import { showUndoStatus } from '../../cli/undo/text.ts'
import type { GrowthPoint, LiveState } from '../../console/protocol.ts'
import { showTrend } from '../../console/trend.ts'
import { showForecast } from '../../model/disks/space.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { Chart } from '../chart.tsx'
import { Details, Panel, showCount } from '../labels.tsx'

/** Below this, the overhead of small objects says little about the space that further data takes. */
const measurableBytes = 16 * 2 ** 20

/** How much more fits before replication, if it takes as much space as the present data. */
function roomOf({ bytes, space }: ClusterStatus): number | undefined {
  if (space === null || bytes < measurableBytes || space.liveBytes === 0) return undefined
  return Math.round(space.freeBytes * Math.min(1, bytes / space.liveBytes))
}

interface SpaceProps {
  readonly capacity: NonNullable<LiveState['capacity']>
  readonly space: ClusterStatus['space']
}

function SpaceBar({ capacity: { totalBytes, freeBytes }, space }: SpaceProps): VNode {
  const { liveBytes = 0, reclaimableBytes = 0 } = space ?? {}
  const otherBytes = Math.max(0, totalBytes - freeBytes - liveBytes - reclaimableBytes)
  const parts = [
    { kind: 'live', name: 'data with its copies', bytes: liveBytes },
    { kind: 'deleted', name: 'deleted, not yet freed', bytes: reclaimableBytes },
    { kind: 'other', name: 'other files and reserve', bytes: otherBytes },
  ].filter(({ bytes }) => bytes > 0)
  return (
    <>
      <div class="space" aria-hidden="true">
        {parts.map(({ kind, bytes }) => (
          <i key={kind} class={kind} style={{ width: `${(100 * bytes) / totalBytes}%` }} />
        ))}
      </div>
      <ul class="legend">
        {parts.map(({ kind, name, bytes }) => (
          <li key={kind}>
            <i class={kind} aria-hidden="true" />
            <b>{showBytes(bytes)}</b> {name}
          </li>
        ))}
      </ul>
    </>
  )
}

interface CapacityProps {
  readonly state: LiveState
  readonly status: ClusterStatus
  readonly growth: readonly GrowthPoint[]
}

export function Capacity({ state: { capacity, statusMs }, status, growth }: CapacityProps): VNode {
  const { objects, bytes, space, erasure } = status
  const points = [...growth.filter(({ atMs }) => atMs < statusMs), { atMs: statusMs, bytes }]
  const room = roomOf(status)
  const forecast = showForecast(space ?? {})
  const saved = erasure === null ? '' : `; erasure coding saves ${showBytes(erasure.savedBytes)}`
  return (
    <Panel title="Capacity" note={`${showCount(objects)} ${objects === 1 ? 'object' : 'objects'}${saved}`}>
      {capacity === null ? (
        <p class="headline">No disk has reported yet</p>
      ) : (
        <>
          <p class="headline">
            {space?.usable ? `${showBytes(space.usable.bytes)} usable` : `${showBytes(capacity.freeBytes)} free`}{' '}
            <small>
              {space?.usable && `${showBytes(capacity.freeBytes)} free `}of {showBytes(capacity.totalBytes)}
              {room !== undefined && !space?.usable && `, room for up to ${showBytes(room)} of objects`}
            </small>
          </p>
          {status.undo && <p>Undo: {showUndoStatus(status.undo)}.</p>}
          <SpaceBar capacity={capacity} space={space} />
          {space?.usable && (
            <Details summary="What usable means">
              <p>There is room for {showUsable(space.usable)}. A replica is one copy.</p>
            </Details>
          )}
        </>
      )}
      <Chart
        title="Stored"
        show={(value) => showBytes(Math.round(value))}
        unit="bytes"
        least={2 ** 20}
        timesMs={points.map(({ atMs }) => atMs)}
        lines={[{ name: 'without copies', colour: 'one', filled: true, values: points.map((one) => one.bytes) }]}
      />
      <p class="trend">{showTrend(points, space?.daysLeft === undefined ? room : undefined)}</p>
      {forecast !== '' && <p class="note">The free space lasts {forecast}.</p>}
    </Panel>
  )
}
