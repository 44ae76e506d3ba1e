/** Limits and rules for scoped and temporary keys. The SDK checks them for a quick answer, and the meta nodes again. */

import { utf8Length } from '../../base/bytes.ts'
import { StoreError } from '../errors.ts'

/** The cluster version that adds groups, scoped keys and session tokens. */
export const identityVersion = 4
/** From this cluster version, a user may choose the id of its own key, and a key can be disabled without its descendants. */
export const serviceAccountsVersion = 7

export const keyLimits = {
  labelBytesMax: 128,
  policyBytesMax: 4_096,
  /** How long a key may outlive the console login that made it, because a provider reports no departures. */
  afterLoginMsMax: 90 * 86_400_000,
} as const

/** The durations and the size of the policy are those of AWS STS. */
export const sessionLimits = {
  secondsMin: 900,
  secondsDefault: 3_600,
  secondsMax: 43_200,
  policyBytesMax: 2_048,
  /** Fits the 8 KiB that proxies allow for a header. */
  tokenLengthMax: 8_000,
} as const

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export function checkLabel(label: string): void {
  if (utf8Length(label) <= keyLimits.labelBytesMax && !/\p{Cc}/u.test(label)) return
  invalid(`the label is not valid: use at most ${keyLimits.labelBytesMax} bytes without control characters`)
}

export function checkSessionSeconds(seconds: number): void {
  if (Number.isInteger(seconds) && seconds >= sessionLimits.secondsMin && seconds <= sessionLimits.secondsMax) return
  invalid('the duration of a temporary key is not valid: use whole seconds, from 15 minutes to 12 hours')
}

export function checkSessionName(name: string): void {
  if (/^[\w+=,.@-]{0,64}$/.test(name)) return
  invalid('the session name is not valid: use at most 64 letters, digits and _+=,.@-')
}

/** 32 symbols, so that each byte selects one without bias. Shells, URLs and YAML need no quotes for them. */
const symbols = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'

/** For ids and secrets: one symbol, with 5 bits, for each byte. */
export function keyText(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => symbols[byte % symbols.length]).join('')
}
