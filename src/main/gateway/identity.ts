/** The id, the address and the machine under which a gateway appears in the cluster's status. */

import { hostname } from 'node:os'
import { hostName, machineId } from '../../drivers/system/machine-id.ts'
import type { GatewayIdentity } from '../../model/gateways/gateways.ts'
import { packageVersion } from '../process/package-version.ts'
import { originOf } from '../service/admin-port.ts'
import type { ServingSettings } from './settings.ts'

const idLengthMax = 63

/** `HOST-PORT`. A long name loses its start, because the names of Kubernetes pods differ at their end. */
export function defaultGatewayId(host: string, port: number): string {
  const [label = ''] = host.toLowerCase().split('.')
  return `${label.replaceAll(/[^a-z\d_-]/g, '-')}-${port}`.slice(-idLengthMax).replace(/^[_-]+/, '')
}

/** `port` is the one that was bound. */
export function identityOf({ id, machine, host, tls, startedMs }: ServingSettings, port: number): GatewayIdentity {
  const name = host === '0.0.0.0' || host === '::' ? encodeURIComponent(hostname()) : host
  return {
    id: id ?? defaultGatewayId(hostname(), port),
    address: originOf(tls !== undefined, name, port),
    version: packageVersion(),
    startedMs,
    machine: { name: machine ?? hostName(), declared: machine !== undefined, boot: machineId() },
  }
}
