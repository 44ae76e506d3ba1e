/** The deleted and overwritten objects and folders of a folder, page by page, each with its Restore button. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { showBytes, showName, showTime } from '../../cli/format.ts'
import type { DeletedPage, DeletedRow } from '../../console/objects/protocol.ts'
import { change, getJson, messageOf, type QueryResult, withQuery } from '../api.ts'
import { ErrorNote, Panel, Pending, Table } from '../labels.tsx'
import { Action, Check } from '../manage/forms.tsx'
import { type Question, under, useMay } from '../objects/rights.ts'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { UndoChanges } from './restore.tsx'

const rowsMin = 100
const requestsMax = 50

type Query = Readonly<Record<'bucket' | 'prefix' | 'recursive', string>>

/** Deleted names can be rare, so one page on the screen may take many requests. */
async function search(query: Query, after: string, signal: AbortSignal): Promise<DeletedPage> {
  let found: DeletedPage = { entries: [], next: after, usesUndo: false }
  for (let sent = 0; sent < requestsMax && found.next !== undefined && found.entries.length < rowsMin; sent++) {
    const page: DeletedPage = await getJson(withQuery('/api/deleted', { ...query, after: found.next }), signal)
    found = { ...page, entries: [...found.entries, ...page.entries] }
  }
  return found
}

function toRestore(bucket: string, { key, deletedMs }: DeletedRow): Question {
  return deletedMs === undefined ? under('PutObject', bucket, key) : { action: 'PutObject', bucket, key }
}

interface RestoreRowProps {
  readonly bucket: string
  readonly row: DeletedRow
  /** Without a result after a dialog, which has shown its own. */
  readonly onEnd: (result?: QueryResult<string>) => void
}

/** A deleted object takes one click. An overwritten one asks first, because it replaces something. */
function RestoreRow({ bucket, row, onEnd }: RestoreRowProps): VNode {
  const { key, deletedMs, versionId, isOverwritten } = row
  const [isBusy, setBusy] = useState(false)
  if (deletedMs === undefined) return <UndoChanges label="Restore" place={{ bucket, prefix: key }} onClose={onEnd} />
  const title = `Restore ${showName(key)}`
  const run = async (): Promise<void> => {
    await change('/api/undo/object', { bucket, key, versionId, isOverwritten })
    onEnd({ value: `Restored ${showName(key)}.` })
  }
  if (isOverwritten) {
    return (
      <Action label="Restore" title={title} run={run}>
        <p>
          The object gets back the content that it had before {showTime(deletedMs)} UTC. Undo keeps the present one.
        </p>
      </Action>
    )
  }
  const onClick = (): void => {
    if (isBusy) return
    setBusy(true)
    void run()
      .catch((error: unknown) => onEnd({ error: messageOf(error) }))
      .finally(() => setBusy(false))
  }
  return (
    <button type="button" aria-label={title} aria-disabled={isBusy} onClick={onClick}>
      Restore
    </button>
  )
}

function NameOf({ query, folder, row }: Pick<DeletedProps, 'query' | 'folder'> & { readonly row: DeletedRow }): VNode {
  const view = row.deletedMs === undefined ? 'objects' : 'object'
  return <a href={linkTo(view, query.bucket, row.key)}>{showName(row.key.slice(folder.length)) || '(this folder)'}</a>
}

function Nothing({ usesUndo }: DeletedPage): VNode {
  const why = useRights().may('Undo')
    ? 'Undo is off in this bucket, so only versioning keeps deleted objects.'
    : 'You see only what versioning keeps. While undo is on, an administrator can restore more.'
  return <p>{usesUndo ? 'Undo keeps nothing deleted or overwritten here.' : `None. ${why}`}</p>
}

interface DeletedProps {
  readonly query: Query
  /** Names are shown without it. */
  readonly folder: string
  /** The page is fetched again when this changes. */
  readonly version: string
  readonly onChanged: () => void
}

function Deleted({ query, folder, version, onChanged }: DeletedProps): VNode {
  const { bucket } = query
  const [starts, setStarts] = useState<readonly string[]>([''])
  const [{ value, error }, setResult] = useState<QueryResult<DeletedPage>>({})
  const [last, setLast] = useState<QueryResult<string>>({})
  useEffect(() => {
    const controller = new AbortController()
    search(query, starts.at(-1) ?? '', controller.signal).then(
      (page) => controller.signal.aborted || setResult({ value: page }),
      (thrown) => controller.signal.aborted || setResult({ error: messageOf(thrown) }),
    )
    return () => controller.abort()
  }, [starts, version])
  const { entries = [], next } = value ?? {}
  const { may } = useMay(entries.map((row) => toRestore(bucket, row)))
  const onEnd = (result: QueryResult<string> = {}): void => {
    setLast(result)
    onChanged()
  }
  const rows = entries.map((row) => {
    const { key, deletedMs, size, isOverwritten } = row
    const cells = [
      <NameOf key="name" {...{ query, folder, row }} />,
      size === undefined ? '' : showBytes(size),
      deletedMs === undefined ? '' : `${isOverwritten ? 'overwritten' : 'deleted'} ${showTime(deletedMs)}`,
      may(toRestore(bucket, row)) && <RestoreRow {...{ bucket, row, onEnd }} />,
    ]
    return { key: `${deletedMs === undefined} ${key}`, cells }
  })
  const hasPages = next !== undefined || starts.length > 1
  const turn = (pages: readonly string[]): void => {
    setResult({})
    setLast({})
    setStarts(pages)
  }
  return (
    <div class="below deleted">
      <Panel title={value?.usesUndo ? 'Deleted and overwritten' : 'Deleted'} wide>
        <Pending value={value} error={error} />
        {rows.length > 0 && (
          <Table label="Deleted objects" head={['Name', 'Size#', 'Change (UTC)', 'Actions!']} rows={rows} />
        )}
        {value?.entries.length === 0 && (hasPages ? <p>None in this part of the folder.</p> : <Nothing {...value} />)}
        <div class="result" aria-live="polite">
          {last.value !== undefined && <p class="impact">{last.value}</p>}
          {last.error !== undefined && <ErrorNote error={last.error} />}
        </div>
        {hasPages && (
          <p class="pages">
            <button type="button" disabled={starts.length === 1} onClick={() => turn(starts.slice(0, -1))}>
              Earlier names
            </button>
            <button
              type="button"
              disabled={next === undefined || next === starts.at(-1)}
              onClick={() => turn([...starts, next ?? ''])}
            >
              Later names
            </button>
          </p>
        )}
      </Panel>
    </div>
  )
}

/** The choice lasts from one folder to the next. */
let wasShown = false

export function ShowDeleted(props: DeletedProps): VNode {
  const [isShown, setShown] = useState(wasShown)
  const choose = (checked: boolean): void => {
    wasShown = checked
    setShown(checked)
  }
  return (
    <div class="below">
      <Check label="Show deleted" checked={isShown} onValue={choose} />
      {isShown && <Deleted {...props} />}
    </div>
  )
}
