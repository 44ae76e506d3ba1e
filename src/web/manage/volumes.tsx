/** The Volumes view: block volumes and snapshots, and who has each attached. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import { showSizes, showState } from '../../cli/volumes/tables.ts'
import type { VolumesPage } from '../../console/protocol.ts'
import { useQuery, withQuery } from '../api.ts'
import { Panel, Pending, showAgo, showCount, StatusIcon, Table, type Tone } from '../labels.tsx'
import { linkTo } from '../route.ts'
import { useReload, useSubmit } from './forms.tsx'

const refreshMs = 5000
/** A running client is seen every 1.5 s. */
const silentMs = 10_000

function toneOf({ state, attachment }: VolumesPage['volumes'][number], nowMs: number): Tone {
  if (state === 'unreadable') return 'warn'
  if (state !== 'ready') return 'busy'
  if (attachment === null) return 'none'
  return nowMs - attachment.seenMs > silentMs ? 'warn' : 'good'
}

function VolumeTable({ volumes, total, nowMs }: VolumesPage): VNode {
  const rows = volumes.map((volume) => ({
    key: volume.name,
    cells: [
      showName(volume.name),
      ...showSizes(volume),
      <span key="state" class="state" title={volume.problem}>
        <StatusIcon tone={toneOf(volume, nowMs)} /> {showState(volume)}
      </span>,
      volume.attachment === null ? '-' : showName(volume.attachment.client),
      volume.attachment === null ? '-' : showAgo(volume.attachment.seenMs, nowMs),
    ],
  }))
  const cut = total > volumes.length ? `the first ${showCount(volumes.length)} of ${showCount(total)}; ` : ''
  return (
    <Panel title="Volumes and snapshots" note={`${cut}stored size before replication`} wide>
      {total === 0 ? (
        <p class="note">
          No volumes. Create one with <code>holdfast volume create NAME --size SIZE</code>.
        </p>
      ) : (
        <Table label="Volumes" head={['Volume', 'Size#', 'Stored#', 'State', 'Client', 'Last seen']} rows={rows} />
      )}
    </Panel>
  )
}

/** `name` is empty for all volumes. */
export function Volumes({ name }: { readonly name: string }): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<VolumesPage>(withQuery('/api/volumes', { name }), version)
  const { onSubmit } = useSubmit(async (values) => {
    location.hash = linkTo('volumes', values['name']?.trim() ?? '')
    reload()
  })
  useEffect(() => {
    // The wait starts with each answer, so a slow list is never cancelled by the next request.
    const timer = value === undefined ? undefined : setTimeout(reload, refreshMs)
    return () => clearTimeout(timer)
  }, [value])
  return (
    <>
      <h1 tabIndex={-1}>Volumes</h1>
      <div class="toolbar">
        <form class="search" role="search" onSubmit={onSubmit}>
          <input
            key={name}
            type="search"
            name="name"
            aria-label="Volume name"
            placeholder="Volume name"
            defaultValue={name}
          />
          <button type="submit">Show</button>
        </form>
      </div>
      <Pending value={value} error={error} />
      {value !== undefined && <VolumeTable {...value} />}
    </>
  )
}
