/** Asks for temporary keys, and reads the limits of a key from a reply. */

import { checkSessionName, checkSessionSeconds, sessionLimits } from '../../model/access/identity.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { AssumeRoleOptions, KeyLimits, TemporaryKey } from './identity-types.ts'
import { documentText } from './values.ts'

export function assumeRole(
  { clock }: Env,
  meta: MetaCaller,
  client: holdfast.v1.GatewayClient.$Properties | null,
  options: AssumeRoleOptions = {},
): Promise<TemporaryKey> {
  return within(clock, options, 'get a temporary key', async (signal) => {
    const { durationSeconds = sessionLimits.secondsDefault, sessionName = '' } = options
    checkSessionSeconds(durationSeconds)
    checkText(sessionName, 'the session name')
    checkSessionName(sessionName)
    const policy = options.policy === undefined ? null : documentText(options.policy)
    const reply = await meta.call(
      'assumeRole',
      { durationSeconds, sessionName, policy, ...(client && { client }) },
      { signal },
    )
    const { accessKeyId, secretAccessKey, sessionToken, expiresMs, user } = reply
    return { accessKeyId, secretAccessKey, sessionToken, expiresMs, user }
  })
}

export function limitsOf(limits: holdfast.v1.KeyLimits.$Properties): KeyLimits {
  return {
    policy: limits.policy ?? null,
    isTemporary: limits.isTemporary === true,
    isConsoleLogin: limits.isConsoleLogin === true,
    sessionName: limits.sessionName || null,
    role: limits.role || null,
    expiresMs: limits.expiresMs || null,
  }
}
