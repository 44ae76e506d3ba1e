/** The page of one object. It has only the parts that the user may see. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import type { ObjectPage } from '../../console/protocol.ts'
import { useQuery, withQuery } from '../api.ts'
import { Pending } from '../labels.tsx'
import { useReload } from '../manage/forms.tsx'
import { ObjectActions } from '../manage/object-actions.tsx'
import { Share, Versions } from '../manage/versions.tsx'
import { linkTo } from '../route.ts'
import { UndoChanges } from '../undo/restore.tsx'
import { ObjectDetails } from './details.tsx'
import { Breadcrumbs, folderOf } from './places.tsx'
import { PreviewPanel } from './preview.tsx'
import { type Question, toList, useMay } from './rights.ts'
import { TagsPanel } from './tags.tsx'

interface ObjectViewProps {
  readonly bucket: string
  readonly name: string
  /** The object is refetched when this changes. */
  readonly version: string
}

export function ObjectView({ bucket, name, version }: ObjectViewProps): VNode {
  const to = (action: string): Question => ({ action, bucket, key: name })
  const toSeeVersions = { ...toList(bucket, name, true), action: 'ListBucketVersions' }
  const { may } = useMay([
    toSeeVersions,
    ...['GetObject', 'PutObject', 'DeleteObject', 'GetObjectTagging', 'PutObjectTagging'].map(to),
  ])
  const toFolder = (): void => {
    location.hash = linkTo('objects', bucket, folderOf(name))
  }
  const [from, setFrom] = useState(0)
  const [restores, reload] = useReload()
  const onRestored = (): void => {
    setFrom(0)
    reload()
  }
  const { value, error } = useQuery<ObjectPage>(
    withQuery('/api/object', { bucket, key: name, from: String(from) }),
    `${version} ${restores}`,
  )
  const object = { bucket, name }
  const mayRead = value !== undefined && may(to('GetObject'))
  const mayUndo = may(toSeeVersions) && may(to('PutObject'))
  const versions = may(toSeeVersions) && <Versions key={restores} {...object} onRestored={onRestored} />
  return (
    <>
      <h1 tabIndex={-1}>{showName(name)}</h1>
      <Breadcrumbs bucket={bucket} at={name} />
      {(mayRead || mayUndo) && (
        <div class="toolbar">
          {mayRead && <ObjectActions {...object} may={may} onDeleted={toFolder} />}
          <div class="actions">
            {mayUndo && (
              <UndoChanges label="Undo" place={{ bucket, prefix: name, exact: 'true' }} onClose={onRestored} />
            )}
            {mayRead && <Share {...object} />}
          </div>
        </div>
      )}
      <Pending value={value} error={error} />
      {value === undefined && error !== undefined && mayUndo && (
        <p>If it was deleted, Undo shows what is kept of it.</p>
      )}
      {value !== undefined && (
        <ObjectDetails page={value} turn={setFrom}>
          {may(to('GetObject')) && <PreviewPanel key={value.object.etag} {...object} etag={value.object.etag} />}
          {may(to('GetObjectTagging')) && (
            <TagsPanel key={restores} {...object} mayEdit={may(to('PutObjectTagging')) === true} />
          )}
        </ObjectDetails>
      )}
      {versions}
    </>
  )
}
