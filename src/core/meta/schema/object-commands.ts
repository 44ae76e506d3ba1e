/** The commands that change attributes and remove versions (cluster version 3). */

import { bool, list, sparse, struct, text, trailing, type TypeOf, uint } from '../../../base/schema.ts'
import { acl, owner, retention, storedAttributes, textMap, versionImport } from './attributes.ts'
import { hexId, userMetadata } from './records.ts'
import { fromClients } from '../feed/schema.ts'
import { writtenStripes } from '../stripes/schema.ts'

/** What an operation of `commitObjects` has in addition to one of `commit`. `from*`, `contentType` and `metadata` are for copies. */
export const operationOptions = sparse({
  ifS3Match: text,
  attributes: storedAttributes,
  fromVersionId: text,
  fromIfMatch: text,
  contentType: text,
  metadata: userMetadata,
  /** The put is a part of this multipart upload. */
  part: struct({ id: hexId, number: uint }),
  /** The native version that the source must have. */
  fromVersion: uint,
  imported: versionImport,
  /** The native version of the key's latest version or delete marker (cluster version 5). */
  ifLatest: uint,
  /** The stripes among the chunks of a put (cluster version 7). */
  coded: writtenStripes,
})
export type OperationOptions = TypeOf<typeof operationOptions>

/** An empty `versionId` means the current version, here and below. */
export const objectUpdate = struct({
  bucket: text,
  key: text,
  versionId: text,
  change: sparse({ tags: textMap, acl, retention, legalHold: bool }),
  removesRetention: bool,
  /** The native version that the object must have. 0: any. */
  ifVersion: uint,
})

export const removeTarget = struct({
  key: text,
  versionId: text,
  /** `ifVersion` is the native version. It rises with any change, also when an old version becomes the latest. */
  condition: sparse({ ifMatch: text, ifSize: uint, ifModifiedMs: uint, ifVersion: uint }),
})
export type RemoveTarget = TypeOf<typeof removeTarget>

export const objectCommands = {
  updateObject: {
    tag: 101,
    body: struct({ nowMs: uint, commitId: hexId, update: objectUpdate, bypassGovernance: bool }),
  },
  /** `owner` is that of new delete markers: one or none. */
  removeObjects: {
    tag: 102,
    body: trailing(
      struct({
        nowMs: uint,
        commitId: hexId,
        bucket: text,
        targets: list(removeTarget),
        bypassGovernance: bool,
        owner: list(owner),
      }),
      fromClients,
    ),
  },
}
