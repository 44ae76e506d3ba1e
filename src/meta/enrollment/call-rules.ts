/** What the audit log says about the calls for the CA and for tokens. */

import { isTokenId } from '../../model/enrollment/token.ts'

/** A whole token that was given by mistake stays out of the log. */
function tokenSubject(id: string): string {
  return `token/${isTokenId(id) ? id : '?'}`
}

export const enrollmentRules = {
  importAuthority: {},
  noteMasterKeyExport: {},
  createToken: {
    subject: ({ id, role }: { readonly id: string; readonly role: string }) => `${tokenSubject(id)} role/${role}`,
  },
  listTokens: {},
  revokeToken: { subject: ({ name }: { readonly name: string }) => tokenSubject(name) },
}
