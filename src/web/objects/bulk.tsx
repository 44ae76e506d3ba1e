/** The dialogs that download or delete a folder or a selection. */

import type { VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { showBytes, showName } from '../../cli/format.ts'
import type {
  ArchiveOffer,
  KeptObject,
  RemovalStep,
  Selection,
  SelectionCount,
} from '../../console/objects/protocol.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import { messageOf, postJson, useQuery, withQuery } from '../api.ts'
import { ErrorNote, Pending, showCount } from '../labels.tsx'
import { Check, Dialog, type Step } from '../manage/forms.tsx'
import { WayBack } from '../undo/way-back.tsx'
import { toList, useMay } from './rights.ts'

const keptShownMax = 20

export function counted(count: number, noun: string): string {
  return `${showCount(count)} ${noun}${count === 1 ? '' : 's'}`
}

function titleOf({ key, folder }: Selection): string {
  const [only = '', ...others] = [...key, ...folder]
  return others.length === 0 ? showName(only) : `${showCount(others.length + 1)} selected items`
}

interface BulkProps {
  readonly selection: Selection
  readonly onClose: () => void
}

export function ArchiveDialog({ selection, onClose }: BulkProps): VNode {
  const { value, error } = useQuery<ArchiveOffer>('/api/archive', 0, selection)
  const link = useRef<HTMLAnchorElement>(null)
  useLayoutEffect(() => link.current?.focus(), [value])
  const children = (
    <>
      <Pending value={value} error={error} />
      {value !== undefined && (
        <>
          <p>
            {counted(value.objects, 'object')}, {showBytes(value.bytes)}. If an object cannot be read, the browser
            reports a failed download.
          </p>
          {value.denied > 0 && (
            <p class="trouble">Left out: {counted(value.denied, 'object')} that you may not read.</p>
          )}
          {value.renamed > 0 && (
            <p class="trouble">
              Renamed in the ZIP file: {counted(value.renamed, 'object')} whose name is unsafe, or too like another for
              some filesystems.
            </p>
          )}
          <p>
            <a ref={link} class="button" href={withQuery('/api/archive', { id: value.id })} download>
              Save as ZIP
            </a>
          </p>
        </>
      )}
    </>
  )
  return <Dialog title={`Download ${titleOf(selection)}`} first={{ children }} onClose={onClose} />
}

interface Progress {
  readonly state: 'running' | 'done' | 'stopped'
  readonly deleted: number
  readonly causes: Readonly<Record<KeptObject['cause'], number>>
  /** The first few. */
  readonly kept: readonly KeptObject[]
  readonly error?: string
}

const started: Progress = { state: 'running', deleted: 0, causes: { denied: 0, locked: 0, failed: 0 }, kept: [] }
const causeTexts = { denied: 'that you may not delete', locked: 'under object lock', failed: 'failed' } as const

function withStep(before: Progress, { deleted, kept }: RemovalStep): Progress {
  const causes = { ...before.causes }
  for (const { cause } of kept) causes[cause]++
  return {
    ...before,
    deleted: before.deleted + deleted,
    causes,
    kept: [...before.kept, ...kept].slice(0, keptShownMax),
  }
}

async function* removalSteps({ bucket, key, folder }: Selection, versions: boolean): AsyncGenerator<RemovalStep> {
  const ofKeys = versions ? key.map((one) => ({ key: one })) : key.length > 0 ? [{ key }] : []
  for (const part of [...ofKeys, ...folder.map((one) => ({ folder: one }))]) {
    let next: RemovalStep['next']
    do {
      const step = await postJson<RemovalStep>('/api/selection/delete', { bucket, versions, ...part, ...next })
      yield step
      next = step.next
    } while (next !== undefined)
  }
}

interface RemovalProps {
  readonly selection: Selection
  readonly versions: boolean
  /** The number of objects, if it is known. */
  readonly total: number | undefined
  readonly onEnd: () => void
}

/** Deletes while it is shown. A step that has begun is finished and counted. */
function Removal({ selection, versions, total, onEnd }: RemovalProps): VNode {
  const [{ state, deleted, causes, kept, error }, setProgress] = useState(started)
  const isStopped = useRef(false)
  const stop = (): void => {
    isStopped.current = true
  }
  useEffect(() => {
    const run = async (): Promise<Partial<Progress>> => {
      for await (const step of removalSteps(selection, versions)) {
        setProgress((before) => withStep(before, step))
        if (isStopped.current) return { state: 'stopped' }
      }
      return { state: 'done' }
    }
    const end = (last: Partial<Progress>): void => {
      setProgress((before) => ({ ...before, ...last }))
      onEnd()
    }
    run().then(end, (thrown) => end({ state: 'stopped', error: messageOf(thrown) }))
    return stop
  }, [])
  const keptCount = causes.denied + causes.locked + causes.failed
  const reasons = (['locked', 'denied', 'failed'] as const).filter((cause) => causes[cause] > 0)
  return (
    <>
      <p role="status">
        {{ running: 'Deleting', done: 'Finished', stopped: 'Stopped' }[state]}:{' '}
        {counted(deleted, versions ? 'version' : 'object')} deleted.
      </p>
      {state === 'running' && (
        <p class="running">
          <progress aria-label="Progress" {...(total !== undefined && { max: total, value: deleted + keptCount })} />
          <button type="button" onClick={stop}>
            Stop
          </button>
        </p>
      )}
      {error !== undefined && <ErrorNote error={error} />}
      {keptCount > 0 && (
        <>
          <p class="trouble">
            Not deleted: {reasons.map((cause) => `${showCount(causes[cause])} ${causeTexts[cause]}`).join(', ')}.
          </p>
          <ul class="keys">
            {kept.map(({ key, versionId, message }) => (
              <li key={`${key} ${versionId}`}>
                {showName(key)} <span class="why">{message}</span>
              </li>
            ))}
            {keptCount > kept.length && <li class="note">and {showCount(keptCount - kept.length)} more</li>}
          </ul>
        </>
      )}
    </>
  )
}

/** `onEnd` is called when deleting has ended, even if the dialog was closed before. */
export function DeleteDialog({ selection, onClose, onEnd }: BulkProps & Pick<RemovalProps, 'onEnd'>): VNode {
  const { bucket, key, folder } = selection
  const [versions, setVersions] = useState(false)
  const [first = ''] = [...folder, ...key]
  const toRead = { action: 'GetBucketVersioning', bucket }
  const toPurge = [
    { ...toList(bucket, first, true), action: 'ListBucketVersions' },
    { action: 'DeleteObjectVersion', bucket, key: first, isPrefix: folder.length > 0 },
  ]
  const { may } = useMay([toRead, ...toPurge])
  const { value: details } = useQuery<BucketDetails>(may(toRead) ? withQuery('/api/bucket', { bucket }) : undefined)
  const { value: count, error } = useQuery<SelectionCount>('/api/selection/count', 0, selection)
  const mayHaveVersions = may(toRead) === false || details?.config.versioning !== undefined
  const total = versions || count?.isPartial !== false ? undefined : count.objects
  const children = (
    <>
      <Pending value={count} error={error} />
      {count !== undefined && (
        <p>
          This deletes{' '}
          <strong>
            {count.isPartial && 'more than '}
            {counted(count.objects, 'object')}
          </strong>{' '}
          from bucket {bucket}.
        </p>
      )}
      {versions && (
        <p class="trouble">
          All earlier versions are deleted too
          {folder.length > 0 && ', also those of objects that were deleted before and are not counted here'}. Versions
          under object lock stay.
        </p>
      )}
      <WayBack bucket={bucket} allVersions={versions} />
      {mayHaveVersions && toPurge.every(may) && (
        <Check label="Delete all versions too" checked={versions} onValue={setVersions} />
      )}
    </>
  )
  const run = async (): Promise<Step> => ({ children: <Removal {...{ selection, versions, total, onEnd }} /> })
  const step: Step = { children, submit: 'Delete', danger: true, run }
  return <Dialog title={`Delete ${titleOf(selection)}`} first={step} onClose={onClose} />
}
