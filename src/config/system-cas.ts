/** The certificate authorities that this machine trusts. */

import { readFileSync } from 'node:fs'
import { rootCertificates } from 'node:tls'

/** Of Debian and Alpine, and of Red Hat. They include a company's own CAs, which those of Node.js do not. */
const systemFiles = ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt']

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** As PEM text. A machine without a list of its own gets that of Node.js. */
export function systemCas(): string {
  return systemFiles.map(textOf).find(Boolean) ?? `${rootCertificates.join('\n')}\n`
}
