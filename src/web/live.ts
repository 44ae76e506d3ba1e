/**
 * The client of the server's event stream: the latest state, the chart history and the connection state.
 * EventSource reconnects after most errors. If it closes permanently, this module opens a new one.
 */

import { useEffect, useState } from 'preact/hooks'
import type { History, HistoryPoint, LiveState } from '../console/protocol.ts'

const reconnectMs = 2000
/** The server normally sends every second. After this much silence the connection counts as lost. */
const silentMs = 8000
/** Older samples come from the cluster's history. */
const chartMs = 15 * 60_000

export interface Live {
  readonly state: LiveState | undefined
  readonly points: readonly HistoryPoint[]
  readonly connected: boolean
}

const nothing: Live = { state: undefined, points: [], connected: true }

/** Connects only while `isAllowed`. */
export function useLive(isAllowed: boolean): Live {
  const [live, setLive] = useState(nothing)
  useEffect(() => {
    if (!isAllowed) return undefined
    let feed: EventSource
    let again: number | undefined
    let silence: number | undefined
    const lost = (): void => setLive((before) => ({ ...before, connected: false }))
    const heard = (): void => {
      clearTimeout(silence)
      silence = setTimeout(lost, silentMs)
    }
    const open = (): void => {
      feed = new EventSource('/api/feed')
      feed.addEventListener('history', ({ data }: MessageEvent<string>) => {
        const points = JSON.parse(data) as History
        setLive((before) => ({ ...before, points }))
      })
      feed.addEventListener('state', ({ data }: MessageEvent<string>) => {
        heard()
        const state = JSON.parse(data) as LiveState
        // The state before the first answer would leave a gap in the charts.
        const isFirst = state.contact === 'starting'
        setLive(({ points }) => ({ state, points: isFirst ? points : withPoint(points, state.point), connected: true }))
      })
      feed.addEventListener('error', () => {
        lost()
        if (feed.readyState === EventSource.CLOSED) again = setTimeout(open, reconnectMs)
      })
    }
    open()
    return () => {
      feed.close()
      clearTimeout(again)
      clearTimeout(silence)
    }
  }, [isAllowed])
  return isAllowed ? live : nothing
}

function withPoint(points: readonly HistoryPoint[], point: HistoryPoint): readonly HistoryPoint[] {
  if ((points.at(-1)?.atMs ?? 0) >= point.atMs) return points
  const fromMs = point.atMs - chartMs
  return [...points.filter(({ atMs }) => atMs >= fromMs), point]
}
