/** A folder: search, uploads and its contents. If the user may not list it, it shows where the user may go instead. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import { change, messageOf } from '../api.ts'
import { settingQuestions } from '../bucket/settings.tsx'
import { ErrorNote, Panel, Pending } from '../labels.tsx'
import { BucketErasure } from '../manage/erasure.tsx'
import { Action, Field, useReload } from '../manage/forms.tsx'
import { Search } from '../manage/object-actions.tsx'
import type { PickedFile } from '../manage/upload-queue.ts'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { UndoChanges } from '../undo/restore.tsx'
import { Revert } from '../undo/revert.tsx'
import { Contents, type Place } from './contents.tsx'
import { Pickers } from './pickers.tsx'
import { Breadcrumbs, FolderLinks, linkToSettings } from './places.tsx'
import { toList, under, useFolders, useMay } from './rights.ts'

function NewFolder({ onClose, ...place }: Pick<Place, 'bucket' | 'prefix'> & { readonly onClose: () => void }): VNode {
  return (
    <Action
      label="New folder"
      submit="Create"
      run={(values) => change('/api/folder/create', { ...place, ...values })}
      onClose={onClose}
    >
      <Field label="Name" name="folder" required />
    </Action>
  )
}

export function Listing(place: Place): VNode {
  const { bucket, prefix, search, uploads } = place
  const at = prefix + search
  // The prefix of a grant may end within a name. A file's name must not continue it.
  const uploadFolder = prefix === '' || prefix.endsWith('/') ? prefix : `${prefix}/`
  const isMonitor = useRights().may('Monitor')
  const [uploadError, setUploadError] = useState<string>()
  const [changes, reload] = useReload()
  const asked = {
    versions: { ...toList(bucket, prefix, true), action: 'ListBucketVersions' },
    list: toList(bucket, at, search !== ''),
    search: toList(bucket, `${prefix}~`, true),
    putAny: { action: 'PutObject', bucket, key: `${uploadFolder}~` },
    putSome: under('PutObject', bucket, uploadFolder),
    getSome: under('GetObject', bucket, prefix),
    ...(search !== '' && { get: { action: 'GetObject', bucket, key: at } }),
  }
  const ofSettings = at === '' ? settingQuestions(bucket) : []
  const { may, error } = useMay([...Object.values(asked), ...ofSettings])
  const { value: folders, error: foldersError } = useFolders()
  const below = (folders ?? []).filter((one) => one.bucket === bucket && one.prefix.startsWith(at) && one.prefix !== at)
  // A right that begins only in a folder below is offered there.
  const endsHere = folders !== undefined && below.length === 0
  const mayUpload = search === '' && (may(asked.putAny) || (endsHere && may(asked.putSome)))
  const mayFind = may(asked.search) || (endsHere && may(asked.getSome))
  const onFiles = (files: Promise<readonly PickedFile[]>): void => {
    setUploadError(undefined)
    files
      .then((picked) => uploads.add(bucket, uploadFolder, picked))
      .catch((thrown) => setUploadError(messageOf(thrown)))
  }
  const instead = (): VNode | null => {
    if (may(asked.list) === undefined || folders === undefined)
      return <Pending value={undefined} error={error ?? foldersError} />
    if (below.length > 0) return null
    if (asked.get && may(asked.get)) return <a href={linkTo('object', bucket, at)}>Open {showName(at)}</a>
    if (mayUpload) return <p>You may upload to this folder, but not list it.</p>
    if (mayFind) return <p>You may not list this folder. Search for the full name of an object to open it.</p>
    return <ErrorNote error="You may not list this folder." />
  }
  return (
    <>
      <h1 tabIndex={-1}>Objects</h1>
      <Breadcrumbs bucket={bucket} at={at} />
      <div class="toolbar">
        {mayFind && <Search bucket={bucket} folder={prefix} search={search} />}
        <div class="actions wrapping">
          {ofSettings.some(may) && (
            <a class="button" href={linkToSettings(bucket)}>
              Settings
            </a>
          )}
          {mayUpload && may(asked.versions) && (
            <>
              <UndoChanges label="Undo" place={{ bucket, prefix }} onClose={reload} />
              <Revert bucket={bucket} prefix={prefix} onEnd={reload} />
            </>
          )}
          {mayUpload && <NewFolder bucket={bucket} prefix={uploadFolder} onClose={reload} />}
          {mayUpload && <Pickers place={showName(`${bucket}/${uploadFolder}`)} onFiles={onFiles} />}
        </div>
      </div>
      {uploadError !== undefined && <ErrorNote error={uploadError} />}
      <div class="panels">
        {below.length > 0 && (
          <Panel title="Your folders" wide>
            <FolderLinks folders={below} />
          </Panel>
        )}
        <div class="whole">{may(asked.list) ? <Contents key={changes} {...place} /> : instead()}</div>
      </div>
      {isMonitor && at === '' && <BucketErasure bucket={bucket} />}
    </>
  )
}
