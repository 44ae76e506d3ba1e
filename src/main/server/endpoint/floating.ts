/** Composes a server's floating address from real sockets and processes. */

import { connectionsTo } from '../../../drivers/address/connections.ts'
import { listenDatagrams } from '../../../drivers/address/datagrams.ts'
import { connectUnit } from '../../../drivers/address/unit-socket.ts'
import { shedSignal } from '../../../drivers/http/http-shed.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { addressOf } from '../../../model/address.ts'
import { FloatingAddress } from '../../../server/address/floating-address.ts'
import type { AddressEnv, AddressGateway, AddressNetwork } from '../../../server/address/ports.ts'
import { listenProblem } from '../../../server/endpoint/address-check.ts'
import type { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { httpOf, isGatewayReady } from '../../local/node-http.ts'
import type { Supervisor } from '../../supervisor/supervisor.ts'
import { localHost } from '../addresses.ts'
import type { Layout } from '../child-arguments.ts'
import type { MachineEndpoint } from './machine-endpoint.ts'
import { ownNetworks } from './probes.ts'

interface Parts extends Pick<AddressEnv, 'say'> {
  readonly env: Pick<AddressEnv, 'clock' | 'tasks'>
  readonly layout: Layout
  readonly supervisor: Supervisor
  readonly enrollment: Enrollment
}

function shedConnections({ children }: Supervisor): void {
  const { pid = 0 } = children.find(({ id, kind }) => id === 'gateway' && kind === 'gateway') ?? {}
  try {
    // A child leads a process group, which has its workers.
    if (pid !== 0) process.kill(pid === process.pid ? pid : -pid, shedSignal)
  } catch {
    // It has just ended.
  }
}

export function composeAddress(
  { env, layout, supervisor, enrollment, say }: Parts,
  endpoint: MachineEndpoint,
): FloatingAddress {
  const { nodeListen, webListen, port, s3Port, consolePort } = layout.addresses
  const network: AddressNetwork = {
    connectUnit,
    listen: (onDatagram, onError) => listenDatagrams({ host: nodeListen, port }, onDatagram, onError),
    interfaces: ownNetworks,
    connections: connectionsTo,
  }
  const gateway: AddressGateway = {
    ports: [s3Port, consolePort],
    obstacle: (address) => listenProblem(address, webListen),
    isCertified: (address) => endpoint.isServed(address),
    isReady: (isPassive) => isGatewayReady(httpOf(addressOf(localHost(webListen), s3Port)), isPassive),
    shedConnections: () => shedConnections(supervisor),
  }
  const parts = { ...env, crypto: nodeCrypto, network, gateway, say }
  return new FloatingAddress(parts, enrollment.assignment.name, () => enrollment.refreshSoon())
}
