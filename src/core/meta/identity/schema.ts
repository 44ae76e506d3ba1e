/** The records of groups, and the commands of cluster version 4 for groups, users and keys (docs/formats/meta-state.md). */

import { utf8 } from '../../../base/bytes.ts'
import { bool, list, oneOf, sparse, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { grantLevels } from '../../../model/access/rules.ts'
import { keyDetails, newKey, rightsFields } from '../schema/access-records.ts'

export const groupKeys = {
  count: (): Uint8Array => utf8('4c'),
  group: (name: string): Uint8Array => utf8(`4g${name}`),
}

/** Each user lists its groups, so a request reads no list of members. */
export const groupRecord = struct({ createdMs: uint, members: uint, ...rightsFields })
export type GroupRecord = TypeOf<typeof groupRecord>

/** An empty `level` removes the grant. */
const grantChange = struct({ level: list(oneOf(grantLevels)), bucket: text, prefix: text })
export type GrantChange = TypeOf<typeof grantChange>

const groupChange = struct({
  nowMs: uint,
  name: text,
  addUsers: list(text),
  removeUsers: list(text),
  attach: list(text),
  detach: list(text),
  grants: list(grantChange),
})
export type GroupChange = TypeOf<typeof groupChange>

/** In the commands for keys, `byUser` is the number of the user who manages its own keys, or 0 for an administrator. */
export const identityCommands = {
  /** `key` holds one key or none. */
  addUser: {
    tag: 400,
    body: struct({ nowMs: uint, name: text, key: list(newKey), policies: list(text), groups: list(text) }),
  },
  setUserDisabled: { tag: 401, body: struct({ nowMs: uint, name: text, disabled: bool }) },
  addKey: {
    tag: 402,
    body: struct({ nowMs: uint, user: text, byUser: uint, key: newKey, details: sparse(keyDetails) }),
  },
  changeKey: {
    tag: 403,
    body: struct({
      nowMs: uint,
      id: text,
      /** `revoke` and `disable` also apply to the key's descendants. `disable-alone` needs cluster version 7. */
      change: oneOf(['revoke', 'revoke-alone', 'disable', 'enable', 'disable-alone'] as const),
      byUser: uint,
      /** The caller's stored key, or empty. */
      byKey: text,
    }),
  },
  createGroup: { tag: 404, body: groupChange },
  changeGroup: { tag: 405, body: groupChange },
  deleteGroup: { tag: 406, body: struct({ nowMs: uint, name: text }) },
}
