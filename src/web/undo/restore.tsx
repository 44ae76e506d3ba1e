/** The dialog that undoes a burst of changes, or restores all that is deleted. It asks for no time. */

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { showName, showTime } from '../../cli/format.ts'
import type { BurstList } from '../../sdk/undo/restore-types.ts'
import { useQuery, withQuery } from '../api.ts'
import { ErrorNote } from '../labels.tsx'
import { Dialog, Entry, type Step } from '../manage/forms.tsx'
import { BurstChoice, type Chosen, leavesDeletes, newestOf } from './bursts.tsx'
import { inConsoleWords, Pass } from './pass.tsx'

const path = '/api/undo/step'
/** A new name is checked when the typing pauses for this long. */
const typingMs = 400

type Place = {
  readonly bucket: string
  readonly prefix: string
  /** Only the key that equals `prefix`. */
  readonly exact?: 'true'
  /** The number of a removed bucket. */
  readonly removed?: string
}

interface RestoreProps {
  readonly place: Place
  readonly onClose: () => void
}

function useSettled(text: string): string {
  const [settled, setSettled] = useState(text)
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), typingMs)
    return () => clearTimeout(timer)
  }, [text])
  return settled
}

function RestoreDialog({ place, title, onClose }: RestoreProps & { readonly title: string }): VNode {
  const { value: list, error } = useQuery<BurstList>(withQuery('/api/undo/bursts', place))
  const [picked, setPicked] = useState<Chosen>()
  const [into, setInto] = useState(place.removed === undefined ? '' : place.bucket)
  const settledInto = useSettled(into)
  const counts = useRef(new Map<string, number>())
  const chosen = picked ?? (list && newestOf(list))
  const burst = chosen === undefined || chosen === 'deleted' ? '' : JSON.stringify(chosen)
  const planId = `${settledInto} ${burst}`
  const isEmpty = list?.bursts.length === 0
  const rest = place.exact === undefined && list !== undefined && leavesDeletes(list, chosen) && (
    <p class="note">What was deleted at other times stays deleted. “Everything that is deleted” restores that too.</p>
  )
  const run = async (): Promise<Step> => {
    if (chosen === undefined) throw new Error('Choose what to restore.')
    const request = { ...place, burst, into }
    const resume = 'To continue, make the same choice again.'
    const children = (
      <>
        <Pass {...{ path, request, resume }} apply expected={counts.current.get(planId)} />
        {rest}
      </>
    )
    return { children }
  }
  const children = (
    <>
      {error !== undefined && <ErrorNote error={inConsoleWords(error, into !== '')} />}
      {list === undefined && error === undefined && <p class="note">Reading the recent changes.</p>}
      {isEmpty ? (
        <p>
          No deletes or overwrites are kept here.
          {list.horizonMs > 0 && ` Undo reaches back to ${showTime(list.horizonMs)} UTC.`}
        </p>
      ) : (
        <BurstChoice {...{ list, chosen }} offersDeleted={place.exact === undefined} onChoose={setPicked} />
      )}
      {rest}
      {place.removed !== undefined && (
        <Entry label="New bucket" hint="The objects come back in it." required value={into} onValue={setInto} />
      )}
      {chosen !== undefined && (
        <Pass
          key={planId}
          path={path}
          request={{ ...place, burst, into: settledInto }}
          apply={false}
          onEnd={(isDone, count) => isDone && counts.current.set(planId, count)}
        />
      )}
    </>
  )
  return (
    <Dialog title={title} first={isEmpty ? { children } : { children, submit: 'Restore', run }} onClose={onClose} />
  )
}

export function UndoChanges({ label, place, onClose }: RestoreProps & { readonly label: 'Undo' | 'Restore' }): VNode {
  const [isOpen, setOpen] = useState(false)
  const name = showName(place.prefix || place.bucket)
  const title = label === 'Undo' ? `Undo changes to ${name}` : `Restore ${name}`
  const close = (): void => {
    setOpen(false)
    onClose()
  }
  return (
    <>
      <button type="button" aria-label={title} onClick={() => setOpen(true)}>
        {label}
      </button>
      {isOpen && <RestoreDialog {...{ place, title }} onClose={close} />}
    </>
  )
}
