/** The disks of the Machines view, with their drives and the actions of `holdfast disk`. */

import type { VNode } from 'preact'
import { showBytes } from '../../cli/format.ts'
import type { ListedDisk } from '../../sdk/disks/types.ts'
import { Panel, StatusIcon, showCount, Table, type Tone } from '../labels.tsx'
import { Action, Field, type Values } from '../manage/forms.tsx'
import { useRights } from '../session.ts'
import { Check } from './fields.tsx'
import { operate, usePolled } from './tasks.tsx'

const refreshMs = 2000

function toneOf({ state, smart, draining }: ListedDisk): Tone {
  if (state === 'failed' || state === 'offline') return 'bad'
  if (state !== 'ok' || smart === 'failing') return 'warn'
  return draining ? 'busy' : 'good'
}

function Shared(): VNode {
  return (
    <Check name="shared" flag="--shared-filesystem" label="Accept the filesystem of the system or of another disk" />
  )
}

function DiskActions({ number, machine, path, state, draining }: ListedDisk): VNode {
  const place = path === '' ? String(number) : `${machine}:${path}`
  const run = (action: string) => (values: Values) =>
    operate(`/api/disk/${action}`, { ...values, disk: String(number || place) })
  return (
    <div class="actions">
      {(draining || state === 'failed' || state === 'read-only') && (
        <Action label="Use again" title={`Use disk ${place} again`} run={run('activate')}>
          <p>The machine opens the disk again, and uses its intact data. If data is moving off the disk, that ends.</p>
        </Action>
      )}
      <Action label="Replace" title={`Replace disk ${place}`} run={run('replace')}>
        <p>First mount the new, empty drive on {machine}, and make the server’s user its owner.</p>
        <Field
          label="Path of the new drive"
          name="with"
          initial={path}
          hint="If the old disk still works, use another path. Its data is then moved first."
        />
        <Shared />
        <Check name="force" flag="--yes" label="Give up data whose only copy is on a disk that does not work" />
      </Action>
      <Action label="Take out" title={`Take out disk ${place}`} danger run={run('remove')}>
        <p>If the disk works, its data moves to other disks first. Leave it mounted until it has left this list.</p>
        <Check
          name="force"
          flag="--yes"
          label="Accept less redundancy, and the loss of data that only this disk has if it does not work"
        />
      </Action>
    </div>
  )
}

export function Disks(): VNode | null {
  const { may, canChange } = useRights()
  const disks = usePolled<readonly ListedDisk[]>('/api/disks', () => refreshMs).value
  if (disks === undefined) return null
  const hasActions = canChange && may('Operate')
  const rows = disks.map((disk) => {
    const { number, machine, path, serial, state, reason, draining, smart, smartReason, usage } = disk
    return {
      key: `${number} ${machine} ${path}`,
      cells: [
        <strong key="disk" class="state">
          {number ? `disk ${number}` : 'no number'}
        </strong>,
        machine,
        <span key="path">
          {path} {serial && <span class="note">(serial number {serial})</span>}
        </span>,
        <span key="state" class="state">
          <StatusIcon tone={toneOf(disk)} /> {draining ? `${state}, being emptied` : state}
        </span>,
        <span key="smart" class="state">
          {smart}
        </span>,
        usage === null ? '' : `${showBytes(usage.usedBytes)} of ${showBytes(usage.capacityBytes)}`,
        <span key="notes" class="disk-notes">
          {[reason, smartReason && `SMART: ${smartReason}`].filter(Boolean).join('; ')}
        </span>,
        ...(hasActions ? [<DiskActions key="actions" {...disk} />] : []),
      ],
    }
  })
  const head = ['Disk', 'Machine', 'Path', 'State', 'Drive health', 'Used#', 'Notes']
  return (
    <Panel title="Disks" note={showCount(disks.length)} wide>
      <Table label="Disks" head={hasActions ? [...head, 'Actions!'] : head} rows={rows} />
      {hasActions && (
        <div class="toolbar">
          <Action label="Add a disk" run={(values) => operate('/api/disk/add', values)}>
            <p>First mount the drive, and make the server’s user its owner.</p>
            <Field label="Machine and path" name="disk" hint="For example alpha:/disks/c." required />
            <Shared />
          </Action>
        </div>
      )}
    </Panel>
  )
}
