/** The Volumes view: block volumes and snapshots, who has each attached, and their changes. */

import type { VNode } from 'preact'
import { showBytes, showName } from '../../cli/format.ts'
import { showInterval, showSchedule, showUntil } from '../../cli/volumes/history-text.ts'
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

type Entry = VolumesPage['volumes'][number]

function RollBack({ snapshot, isRestore }: { readonly snapshot: string; readonly isRestore: boolean }): VNode {
  const [volume = '', part = ''] = snapshot.split('@')
  const label = isRestore ? 'Restore' : 'Roll back'
  const run = (values: Values) => operate('/api/volume/rollback', { ...values, volume, snapshot: part })
  return (
    <Action
      label={label}
      title={`${label} ${isRestore ? '' : 'to '}${showName(snapshot)}`}
      danger={!isRestore}
      run={run}
    >
      <p>
        The volume {showName(volume)} gets the content and size of this snapshot. If it exists, it must be detached, and
        is first saved as a snapshot that expires. No data moves.
      </p>
      <MoreOptions>
        <Check name="force" flag="--force" label="Also if it is attached, or too damaged to be saved" />
      </MoreOptions>
    </Action>
  )
}

function Schedule({ volume: { name: volume, schedule } }: { readonly volume: Entry }): VNode {
  const run = (values: Values) => operate('/api/volume/schedule', { ...values, volume })
  const [every, keep] = [schedule?.everyMs, schedule?.keepMs].map((ms) => (ms === undefined ? '' : showInterval(ms)))
  return (
    <Action label="Schedule" title={`Schedule snapshots of ${showName(volume)}`} submit="Save" run={run}>
      <p>A snapshot can take as much space as the volume. Empty both fields to end the schedule.</p>
      <Field label="Take one every" name="snapshotEvery" hint="For example 1h." initial={every ?? ''} />
      <Field label="Keep each for" name="snapshotKeep" hint="For example 2d." initial={keep ?? ''} />
    </Action>
  )
}

function VolumeActions({ volume: entry }: { readonly volume: Entry }): VNode {
  const { name: volume, size, state, readOnly, attachment, expiry, rollingBackTo } = entry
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
          <Schedule volume={entry} />
        </>
      )}
      {state === 'ready' && readOnly && <RollBack snapshot={volume} isRestore={expiry?.kind === 'removed'} />}
      {rollingBackTo !== undefined && <RollBack snapshot={rollingBackTo} isRestore={false} />}
      {state === 'ready' && (
        <Action label="Clone" title={`Clone ${name}`} run={run('clone')}>
          <p>A clone is an independent, writable volume. No data moves.</p>
          <Field label="Name of the clone" name="clone" required />
        </Action>
      )}
      <Action
        label="Delete"
        title={`Delete ${name}`}
        danger
        run={(values) => run('delete')({ ...values, unlessFinal: 'true' })}
      >
        <p>
          {readOnly || state !== 'ready'
            ? 'It is deleted permanently.'
            : 'If undo is on, it keeps the volume for its period.'}{' '}
          Snapshots and clones that were made from it stay.
        </p>
        {!readOnly && state === 'ready' && <Check name="now" flag="--now" label="Delete it permanently" />}
        {attachment !== null && (
          <Check name="force" flag="--force" label="Delete it although it is attached; its client gets I/O errors" />
        )}
      </Action>
    </div>
  )
}

function ExpiringTable({ expiring, name }: Pick<VolumesPage, 'expiring'> & { readonly name: string }): VNode {
  const { canChange } = useRights()
  const title = name === '' ? 'Removed volumes' : 'Snapshots that expire'
  const head = ['Snapshot', 'Size#', 'Kept until (UTC)', ...(canChange ? ['Actions!'] : [])]
  const rows = expiring.map((one) => ({
    key: one.name,
    cells: [
      showName(one.name),
      showBytes(one.size),
      one.state === 'ready' ? showUntil(one) : one.state,
      ...(canChange ? [<VolumeActions key="actions" volume={one} />] : []),
    ],
  }))
  return (
    <Panel title={title} note="they go earlier if their space is needed" wide>
      <Table label={title} head={head} rows={rows} />
    </Panel>
  )
}

function VolumeTable({ volumes, total, nowMs }: VolumesPage): VNode {
  const { canChange } = useRights()
  const head = [
    'Volume',
    'Size#',
    'Stored#',
    'State',
    'Machine',
    'Last seen',
    'Snapshots',
    ...(canChange ? ['Actions!'] : []),
  ]
  const rows = volumes.map((volume) => ({
    key: volume.name,
    cells: [
      showName(volume.name),
      ...showSizes(volume),
      <span key="state" class="state" title={volume.problem}>
        <StatusIcon tone={toneOf(volume, nowMs)} /> {showState(volume)}
      </span>,
      volume.attachment === null ? '' : showName(volume.attachment.session?.machine ?? volume.attachment.client),
      volume.attachment === null ? '' : showAgo(volume.attachment.seenMs, nowMs),
      volume.readOnly ? (
        ''
      ) : (
        <a key="snapshots" href={linkTo('volumes', volume.name)}>
          {volume.schedule ? showSchedule(volume.schedule) : 'no schedule'}
        </a>
      ),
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
        {value !== undefined && (name === '' || value.total > 0) && <VolumeTable {...value} />}
        {value !== undefined && value.expiring.length > 0 && <ExpiringTable expiring={value.expiring} name={name} />}
      </div>
    </>
  )
}
