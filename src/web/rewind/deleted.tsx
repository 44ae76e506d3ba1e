/** The deleted objects and folders of a folder. The page of each object offers its versions. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { showName, showTime } from '../../cli/format.ts'
import type { DeletedPage } from '../../console/objects/protocol.ts'
import { getJson, messageOf, type QueryResult, withQuery } from '../api.ts'
import { Panel, Pending, Table } from '../labels.tsx'
import { Check } from '../manage/forms.tsx'
import { linkTo } from '../route.ts'

const rowsMin = 100
const requestsMax = 50

type Query = Readonly<Record<'bucket' | 'prefix' | 'recursive', string>>

/** Deleted names can be rare, so one page on the screen may take many requests. */
async function search(query: Query, after: string, signal: AbortSignal): Promise<DeletedPage> {
  let found: DeletedPage = { entries: [], next: after }
  for (let sent = 0; sent < requestsMax && found.next !== undefined && found.entries.length < rowsMin; sent++) {
    const page: DeletedPage = await getJson(withQuery('/api/deleted', { ...query, after: found.next }), signal)
    found = { entries: [...found.entries, ...page.entries], next: page.next }
  }
  return found
}

interface DeletedProps {
  readonly query: Query
  /** Names are shown without it. */
  readonly folder: string
}

function Deleted({ query, folder }: DeletedProps): VNode {
  const [starts, setStarts] = useState<readonly string[]>([''])
  const [{ value, error }, setResult] = useState<QueryResult<DeletedPage>>({})
  useEffect(() => {
    const controller = new AbortController()
    search(query, starts.at(-1) ?? '', controller.signal).then(
      (page) => setResult({ value: page }),
      (thrown) => controller.signal.aborted || setResult({ error: messageOf(thrown) }),
    )
    return () => controller.abort()
  }, [starts])
  const rows = (value?.entries ?? []).map(({ key, deletedMs }) => {
    const link = (
      <a href={linkTo(deletedMs === undefined ? 'objects' : 'object', query.bucket, key)}>
        {showName(key.slice(folder.length)) || '(the prefix itself)'}
      </a>
    )
    return { key, cells: [link, deletedMs === undefined ? '' : showTime(deletedMs)] }
  })
  const next = value?.next
  const hasPages = next !== undefined || starts.length > 1
  return (
    <div class="below">
      <Panel title="Deleted" wide>
        <Pending value={value} error={error} />
        {rows.length > 0 && <Table label="Deleted objects" head={['Name', 'Deleted (UTC)']} rows={rows} />}
        {value?.entries.length === 0 && (
          <p>
            {hasPages
              ? 'None in this part of the folder.'
              : 'None. This list needs versioning. While undo is on, an administrator can bring objects back with Rewind.'}
          </p>
        )}
        {hasPages && (
          <p class="pages">
            <button type="button" disabled={starts.length === 1} onClick={() => setStarts(starts.slice(0, -1))}>
              Earlier names
            </button>
            <button
              type="button"
              disabled={next === undefined || next === starts.at(-1)}
              onClick={() => setStarts([...starts, next ?? ''])}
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
