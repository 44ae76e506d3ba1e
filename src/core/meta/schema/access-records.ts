/** The records of cluster version 3: users, access keys, policies and security settings (keys.ts has their keys). */

import {
  bool,
  bytes,
  fixed,
  list,
  oneOf,
  struct,
  text,
  trailing,
  type TypeOf,
  uint,
  union,
} from '../../../base/schema.ts'
import { grantLevels } from '../../../model/access/rules.ts'
import { nodeRoles } from '../../../model/access/security.ts'
import { ringRecord } from '../keys/schema.ts'

/** If absent, `accessDefault` applies. */
export const accessRecord = trailing(
  struct({
    /** Rises with every change of a user's rights, a key's validity, the mode or the revoked certificates. */
    epoch: uint,
    /** The cluster has recorded the security mode `required`. */
    required: bool,
    /** Identifies the master key, in hex digits. Empty until a leader with a master key records it. */
    masterKeyCheck: text,
    nextUser: uint,
    users: uint,
    policies: uint,
    /** In a restored copy: the id of the cluster whose storage nodes hold the chunks. Otherwise empty. */
    copyOf: text,
  }),
  { ring: ringRecord },
)
export type AccessRecord = TypeOf<typeof accessRecord>
export const accessDefault: AccessRecord = {
  epoch: 0,
  required: false,
  masterKeyCheck: '',
  nextUser: 1,
  users: 0,
  policies: 0,
  copyOf: '',
}

/** Of a user or a group. */
export const rightsFields = {
  /** Names of the attached policies. */
  policies: list(text),
  grants: list(struct({ level: oneOf(grantLevels), bucket: text, prefix: text })),
}

export const userRecord = trailing(
  struct({
    /** Never reused, so that a new user with the same name inherits no lease or session. */
    number: uint,
    createdMs: uint,
    /** Access key ids. */
    keys: list(text),
    ...rightsFields,
  }),
  // Cluster version 4.
  { groups: list(text), disabled: bool },
)
export type UserRecord = TypeOf<typeof userRecord>
export type HeldRights = Pick<UserRecord, keyof typeof rightsFields>

/** The fields that the leader derives from a new key. None holds the secret in clear. */
export const keyFields = {
  /** 0: never. */
  expiresMs: uint,
  /** SHA-256 of the secret's UTF-8 bytes. */
  secretHash: fixed(32),
  /** The nonce, the secret encrypted under the master key, and the tag. Empty if the leader had no master key. */
  sealedSecret: bytes,
  /** The check value of that master key, or empty. */
  masterKeyCheck: text,
}

export const newKey = struct({ id: text, ...keyFields })

/** What a role gave to one login. Its session token holds it, and so does each key that comes from it. */
export const roleLogin = struct({
  role: struct({ name: text, number: uint, revision: uint }),
  /** The groups that the role mapped. They add to those of the user. */
  groups: list(text),
  /** The claims for conditions and variables, as a JSON object of texts and lists of texts. */
  claims: text,
})
export type RoleLogin = TypeOf<typeof roleLogin>

/** The key or login with which a session or a join token ends. */
export const credentialParent = union({
  /** An id can be imported again. The time and the start of the secret's hash tell such keys apart. */
  key: { tag: 1, body: struct({ id: text, createdMs: uint, hash: fixed(8) }) },
  role: { tag: 2, body: struct({ login: roleLogin, isConsole: bool }) },
})

/** Cluster version 4. Each is optional. */
export const keyDetails = {
  label: text,
  /** A policy document that must allow a request too. */
  scope: text,
  /** A user cannot enable what an administrator disabled. */
  disabledBy: oneOf(['user', 'administrator'] as const),
  /** The id of the older key, of the same user, with which it was made. */
  parent: text,
  login: roleLogin,
}

export const keyRecord = trailing(struct({ user: text, createdMs: uint, ...keyFields }), keyDetails)
export type KeyRecord = TypeOf<typeof keyRecord>

export const policyRecord = struct({
  /** The JSON text as it was given. */
  document: text,
  /** Number of users and groups that it is attached to. */
  users: uint,
})
export type PolicyRecord = TypeOf<typeof policyRecord>

/** The certificates of a node that were issued up to `revokedMs` are rejected. */
const revocation = struct({ role: oneOf(nodeRoles), node: text, revokedMs: uint })
export type Revocation = TypeOf<typeof revocation>
export const revocationsRecord = list(revocation)

/** The principal that took a writer lease. A lease taken without credentials has no such record. */
export const leaseOwnerRecord = struct({ owner: text })
