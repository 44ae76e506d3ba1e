/** The list of uploads with their progress. */

import type { VNode } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { showBytes, showName } from '../../cli/format.ts'
import { Panel, StatusIcon, showCount, type Tone } from '../labels.tsx'
import { useReload } from './forms.tsx'
import { isActive, type Upload, UploadQueue } from './upload-queue.ts'

const shownMax = 50
/** A large folder changes the list far more often than anyone can read it. */
const renderMs = 100

/** The component renders again at each change, and its removal cancels the uploads. */
export function useUploads(): UploadQueue {
  const [, changed] = useReload()
  const queue = useMemo(() => {
    let timer: number | undefined
    const render = (): void => {
      timer = undefined
      changed()
    }
    return new UploadQueue(() => {
      timer ??= setTimeout(render, renderMs)
    })
  }, [])
  useEffect(() => {
    const askToStay = (event: Event): void => {
      if (queue.uploads.some(isActive)) event.preventDefault()
    }
    addEventListener('beforeunload', askToStay)
    return () => {
      removeEventListener('beforeunload', askToStay)
      queue.remove(() => true)
    }
  }, [queue])
  return queue
}

/** In the order of the list. */
const tones: Readonly<Record<Upload['state'], Tone>> = {
  sending: 'busy',
  failed: 'bad',
  exists: 'warn',
  waiting: 'none',
  done: 'good',
}

function UploadLine({ upload, queue }: { readonly upload: Upload; readonly queue: UploadQueue }): VNode {
  const { bucket, key, file, state, sentBytes, error } = upload
  const name = showName(`${bucket}/${key}`)
  const size = showBytes(file.size)
  const retry = state === 'exists' ? 'Replace' : 'Retry'
  const texts = {
    waiting: 'waiting',
    sending: `${showBytes(sentBytes)} of ${size}`,
    done: `${size} stored`,
    exists: 'an object with this name exists',
    failed: error,
  }
  return (
    <li>
      <span class="name">
        <StatusIcon tone={tones[state]} /> {name}
      </span>
      {state === 'sending' && <progress aria-label={name} max={file.size || 1} value={sentBytes} />}
      <span class="why">{texts[state]}</span>
      {(state === 'exists' || state === 'failed') && (
        <button type="button" aria-label={`${retry} ${name}`} onClick={() => queue.retry([upload])}>
          {retry}
        </button>
      )}
      {isActive(upload) && (
        <button type="button" aria-label={`Cancel ${name}`} onClick={() => queue.remove((one) => one === upload)}>
          Cancel
        </button>
      )}
    </li>
  )
}

export function Uploads({ queue }: { readonly queue: UploadQueue }): VNode | null {
  const { uploads } = queue
  if (uploads.length === 0) return null
  const sorted = Object.keys(tones).flatMap((state) => uploads.filter((upload) => upload.state === state))
  const done = uploads.filter(({ state }) => state === 'done').length
  const again = (state: Upload['state'], verb: string): VNode | false => {
    const stopped = uploads.filter((upload) => upload.state === state)
    return (
      stopped.length > 1 && (
        <button type="button" onClick={() => queue.retry(stopped)}>
          {verb} all {showCount(stopped.length)}
        </button>
      )
    )
  }
  return (
    <div class="uploads">
      <Panel title="Uploads" note={`${showCount(done)} of ${showCount(uploads.length)} stored`}>
        <ul>
          {sorted.slice(0, shownMax).map((upload) => (
            <UploadLine key={upload.id} upload={upload} queue={queue} />
          ))}
        </ul>
        <p class="pages">
          {again('exists', 'Replace')}
          {again('failed', 'Retry')}
          <button type="button" onClick={() => queue.remove(() => true)}>
            {uploads.some(isActive) ? 'Cancel all' : 'Clear the list'}
          </button>
        </p>
      </Panel>
    </div>
  )
}
