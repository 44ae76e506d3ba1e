/** What the audit log says about the calls for the CA, the master key and tokens. */

import { isTokenId } from '../../model/enrollment/token.ts'

/** A whole token that was given by mistake stays out of the log. */
function tokenSubject(id: string): string {
  return `token/${isTokenId(id) ? id : '?'}`
}

export const enrollmentRules = {
  importAuthority: {},
  noteMasterKeyExport: {},
  getMasterKeyStatus: {},
  rotateMasterKey: {
    subject: ({ check }: { readonly check: string }) => `master-key/${check.length === 16 ? check : '?'}`,
  },
  cancelKeyRotation: {},
  retireMasterKeys: {},
  createToken: {
    subject: ({ id, role }: { readonly id: string; readonly role: string }) => `${tokenSubject(id)} role/${role}`,
  },
  listTokens: {},
  revokeToken: { subject: ({ name }: { readonly name: string }) => tokenSubject(name) },
}
