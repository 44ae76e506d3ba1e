/** Certificates for tests, made in memory. For files, use src/main/certs/directory.ts. */

import {
  type CertificateAndKey,
  type CertificateRequest,
  createAuthority,
  dayMs,
  issueCertificate,
} from '../../src/drivers/tls/issue.ts'
import { loadMaterial } from '../../src/drivers/tls/material.ts'
import type { TlsMaterial } from '../../src/drivers/tls/types.ts'
import type { NodeRole } from '../../src/model/access/security.ts'

export type TestRequest = Partial<Omit<CertificateRequest, 'role' | 'node'>>

export interface TestAuthority {
  /** The CA's certificate as PEM text. */
  readonly ca: string
  /** The material of a client without a certificate. */
  readonly trust: TlsMaterial
  /** PEM texts. The hosts default to localhost, 127.0.0.1 and ::1. */
  issue(role: NodeRole, node: string, request?: TestRequest): Promise<CertificateAndKey & { readonly ca: string }>
  /** The same as material. It may be expired or not yet valid. */
  material(role: NodeRole, node: string, request?: TestRequest): Promise<TlsMaterial>
}

/** A validity period that ended yesterday. */
export function expired(): TestRequest {
  return { notBeforeMs: Date.now() - 2 * dayMs, notAfterMs: Date.now() - dayMs }
}

export async function testAuthority(cluster = 'test'): Promise<TestAuthority> {
  const authority = await createAuthority(cluster, { notBeforeMs: Date.now() - 365 * dayMs })
  const ca = authority.cert
  const issue: TestAuthority['issue'] = async (role, node, request) => ({
    ca,
    ...(await issueCertificate(authority, { role, node, hosts: ['localhost', '127.0.0.1', '::1'], ...request })),
  })
  return {
    ca,
    trust: { ca, own: undefined },
    issue,
    material: async (role, node, request) =>
      loadMaterial(await issue(role, node, request), { nowMs: request?.notBeforeMs }),
  }
}
