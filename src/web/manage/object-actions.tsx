/** The controls of the Objects view: create and delete buckets, search, download and delete objects. */

import type { VNode } from 'preact'
import { showName } from '../../cli/format.ts'
import { change, withQuery } from '../api.ts'
import type { May } from '../objects/rights.ts'
import { linkTo } from '../route.ts'
import { WayBack } from '../undo/way-back.tsx'
import { Action, Field } from './forms.tsx'

export function CreateBucket({ reload }: { readonly reload: () => void }): VNode {
  return (
    <Action
      label="Create bucket"
      submit="Create"
      run={(values) => change('/api/bucket/create', values)}
      onClose={reload}
    >
      <Field label="Name" name="bucket" hint="3 to 63 of a-z, 0-9, “.” and “-”" required />
    </Action>
  )
}

export function DeleteBucket({ bucket, reload }: { readonly bucket: string; readonly reload: () => void }): VNode {
  const run = (): Promise<void> => change('/api/bucket/delete', { bucket })
  return (
    <Action label="Delete" title={`Delete bucket ${bucket}`} danger run={run} onClose={reload}>
      <p>Only an empty bucket can be deleted.</p>
    </Action>
  )
}

interface ObjectActionsProps {
  readonly bucket: string
  readonly name: string
  readonly may: May
  readonly onDeleted: () => void
}

export function ObjectActions({ bucket, name, may, onDeleted }: ObjectActionsProps): VNode {
  const link = withQuery('/api/download', { bucket, key: name })
  const run = (): Promise<void> => change('/api/object/delete', { bucket, key: name }).then(onDeleted)
  return (
    <div class="actions">
      {may({ action: 'GetObject', bucket, key: name }) && (
        <a class="button" href={link} download aria-label={`Download ${showName(name)}`}>
          Download
        </a>
      )}
      {may({ action: 'DeleteObject', bucket, key: name }) && (
        <Action label="Delete" title={`Delete ${showName(name)}`} danger run={run}>
          <p>This deletes the object from bucket {bucket}.</p>
          <WayBack bucket={bucket} />
        </Action>
      )}
    </div>
  )
}

interface SearchProps {
  readonly bucket: string
  readonly folder: string
  readonly search: string
}

/** A text that ends in "/" opens that folder, which is also how to upload into a new one. */
export function Search({ bucket, folder, search }: SearchProps): VNode {
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    const text = new FormData(event.currentTarget as HTMLFormElement).get('prefix') as string
    const isFolder = text === '' || text.endsWith('/')
    location.hash = isFolder ? linkTo('objects', bucket, folder + text) : linkTo('objects', bucket, folder, text)
  }
  return (
    <form class="search" role="search" onSubmit={onSubmit}>
      <input
        type="search"
        name="prefix"
        aria-label="Search by prefix"
        placeholder="Start of a name, or folder/"
        autocapitalize="off"
        spellcheck={false}
        defaultValue={search}
      />
      <button type="submit">Search</button>
    </form>
  )
}
