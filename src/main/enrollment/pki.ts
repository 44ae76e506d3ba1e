/** The Pki port, on the TLS drivers. */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import {
  generateMachineKey,
  publicKeyOf,
  signChallenge,
  verifyChallenge,
} from '../../drivers/enrollment/machine-key.ts'
import { hostsOf, identityOf, namesHost, validityOf } from '../../drivers/tls/identity.ts'
import { certifyKey, hashOfCertificate, hashOfRenewed, renewAuthority } from '../../drivers/tls/issue.ts'
import { parseCertificates } from '../../drivers/tls/pem.ts'
import type { Certificate, MachineKey, Pki } from '../../server/enrollment/ports.ts'

export function describeCertificate(certificate: X509Certificate): Certificate {
  return {
    pem: certificate.toString(),
    hash: hashOfCertificate(certificate),
    role: identityOf(certificate)?.role,
    hosts: hostsOf(certificate),
    publicKey: certificate.publicKey.export({ type: 'spki', format: 'der' }),
    ...validityOf(certificate),
    issuedMs: identityOf(certificate)?.issuedMs ?? validityOf(certificate).notBeforeMs,
    renews: hashOfRenewed(certificate),
    names: (host) => namesHost(certificate, host),
    isSignedBy: ({ pem }) => certificate.verify(new X509Certificate(pem).publicKey),
  }
}

function keyOf(text: string): MachineKey {
  const key = createPrivateKey(text)
  return {
    pem: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
    publicKey: publicKeyOf(key),
    sign: (challenge) => signChallenge(key, challenge),
  }
}

export const nodePki: Pki = {
  issue: certifyKey,
  renewAuthority,
  verify: verifyChallenge,
  generateKey: () => keyOf(generateMachineKey()),
  parseKey: (text) => {
    try {
      const key = keyOf(text)
      // The file stores the public key too, so only a signature shows a changed private part.
      return verifyChallenge(key.publicKey, key.publicKey, key.sign(key.publicKey)) ? key : undefined
    } catch {
      return undefined
    }
  },
  parseCertificates: (text) => {
    try {
      return parseCertificates({ name: 'the certificate', text }).map(describeCertificate)
    } catch {
      return []
    }
  },
}
