/** The options for the console's login through OpenID Connect, which `console`, `up` and `server` share. */

import { type ConfigOption, file, text } from './option.ts'

export const oidcOptions: readonly ConfigOption[] = [
  text('oidc-issuer', 'URL', 'offer login to the console through this OpenID Connect provider'),
  text('oidc-client-id', 'ID', "the console's client id at the provider"),
  file('oidc-client-secret-file', 'file with the client secret (default: a public client)'),
  text('oidc-role', 'NAME', 'role for these logins (default: the only one with this issuer and client id)'),
  text(
    'oidc-scopes',
    'SCOPES',
    'comma-separated scopes besides openid (default: profile, email, and groups if the provider has it)',
  ),
  file('oidc-ca', "CA of the provider's certificate (default: the CAs that Node.js trusts)"),
]
