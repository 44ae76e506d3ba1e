/** The records of cluster version 3: users, access keys, policies and security settings (keys.ts has their keys). */

import { bool, bytes, fixed, list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { grantLevels } from '../../../model/access/rules.ts'
import { nodeRoles } from '../../../model/access/security.ts'

/** If absent, `accessDefault` applies. */
export const accessRecord = struct({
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
})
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

export const userRecord = struct({
  /** Never reused, so that a new user with the same name inherits no lease or session. */
  number: uint,
  createdMs: uint,
  /** Access key ids. */
  keys: list(text),
  /** Names of the attached policies. */
  policies: list(text),
  grants: list(struct({ level: oneOf(grantLevels), bucket: text, prefix: text })),
})
export type UserRecord = TypeOf<typeof userRecord>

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

export const keyRecord = struct({ user: text, createdMs: uint, ...keyFields })
export type KeyRecord = TypeOf<typeof keyRecord>

export const policyRecord = struct({
  /** The JSON text as it was given. */
  document: text,
  /** Number of users that it is attached to. */
  users: uint,
})
export type PolicyRecord = TypeOf<typeof policyRecord>

/** The certificates of a node that were issued up to `revokedMs` are rejected. */
const revocation = struct({ role: oneOf(nodeRoles), node: text, revokedMs: uint })
export type Revocation = TypeOf<typeof revocation>
export const revocationsRecord = list(revocation)

/** The principal that took a writer lease. A lease taken without credentials has no such record. */
export const leaseOwnerRecord = struct({ owner: text })
