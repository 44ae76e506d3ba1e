/** The WebIdentityDriver port. Its parts load with the first token, because most nodes never see one. */

import type { WebIdentityDriver } from '../../ports/security/web-identity.ts'

export const webIdentityDriver: WebIdentityDriver = {
  fetch: async (request) => (await import('./fetch-document.ts')).fetchDocument(request),
  decode: async (token) => (await import('./signatures.ts')).decodeToken(token),
  isSignedBy: async (token, keys) => (await import('./signatures.ts')).isSignedBy(token, keys),
}
