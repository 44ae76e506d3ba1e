/** Implements `store.access.roles`. */

import { checkSessionSeconds, sessionLimits } from '../../model/access/identity.ts'
import type { StoreError } from '../../model/errors.ts'
import { checkedToken, roleArn, roleNameOf, roleNotFound } from '../../model/roles/rules.ts'
import { checkedRole, type StoredRoleSettings } from '../../model/roles/settings.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { afterUnknown, checkName, documentText } from '../access/values.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { ExchangeOptions, RoleEntry, Roles, RoleSession, WebIdentity } from './types.ts'

/** The leader may wait 5 s for the provider. */
const exchangeAttemptMs = 8_000

function entryOf({ name, revision, settings, isUserRemoved }: holdfast.v1.Role): RoleEntry {
  return { name, arn: roleArn(name), revision, settings: JSON.parse(settings) as StoredRoleSettings, isUserRemoved }
}

export function webIdentityOf(sent: holdfast.v1.WebIdentity.$Properties | null | undefined): WebIdentity {
  return { issuer: sent?.issuer ?? '', subject: sent?.subject ?? '', displayName: sent?.displayName ?? '' }
}

function requestOf(token: string, options: ExchangeOptions): holdfast.v1.ExchangeTokenRequest.$Properties {
  const { role, durationSeconds = sessionLimits.secondsDefault, policy, client } = options
  const { sessionName = '', renewalSecret = '' } = options
  checkText(token, 'the web identity token')
  if (role !== undefined) checkText(role, 'the role')
  checkSessionSeconds(durationSeconds)
  checkText(sessionName, 'the session name')
  checkText(renewalSecret, 'the renewal secret')
  return {
    token: checkedToken(token),
    role: role === undefined ? '' : roleNameOf(role),
    policy: policy === undefined ? null : documentText(policy),
    ...(client && {
      client: { sourceIp: client.sourceIp ?? '', isTls: client.isTls, tlsVersion: client.tlsVersion ?? '' },
    }),
    durationSeconds,
    sessionName,
    renewalSecret,
  }
}

function sessionOf(reply: holdfast.v1.ExchangeTokenReply): RoleSession {
  const { accessKeyId, secretAccessKey, sessionToken } = reply
  const { expiresMs, durationSeconds, role, audience, user, groups, consoleLogin } = reply
  const facts = { expiresMs, durationSeconds, role, audience, user, groups, consoleLogin }
  return { credentials: { accessKeyId, secretAccessKey, sessionToken }, ...facts, ...webIdentityOf(reply.identity) }
}

export function createRoles({ clock }: Env, meta: MetaCaller): Roles {
  return {
    put: (name, settings, options = {}) =>
      within(clock, options, 'put the role', async (signal) => {
        checkName(name, 'role')
        await meta.call('putRole', { name, settings: JSON.stringify(checkedRole(settings)) }, { signal })
      }),
    get: (name, options = {}) =>
      within(clock, options, 'get the role', async (signal) => {
        checkName(name, 'role')
        const [first] = (await meta.call('listRoles', { name }, { signal })).roles
        if (first?.name !== name) throw roleNotFound(name)
        return entryOf(first)
      }),
    list: (options = {}) =>
      within(clock, options, 'list roles', async (signal) => {
        const roles: RoleEntry[] = []
        let name = ''
        do {
          const page = await meta.call('listRoles', { name }, { signal })
          roles.push(...page.roles.map(entryOf))
          name = page.next
        } while (name !== '')
        return roles
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the role', async (signal) => {
        checkName(name, 'role')
        await meta.call('deleteRole', { name }, { signal, afterUnknown })
      }),
    exchange: (token, options = {}) =>
      within(clock, options, 'exchange the web identity token', async (signal) => {
        const final = ({ code, details }: StoreError): boolean =>
          details.reason === 'provider-down' || (code === 'OVERLOADED' && options.client !== undefined)
        const call = { signal, final, attemptMs: exchangeAttemptMs }
        return sessionOf(await meta.call('exchangeToken', requestOf(token, options), call))
      }),
  }
}
