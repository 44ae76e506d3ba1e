/** The gRPC port of a gateway, with the Objects service, health and reflection. */

import { createGrpcServer, type GrpcServerOptions } from '../../drivers/grpc/server.ts'
import type { ServerSecurity, TlsMaterial } from '../../drivers/tls/types.ts'
import type { WatchedCertificate } from '../../drivers/tls/web-certificate.ts'
import { bindObjects, type ObjectsParts } from '../../gateway/grpc/objects-service.ts'
import { objectsMethods } from '../../wire/objects-methods.ts'

/** On a slow link, a ping waits behind megabytes of an object. A call that stalls has its own timeout. */
const pingTimeoutMs = 30 * 60_000

export interface ObjectsPort {
  readonly port: number
  close(graceMs: number): Promise<void>
}

/** The certificate may come from any CA, so it names no node. The port trusts no client certificate. */
function securityOf({ current }: WatchedCertificate): ServerSecurity {
  const identity = { cluster: '', role: 'gateway', node: '', notBeforeMs: 0, notAfterMs: 0 } as const
  let last: TlsMaterial = { ca: undefined, own: undefined }
  return {
    material: () => {
      const { cert: chain, key } = current()
      if (last.own?.chain !== chain || last.own.key !== key) last = { ca: undefined, own: { chain, key, identity } }
      return last
    },
    mode: () => 'required',
    onChange: () => () => undefined,
  }
}

/** With a certificate, the port refuses plain text. Throws PORT_IN_USE or USAGE. */
export async function listenObjects(
  address: string,
  certificate: WatchedCertificate | undefined,
  parts: ObjectsParts & Required<Pick<GrpcServerOptions, 'log' | 'metrics' | 'ready'>>,
): Promise<ObjectsPort> {
  const { log, metrics, ready } = parts
  const security = certificate && securityOf(certificate)
  const server = createGrpcServer({
    log,
    metrics,
    ready,
    security,
    pingTimeoutMs,
    lane: false,
    bulkPaths: [objectsMethods.put.path],
  })
  bindObjects(server, parts)
  const port = await server.listen(address).catch(async (error: unknown) => {
    await server.close(0)
    throw error
  })
  server.setServing(true)
  return { port, close: (graceMs) => server.close(graceMs) }
}
