/** The command with which the leader carries out the lifecycle rules of a bucket (cluster version 3). */

import { list, struct, text, type TypeOf, union, uint } from '../../../base/schema.ts'
import { hexId } from './records.ts'

/** `version` is the native version that the leader read. It rises with any change. */
const expired = union({
  current: { tag: 1, body: struct({ key: text, version: uint }) },
  /** `kept` newer noncurrent versions must exist. */
  noncurrent: { tag: 2, body: struct({ key: text, versionId: text, version: uint, kept: uint }) },
  /** A delete marker that is the only version of its key. */
  marker: { tag: 3, body: struct({ key: text, version: uint }) },
  upload: { tag: 4, body: struct({ key: text, id: hexId }) },
})
export type Expired = TypeOf<typeof expired>

export const lifecycleCommands = {
  /** `rulesIndex` is the Raft index at which the rules were set. */
  expire: {
    tag: 130,
    body: struct({ nowMs: uint, commitId: hexId, bucket: text, rulesIndex: uint, targets: list(expired) }),
  },
}
