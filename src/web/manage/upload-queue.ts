/** The page's uploads. They continue while the user visits other views. Only XMLHttpRequest reports upload progress. */

import type { Refusal } from '../../console/protocol.ts'
import { withQuery } from '../api.ts'

/** A browser opens six connections to a host, and the page needs some for itself. */
const parallelMax = 2

/** The most uploads in the list. */
export const uploadsMax = 50_000

export function tooManyFiles(): Error {
  return new Error(
    'Nothing was added: the list of uploads holds at most 50,000 files. Use "holdfast put -r DIR BUCKET/PREFIX" for more.',
  )
}

export interface PickedFile {
  /** Its name, after those of the folders that were picked with it. */
  readonly path: string
  readonly file: File
}

export interface Upload {
  readonly id: number
  readonly bucket: string
  readonly key: string
  readonly file: File
  /** `exists`: the key has an object, which the user may replace. */
  state: 'waiting' | 'sending' | 'done' | 'exists' | 'failed'
  replace: boolean
  sentBytes: number
  error: string
  request?: XMLHttpRequest
}

export function isActive({ state }: Upload): boolean {
  return state === 'waiting' || state === 'sending'
}

export class UploadQueue {
  uploads: readonly Upload[] = []
  /** The number of stored files, so that a listing knows when to reload. */
  stored = 0
  readonly #changed: () => void
  #nextId = 0

  constructor(changed: () => void) {
    this.#changed = changed
  }

  /** Throws if the list would get too long. */
  add(bucket: string, prefix: string, files: readonly PickedFile[]): void {
    if (this.uploads.length + files.length > uploadsMax) throw tooManyFiles()
    const added = files.map(({ path, file }): Upload => {
      const key = prefix + path
      return { id: this.#nextId++, bucket, key, file, state: 'waiting', replace: false, sentBytes: 0, error: '' }
    })
    this.uploads = [...this.uploads, ...added]
    this.#advance()
  }

  retry(uploads: readonly Upload[]): void {
    for (const upload of uploads) {
      upload.replace ||= upload.state === 'exists'
      upload.state = 'waiting'
      upload.sentBytes = 0
    }
    this.#advance()
  }

  /** Drops the uploads, and cancels those that are running. */
  remove(isRemoved: (upload: Upload) => boolean): void {
    const removed = this.uploads.filter(isRemoved)
    this.uploads = this.uploads.filter((upload) => !isRemoved(upload))
    for (const { request } of removed) request?.abort()
    this.#advance()
  }

  #advance(): void {
    const free = parallelMax - this.uploads.filter(({ state }) => state === 'sending').length
    for (const upload of this.uploads.filter(({ state }) => state === 'waiting').slice(0, free)) this.#send(upload)
    this.#changed()
  }

  #send(upload: Upload): void {
    const { bucket, key, file, replace } = upload
    const request = new XMLHttpRequest()
    upload.request = request
    upload.state = 'sending'
    request.open('PUT', withQuery('/api/upload', { bucket, key, replace: String(replace) }))
    request.responseType = 'json'
    request.upload.addEventListener('progress', ({ loaded }) => {
      upload.sentBytes = loaded
      this.#changed()
    })
    request.addEventListener('loadend', () => {
      const error = (request.response as Partial<Refusal> | null)?.error
      if (request.status === 200) {
        upload.state = 'done'
        this.stored++
      } else {
        upload.state = error?.code === 'CONDITION_FAILED' && !replace ? 'exists' : 'failed'
        upload.error = error?.message ?? 'the file could not be read, or the connection to the console was lost'
      }
      this.#advance()
    })
    request.send(file)
  }
}
