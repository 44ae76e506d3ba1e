/** What one simulated client was told about its multipart uploads. It outlives the client's process, as the uploads must. */

import type { UploadName } from '../../sdk/api/upload-types.ts'

export interface AckedPart {
  readonly number: number
  readonly size: number
  readonly s3Etag: string
  /** Names the part's bytes (../clients/values.ts). */
  readonly etag: string
}

export interface TrackedUpload {
  readonly name: UploadName
  /** The parts that must be there. One that may be replaced or dropped is removed before the request is sent. */
  readonly parts: Map<number, AckedPart>
  /** The highest number that a request has used. */
  highest: number
  /** `completing` and `aborting` last until the request is acknowledged. */
  state: 'open' | 'completing' | 'aborting'
}

export interface CompletedObject {
  readonly key: string
  readonly parts: readonly AckedPart[]
}

export class UploadLedger {
  upload: TrackedUpload | undefined
  /** The objects that no request has tried to delete, oldest first. */
  readonly objects: CompletedObject[] = []

  /** Every acknowledged part that is still in its upload or in an object. */
  mustBeThere(): { readonly key: string; readonly version: number; readonly etag: string }[] {
    const open = this.upload && { key: this.upload.name.key, parts: [...this.upload.parts.values()] }
    return [...this.objects, ...(open ? [open] : [])].flatMap(({ key, parts }) =>
      parts.map(({ number, etag }) => ({ key: `part ${number} of ${key}`, version: 0, etag })),
    )
  }
}
