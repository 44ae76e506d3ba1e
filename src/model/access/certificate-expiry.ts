/** When a certificate is reported as expiring (docs/operating/securing.md#expiring-certificates). */

const dayMs = 86_400_000

/**
 * `cluster` names the process to the cluster, and `ca` is one of its issuers. `https` is shown to the service's own
 * clients, and `client-ca` signs theirs. `installed` is that of `holdfast cert install`.
 */
export const certificateUses = ['cluster', 'ca', 'https', 'client-ca', 'installed'] as const
export type CertificateUse = (typeof certificateUses)[number]

/** The validity period of one certificate that a process depends on. */
export interface CertificateValidity {
  readonly use: CertificateUse
  readonly notBeforeMs: number
  readonly notAfterMs: number
}

/** A renewal at half or two thirds of the lifetime comes before this time, however short the certificate is. */
export function warningMs({ notBeforeMs, notAfterMs }: CertificateValidity): number {
  return notAfterMs - Math.min(30 * dayMs, (notAfterMs - notBeforeMs) / 4)
}

export function criticalMs({ notBeforeMs, notAfterMs }: CertificateValidity): number {
  return notAfterMs - Math.min(dayMs, (notAfterMs - notBeforeMs) / 10)
}

/** A chain has at most 9 certificates. */
const reportedMax = 16

/** What another process has reported, without the uses that only a later release knows. */
export function reportedCertificates(
  reported: readonly { readonly use: string; readonly notBeforeMs: number; readonly notAfterMs: number }[],
): CertificateValidity[] {
  return reported.slice(0, reportedMax).flatMap(({ use: text, notBeforeMs, notAfterMs }) => {
    const use = certificateUses.find((one) => one === text)
    return use === undefined ? [] : [{ use, notBeforeMs, notAfterMs }]
  })
}
