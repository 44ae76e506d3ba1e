/**
 * Session tokens (docs/formats/session-token.md). A token is sealed, not stored, so issuing one writes nothing. It
 * names its parent instead of holding rights, which are read at each use (identify.ts).
 */

import { concatBytes, fromHex, toHex, utf8 } from '../../base/bytes.ts'
import { decode, encode, struct, text, trailing, type TypeOf, uint } from '../../base/schema.ts'
import { credentialParent } from '../../core/meta/schema/access-records.ts'
import { keyText, sessionLimits } from '../../model/access/identity.ts'
import { StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { keyRingOf, type RingKey } from '../keys/ring.ts'
import type { MetaPoints } from '../state/queries.ts'

const sessionSchema = trailing(
  struct({
    user: struct({ name: text, number: uint }),
    expiresMs: uint,
    /** For the audit log. May be empty. */
    name: text,
    parent: credentialParent,
  }),
  {
    scope: text,
    /** Stands for the key id in `ownerOf`, so that a client's uploads survive the renewal of its key. */
    owner: text,
  },
)
export type Session = TypeOf<typeof sessionSchema>

export interface TokenParts {
  readonly security: NodeSecurity
  readonly points: MetaPoints
}

interface IssuedSession {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken: string
  readonly expiresMs: number
  readonly user: string
}

const format = 1
/** The format and the check value of the sealing key. */
const headBytes = 9
/** Each token has its own key, so no number of tokens repeats a key and nonce. */
const nonce = new Uint8Array(12)

function toBase64Url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '')
}

/** Accepts only the spelling that `toBase64Url` gives, so that every altered token fails. */
function fromBase64Url(token: string): Uint8Array | undefined {
  if (token.length > sessionLimits.tokenLengthMax || token.length % 4 === 1 || /[^\w-]/.test(token)) return undefined
  const bytes = Uint8Array.from(atob(token.replaceAll('-', '+').replaceAll('_', '/')), (one) => one.charCodeAt(0))
  return toBase64Url(bytes) === token ? bytes : undefined
}

/** A restore or a recovery changes this, and so ends all sessions: it may have undone a revocation. */
export function clusterLifeOf(points: MetaPoints): string {
  const cluster = points.cluster()
  return `${cluster?.clusterId}/${cluster?.incarnation}`
}

function keysOf(crypto: Crypto, root: RingKey, life: string, id: string): { sealing: Uint8Array; secret: string } {
  const base = root.derive('holdfast session tokens')
  const derive = (purpose: string): Uint8Array => crypto.hmac(base, utf8(`${purpose}\n${life}\n${id}`))
  return { sealing: derive('token'), secret: toHex(derive('secret').subarray(0, 20)) }
}

/** The caller has checked the cluster version, the session's name and its scope (`checkedScope`). */
export function issueSession({ security, points }: TokenParts, entropy: Entropy, session: Session): IssuedSession {
  const { crypto } = security
  const root = keyRingOf(security, points).current()
  if (root === undefined) {
    const message = 'temporary keys need a master key: start the meta nodes with --master-key-file'
    throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'no-master-key' } })
  }
  const accessKeyId = `HT${keyText(entropy.bytes(24))}`
  const { sealing, secret } = keysOf(crypto, root, clusterLifeOf(points), accessKeyId)
  const head = Uint8Array.of(format, ...(fromHex(root.check) ?? []))
  const sealed = concatBytes([head, crypto.encrypt(sealing, nonce, encode(sessionSchema, session), head)])
  if (sealed.length * 4 > sessionLimits.tokenLengthMax * 3) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      'the session token would be too long: use a shorter policy or fewer groups',
    )
  }
  const { expiresMs, user } = session
  return { accessKeyId, secretAccessKey: secret, sessionToken: toBase64Url(sealed), expiresMs, user: user.name }
}

/** Undefined unless this cluster issued the token for this id. */
export function openSession(
  { security, points }: TokenParts,
  id: string,
  token: string,
): { readonly session: Session; readonly secret: string } | undefined {
  const bytes = fromBase64Url(token)
  if (bytes?.[0] !== format) return undefined
  const head = bytes.subarray(0, headBytes)
  const root = keyRingOf(security, points).byCheck(toHex(head.subarray(1)))
  if (root === undefined) return undefined
  const { sealing, secret } = keysOf(security.crypto, root, clusterLifeOf(points), id)
  const plain = security.crypto.decrypt(sealing, nonce, bytes.subarray(headBytes), head)
  return plain && { session: decode(sessionSchema, plain), secret }
}
