/** One page of a folder as a table: its headings sort, and its rows can be selected. */

import type { ComponentChildren, VNode } from 'preact'
import { showBytes, showName, showTime } from '../../cli/format.ts'
import { linkTo } from '../route.ts'
import type { Order, Row } from './entries.ts'

const columns = [
  ['key', 'Name'],
  ['size', 'Size'],
  ['modifiedMs', 'Modified (UTC)'],
] as const

export function idOf({ isPrefix, key }: Row): string {
  return `${isPrefix} ${key}`
}

interface Selecting {
  readonly isSelected: (row: Row) => boolean
  readonly select: (rows: readonly Row[], isSelected: boolean) => void
}

interface EntryTableProps {
  readonly bucket: string
  /** Names are shown without it. */
  readonly folder: string
  readonly rows: readonly Row[]
  readonly order: Order
  readonly onOrder: (order: Order) => void
  readonly mayOpen: (row: Row) => boolean
  /** Undefined if nothing can be done with a selection. */
  readonly selecting: Selecting | undefined
  readonly actionsOf: (row: Row) => ComponentChildren
}

function Tick({ label, rows, isSelected, select }: Selecting & { label: string; rows: readonly Row[] }): VNode {
  const checked = rows.every(isSelected)
  const indeterminate = !checked && rows.some(isSelected)
  return (
    <input type="checkbox" aria-label={label} {...{ checked, indeterminate }} onChange={() => select(rows, !checked)} />
  )
}

export function EntryTable(props: EntryTableProps): VNode {
  const { bucket, folder, rows, order, onOrder, mayOpen, selecting, actionsOf } = props
  const direction = order.isDescending ? 'descending' : 'ascending'
  return (
    <table class="entries" aria-label="Objects">
      <thead>
        <tr>
          {columns.map(([by, name]) => (
            <th
              key={by}
              scope="col"
              class={by === 'size' ? 'number' : undefined}
              aria-sort={order.by === by ? direction : undefined}
            >
              <span class="named">
                {by === 'key' && selecting && <Tick label="Select all on this page" rows={rows} {...selecting} />}
                <button
                  type="button"
                  onClick={() => onOrder({ by, isDescending: order.by === by ? !order.isDescending : by !== 'key' })}
                >
                  {name}
                  <span aria-hidden="true">{order.by === by && (order.isDescending ? ' ↓' : ' ↑')}</span>
                </button>
              </span>
            </th>
          ))}
          <th scope="col" class="controls" aria-label="Actions" />
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => {
          const { key, isPrefix } = row
          const name = showName(key.slice(folder.length)) || '(this folder)'
          return (
            <tr key={idOf(row)} class={selecting?.isSelected(row) ? 'selected' : undefined}>
              <td>
                <span class="named">
                  {selecting && <Tick label={`Select ${name}`} rows={[row]} {...selecting} />}
                  {mayOpen(row) ? <a href={linkTo(isPrefix ? 'objects' : 'object', bucket, key)}>{name}</a> : name}
                </span>
              </td>
              <td class="number">{!isPrefix && showBytes(row.size)}</td>
              <td>{!isPrefix && showTime(row.modifiedMs)}</td>
              <td class="controls">{actionsOf(row)}</td>
            </tr>
          )
        })}
      </tbody>
    </table>
  )
}
