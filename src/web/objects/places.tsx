/** Links between the places of the Objects view. A place that the user may not open gets no link. */

import type { VNode } from 'preact'
import { showName } from '../../cli/format.ts'
import type { UsableFolder } from '../../sdk/api/access-types.ts'
import { linkTo } from '../route.ts'
import { toList, useMay } from './rights.ts'

/** Each takes a question to the cluster. Deeper folders are shown as one step. */
const stepsMax = 50

export function linkToSettings(bucket: string): string {
  return linkTo('objects', bucket, '', '', 'settings')
}

/** The part of a key or prefix up to its last "/". */
export function folderOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1)
}

interface BreadcrumbsProps {
  readonly bucket: string
  /** The key or prefix that is shown. */
  readonly at: string
  /** Names a page below the bucket instead. */
  readonly page?: string
}

export function Breadcrumbs({ bucket, at, page }: BreadcrumbsProps): VNode {
  const all = (page ?? at).split(/(?<=\/)/)
  const parts = [...all.slice(0, stepsMax), all.slice(stepsMax).join('')].filter((part) => part !== '')
  const steps = [bucket, ...parts].map((name, depth) => ({ name, prefix: parts.slice(0, depth).join('') }))
  const above = steps.slice(0, -1)
  const { may } = useMay(above.map(({ prefix }) => toList(bucket, prefix)))
  return (
    <nav class="way" aria-label="Breadcrumbs">
      <ol>
        <li>
          <a href={linkTo('objects')}>buckets</a>
        </li>
        {above.map(({ name, prefix }) => (
          <li key={prefix}>
            {may(toList(bucket, prefix)) ? (
              <a href={linkTo('objects', bucket, prefix)}>{showName(name)}</a>
            ) : (
              showName(name)
            )}
          </li>
        ))}
        <li>
          <span aria-current="page">{showName(steps.at(-1)?.name ?? '')}</span>
        </li>
      </ol>
    </nav>
  )
}

export function FolderLinks({ folders }: { readonly folders: readonly UsableFolder[] }): VNode {
  return (
    <ul class="folders">
      {folders.map(({ bucket, prefix }) => (
        <li key={prefix}>
          <a href={linkTo('objects', bucket, prefix)}>{showName(`${bucket}/${prefix}`)}</a>
        </li>
      ))}
    </ul>
  )
}
