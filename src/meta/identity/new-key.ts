/** Turns a key that a client has chosen into its stored form, and a stored key into its entry in a list. */

import { formatDate } from '../../core/auth/dates.ts'
import type { KeyRecord } from '../../core/meta/schema/access-records.ts'
import type { NewKey } from '../../core/meta/schema/commands.ts'
import { keyLimits } from '../../model/access/identity.ts'
import { checkAccessKeyId, checkSecret, versionOfKey } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Principal } from '../access/principal.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { requireLeader } from '../rpc/propose.ts'
import type { MetaPoints } from '../state/queries.ts'
import { protectSecret } from '../state/secrets.ts'
import { keyRingOf } from '../keys/ring.ts'
import { isOlderKey } from '../../core/meta/keys/uses.ts'

/** A simulated node may have no security, and then cannot store keys. */
export type AccessDeps = HandlerDeps & { readonly env: HandlerDeps['env'] & { readonly entropy?: Entropy } }

/** The end of the year 9999, which every front end can show. */
const expiresMaxMs = 253_402_300_799_999

export function cryptographyOf({ env: { security, entropy } }: AccessDeps): {
  security: NodeSecurity
  entropy: Entropy
} {
  if (security !== undefined && entropy !== undefined) return { security, entropy }
  throw new StoreError('INCOMPATIBLE_VERSION', 'this meta node has no cryptography, so it cannot store an access key')
}

/** The latest expiry of a key that the caller makes. Only an administrator with a plain key is not bound by its own. */
function latestExpiry(maker: Principal, isOwn: boolean): number {
  if (maker.kind !== 'user' || (!isOwn && maker.login === undefined)) return Number.POSITIVE_INFINITY
  return maker.expiresMs + (maker.session === undefined ? 0 : keyLimits.afterLoginMsMax)
}

function expiryOf(asked: number, latestMs: number): number {
  if (asked > expiresMaxMs) {
    throw new StoreError('INVALID_ARGUMENT', 'the key would expire after the year 9999: give milliseconds since 1970')
  }
  if (asked > latestMs) {
    const advice = 'give an earlier time, or ask an administrator'
    throw new StoreError('INVALID_ARGUMENT', `a key that you make must expire by ${formatDate(latestMs)}: ${advice}`)
  }
  return asked === 0 && Number.isFinite(latestMs) ? latestMs : asked
}

export function newKey(
  deps: AccessDeps,
  given: holdfast.v1.NewAccessKey.$Properties | null | undefined,
  maker: Principal,
  isOwn = false,
): NewKey {
  const [id, secret] = [given?.id ?? '', given?.secret ?? '']
  checkAccessKeyId(id)
  checkSecret(secret, given?.allowShortSecret === true)
  const expiresMs = expiryOf(safeCounter(given?.expiresMs ?? 0, 'expires_ms'), latestExpiry(maker, isOwn))
  // A follower's version may lag, so it redirects instead.
  requireLeader(deps)
  requireVersion(versionOfKey(id, secret), deps.machine.cluster()?.version)
  const { security, entropy } = cryptographyOf(deps)
  const sealing = { crypto: security.crypto, ring: keyRingOf(security, deps.machine.points), entropy }
  return { id, expiresMs, ...protectSecret(sealing, { accessKeyId: id, secretAccessKey: secret }) }
}

export function keyOf(points: MetaPoints, id: string, key: Omit<KeyRecord, 'user'>): holdfast.v1.AccessKey.$Properties {
  const { createdMs, expiresMs, masterKeyCheck, label = '', scope: policy = '', parent = '' } = key
  const access = points.access()
  const canSign =
    masterKeyCheck !== '' && (masterKeyCheck === access.masterKeyCheck || isOlderKey(access, masterKeyCheck))
  const role = key.login?.role.name ?? ''
  return { id, createdMs, expiresMs, canSign, label, policy, parent, role, disabled: key.disabledBy !== undefined }
}

export function keysOf(points: MetaPoints, user: string, ids: readonly string[]): holdfast.v1.AccessKey.$Properties[] {
  return ids.flatMap((id) => {
    const key = points.accessKey(id)
    return key?.user === user ? [keyOf(points, id, key)] : []
  })
}

/** The key may be revoked before the reply is built. */
export function addedKey({ machine: { points }, env }: AccessDeps, key: NewKey): holdfast.v1.AccessKey.$Properties {
  return keyOf(points, key.id, points.accessKey(key.id) ?? { ...key, createdMs: env.clock.wallMs() })
}
