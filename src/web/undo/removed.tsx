/** The removed buckets that undo can restore. */

import type { VNode } from 'preact'
import { showBytes, showTime } from '../../cli/format.ts'
import type { RemovedBuckets } from '../../console/objects/protocol.ts'
import { useQuery } from '../api.ts'
import { ErrorNote, Panel, showCount, Table } from '../labels.tsx'
import { UndoChanges } from './restore.tsx'
import { RevertRemoved } from './revert.tsx'

const head = ['Name', 'Kept versions#', 'Size#', 'Created (UTC)', 'Removed (UTC)', 'Actions!']

export function Removed({ version, reload }: { readonly version: number; readonly reload: () => void }): VNode | null {
  const { value, error } = useQuery<RemovedBuckets>('/api/buckets/removed', version)
  if (value === undefined) return error === undefined ? null : <ErrorNote error={error} />
  if (value.total === 0) return null
  const rows = value.buckets.map(({ name, number, objects, bytes, createdMs, removedMs }) => ({
    key: String(number),
    cells: [
      name,
      showCount(objects),
      showBytes(bytes),
      showTime(createdMs),
      showTime(removedMs),
      <div key={number} class="actions">
        <UndoChanges label="Restore" place={{ bucket: name, prefix: '', removed: String(number) }} onClose={reload} />
        <RevertRemoved bucket={name} onClose={reload} />
      </div>,
    ],
  }))
  return (
    <div class="below">
      <Panel title="Removed buckets" note={showCount(value.total)} wide>
        <Table label="Removed buckets" head={head} rows={rows} />
        {value.total > rows.length && <p class="note">Showing the {showCount(rows.length)} that were removed last.</p>}
      </Panel>
    </div>
  )
}
