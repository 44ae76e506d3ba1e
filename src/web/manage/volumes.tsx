/** The Volumes view: block volumes and snapshots, who has each attached, and their changes. */

import type { VNode } from 'preact'
import { showBytes, showName } from '../../cli/format.ts'
import { showSizes, showState } from '../../cli/volumes/tables.ts'
import type { VolumesPage } from '../../console/protocol.ts'
import { withQuery } from '../api.ts'
import { Panel, Pending, showAgo, showCount, StatusIcon, Table, type Tone } from '../labels.tsx'
import { Check, MoreOptions } from '../operations/fields.tsx'
import { operate, Tasks, usePolled } from '../operations/tasks.tsx'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { Action, Choice, Field, useSubmit, type Values } from './forms.tsx'

const refreshMs = 5000
/** A running client is seen every 1.5 s. */
const silentMs = 10_000

function toneOf({ state, attachment }: VolumesPage['volumes'][number], nowMs: number): Tone {
  if (state === 'unreadable') return 'warn'
  if (state !== 'ready') return 'busy'
  if (attachment === null) return 'none'
  return nowMs - attachment.seenMs > silentMs ? 'warn' : 'good'
}

const concerns = [
  ['quorum', 'a majority of the copies'],
  ['all', 'all copies'],
  ['one', 'one copy'],
] as const

function CreateVolume(): VNode {
  return (
    <Action label="Create volume" submit="Create" run={(values) => operate('/api/volume/create', values)}>
      <Field label="Name" name="volume" required />
      <Field label="Size" name="size" hint="For example 20GiB. Only what is written takes space." required />
      <MoreOptions>
        <Field label="Copies" name="replicas" hint="1 to 8. Empty: 3." />
        <Choice label="A flush waits for" name="write" options={concerns} />
      </MoreOptions>
    </Action>
  )
}

function VolumeActions({ volume: entry }: { readonly volume: VolumesPage['volumes'][number] }): VNode {
  const { name: volume, size, state, readOnly, attachment } = entry
  const name = showName(volume)
  const run = (action: string) => (values: Values) => operate(`/api/volume/${action}`, { ...values, volume })
  return (
    <div class="actions">
      {state === 'ready' && !readOnly && (
        <>
          <Action label="Snapshot" title={`Snapshot of ${name}`} submit="Create" run={run('snapshot')}>
            <p>A snapshot is read-only and has every flushed write. No data moves, and writes continue.</p>
            <Field label="Name of the snapshot" name="snapshot" required />
          </Action>
          <Action label="Resize" title={`Resize ${name}`} run={run('resize')}>
            <p>It has {showBytes(size)} and can only grow. A client sees the new size when it connects again.</p>
            <Field label="New size" name="newSize" hint="For example 2TiB." required />
          </Action>
        </>
      )}
      {state === 'ready' && (
        <Action label="Clone" title={`Clone ${name}`} run={run('clone')}>
          <p>
            A clone is an independent, writable volume. No data moves.
            {readOnly && ' To restore this snapshot, clone it and connect the client to the clone.'}
          </p>
          <Field label="Name of the clone" name="clone" required />
        </Action>
      )}
      <Action label="Delete" title={`Delete ${name}`} danger run={run('delete')}>
        <p>Its data is deleted permanently. Snapshots and clones that were made from it stay.</p>
        {attachment !== null && (
          <Check name="force" flag="--force" label="Delete it although it is attached; its client gets I/O errors" />
        )}
      </Action>
    </div>
  )
}

function VolumeTable({ volumes, total, nowMs }: VolumesPage): VNode {
  const { canChange } = useRights()
  const head = ['Volume', 'Size#', 'Stored#', 'State', 'Client', 'Last seen', ...(canChange ? ['Actions!'] : [])]
  const rows = volumes.map((volume) => ({
    key: volume.name,
    cells: [
      showName(volume.name),
      ...showSizes(volume),
      <span key="state" class="state" title={volume.problem}>
        <StatusIcon tone={toneOf(volume, nowMs)} /> {showState(volume)}
      </span>,
      volume.attachment === null ? '' : showName(volume.attachment.client),
      volume.attachment === null ? '' : showAgo(volume.attachment.seenMs, nowMs),
      ...(canChange ? [<VolumeActions key="actions" volume={volume} />] : []),
    ],
  }))
  const cut = total > volumes.length ? `the first ${showCount(volumes.length)} of ${showCount(total)}; ` : ''
  return (
    <Panel title="Volumes and snapshots" note={`${cut}stored size without copies`} wide>
      {total === 0 ? <p>There are no volumes yet.</p> : <Table label="Volumes" head={head} rows={rows} />}
    </Panel>
  )
}

/** `name` is empty for all volumes. */
export function Volumes({ name }: { readonly name: string }): VNode {
  const { canChange } = useRights()
  const { value, error } = usePolled<VolumesPage>(withQuery('/api/volumes', { name }), () => refreshMs)
  const { onSubmit } = useSubmit(async (values) => {
    location.hash = linkTo('volumes', values['name']?.trim() ?? '')
  })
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
        {canChange && <CreateVolume />}
      </div>
      <Pending value={value} error={error} />
      <div class="panels">
        {canChange && <Tasks view="volumes" />}
        {value !== undefined && <VolumeTable {...value} />}
      </div>
    </>
  )
}
