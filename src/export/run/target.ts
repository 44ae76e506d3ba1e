/** The port through which an export writes its files. */

import type { EncryptionKind } from '../../model/objects/attributes.ts'
import type { Piece } from '../objects/volumes.ts'

type Pairs = Readonly<Record<string, string>>

/** What an object has besides its bytes. */
export interface ObjectFacts {
  readonly etag?: string
  readonly versionId?: string
  readonly contentType?: string
  readonly metadata?: Pairs
  readonly tags?: Pairs
  readonly headers?: Pairs
  readonly encryption?: EncryptionKind
  /** What the SDK's `contentTag` gives for the bytes, if the metadata tells that. */
  readonly contentTag?: string
}

export interface ExportFile {
  readonly kind: 'object' | 'folder' | 'volume'
  readonly bucket: string
  readonly key: string
  /** Below the target. Undefined if the key cannot be a path. */
  readonly path: string | undefined
  readonly size: number
  readonly modifiedMs: number
  /** Differs between versions of the key that have other bytes. */
  readonly content: string
  /** Decoded on demand, because most walks do not need them. */
  facts(): ObjectFacts
}

export interface ExportTarget {
  /** True if an earlier run has finished this file. */
  has(file: ExportFile): Promise<boolean>
  /**
   * The file gets its name only after the last piece. Those of an object come in order. A rejection with DATA_LOST or
   * CORRUPT concerns only this file, and any other ends the export.
   */
  write(file: ExportFile, pieces: AsyncIterable<Piece>): Promise<void>
}

/** For `--check`: reads all, and keeps nothing. */
export const noTarget: ExportTarget = {
  has: async () => false,
  write: async (_, pieces) => {
    for await (const _piece of pieces);
  },
}
