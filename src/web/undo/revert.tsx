/** The dialogs that return a folder or a removed bucket to a past time: they ask for it, show the plan, and apply it. */

import type { VNode } from 'preact'
import { exactTime } from '../../cli/data/rewind/totals.ts'
import { showName } from '../../cli/format.ts'
import type { RewindStart } from '../../sdk/rewind/types.ts'
import { postJson } from '../api.ts'
import { Action, Choice, Field, type Step, type Values } from '../manage/forms.tsx'
import { inConsoleWords, Pass, Warnings } from './pass.tsx'

const timeHint = 'An age such as 2h, a time of day such as 14:00, or a time copied from a list.'

function parametersOf(start: RewindStart): Values {
  const { bucket, prefix, into = '', atMs, skipAfter, keptOf = 0, horizonMs = 0, createdMs = 0 } = start
  const numbers = Object.entries({ atMs, skipAfter, keptOf, horizonMs, createdMs })
  return { bucket, prefix, into, ...Object.fromEntries(numbers.map(([name, value]) => [name, String(value)])) }
}

interface RevertProps {
  readonly bucket: string
  readonly prefix: string
  readonly onEnd: () => void
}

async function plan({ bucket, prefix, onEnd }: RevertProps, { at = '', newer, into = '' }: Values): Promise<Step> {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions()
  const begin = (time: string): Promise<RewindStart> =>
    postJson<RewindStart>('/api/rewind/begin', { bucket, prefix, into, timeZone, at: time }).catch((error: unknown) => {
      throw new Error(inConsoleWords(error, into !== ''))
    })
  const start = await begin(at)
  const pass = { path: '/api/rewind/step', request: { ...parametersOf(start), deleteNewer: newer === 'delete' } }
  let isPlanned = false
  const run = async (): Promise<Step> => {
    if (!isPlanned) throw new Error('The plan is not complete.')
    // The undo must keep what was written while the plan was on the screen.
    const { startedMs } = await begin(exactTime(start.atMs))
    const children = (
      <>
        {start.into === undefined && (
          <p>
            To take this back, revert to <code>{exactTime(startedMs)}</code> and delete newer objects.
          </p>
        )}
        <Pass {...pass} apply resume={`To continue, revert to ${exactTime(start.atMs)} again.`} onEnd={onEnd} />
      </>
    )
    return { children }
  }
  const children = (
    <>
      <p>
        Back to <strong>{exactTime(start.atMs)}</strong>. Objects that change from now on are skipped.
      </p>
      <p class={start.doubt === undefined ? 'note' : 'trouble'}>Holdfast {start.reading}.</p>
      <Warnings texts={start.warnings} hasInto={into !== ''} />
      <Pass {...pass} apply={false} onEnd={(isDone) => (isPlanned = isDone)} />
    </>
  )
  return { children, submit: 'Revert', danger: true, run }
}

export function Revert(props: RevertProps): VNode {
  const title = `Revert to a time: ${showName(props.prefix || props.bucket)}`
  return (
    <Action label="Revert to a time" title={title} submit="Show plan" run={(values) => plan(props, values)}>
      <p>Each object gets back the version that it had at that time. Versioning or undo keeps what is replaced.</p>
      <p class="note">If you do not know the time, use Undo instead.</p>
      <Field label="Time" name="at" hint={timeHint} required />
      <Choice
        label="Newer objects"
        name="newer"
        options={[
          ['keep', 'Keep'],
          ['delete', 'Delete'],
        ]}
      />
    </Action>
  )
}

export function RevertRemoved({ bucket, onClose }: { readonly bucket: string; readonly onClose: () => void }): VNode {
  const run = (values: Values): Promise<Step> => plan({ bucket, prefix: '', onEnd: () => undefined }, values)
  return (
    <Action
      label="Revert to a time"
      title={`Revert to a time: ${bucket}`}
      submit="Show plan"
      run={run}
      onClose={onClose}
    >
      <p>The objects of that time come back in a new bucket. Choose a time before the first of them was deleted.</p>
      <Field label="Time" name="at" hint={timeHint} required />
      <Field label="New bucket" name="into" initial={bucket} hint="A name that no bucket has now." required />
    </Action>
  )
}
