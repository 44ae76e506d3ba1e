/** The records and commands of roles, and of the users that logins create. They exist from cluster version 4. */

import { utf8 } from '../../../base/bytes.ts'
import { hex, list, struct, text, type TypeOf, uint } from '../../../base/schema.ts'

export const roleKeys = {
  table: (): Uint8Array => utf8('5t'),
  role: (name: string): Uint8Array => utf8(`5r${name}`),
  subject: (id: string): Uint8Array => utf8(`5s${id}`),
  identity: (user: string): Uint8Array => utf8(`5u${user}`),
}

/** Both numbers are access epochs, which a recovery does not reuse: of the creation, and of the last change that ended keys. */
const roleHead = struct({ name: text, number: uint, revision: uint, issuer: text, audience: text })
export type RoleHead = TypeOf<typeof roleHead>
/** Sorted by name. */
export const roleTableRecord = list(roleHead)

export const roleRecord = struct({
  /** The JSON of `StoredRoleSettings`. */
  settings: text,
  /** So that a new user with the same name does not inherit the role. 0 in a role with groups. */
  userNumber: uint,
})

export const subjectRecord = struct({ user: text })

export const identityRecord = struct({
  /** SHA-256 of the JSON list of the issuer and the subject. */
  id: hex(32),
  issuer: text,
  subject: text,
  displayName: text,
})
export type IdentityRecord = TypeOf<typeof identityRecord>

export const roleCommands = {
  /** The four fields after `settings` repeat some of them, because apply does not parse them. `user` is empty in a role with groups. */
  putRole: {
    tag: 420,
    body: struct({
      nowMs: uint,
      name: text,
      settings: text,
      issuer: text,
      audience: text,
      user: text,
      groups: list(text),
      /** If the role has these settings, the change takes nothing away and keeps its keys. Otherwise empty. */
      widens: text,
    }),
  },
  deleteRole: { tag: 421, body: struct({ nowMs: uint, name: text }) },
  /** Creates the user `newUser` unless the subject has one, and stores the display name. */
  recordLogin: { tag: 422, body: struct({ nowMs: uint, newUser: text, identity: identityRecord }) },
}
