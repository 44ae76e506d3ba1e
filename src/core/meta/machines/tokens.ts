/** Join tokens: their creation, use and revocation. The leader checks a token's secret before it proposes a join. */

import { equalBytes } from '../../../base/bytes.ts'
import { enrollmentLimits, witnessMachineVersion } from '../../../model/enrollment/machines.ts'
import { isTokenId, type TokenState } from '../../../model/enrollment/token.ts'
import { quote } from '../../../model/names.ts'
import type { RecordReader } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { readTokens } from './read.ts'
import { machineKeys, type TokenRecord, tokensRecord } from './schema.ts'

const advice = 'get a new one with "holdfast token create"'

export const unknownToken: string = `the token is wrong, or a restore has voided it: ${advice}`

export function tokenState({ isRevoked, uses, usesMax, expiresMs }: TokenRecord, nowMs: number): TokenState {
  if (isRevoked) return 'revoked'
  if (usesMax > 0 && uses >= usesMax) return 'used'
  return nowMs >= expiresMs ? 'expired' : 'valid'
}

/** Refuses with UNAUTHENTICATED and the cause. */
export function validToken(reader: RecordReader, id: string, nowMs: number): TokenRecord {
  const token = readTokens(reader).find((one) => one.id === id) ?? refuse('UNAUTHENTICATED', unknownToken)
  const state = tokenState(token, nowMs)
  if (state === 'valid') return token
  const causes = {
    revoked: 'was revoked',
    used: `is used up (it allowed ${token.usesMax} ${token.usesMax === 1 ? 'join' : 'joins'})`,
    expired: `expired ${Math.ceil((nowMs - token.expiresMs) / 60_000)} min ago`,
  }
  return refuse('UNAUTHENTICATED', `token ${id} ${causes[state]}: ${advice}`)
}

function putTokens(tx: Transaction, tokens: readonly TokenRecord[]): void {
  const creators = tokens.flatMap(({ id, creator }) => (creator === undefined ? [] : { id, creator }))
  const { incarnation } = tx.cluster()
  tx.put(machineKeys.tokens(), tokensRecord, { incarnation, tokens, ...(creators.length > 0 && { creators }) })
}

export function createToken(tx: Transaction, command: Extract<Command, { kind: 'createToken' }>): void {
  const { id, secretHash, role, usesMax, ttlMs, creator } = command
  const { tokensMax, tokenMsMax } = enrollmentLimits
  demand(isTokenId(id), `token id ${quote(id)} is not valid: use 12 hex digits`)
  demand(ttlMs > 0 && ttlMs <= tokenMsMax, 'a token must last more than 0 s and at most 3650 days')
  if (role === 'witness' && tx.cluster().version < witnessMachineVersion) {
    refuse('INCOMPATIBLE_VERSION', `a witness needs cluster version ${witnessMachineVersion}: run "holdfast upgrade"`)
  }
  const tokens = [...readTokens(tx)]
  const same = tokens.find((one) => one.id === id)
  if (same !== undefined) {
    if (equalBytes(same.secretHash, secretHash)) return
    refuse('ALREADY_EXISTS', `token ${id} exists: create the token again`)
  }
  // A token that has ended stays as long as there is room, so that a join with it is told the cause.
  if (tokens.length >= tokensMax) {
    const ended = tokens.findIndex((one) => tokenState(one, tx.nowMs) !== 'valid')
    if (ended < 0) refuse('QUOTA_EXCEEDED', `${tokensMax} tokens are valid, which is the limit: revoke some`)
    tokens.splice(ended, 1)
  }
  const times = { createdMs: tx.nowMs, expiresMs: tx.nowMs + ttlMs }
  putTokens(tx, [...tokens, { id, secretHash, role, usesMax, ...times, uses: 0, isRevoked: false, creator }])
}

export function changeToken(tx: Transaction, id: string, change: Partial<TokenRecord>): void {
  const tokens = readTokens(tx)
  const at = tokens.findIndex((one) => one.id === id)
  const token = tokens[at] ?? refuse('NOT_FOUND', `there is no token ${quote(id)}: "holdfast token ls" lists them`)
  putTokens(tx, tokens.with(at, { ...token, ...change }))
}
