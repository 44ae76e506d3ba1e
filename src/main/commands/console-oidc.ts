/** Checks the `--oidc-` options, without calling the provider. */

import { oidcOptions } from '../../config/options/oidc.ts'
import { readSecret } from '../../config/secrets.ts'
import type { ProviderSettings } from '../../drivers/oidc/login-provider.ts'
import { isAccessName } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { isProviderUrl } from '../../model/roles/rules.ts'

export interface OidcSettings extends ProviderSettings {
  readonly role: string | undefined
  /** The options as they were given, by name. */
  readonly flags: Readonly<Record<string, string>>
}

function usage(message: string): never {
  throw new StoreError('USAGE', message)
}

/** Reads the file now to check it, and again at each login, so that a change needs no restart. */
function readerOf(kind: string, path: string | undefined, form: RegExp, problem: string): () => string | undefined {
  const read = (): string | undefined => {
    const text = path === undefined ? undefined : readSecret(kind, path)
    return text === undefined || form.test(text) ? text : usage(`the ${kind} file ${problem}`)
  }
  read()
  return read
}

/** `valueOf` gives an option by its name. Undefined if none is set. Throws USAGE. */
export function oidcSettings(valueOf: (name: string) => unknown, isSecure: boolean): OidcSettings | undefined {
  const flags: Record<string, string> = {}
  for (const { name } of oidcOptions) {
    const value = valueOf(name)
    if (typeof value === 'string') flags[name] = value
  }
  if (Object.keys(flags).length === 0) return undefined
  const { 'oidc-issuer': issuer, 'oidc-client-id': clientId, 'oidc-role': role } = flags
  if (!issuer || !clientId) usage('single sign-on needs both --oidc-issuer and --oidc-client-id')
  if (!isProviderUrl(issuer) || /\?|\/\.well-known\//.test(issuer)) {
    usage('--oidc-issuer is not an issuer: give its https:// URL, without /.well-known/openid-configuration')
  }
  if (role !== undefined && !isAccessName(role)) usage('--oidc-role is not the name of a role')
  if (!isSecure) usage('--oidc-issuer needs a cluster with TLS: use "holdfast up --secure", or give the console --ca')
  return {
    issuer,
    clientId,
    role,
    scopes: flags['oidc-scopes']?.split(/[\s,]+/).filter((scope) => scope !== ''),
    readSecret: readerOf(
      'client secret',
      flags['oidc-client-secret-file'],
      /^[ -~]+$/,
      'must hold one line of ASCII text',
    ),
    readCa: readerOf("provider's CA", flags['oidc-ca'], /-----BEGIN CERTIFICATE-----/, 'holds no PEM certificate'),
    flags,
  }
}
