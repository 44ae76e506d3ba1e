/** The recent bursts of deletes and overwrites, as a choice. */

import type { VNode } from 'preact'
import { useId, useState } from 'preact/hooks'
import { showName, showTime } from '../../cli/format.ts'
import type { Burst, BurstList } from '../../sdk/undo/restore-types.ts'
import { showAgo, showCount } from '../labels.tsx'

/** The latest are shown at first, and as many of the largest, which a busy bucket would otherwise bury. */
const firstShown = 4

/** `deleted`: every deleted object. */
export type Chosen = Burst | 'deleted'

function sizeOf({ deletes, overwrites }: Burst): number {
  return deletes + overwrites
}

/** An earlier restore is never the default, so that a second click does not take back the first. */
export function newestOf({ bursts }: BurstList): Burst | undefined {
  return bursts.find((burst) => burst.kind === 'change' && burst.undone < sizeOf(burst))
}

/** True if the choice is one burst, and others have deletes that are not undone. */
export function leavesDeletes({ bursts }: BurstList, chosen: Chosen | undefined): boolean {
  if (chosen === undefined || chosen === 'deleted') return false
  return bursts.some((one) => one !== chosen && one.deletes > 0 && one.undone < sizeOf(one))
}

function titleOf({ deletes, overwrites, key, folder }: Burst): string {
  const counts = [
    deletes > 0 && `${showCount(deletes)} deleted`,
    overwrites > 0 && `${showCount(overwrites)} overwritten`,
  ]
  const where = key === undefined ? ` in ${folder || 'the bucket'}` : `: ${key}`
  return showName(counts.filter(Boolean).join(' and ') + where)
}

function detailOf(burst: Burst, nowMs: number): string {
  const { kind, firstMs, undone } = burst
  const facts = [
    `${showTime(firstMs)} UTC`,
    showAgo(firstMs, nowMs),
    kind === 'restore' && 'by an undo or a revert',
    kind === 'steady' && 'by a program that does so all the time: use “Revert to a time”',
    undone > 0 && (undone === sizeOf(burst) ? 'already undone' : `${showCount(undone)} already undone`),
  ]
  return facts.filter(Boolean).join(', ')
}

interface BurstChoiceProps {
  /** Undefined while it is read. */
  readonly list: BurstList | undefined
  readonly offersDeleted: boolean
  readonly chosen: Chosen | undefined
  readonly onChoose: (chosen: Chosen) => void
}

export function BurstChoice({ list, offersDeleted, chosen, onChoose }: BurstChoiceProps): VNode {
  const name = useId()
  const [showsAll, setShowsAll] = useState(false)
  const { bursts = [], omitted = 0, timeMs = 0 } = list ?? {}
  const largest = bursts.toSorted((a, b) => sizeOf(b) - sizeOf(a)).slice(0, firstShown)
  const shown = bursts.filter((one, at) => showsAll || at < firstShown || largest.includes(one) || one === chosen)
  const option = (one: Chosen, title: string, detail: string): VNode => (
    <label key={one === 'deleted' ? one : one.id} class="choice">
      <input
        type="radio"
        name={name}
        checked={one === chosen}
        disabled={one !== 'deleted' && one.kind === 'steady'}
        onChange={() => onChoose(one)}
      />
      <span>
        {title} <small>{detail}</small>
      </span>
    </label>
  )
  return (
    <>
      <fieldset class="choices" aria-label="What to restore">
        {shown.map((one) => option(one, titleOf(one), detailOf(one, timeMs)))}
        {offersDeleted && option('deleted', 'Everything that is deleted', 'Also what was deleted on purpose')}
      </fieldset>
      {shown.length < bursts.length && (
        <button type="button" onClick={() => setShowsAll(true)}>
          Show {showCount(bursts.length - shown.length)} more
        </button>
      )}
      {showsAll && omitted > 0 && (
        <p class="note">{showCount(omitted)} more are not listed. Open a folder to see only its changes.</p>
      )}
    </>
  )
}
