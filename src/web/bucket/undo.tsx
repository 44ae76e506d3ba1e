/** How long undo keeps what is deleted or overwritten in a bucket, and the form that changes it. */

import type { VNode } from 'preact'
import { showBytes } from '../../cli/format.ts'
import { showPeriod, showReach } from '../../cli/undo/text.ts'
import type { UndoChanged, UndoSetting } from '../../console/objects/protocol.ts'
import { change, postJson, useQuery, withQuery } from '../api.ts'
import { Panel, Pending } from '../labels.tsx'
import { Action, Field, type Step, useReload, type Values } from '../manage/forms.tsx'
import { counted } from '../objects/bulk.tsx'

function showKept({ objects, bytes }: Pick<UndoChanged, 'objects' | 'bytes'>): string {
  return `${counted(objects, 'version')} (${showBytes(bytes)})`
}

async function save(bucket: string, { period = '' }: Values): Promise<Step | void> {
  const { applied, ...givenUp } = await postJson<UndoChanged>('/api/bucket/undo', { bucket, period })
  if (applied) return undefined
  const children = (
    <p class="trouble">
      Not saved yet. This permanently gives up <strong>{showKept(givenUp)}</strong> that undo keeps of {bucket}.
    </p>
  )
  const run = (): Promise<void> => change('/api/bucket/undo', { bucket, period, confirm: true })
  return { children, submit: 'Give them up', danger: true, run }
}

function Setting({ setting, reload }: { readonly setting: UndoSetting; readonly reload: () => void }): VNode {
  const { name, periodMs, isDefault, defaultPeriodMs } = setting
  const facts = [
    ['Period', `${showPeriod(periodMs)}${isDefault ? ' (the default)' : ''}`],
    ...(periodMs === 0 ? [] : [['Reaches back to (UTC)', showReach(setting)]]),
    ['Kept now', showKept(setting)],
  ]
  return (
    <>
      <p class="note lead">
        {periodMs === 0
          ? 'Undo is off. Without versioning, a delete or an overwrite is permanent.'
          : 'Deleted and overwritten objects can be restored for this period, or for less if space runs short.'}
      </p>
      <dl class="facts">
        {facts.map(([label, text]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      <div class="pages">
        <Action label="Change the undo period" submit="Save" run={(values) => save(name, values)} onClose={reload}>
          <Field
            label="Period"
            name="period"
            initial={isDefault ? 'default' : showPeriod(periodMs)}
            hint={`From 1h to 90d, “off”, or “default”, which is now ${showPeriod(defaultPeriodMs)}.`}
            required
          />
        </Action>
      </div>
    </>
  )
}

export function UndoPeriod({ bucket }: { readonly bucket: string }): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<UndoSetting>(withQuery('/api/bucket/undo', { bucket }), version)
  return (
    <Panel title="Undo" wide>
      <Pending value={value} error={error} />
      {value !== undefined && <Setting setting={value} reload={reload} />}
    </Panel>
  )
}
