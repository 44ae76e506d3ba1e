/** One pass of an undo or a revert through the keys, step by step: its count or its progress, and what it leaves out. */

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { noTotals, showTotals, type Totals, withStep } from '../../cli/data/rewind/totals.ts'
import { showName } from '../../cli/format.ts'
import type { RewindAnswer } from '../../console/objects/protocol.ts'
import { showLoss } from '../../model/objects/undo.ts'
import type { RewindAction } from '../../sdk/rewind/types.ts'
import { messageOf, postJson } from '../api.ts'
import { ErrorNote, showCount } from '../labels.tsx'

const shownMax = 20

interface Line {
  readonly key: string
  readonly action: RewindAction | 'leftOut'
  readonly note?: string | undefined
}

const actionWords: Readonly<Record<Line['action'], string>> = {
  restore: 'restore',
  delete: 'delete',
  newer: 'newer, and kept',
  changed: 'changed since, and skipped',
  unknown: 'skipped',
  failed: 'failed',
  leftOut: 'left out: written and deleted since, so use Undo',
}

interface Progress {
  readonly state: 'running' | 'done' | 'stopped'
  readonly totals: Totals
  /** The first few of `listed` lines. */
  readonly shown: readonly Line[]
  readonly listed: number
  readonly error?: unknown
  readonly warnings: readonly string[]
  /** What undo has given up, and where the archive has it. */
  readonly lost?: string | undefined
  readonly isComplete: boolean
}

const started: Progress = { state: 'running', totals: noTotals, shown: [], listed: 0, warnings: [], isComplete: true }

/** The SDK's messages name an option of the command line. `hasInto`: the dialog has the field that stands for it. */
export function inConsoleWords(message: unknown, hasInto: boolean): string {
  return messageOf(message).replace(/--into( NAME)?/g, hasInto ? '“New bucket”' : '“Removed buckets”')
}

export function Warnings({ texts, hasInto }: { readonly texts: readonly string[]; readonly hasInto: boolean }): VNode {
  return (
    <>
      {texts.map((text) => (
        <p key={text} class="trouble">
          Warning: {inConsoleWords(text, hasInto)}.
        </p>
      ))}
    </>
  )
}

/** Keys that need attention come first. */
function rankOf({ action, note }: Line): number {
  return note !== undefined || action === 'changed' || action === 'leftOut' ? 0 : action === 'newer' ? 2 : 1
}

function advanced(before: Progress, step: RewindAnswer): Progress {
  const lines: Line[] = [...step.outcomes, ...(step.leftOut ?? []).map((key): Line => ({ key, action: 'leftOut' }))]
  const shown = [...before.shown, ...lines].sort((a, b) => rankOf(a) - rankOf(b)).slice(0, shownMax)
  const lost = step.loss && [showLoss(step.loss), ...(step.archive === undefined ? [] : [step.archive])].join('; ')
  // Later steps repeat the warnings.
  const warnings = before.warnings.length > 0 ? before.warnings : [step.warnings ?? [], step.warning ?? []].flat()
  const verdict = { warnings, lost, isComplete: before.isComplete && step.isComplete }
  return { ...before, totals: withStep(before.totals, step), shown, listed: before.listed + lines.length, ...verdict }
}

interface PassProps {
  readonly path: string
  readonly request: Readonly<Record<string, string | boolean | undefined>>
  readonly apply: boolean
  /** How to continue after a stop. */
  readonly resume?: string
  /** The number of keys, if it is known. */
  readonly expected?: number | undefined
  readonly onEnd?: (isDone: boolean, listed: number) => void
}

/** Goes through the keys while it is shown. */
export function Pass({ path, request, apply, resume, expected, onEnd }: PassProps): VNode {
  const [{ state, totals, shown, listed, error, warnings, lost, isComplete }, setProgress] = useState(started)
  const isStopped = useRef(false)
  const stop = (): void => {
    isStopped.current = true
  }
  useEffect(() => {
    let keys = 0
    const run = async (): Promise<Partial<Progress>> => {
      for (let after = ''; !isStopped.current;) {
        const step = await postJson<RewindAnswer>(path, { ...request, apply, after })
        setProgress((before) => advanced(before, step))
        keys += step.outcomes.length
        if (step.next === undefined) return { state: 'done' }
        after = step.next
      }
      return { state: 'stopped' }
    }
    const end = (last: Partial<Progress>): void => {
      setProgress((before) => ({ ...before, ...last }))
      onEnd?.(last.state === 'done', keys)
    }
    run().then(end, (thrown: unknown) => end({ state: 'stopped', error: thrown }))
    return stop
  }, [])
  const ended = isComplete ? 'Finished' : 'Incomplete'
  const titles = { running: apply ? 'Restoring' : 'Counting', done: apply ? ended : 'Plan', stopped: 'Stopped' }
  const hasInto = Boolean(request['into'])
  return (
    <>
      <p role="status">
        {titles[state]}: {showTotals(totals, !apply)}.
      </p>
      {state === 'running' && (
        <p class="running">
          <progress aria-label="Progress" {...(expected ? { max: expected, value: listed } : {})} />
          <button type="button" onClick={stop}>
            Stop
          </button>
        </p>
      )}
      <Warnings texts={warnings} hasInto={hasInto} />
      {lost !== undefined && <p class="trouble">Not everything returns: {lost}</p>}
      {error !== undefined && <ErrorNote error={inConsoleWords(error, hasInto)} />}
      {state === 'stopped' && resume !== undefined && <p>{resume}</p>}
      <ul class="keys">
        {shown.map(({ key, action, note }) => (
          <li key={key}>
            {showName(key)}{' '}
            {(action !== 'restore' || note !== undefined) && (
              <span class="why">{note === undefined ? actionWords[action] : `${actionWords[action]}: ${note}`}</span>
            )}
          </li>
        ))}
        {listed > shown.length && <li class="note">and {showCount(listed - shown.length)} more</li>}
      </ul>
    </>
  )
}
