/** The dialogs that return a folder or a removed bucket to a past time: they ask for it, show the plan, and apply it. */

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { exactTime, noTotals, showTotals, type Totals, withStep } from '../../cli/data/rewind/totals.ts'
import { showName } from '../../cli/format.ts'
import type { RewindAnswer } from '../../console/objects/protocol.ts'
import { showLoss } from '../../model/objects/undo.ts'
import type { RewindOutcome, RewindStart } from '../../sdk/rewind/types.ts'
import { messageOf, postJson } from '../api.ts'
import { ErrorNote, showCount } from '../labels.tsx'
import { Action, Choice, Field, type Step, type Values } from '../manage/forms.tsx'

const shownMax = 20
const timeHint = 'An age such as 2h, or a time such as 2026-01-31 14:00 UTC.'

interface Progress {
  readonly state: 'running' | 'done' | 'stopped'
  readonly totals: Totals
  /** The first few of `listed` outcomes. */
  readonly shown: readonly RewindOutcome[]
  readonly listed: number
  readonly error?: string
  readonly warning?: string | undefined
  /** What undo has given up, and where the archive has it. */
  readonly lost?: string | undefined
  readonly isComplete: boolean
}

interface PassProps {
  readonly start: RewindStart
  readonly deleteNewer: boolean
  readonly apply: boolean
  readonly onEnd: (isDone: boolean) => void
}

/** Keys that need attention come first. */
function rankOf({ action, note }: RewindOutcome): number {
  return note !== undefined || action === 'changed' ? 0 : action === 'newer' ? 2 : 1
}

function advanced(before: Progress, step: RewindAnswer): Progress {
  const shown = [...before.shown, ...step.outcomes].sort((a, b) => rankOf(a) - rankOf(b)).slice(0, shownMax)
  const listed = before.listed + step.outcomes.length
  const lost = step.loss && [showLoss(step.loss), ...(step.archive === undefined ? [] : [step.archive])].join('; ')
  const verdict = { warning: before.warning ?? step.warning, lost, isComplete: before.isComplete && step.isComplete }
  return { ...before, totals: withStep(before.totals, step), shown, listed, ...verdict }
}

function parametersOf({ bucket, prefix, into = '', atMs, skipAfter, keptOf = 0, horizonMs = 0 }: RewindStart): Values {
  const numbers = Object.entries({ atMs, skipAfter, keptOf, horizonMs })
  return { bucket, prefix, into, ...Object.fromEntries(numbers.map(([name, value]) => [name, String(value)])) }
}

/** Goes through the keys while it is shown. */
function Pass({ start, deleteNewer, apply, onEnd }: PassProps): VNode {
  const [{ state, totals, shown, listed, error, warning, lost, isComplete }, setProgress] = useState<Progress>({
    state: 'running',
    totals: noTotals,
    shown: [],
    listed: 0,
    isComplete: true,
  })
  const isStopped = useRef(false)
  const stop = (): void => {
    isStopped.current = true
  }
  useEffect(() => {
    const request = { ...parametersOf(start), deleteNewer, apply }
    const run = async (): Promise<Partial<Progress>> => {
      for (let after = ''; !isStopped.current; ) {
        const step = await postJson<RewindAnswer>('/api/rewind/step', { ...request, after })
        setProgress((before) => advanced(before, step))
        if (step.next === undefined) return { state: 'done' }
        after = step.next
      }
      return { state: 'stopped' }
    }
    const end = (last: Partial<Progress>): void => {
      setProgress((before) => ({ ...before, ...last }))
      onEnd(last.state === 'done')
    }
    run().then(end, (thrown) => end({ state: 'stopped', error: messageOf(thrown) }))
    return stop
  }, [])
  const ended = isComplete ? 'Finished' : 'Incomplete'
  const titles = { running: apply ? 'Rewinding' : 'Planning', done: apply ? ended : 'Plan', stopped: 'Stopped' }
  return (
    <>
      <p role="status">
        {titles[state]}: {showTotals(totals, !apply)}.
      </p>
      {state === 'running' && (
        <p class="running">
          <progress aria-label="Progress" />
          <button type="button" onClick={stop}>
            Stop
          </button>
        </p>
      )}
      {warning !== undefined && <p class="trouble">Warning: {warning}.</p>}
      {lost !== undefined && <p class="trouble">Not everything returns: {lost}</p>}
      {error !== undefined && <ErrorNote error={error} />}
      {apply && state === 'stopped' && <p>To continue, rewind to {exactTime(start.atMs)} again.</p>}
      <ul class="keys">
        {shown.map(({ key, action, note }) => (
          <li key={key}>
            {showName(key)} <span class="why">{note === undefined ? action : `${action}: ${note}`}</span>
          </li>
        ))}
        {listed > shown.length && <li class="note">and {showCount(listed - shown.length)} more</li>}
      </ul>
    </>
  )
}

interface RewindProps {
  readonly bucket: string
  readonly prefix: string
  readonly onEnd: () => void
}

async function plan({ bucket, prefix, onEnd }: RewindProps, { at = '', newer, into = '' }: Values): Promise<Step> {
  const begin = (time: string): Promise<RewindStart> =>
    postJson<RewindStart>('/api/rewind/begin', { bucket, prefix, into, at: time }).catch((error: unknown) => {
      // The SDK names the option of the command line.
      throw new Error(
        messageOf(error).replace(
          /--into( NAME)?/g,
          into === '' ? '“Bring back” in the list of buckets' : '“New bucket”',
        ),
      )
    })
  const start = await begin(at)
  const pass = { start, deleteNewer: newer === 'delete' }
  let isPlanned = false
  const run = async (): Promise<Step> => {
    if (!isPlanned) throw new Error('The plan is not complete.')
    // The undo must keep what was written while the plan was on the screen.
    const { startedMs } = await begin(exactTime(start.atMs))
    const children = (
      <>
        {start.into === undefined && (
          <p>
            To undo this, rewind to <code>{exactTime(startedMs)}</code> and delete newer objects.
          </p>
        )}
        <Pass {...pass} apply onEnd={onEnd} />
      </>
    )
    return { children }
  }
  const children = (
    <>
      <p>
        Back to <strong>{exactTime(start.atMs)}</strong>, which is {new Date(start.atMs).toLocaleString()} in your time
        zone. Objects that change from now on are skipped.
      </p>
      {start.warnings.map((warning) => (
        <p key={warning} class="trouble">
          Warning: {warning}.
        </p>
      ))}
      <Pass {...pass} apply={false} onEnd={(isDone) => (isPlanned = isDone)} />
    </>
  )
  return { children, submit: 'Rewind', danger: true, run }
}

export function Rewind(props: RewindProps): VNode {
  const title = `Rewind ${showName(props.prefix || props.bucket)}`
  return (
    <Action label="Rewind" title={title} submit="Show plan" run={(values) => plan(props, values)}>
      <p>Each object gets back the version that it had at that time. Versioning or undo keeps what is replaced.</p>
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

export function BringBack({ bucket, onClose }: { readonly bucket: string; readonly onClose: () => void }): VNode {
  const run = (values: Values): Promise<Step> => plan({ bucket, prefix: '', onEnd: () => undefined }, values)
  return (
    <Action label="Bring back" title={`Bring back ${bucket}`} submit="Show plan" run={run} onClose={onClose}>
      <p>The objects of that time come back in a new bucket. Choose a time before the first of them was deleted.</p>
      <Field label="Time" name="at" hint={timeHint} required />
      <Field label="New bucket" name="into" initial={bucket} hint="A name that no bucket has now." required />
    </Action>
  )
}
