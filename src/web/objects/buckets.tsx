/** The first page of the Objects view. A user who may work in only one folder goes straight to it. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { showBytes, showTime } from '../../cli/format.ts'
import type { BucketsPage } from '../../console/protocol.ts'
import type { UsableFolder } from '../../sdk/api/access-types.ts'
import type { BucketEntry } from '../../sdk/api/types.ts'
import { useQuery } from '../api.ts'
import { Panel, Pending, showCount, Table } from '../labels.tsx'
import { DefaultErasure } from '../manage/erasure.tsx'
import { useReload } from '../manage/forms.tsx'
import { CreateBucket, DeleteBucket } from '../manage/object-actions.tsx'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { Removed } from '../undo/removed.tsx'
import { FolderLinks } from './places.tsx'
import { type Question, useFolders, useMay } from './rights.ts'

const toCreate: Question = { action: 'CreateBucket', bucket: '' }

interface TableProps {
  readonly names: readonly string[]
  readonly buckets: readonly BucketEntry[]
  readonly folders: readonly UsableFolder[]
  readonly reload: () => void
}

function BucketTable({ names, buckets, folders, reload }: TableProps): VNode {
  const toDelete = (bucket: string): Question => ({ action: 'DeleteBucket', bucket })
  const { may } = useMay(names.map(toDelete))
  const hasActions = names.some((name) => may(toDelete(name)))
  const byName = new Map(buckets.map((bucket) => [bucket.name, bucket]))
  const rows = names.map((name) => {
    const bucket = byName.get(name)
    const own = folders.filter((folder) => folder.bucket === name && folder.prefix !== '')
    const hasTotals = bucket !== undefined && bucket.totalsHidden !== true
    const cells = [
      <>
        {(hasTotals || own.length === 0) && <a href={linkTo('objects', name)}>{name}</a>}
        {own.length > 0 && <FolderLinks folders={own} />}
      </>,
      hasTotals ? showCount(bucket.objects) : '',
      hasTotals ? showBytes(bucket.bytes) : '',
      bucket === undefined ? '' : showTime(bucket.createdMs),
    ]
    const action = may(toDelete(name)) && <DeleteBucket bucket={name} reload={reload} />
    return { key: name, cells: hasActions ? [...cells, action] : cells }
  })
  const head = ['Name', 'Objects#', 'Size#', 'Created (UTC)', ...(hasActions ? ['Actions!'] : [])]
  return <Table label="Buckets" head={head} rows={rows} />
}

export function Buckets({ stored }: { readonly stored: number }): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<BucketsPage>('/api/buckets?optional=true', version + stored)
  const { value: folders, error: foldersError } = useFolders(version)
  const { may, error: rightsError } = useMay([toCreate])
  const rights = useRights()
  const isKnown = value !== undefined && folders !== undefined && may(toCreate) !== undefined
  const [first, second] = folders ?? []
  const isConfined = isKnown && !may(toCreate) && value.total <= 1 && second === undefined
  const home = isConfined && first?.prefix ? linkTo('objects', first.bucket, first.prefix) : undefined
  useEffect(() => {
    if (home !== undefined) location.replace(home)
  }, [home])
  const isShown = isKnown && home === undefined
  // A user who may not list buckets still has the folders that its policies name.
  const names =
    value?.total === 0 ? (folders ?? []).map(({ bucket }) => bucket) : value?.buckets.map(({ name }) => name)
  return (
    <>
      <h1 tabIndex={-1}>Objects</h1>
      {may(toCreate) && (
        <div class="toolbar">
          <CreateBucket reload={reload} />
          {rights.canChange && rights.may('Monitor') && rights.may('ManageAccess') && <DefaultErasure />}
        </div>
      )}
      <Pending value={isShown || undefined} error={error ?? foldersError ?? rightsError} />
      {isShown && (
        <Panel title="Buckets" note={showCount(value.total)} wide>
          {names?.length ? (
            <BucketTable names={[...new Set(names)]} buckets={value.buckets} folders={folders} reload={reload} />
          ) : (
            <p>There are no buckets to show.</p>
          )}
          {value.total > value.buckets.length && (
            <p class="note">Showing the first {showCount(value.buckets.length)}.</p>
          )}
        </Panel>
      )}
      {rights.canChange && rights.may('Undo') && <Removed version={version} reload={reload} />}
    </>
  )
}
