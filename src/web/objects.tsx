/** The Objects view: buckets, objects by prefix, and the chunks, checksums and replica locations of one object. */

import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { plural, showBytes, showName, showTime } from '../cli/format.ts'
import type { BucketsPage, LiveState, ObjectPage, ObjectsPage } from '../console/protocol.ts'
import { stripeOutlook } from '../model/erasure/outlook.ts'
import type { StripeDetails } from '../sdk/api/erasure-types.ts'
import type { ChunkExplained, ListEntry } from '../sdk/api/types.ts'
import { useQuery, withQuery } from './api.ts'
import { BucketErasure } from './manage/erasure.tsx'
import { useReload } from './manage/forms.tsx'
import { CreateBucket, DeleteBucket, ObjectActions, Search } from './manage/object-actions.tsx'
import type { UploadQueue } from './manage/upload-queue.ts'
import { UploadButton } from './manage/uploads.tsx'
import { BucketSettings, Share, Versions } from './manage/versions.tsx'
import { useRights } from './session.ts'
import { linkTo } from './route.ts'
import { Panel, Pending, StatusIcon, showCount, Table, type Tone, ErrorNote } from './labels.tsx'

function Breadcrumbs({ bucket, at }: { readonly bucket: string; readonly at: string }): VNode {
  const parts = at.split(/(?<=\/)/).filter((part) => part !== '')
  const steps = [
    { name: 'buckets', link: linkTo('objects') },
    { name: bucket, link: linkTo('objects', bucket) },
    ...parts.map((part, i) => ({ name: part, link: linkTo('objects', bucket, parts.slice(0, i + 1).join('')) })),
  ]
  return (
    <nav class="way" aria-label="Breadcrumbs">
      <ol>
        {steps.map(({ name, link }, i) => (
          <li key={link}>
            {i === steps.length - 1 ? (
              <span aria-current="page">{showName(name)}</span>
            ) : (
              <a href={link}>{showName(name)}</a>
            )}
          </li>
        ))}
      </ol>
    </nav>
  )
}

function Buckets({ stored }: { readonly stored: number }): VNode {
  const { canChange } = useRights()
  const [version, reload] = useReload()
  const { value, error } = useQuery<BucketsPage>('/api/buckets', version + stored)
  const rows = (value?.buckets ?? []).map(({ name, objects, bytes, totalsHidden, createdMs }) => ({
    key: name,
    cells: [
      <a key="name" href={linkTo('objects', name)}>
        {name}
      </a>,
      totalsHidden ? '-' : showCount(objects),
      totalsHidden ? '-' : showBytes(bytes),
      showTime(createdMs),
      ...(canChange ? [<DeleteBucket key="delete" bucket={name} reload={reload} />] : []),
    ],
  }))
  return (
    <>
      <h1 tabIndex={-1}>Objects</h1>
      {canChange && (
        <div class="toolbar">
          <CreateBucket reload={reload} />
        </div>
      )}
      <Pending value={value} error={error} />
      {value !== undefined && (
        <Panel title="Buckets" note={showCount(value.total)} wide>
          {rows.length === 0 ? (
            <p>There are no buckets to show.</p>
          ) : (
            <Table
              label="Buckets"
              head={['Name', 'Objects#', 'Bytes#', 'Created (UTC)', ...(canChange ? ['Actions!'] : [])]}
              rows={rows}
            />
          )}
          {value.total > value.buckets.length && (
            <p class="note">Showing the first {showCount(value.buckets.length)}.</p>
          )}
        </Panel>
      )}
    </>
  )
}

/** Without `reload`, the row has no actions. */
function rowOf(
  entry: ListEntry,
  prefix: string,
  reload: (() => void) | undefined,
): { key: string; cells: ComponentChildren[] } {
  const { bucket, key } = entry
  const name = showName(key.slice(prefix.length)) || '(the prefix itself)'
  const link = linkTo(entry.isPrefix ? 'objects' : 'object', bucket, key)
  const cells = [
    <a key="name" href={link}>
      {name}
    </a>,
    ...(entry.isPrefix ? ['', ''] : [showBytes(entry.size), showTime(entry.modifiedMs)]),
  ]
  if (reload !== undefined)
    cells.push(entry.isPrefix ? '' : <ObjectActions bucket={bucket} name={key} onDeleted={reload} />)
  return { key: `${entry.isPrefix} ${key}`, cells }
}

interface ListingProps {
  readonly bucket: string
  /** The folder. */
  readonly prefix: string
  /** If not empty, lists every key below the folder that continues with this text. */
  readonly search: string
  readonly uploads: UploadQueue
}

function Listing({ bucket, prefix, search, uploads }: ListingProps): VNode {
  const { canChange, may } = useRights()
  const [version, reload] = useReload()
  /** The start key of each page visited. The last one is the current page. */
  const [starts, setStarts] = useState<readonly string[]>([''])
  const after = starts.at(-1) ?? ''
  const { value, error } = useQuery<ObjectsPage>(
    withQuery('/api/objects', { bucket, prefix: prefix + search, after, recursive: String(search !== '') }),
    version + uploads.stored,
  )
  const title = search === '' ? prefix || bucket : `Names that start with “${prefix}${search}”`
  const last = value?.entries.at(-1)?.key ?? ''
  return (
    <>
      <h1 tabIndex={-1}>Objects</h1>
      <Breadcrumbs bucket={bucket} at={prefix + search} />
      <div class="toolbar">
        <Search bucket={bucket} folder={prefix} search={search} />
        {canChange && search === '' && <UploadButton onFiles={(files) => uploads.add(bucket, prefix, files)} />}
      </div>
      <Pending value={value} error={error} />
      {error?.includes('s3:ListBucket') === true && (
        <p class="note">If your grant covers only a prefix, search for that prefix.</p>
      )}
      {value !== undefined && (
        <Panel title={showName(title)} wide>
          {value.entries.length === 0 ? (
            <p>Nothing here.</p>
          ) : (
            <Table
              label="Objects"
              head={['Name', 'Size#', 'Modified (UTC)', ...(canChange ? ['Actions!'] : [])]}
              rows={value.entries.map((entry) => rowOf(entry, prefix, canChange ? reload : undefined))}
            />
          )}
          {(value.more || starts.length > 1) && (
            <p class="pages">
              <button type="button" disabled={starts.length === 1} onClick={() => setStarts(starts.slice(0, -1))}>
                Back
              </button>
              <button type="button" disabled={!value.more} onClick={() => setStarts([...starts, last])}>
                Next
              </button>
            </p>
          )}
          {canChange && search !== '' && value.entries.length === 0 && (
            <p class="note">
              If the object was deleted, <a href={linkTo('object', bucket, prefix + search)}>look for its versions</a>.
            </p>
          )}
        </Panel>
      )}
      {may('Monitor') && prefix + search === '' && <BucketErasure bucket={bucket} />}
      {canChange && prefix + search === '' && <BucketSettings bucket={bucket} />}
    </>
  )
}

function replicaTone(state: string): Tone {
  if (state === 'current') return 'good'
  if (state === 'replaced') return 'none'
  return state === 'copying' || state === 'deleting' ? 'busy' : 'bad'
}

/** The leader's explanation of a chunk's state, fetched on demand. */
function Why({ id }: { readonly id: string }): VNode {
  const { value, error } = useQuery<ChunkExplained>(withQuery('/api/chunk', { id }))
  if (error !== undefined) return <ErrorNote error={error} />
  return (
    <>
      <p class="note">{value?.summary ?? 'loading'}</p>
      {value?.stripeDetails !== undefined && <Stripe stripe={value.stripeDetails} />}
    </>
  )
}

function Stripe({ stripe }: { readonly stripe: StripeDetails }): VNode {
  return (
    <>
      <p class="note">
        Stripe {stripe.scheme}: {stripeOutlook(stripe)}
      </p>
      <ul class="members">
        {stripe.members.map(({ id, role, replicas, summary }) => (
          <li key={id}>
            <StatusIcon tone={replicaTone(replicas[0]?.state ?? 'lost')} /> {role} <code>{id}</code>{' '}
            <strong>{replicas.map(({ node, zone, state }) => `${node} (zone ${zone}, ${state})`).join(', ')}</strong>{' '}
            <span>{summary}</span>
          </li>
        ))}
      </ul>
    </>
  )
}

function Chunk({ chunk, number }: { readonly chunk: ObjectPage['chunks'][number]; readonly number: number }): VNode {
  const [asked, setAsked] = useState(false)
  const mayAsk = useRights().may('Monitor')
  const { id, size, root, replicas, repaired, stripe } = chunk
  return (
    <li class="chunk">
      <p>
        <b>{showCount(number)}</b> <code>{id}</code> <span>{showBytes(size)}</span>
        <span>
          checksum <code>{root}</code>
        </span>
        {stripe !== undefined && (
          <span>
            erasure-coded in stripe <code>{stripe}</code>
          </span>
        )}
        {mayAsk && (
          <button type="button" aria-expanded={asked} onClick={() => setAsked(!asked)}>
            Explain
          </button>
        )}
      </p>
      <ul>
        {replicas.map(({ node, disk, state }) => {
          const shown = repaired && (state === 'lost' || state === 'corrupt') ? 'replaced' : state
          return (
            <li key={disk}>
              <StatusIcon tone={replicaTone(shown)} /> <strong>{node}</strong> disk {disk} <span>{shown}</span>
            </li>
          )
        })}
      </ul>
      {asked && <Why id={id} />}
    </li>
  )
}

interface ObjectViewProps {
  readonly bucket: string
  readonly name: string
  /** The object is refetched when this changes. */
  readonly version: string
}

function ObjectView({ bucket, name, version }: ObjectViewProps): VNode {
  const { canChange } = useRights()
  const toFolder = (): void => {
    location.hash = linkTo('objects', bucket, name.slice(0, name.lastIndexOf('/') + 1))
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
  return (
    <>
      <h1 tabIndex={-1}>{showName(name)}</h1>
      <Breadcrumbs bucket={bucket} at={name} />
      {canChange && value !== undefined && (
        <div class="toolbar">
          <ObjectActions bucket={bucket} name={name} onDeleted={toFolder} />
          <Share bucket={bucket} name={name} />
        </div>
      )}
      <Pending value={value} error={error} />
      {value !== undefined && <ObjectDetails page={value} turn={setFrom} />}
      {canChange && <Versions key={restores} bucket={bucket} name={name} onRestored={onRestored} />}
    </>
  )
}

function ObjectDetails({ page, turn }: { readonly page: ObjectPage; readonly turn: (from: number) => void }): VNode {
  const { object, chunks, from, total } = page
  const facts = [
    ['Size', `${showBytes(object.size)} (${showCount(object.size)})`],
    ['Etag', object.etag],
    ['Version', String(object.version)],
    ['Modified', `${showTime(object.modifiedMs)} UTC`],
    ['Type', object.contentType],
    ...Object.entries(object.metadata),
  ]
  const end = from + chunks.length
  const note =
    end - from < total ? `${showCount(from + 1)} to ${showCount(end)} of ${showCount(total)}` : plural(total, 'chunk')
  return (
    <div class="panels">
      <Panel title="Object" wide>
        <dl class="facts">
          {facts.map(([name = '', value = '']) => (
            <div key={name}>
              <dt>{showName(name)}</dt>
              <dd>{showName(value)}</dd>
            </div>
          ))}
        </dl>
      </Panel>
      <Panel title="Chunks and replicas" note={note} wide>
        {total === 0 && <p>The object is empty and has no chunks.</p>}
        <ol class="chunks">
          {chunks.map((chunk, at) => (
            <Chunk key={`${from + at} ${chunk.id}`} chunk={chunk} number={from + at + 1} />
          ))}
        </ol>
        {total > chunks.length && (
          <p class="pages">
            <button type="button" disabled={from === 0} onClick={() => turn(Math.max(0, from - 100))}>
              Back
            </button>
            <button type="button" disabled={end >= total} onClick={() => turn(end)}>
              Next
            </button>
          </p>
        )}
      </Panel>
    </div>
  )
}

interface ObjectsProps {
  readonly route: readonly string[]
  readonly state: LiveState | undefined
  readonly uploads: UploadQueue
}

/** Changes when replicas are lost or repaired. */
function repairVersion(state: LiveState | undefined): string {
  const { chunks, repair, nodes = [] } = state?.status ?? {}
  return `${chunks?.degraded} ${repair?.repaired} ${nodes.filter(({ health }) => health === 'down').length}`
}

export function Objects({ route, state, uploads }: ObjectsProps): VNode {
  const [view, bucket = '', at = '', search = ''] = route
  if (bucket === '') return <Buckets stored={uploads.stored} />
  if (view === 'object')
    return <ObjectView key={`${bucket}/${at}`} bucket={bucket} name={at} version={repairVersion(state)} />
  return <Listing key={linkTo(...route)} bucket={bucket} prefix={at} search={search} uploads={uploads} />
}
