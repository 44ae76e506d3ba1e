/** The keys, records and commands of machines, join tokens and the replicated CA. They exist from cluster version 4. */

import { concatBytes, utf8 } from '../../../base/bytes.ts'
import {
  bool,
  bytes,
  fixed,
  list,
  oneOf,
  sparse,
  struct,
  text,
  trailing,
  type TypeOf,
  uint,
} from '../../../base/schema.ts'
import type { Schema } from '../../../base/schema.ts'
import type { NodeRole } from '../../../model/access/security.ts'
import { machineRoles, memberStates } from '../../../model/enrollment/machines.ts'
import type { NodeId } from '../../../model/ids.ts'
import { credentialParent } from '../schema/access-records.ts'
import { endpointCommands } from '../endpoint/schema.ts'

export const machineKeys = {
  authority: (): Uint8Array => utf8('1a'),
  machines: (): Uint8Array => utf8('1m'),
  tokens: (): Uint8Array => utf8('1t'),
  /** A machine key that is no longer accepted. */
  retired: (publicKey: Uint8Array): Uint8Array => concatBytes([utf8('1r'), publicKey]),
  /** Has no value. The id was given to a machine at some time. */
  usedId: (role: NodeRole, id: NodeId): Uint8Array => utf8(`1u${role}/${id}`),
} as const

const requiredFields = struct({
  name: text,
  role: oneOf(machineRoles),
  /** A P-256 SubjectPublicKeyInfo in DER. All certificates of the machine are for this key. */
  publicKey: bytes,
  host: text,
  /** The first port. */
  port: uint,
  zone: text,
  /** Further names in the gateway's certificate. */
  s3Names: list(text),
  storageIds: list(text),
  joinedMs: uint,
  /** The start of its newest certificates. */
  issuedMs: uint,
  /** An operator has revoked a certificate of the machine, so its key renews nothing. */
  isRevoked: bool,
  /** The meta node `member` will not return: its directory is lost, or its certificate is revoked. */
  lostMember: bool,
})
const optionalFields = sparse({
  gatewayId: text,
  member: struct({ id: text, state: oneOf(memberStates), sinceMs: uint }),
  /** The latest start of any of its certificates, if the time was set back and `issuedMs` is earlier. */
  postdatedMs: uint,
  /** The end of a witness's maintenance. Other machines have theirs in their storage nodes. From cluster version 7. */
  maintenanceUntilMs: uint,
})
export type MachineRecord = TypeOf<typeof requiredFields> & TypeOf<typeof optionalFields>

const machineRecord: Schema<MachineRecord> = {
  write: (writer, value) => {
    requiredFields.write(writer, value)
    optionalFields.write(writer, value)
  },
  read: (reader) => {
    const required = requiredFields.read(reader)
    return { ...required, publicKey: Uint8Array.from(required.publicKey), ...optionalFields.read(reader) }
  },
}

/** In the order in which they joined. */
export const machinesRecord = list(machineRecord)

/** `replaced`: another key took the record over. */
export const retiredRecord = struct({ name: text, reason: oneOf(['removed', 'replaced'] as const), atMs: uint })
export type RetiredRecord = TypeOf<typeof retiredRecord>

const tokenFields = {
  id: text,
  /** SHA-256 of the secret's UTF-8 bytes. */
  secretHash: fixed(32),
  role: oneOf(machineRoles),
  /** 0: no limit. */
  usesMax: uint,
}

const tokenRecord = struct({ ...tokenFields, createdMs: uint, expiresMs: uint, uses: uint, isRevoked: bool })
export type TokenRecord = TypeOf<typeof tokenRecord> & { readonly creator?: TokenCreator | undefined }

/** Cluster version 5. A node that creates a token has neither field. */
const tokenCreator = sparse({ user: struct({ name: text, number: uint }), parent: credentialParent })
export type TokenCreator = TypeOf<typeof tokenCreator>

/** The oldest token first. They are void in any other incarnation of the cluster. */
export const tokensRecord = trailing(struct({ incarnation: uint, tokens: list(tokenRecord) }), {
  creators: list(struct({ id: text, creator: tokenCreator })),
})

const authorityFields = {
  /** PEM. */
  cert: text,
  /** The nonce, the CA's key encrypted under the master key, and the tag. */
  sealedKey: bytes,
  /** The lifetime of the certificates that it issues. */
  certificateMs: uint,
  /** The access keys that `server` machines receive. Each may be empty. */
  adminKeyId: text,
  s3KeyId: text,
}

/** The user who had a key when it was imported. Without one, the name is empty. */
const keyOwner = struct({ name: text, number: uint })
export type KeyOwner = TypeOf<typeof keyOwner>

export const authorityRecord = struct({
  ...authorityFields,
  /** The check value of the master key that an operator has exported, or empty. */
  exportedCheck: text,
  adminUser: keyOwner,
  s3User: keyOwner,
})
export type AuthorityRecord = TypeOf<typeof authorityRecord>

const now = { nowMs: uint }
const location = { host: text, port: uint }

export const machineCommands = {
  ...endpointCommands,
  importAuthority: { tag: 320, body: trailing(struct({ ...now, ...authorityFields }), { masterKeyCheck: text }) },
  noteMasterKeyExport: { tag: 321, body: struct({ ...now, check: text }) },
  /** Ignored if the same token exists. */
  createToken: { tag: 322, body: trailing(struct({ ...now, ...tokenFields, ttlMs: uint }), { creator: tokenCreator }) },
  revokeToken: { tag: 323, body: struct({ ...now, id: text }) },
  /** Uses the token and binds a name to the key. Ignored if a machine has that key. Empty texts are absent values. */
  joinMachine: {
    tag: 324,
    body: trailing(
      struct({
        ...now,
        tokenId: text,
        publicKey: bytes,
        name: text,
        ...location,
        zone: text,
        s3Names: list(text),
        /** Existing nodes that the machine takes over. */
        storageIds: list(text),
        metaId: text,
        /** The key of the machine that has those storage nodes, which the leader found not to be running. */
        replacesKey: bytes,
      }),
      {
        /** Cluster version 5. How many new storage nodes it gets if it takes over none. Default: 1. */
        storageCount: uint,
      },
    ),
  },
  /** Starts new certificates at the entry's time, for these names. */
  renewMachine: { tag: 325, body: struct({ ...now, publicKey: bytes, ...location, s3Names: list(text) }) },
  /** Ignored unless `id` is the machine's member. */
  noteLostMember: { tag: 326, body: struct({ ...now, publicKey: bytes, id: text }) },
}
