/** A file with a web identity token, which a client uses in place of an access key (docs/operating/sso.md). */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { readSmallFile } from '../small-file.ts'

export interface WebIdentitySettings {
  /** It is read again for each renewal. */
  readonly tokenFile: string
  /** A name or an ARN. Default: the only role with the token's issuer and audience. */
  readonly role?: string | undefined
}

export const tokenFileVariable = 'HOLDFAST_WEB_IDENTITY_TOKEN_FILE'
export const roleVariable = 'HOLDFAST_ROLE_ARN'

/** Throws USAGE. */
export function checkedWebIdentity(
  given: Partial<WebIdentitySettings>,
  name = 'webIdentity.tokenFile',
): WebIdentitySettings {
  const { tokenFile, role } = { ...given }
  // A token in place of the path must not reach an error message.
  if (typeof tokenFile === 'string' && tokenFile !== '' && !tokenFile.startsWith('eyJ')) return { tokenFile, role }
  throw new StoreError('USAGE', `${name} is missing or not a path: name the file that holds the token`)
}

export function webIdentityOfEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
): WebIdentitySettings | undefined {
  const { [tokenFileVariable]: tokenFile = '', [roleVariable]: role = '' } = environment
  if (tokenFile === '' && role === '') return undefined
  return checkedWebIdentity({ tokenFile, role: role || undefined }, tokenFileVariable)
}

/** Throws UNAUTHENTICATED. */
export function readWebIdentityToken(path: string): string {
  try {
    return readSmallFile(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new StoreError('UNAUTHENTICATED', `cannot read the web identity token in ${quote(path)}: ${code ?? message}`)
  }
}
