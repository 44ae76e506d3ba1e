/** The object lock of a bucket, and the form for its default retention. */

import type { VNode } from 'preact'
import { describeLock } from '../../cli/bucket-settings.ts'
import { Panel } from '../labels.tsx'
import { Entry } from '../manage/forms.tsx'
import { Editor, type SettingProps } from './editor.tsx'

type Draft = Readonly<Record<'mode' | 'period' | 'unit', string>>

const modes = [
  ['', 'None'],
  ['GOVERNANCE', 'Governance: a special right can lift it'],
  ['COMPLIANCE', 'Compliance: nobody can lift it'],
] as const
const units = [
  ['days', 'days'],
  ['years', 'years'],
] as const

function fieldsOf(draft: Draft, setDraft: (draft: Draft) => void): VNode {
  return (
    <>
      <Entry
        label="Default retention"
        hint="It applies to new versions. Stored versions keep theirs."
        options={modes}
        value={draft.mode}
        onValue={(mode) => setDraft({ ...draft, mode })}
      />
      {draft.mode !== '' && (
        <div class="pair">
          <Entry
            label="Period"
            min={1}
            required
            value={draft.period}
            onValue={(period) => setDraft({ ...draft, period })}
          />
          <Entry label="Unit" options={units} value={draft.unit} onValue={(unit) => setDraft({ ...draft, unit })} />
        </div>
      )}
    </>
  )
}

export function Lock(of: SettingProps): VNode {
  const { objectLock } = of.details.config
  const { mode = '', days, years } = objectLock?.defaultRetention ?? {}
  const label = objectLock === undefined ? 'Turn on object lock' : 'Change the default retention'
  const documentOf = (draft: Draft): string => {
    const defaultRetention = draft.mode === '' ? undefined : { mode: draft.mode, [draft.unit]: Number(draft.period) }
    return JSON.stringify({ ...objectLock, defaultRetention })
  }
  const initial: Draft = { mode, period: String(days ?? years ?? ''), unit: years === undefined ? 'days' : 'years' }
  return (
    <Panel title="Object lock" wide>
      <p>Object lock is {objectLock === undefined ? 'off' : describeLock(objectLock)}.</p>
      <p class="note">It keeps stored versions from being deleted for a set time.</p>
      {of.mayEdit && (
        <div class="pages">
          <Editor {...{ of, label, initial, documentOf }} setting="objectLock" title={label} fields={fieldsOf} />
        </div>
      )}
    </Panel>
  )
}
