/** The EnrollmentDriver port of a meta node. */

import { X509Certificate } from 'node:crypto'
import type { Authority, EnrollmentDriver } from '../../ports/security/enrollment.ts'
import { certifyKey, hashOfCertificate, hashOfRenewed, isCertificateHost, issuerOf } from '../tls/issue.ts'
import { parseCertificates, parsePrivateKey, refused } from '../tls/pem.ts'
import type { TlsMaterial } from '../tls/types.ts'
import { isAddressTaken, probeAddress } from './address-proof.ts'
import { verifyChallenge } from './machine-key.ts'

function checkAuthority({ cert, key }: Authority, material: TlsMaterial): Authority {
  const privateKey = parsePrivateKey({ name: 'the CA key', text: key })
  const ca = parseCertificates({ name: 'the CA', text: cert }).find((one) => one.checkPrivateKey(privateKey))
  if (ca === undefined) throw refused({ name: 'the CA key' }, 'does not match the CA')
  // During a rotation, the leader trusts the new CA before that has signed its certificate.
  const trusted = parseCertificates({ name: "the leader's CA", text: material.ca ?? '' })
  if (!trusted.some(({ raw }) => raw.equals(ca.raw))) {
    throw refused({ name: 'this CA' }, "is not in the leader's CA file: import the CA of this cluster")
  }
  const authority = { cert: ca.toString(), key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString() }
  const { cluster } = issuerOf(authority)
  if (cluster !== material.own?.identity.cluster) throw refused({ name: 'this CA' }, `is that of cluster ${cluster}`)
  return authority
}

/** A certificate ends no later than its CA, so a renewed one from the node's CA file is preferred. */
function renewed(authority: Authority, { ca = '' }: TlsMaterial): Authority {
  const hash = hashOfCertificate(new X509Certificate(authority.cert))
  const found = parseCertificates({ name: "the leader's CA", text: ca }).find((one) => hashOfRenewed(one) === hash)
  return { ...authority, cert: found?.toString() ?? authority.cert }
}

export function createEnrollmentDriver(material: () => TlsMaterial): EnrollmentDriver {
  return {
    checkAuthority: (authority) => checkAuthority(authority, material()),
    hashOf: (cert) => hashOfCertificate(new X509Certificate(cert)),
    isHost: isCertificateHost,
    issue: (authority, request) => certifyKey(renewed(authority, material()), request),
    verify: verifyChallenge,
    probe: probeAddress,
    isTaken: isAddressTaken,
  }
}
