/**
 * The entries of a folder, a page at a time. The cluster lists in the order of names only, so any other order reads the
 * whole folder first, up to a limit.
 */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { ObjectsPage } from '../../console/protocol.ts'
import { getJson, messageOf, useQuery, withQuery } from '../api.ts'
import { showCount } from '../labels.tsx'

const pageRows = 100
const sortedMax = 200_000

export interface Row {
  readonly key: string
  readonly isPrefix: boolean
  /** Both are 0 for a folder. */
  readonly size: number
  readonly modifiedMs: number
}

export interface Order {
  readonly by: 'key' | 'size' | 'modifiedMs'
  readonly isDescending: boolean
}

export interface Entries {
  /** Undefined until the first page has arrived. */
  readonly rows: readonly Row[] | undefined
  /** The order that `rows` have. It follows the wanted one when the folder has been read. */
  readonly order: Order
  readonly error: string | undefined
  /** What the order covers, or how far the reading is. */
  readonly note: string
  /** The position of the first row, from 0. */
  readonly from: number
  readonly back: (() => void) | undefined
  readonly next: (() => void) | undefined
}

type Query = Readonly<Record<'bucket' | 'prefix' | 'recursive', string>>

interface Whole {
  readonly rows?: readonly Row[]
  readonly isPartial?: boolean
  /** Set while it reads. */
  readonly read?: number
  readonly error?: string
}

export const byName: Order = { by: 'key', isDescending: false }

function rowsOf({ entries }: ObjectsPage): Row[] {
  return entries.map((entry) => {
    const { size, modifiedMs } = entry.isPrefix ? { size: 0, modifiedMs: 0 } : entry
    return { key: entry.key, isPrefix: entry.isPrefix, size, modifiedMs }
  })
}

async function readWhole(query: Query, signal: AbortSignal, onRead: (count: number) => void): Promise<Whole> {
  const rows: Row[] = []
  for (;;) {
    onRead(rows.length)
    const path = withQuery('/api/objects', { ...query, after: rows.at(-1)?.key ?? '', limit: '1000' })
    const page = await getJson<ObjectsPage>(path, signal)
    rows.push(...rowsOf(page))
    if (!page.more || rows.length >= sortedMax) return { rows, isPartial: page.more }
  }
}

function useWhole(query: Query, isWanted: boolean, version: string): Whole {
  const [whole, setWhole] = useState<Whole>({})
  useEffect(() => {
    if (!isWanted) return setWhole({})
    const controller = new AbortController()
    const settle = (result: Whole): void => {
      if (!controller.signal.aborted) setWhole(result)
    }
    readWhole(query, controller.signal, (read) => setWhole((before) => ({ ...before, read }))).then(settle, (error) =>
      settle({ error: messageOf(error) }),
    )
    return () => controller.abort()
  }, [isWanted, version])
  return isWanted ? whole : {}
}

/** `rows` are in the order of names, which also breaks ties. Folders have no size or time, so they come first. */
function sorted(rows: readonly Row[], { by, isDescending }: Order): Row[] {
  if (by === 'key') return rows.toReversed()
  const sign = isDescending ? -1 : 1
  return rows.toSorted((a, b) => Number(b.isPrefix) - Number(a.isPrefix) || sign * (a[by] - b[by]))
}

function noteOf({ rows, isPartial, read }: Whole): string {
  if (read !== undefined) return `Reading all entries to sort them: ${showCount(read)} so far.`
  if (rows === undefined) return ''
  const count = showCount(rows.length)
  return isPartial ? `Sorted only the first ${count} by name. The folder has more.` : `Sorted all ${count}.`
}

/** It fetches again when `version` changes. The whole folder is read again only when `wholeVersion` does. */
export function useEntries(query: Query, order: Order, version: string, wholeVersion: string): Entries {
  /** The start key of each page visited. The last one is the current page. */
  const [starts, setStarts] = useState<readonly string[]>([''])
  const [turned, setTurned] = useState({ order, page: 0 })
  const after = starts.at(-1) ?? ''
  const paged = useQuery<ObjectsPage>(withQuery('/api/objects', { ...query, after, limit: String(pageRows) }), version)
  // The last page stays until the next has arrived, so that the buttons keep the focus.
  const last = useRef<{ readonly page: ObjectsPage; readonly starts: readonly string[] } | undefined>(undefined)
  if (paged.value !== undefined) last.current = { page: paged.value, starts }
  const whole = useWhole(query, order.by !== 'key' || order.isDescending, wholeVersion)
  const all = useMemo(() => whole.rows && sorted(whole.rows, order), [whole.rows, order])
  const shared = { error: paged.error ?? whole.error, note: noteOf(whole) }
  if (all !== undefined) {
    const lastPage = Math.max(0, Math.ceil(all.length / pageRows) - 1)
    const page = Math.min(turned.order === order ? turned.page : 0, lastPage)
    const turn = (to: number) => (to < 0 || to > lastPage ? undefined : () => setTurned({ order, page: to }))
    const from = page * pageRows
    return {
      ...shared,
      rows: all.slice(from, from + pageRows),
      order,
      from,
      back: turn(page - 1),
      next: turn(page + 1),
    }
  }
  const { page, starts: shown = [''] } = last.current ?? {}
  return {
    ...shared,
    rows: page && rowsOf(page),
    order: byName,
    from: (shown.length - 1) * pageRows,
    back: shown.length > 1 ? () => setStarts(shown.slice(0, -1)) : undefined,
    next: page?.more ? () => setStarts([...shown, page.entries.at(-1)?.key ?? '']) : undefined,
  }
}
