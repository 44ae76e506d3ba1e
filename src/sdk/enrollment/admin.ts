/** Implements `store.admin.authority` and `store.admin.tokens`. */

import { toHex, utf8 } from '../../base/bytes.ts'
import { enrollmentLimits, machineRoles } from '../../model/enrollment/machines.ts'
import { formatToken, tokenIdBytes, tokenSecretBytes, tokenStates } from '../../model/enrollment/token.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { nameOf } from '../../wire/checks.ts'
import { pick } from '../call/required-fields.ts'
import { within } from '../call/scope.ts'
import { checkText, checkWholeNumber } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { AuthorityAdmin, EnrollmentAdmin, TokensAdmin } from './types.ts'

/** On the wire, 0 stands for an absent value. */
function positive(value: number | undefined, what: string): number {
  if (value === undefined) return 0
  checkWholeNumber(value, what)
  if (value > 0) return value
  throw new StoreError('INVALID_ARGUMENT', `${what} must be at least 1`)
}

function createAuthority({ clock }: Env, meta: MetaCaller): AuthorityAdmin {
  return {
    import: (options) =>
      within(clock, options, 'import the CA', async (signal) => {
        const { ca, caKey, adminKeyId = '', s3KeyId = '' } = options
        for (const [name, value] of Object.entries({ ca, caKey, adminKeyId, s3KeyId })) checkText(value, name)
        const certificateMs = positive(options.certificateMs, 'certificateMs')
        // In another mode, this connection could carry the CA's key in plain text.
        const { mode } = await meta.call('securityStatus', {}, { signal })
        if (mode !== 'required') {
          const message = `import the CA: the security mode is ${mode}: secure the cluster with the mode required first`
          throw new StoreError('CONDITION_FAILED', message)
        }
        await meta.call('importAuthority', { ca, caKey, adminKeyId, s3KeyId, certificateMs }, { signal })
      }),
    noteMasterKeyExport: (check, options = {}) =>
      within(clock, options, 'record the export of the master key', async (signal) => {
        checkText(check, 'the check value')
        await meta.call('noteMasterKeyExport', { check }, { signal })
      }),
  }
}

function createTokens({ clock, entropy, crypto }: Env, meta: MetaCaller): TokensAdmin {
  return {
    create: (options = {}) =>
      within(clock, options, 'create a token', async (signal) => {
        if (crypto === undefined) throw new StoreError('INTERNAL', 'create a token: this client cannot hash')
        const { role = 'server' } = options
        checkText(role, 'the role')
        const ttlMs = positive(options.ttlMs, 'ttlMs') || enrollmentLimits.tokenMsDefault
        const usesMax = positive(options.uses, 'uses')
        const [id, secret] = [toHex(entropy.bytes(tokenIdBytes)), toHex(entropy.bytes(tokenSecretBytes))]
        const request = { id, secretHash: crypto.sha256(utf8(secret)), role, ttlMs, usesMax }
        const { caHash, expiresMs } = await meta.call('createToken', request, { signal })
        return {
          token: formatToken({ caHash, id, secret, ...(role === 'witness' && { isWitness: true }) }),
          id,
          expiresMs,
        }
      }),
    list: (options = {}) =>
      within(clock, options, 'list tokens', async (signal) =>
        (await meta.call('listTokens', {}, { signal })).tokens.map((token) => ({
          id: token.id,
          role: nameOf(token.role, machineRoles, 'role'),
          state: nameOf(token.state, tokenStates, 'state'),
          ...pick(token, 'createdMs', 'expiresMs', 'uses'),
          usesMax: token.usesMax || null,
          ...(token.createdBy && { createdBy: token.createdBy }),
        })),
      ),
    revoke: (id, options = {}) =>
      within(clock, options, 'revoke a token', async (signal) => {
        checkText(id, 'the token id')
        await meta.call('revokeToken', { name: id }, { signal })
      }),
  }
}

export function createEnrollmentAdmin(env: Env, meta: MetaCaller): EnrollmentAdmin {
  return { authority: createAuthority(env, meta), tokens: createTokens(env, meta) }
}
