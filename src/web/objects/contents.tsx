/** The contents of a folder that the user may list, with the selection and what can be done with it. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import { type Selection, selectedMax } from '../../console/objects/protocol.ts'
import { Panel, Pending, showCount } from '../labels.tsx'
import { useReload } from '../manage/forms.tsx'
import { ObjectActions } from '../manage/object-actions.tsx'
import { isActive, type UploadQueue } from '../manage/upload-queue.ts'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { ShowDeleted } from '../undo/deleted.tsx'
import { ArchiveDialog, DeleteDialog } from './bulk.tsx'
import { byName, type Entries, type Row, useEntries } from './entries.ts'
import { folderOf } from './places.tsx'
import { type Question, toList, under, useMay } from './rights.ts'
import { EntryTable, idOf } from './table.tsx'

type Verb = 'Download' | 'Delete'

const verbs = ['Download', 'Delete'] as const

export interface Place {
  readonly bucket: string
  /** The folder. */
  readonly prefix: string
  /** If not empty, lists every key below the folder that continues with this text. */
  readonly search: string
  readonly uploads: UploadQueue
}

function needsOf(verb: Verb, bucket: string, { key, isPrefix }: Row): Question[] {
  const action = verb === 'Download' ? 'GetObject' : 'DeleteObject'
  return isPrefix ? [toList(bucket, key, true), under(action, bucket, key)] : [{ action, bucket, key }]
}

function toOpen(bucket: string, { key, isPrefix }: Row): Question {
  return isPrefix ? toList(bucket, key) : { action: 'GetObject', bucket, key }
}

function questionsOf(bucket: string, row: Row): Question[] {
  return [toOpen(bucket, row), ...verbs.flatMap((verb) => needsOf(verb, bucket, row))]
}

function selectionOf(bucket: string, rows: readonly Row[]): Selection {
  const keysOf = (isPrefix: boolean): string[] => rows.filter((row) => row.isPrefix === isPrefix).map(({ key }) => key)
  return { bucket, key: keysOf(false), folder: keysOf(true) }
}

/** The buttons are never disabled outright, because they would then lose the focus. */
function Pages({ rows = [], from, back, next }: Entries): VNode | null {
  if (back === undefined && next === undefined) return null
  return (
    <p class="pages">
      <button type="button" aria-disabled={back === undefined} onClick={back}>
        Back
      </button>
      <button type="button" aria-disabled={next === undefined} onClick={next}>
        Next
      </button>
      <span class="note">{rows.length > 0 && `${showCount(from + 1)} to ${showCount(from + rows.length)}`}</span>
    </p>
  )
}

/** For each selected row, what could be done with it when it was selected. */
type Selected = ReadonlyMap<string, { readonly row: Row; readonly verbs: readonly Verb[] }>

/** Without `verbsOf`, it removes the rows. */
function withRows(selected: Selected, rows: readonly Row[], verbsOf: ((row: Row) => Verb[]) | undefined): Selected {
  const next = new Map(selected)
  for (const row of rows) {
    if (verbsOf === undefined) next.delete(idOf(row))
    else if (next.size < selectedMax) next.set(idOf(row), { row, verbs: verbsOf(row) })
  }
  return next
}

interface BarProps {
  readonly selected: Selected
  readonly onVerb: (verb: Verb, rows: readonly Row[]) => void
  readonly onClear: () => void
}

function SelectionBar({ selected, onVerb, onClear }: BarProps): VNode | null {
  const chosen = [...selected.values()]
  if (chosen.length === 0) return null
  const rows = chosen.map(({ row }) => row)
  return (
    <p class="selection">
      <strong>
        {showCount(chosen.length)} selected{chosen.length === selectedMax && ' (the limit)'}
      </strong>
      {verbs
        .filter((verb) => chosen.some((one) => one.verbs.includes(verb)))
        .map((verb) => (
          <button key={verb} type="button" aria-label={`${verb} the selection`} onClick={() => onVerb(verb, rows)}>
            {verb}
          </button>
        ))}
      <button type="button" aria-label="Clear the selection" onClick={onClear}>
        Clear
      </button>
    </p>
  )
}

/** For when the element that had the focus is gone. */
function focusHeading(): void {
  document.querySelector('h1')?.focus({ preventScroll: true })
}

export function Contents({ bucket, prefix, search, uploads }: Place): VNode {
  // A read-only console sends no content, but still has the page of each object.
  const isReadOnly = !useRights().canChange
  const [version, reload] = useReload()
  const [order, setOrder] = useState(byName)
  const [selected, setSelected] = useState<Selected>(new Map())
  const [dialog, setDialog] = useState<{ readonly verb: Verb; readonly selection: Selection }>()
  const query = { bucket, prefix: prefix + search, recursive: String(search !== '') }
  const settled = uploads.uploads.some(isActive) ? 'uploading' : uploads.stored
  const entries = useEntries(query, order, `${version} ${uploads.stored}`, `${version} ${settled}`)
  const { rows, error } = entries
  const itself: Row = { key: prefix, isPrefix: true, size: 0, modifiedMs: 0 }
  const toSeeVersions = { ...toList(bucket, query.prefix, true), action: 'ListBucketVersions' }
  const { may } = useMay([toSeeVersions, ...[itself, ...(rows ?? [])].flatMap((row) => questionsOf(bucket, row))])
  const verbsOf = (row: Row): Verb[] => verbs.filter((verb) => needsOf(verb, bucket, row).every(may))
  const open = (verb: Verb, chosen: readonly Row[]): void => setDialog({ verb, selection: selectionOf(bucket, chosen) })
  const select = (changed: readonly Row[], isSelected: boolean): void =>
    setSelected(withRows(selected, changed, isSelected ? verbsOf : undefined))
  const clear = (): void => {
    setSelected(new Map())
    focusHeading()
  }
  const onDeleted = (): void => {
    clear()
    reload()
  }
  const onClose = (): void => {
    setDialog(undefined)
    if (document.activeElement?.closest('main :not(dialog, dialog *)') === null) focusHeading()
  }
  const folderButton = (verb: Verb, row: Row, label: string = verb): VNode => (
    <button key={verb} type="button" aria-label={`${label} ${showName(row.key)}`} onClick={() => open(verb, [row])}>
      {label}
    </button>
  )
  const actionsOf = (row: Row): VNode =>
    row.isPrefix ? (
      <div class="actions">{verbsOf(row).map((verb) => folderButton(verb, row))}</div>
    ) : (
      <ObjectActions bucket={bucket} name={row.key} may={may} onDeleted={onDeleted} />
    )
  const title = search === '' ? prefix || bucket : `Names that start with “${prefix}${search}”`
  const isSelected = (row: Row): boolean => selected.has(idOf(row))
  const offersFolder = prefix !== '' && search === '' && rows?.length && verbsOf(itself).includes('Download')
  return (
    <>
      <Pending value={rows} error={error} />
      {rows !== undefined && (
        <Panel
          title={showName(title)}
          note={offersFolder ? folderButton('Download', itself, 'Download folder') : undefined}
          wide
        >
          <SelectionBar selected={selected} onVerb={open} onClear={clear} />
          <p class="note" aria-live="polite">
            {entries.note}
          </p>
          {rows.length === 0 ? (
            <p>Nothing here.</p>
          ) : (
            <EntryTable
              {...{ bucket, rows, actionsOf }}
              folder={folderOf(prefix)}
              order={entries.order}
              onOrder={setOrder}
              mayOpen={(row) => isReadOnly || may(toOpen(bucket, row)) !== false}
              selecting={rows.some((row) => verbsOf(row).length > 0) ? { isSelected, select } : undefined}
            />
          )}
          <Pages {...entries} />
          {search !== '' && rows.length === 0 && may(toSeeVersions) && (
            <p class="note">
              If the object was deleted, <a href={linkTo('object', bucket, prefix + search)}>look for its versions</a>.
            </p>
          )}
        </Panel>
      )}
      {may(toSeeVersions) && (
        <ShowDeleted version={`${version} ${settled}`} query={query} folder={folderOf(prefix)} onChanged={reload} />
      )}
      {dialog?.verb === 'Download' && <ArchiveDialog selection={dialog.selection} onClose={onClose} />}
      {dialog?.verb === 'Delete' && <DeleteDialog selection={dialog.selection} onClose={onClose} onEnd={onDeleted} />}
    </>
  )
}
