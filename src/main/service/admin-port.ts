/** The port on which a service answers /livez, /readyz and /metrics. With a certificate, it speaks HTTP and HTTPS. */

import { type AdminPage, type AdminSecurity, listenAdmin } from '../../drivers/http/http-admin.ts'
import type { ServerCertificate } from '../../drivers/http/http-or-https.ts'
import type { WatchedCertificate } from '../../drivers/tls/web-certificate.ts'
import { addressOf } from '../../model/address.ts'
import type { ServiceSettings } from './settings.ts'

export interface AdminPort {
  readonly port: number
  readonly url: string
  close(): Promise<void>
}

export function originOf(isHttps: boolean, host: string, port: number): string {
  return `${isHttps ? 'https' : 'http'}://${addressOf(host, port)}`
}

function materialOf({ current }: WatchedCertificate): AdminSecurity['server'] {
  let last: ServerCertificate = { own: undefined }
  return {
    material: () => {
      const { cert: chain, key } = current()
      if (last.own?.chain !== chain || last.own.key !== key) last = { own: { chain, key } }
      return last
    },
  }
}

/** Undefined if the settings have no such port. Throws PORT_IN_USE or USAGE. */
export async function listenAdminPort(
  { admin, metricsToken }: Pick<ServiceSettings, 'admin' | 'metricsToken'>,
  certificate: WatchedCertificate | undefined,
  page: Pick<AdminPage, 'notReady' | 'notReadyPassive' | 'metrics' | 'isPublicReason'>,
): Promise<AdminPort | undefined> {
  if (admin === undefined) return undefined
  const security = certificate && { server: materialOf(certificate), metricsToken, audit: undefined }
  const server = await listenAdmin(admin.host, admin.port, { ...page, cluster: () => undefined, security })
  return { ...server, url: originOf(certificate !== undefined, admin.host, server.port) }
}
