/** The points of an archive, and the form that gets files back from one. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { plural, showBytes, showTime } from '../../cli/format.ts'
import type { PointsPage } from '../../console/protocol.ts'
import { useQuery, withQuery } from '../api.ts'
import { ErrorNote, Pending, StatusIcon, showCount, Table, type Tone } from '../labels.tsx'
import { Action, Field } from '../manage/forms.tsx'
import { operate } from '../operations/tasks.tsx'

type Point = PointsPage['points'][number]

const states: Readonly<Record<Point['state'], readonly [Tone, string]>> = {
  complete: ['good', 'complete'],
  partial: ['warn', 'lacks some files'],
  damaged: ['bad', 'damaged'],
  draft: ['busy', 'unfinished'],
}

function GetFiles({ archive, point }: { readonly archive: string; readonly point: Point }): VNode {
  return (
    <Action
      label="Get files back"
      title={`Get files back from ${showTime(point.timeMs)} UTC`}
      run={(values) => operate('/api/archives/get', { ...values, archive, point: point.id })}
    >
      <p>The files are copied into a new bucket, as they were at that time. Your other buckets do not change.</p>
      {point.state !== 'complete' && <ErrorNote error="This point is not complete, so some files may not arrive." />}
      <Field label="Bucket" name="bucket" hint="Its name at that time. It may have been removed since." required />
      <Field label="Folder" name="prefix" hint="For example 2026/, or the start of a file’s name. Empty: everything." />
      <Field label="New bucket" name="into" hint="A name that no bucket has, for example photos-back." required />
    </Action>
  )
}

interface PointsProps {
  readonly archive: string
  /** The list is fetched again when this changes. */
  readonly version: string
}

export function Points({ archive, version }: PointsProps): VNode {
  /** The number of newer points before each visited page. */
  const [skips, setSkips] = useState<readonly number[]>([0])
  const skip = skips.at(-1) ?? 0
  const { value, error } = useQuery<PointsPage>(
    withQuery('/api/archives/points', { archive, skip: String(skip) }),
    version,
  )
  const { points = [], total = 0, unreadable = 0, warnings = [] } = value ?? {}
  const rows = points.map((point) => ({
    key: point.id,
    cells: [
      <strong key="time">{showTime(point.timeMs)}</strong>,
      <code key="id">{point.id}</code>,
      <span key="state" class="state">
        <StatusIcon tone={states[point.state][0]} /> {states[point.state][1]}
      </span>,
      showCount(point.objects),
      showBytes(point.bytes),
      point.state !== 'draft' && <GetFiles key="get" archive={archive} point={point} />,
    ],
  }))
  const head = ['Time (UTC)', 'Point', 'State', 'Objects#', 'Size#', 'Actions!']
  return (
    <div class="below">
      <h3>{value === undefined ? 'Points' : plural(total, 'point')}</h3>
      <Pending value={value} error={error} />
      {warnings.map((warning) => (
        <ErrorNote key={warning} error={warning} />
      ))}
      {unreadable > 0 && (
        <ErrorNote error={`Not shown: ${plural(unreadable, 'point')} with damage or another master key.`} />
      )}
      {rows.length > 0 && <Table label={`Points of ${archive}`} head={head} rows={rows} />}
      {(skip > 0 || points.length < total) && (
        <div class="pages">
          <button type="button" disabled={skip === 0} onClick={() => setSkips(skips.slice(0, -1))}>
            Newer
          </button>
          <button
            type="button"
            disabled={skip + points.length >= total}
            onClick={() => setSkips([...skips, skip + points.length])}
          >
            Older
          </button>
        </div>
      )}
    </div>
  )
}
