/** The calls that maintain the table of S3 gateways. */

import { reportedCertificates } from '../../../model/access/certificate-expiry.ts'
import { isMachineReport, type MachineReport } from '../../../model/disks/machine.ts'
import { StoreError } from '../../../model/errors.ts'
import { checkGatewayId, type GatewayIdentity } from '../../../model/gateways/gateways.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import { safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Gateways } from '../../control/gateways/gateways.ts'
import { GatewayReports } from '../../control/gateways/reports.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { requireLeader } from '../propose.ts'

/** These texts reach terminals, logs and metric labels. */
function printable(text: string, field: string, lengthMax: number): string {
  if (text.length <= lengthMax && /^[!-~]+$/.test(text)) return text
  throw new StoreError('INVALID_ARGUMENT', `field ${field} must be 1 to ${lengthMax} ASCII characters without spaces`)
}

function machineOf({ name, declared, boot }: MachineReport): MachineReport {
  if (isMachineReport({ name, declared, boot })) return { name, declared, boot }
  throw new StoreError('INVALID_ARGUMENT', 'field machine has an invalid name or boot id')
}

/** Of an IPv6 address with a zone. */
const addressLengthMax = 64

function identityOf({ id, address, version, startedMs, machine }: holdfast.v1.AnnounceGatewayRequest): GatewayIdentity {
  checkGatewayId(id)
  return {
    id,
    address: printable(address, 'address', 300),
    version: printable(version, 'version', 64),
    startedMs: safeCounter(startedMs, 'started_ms'),
    ...(machine && { machine: machineOf(machine) }),
  }
}

export function createGatewayTableCalls(
  deps: HandlerDeps,
): Pick<MetaCalls, 'announceGateway' | 'compareGateway' | 'forgetGateway'> {
  const reports = new GatewayReports()
  const table = async (): Promise<Gateways> => {
    requireLeader(deps)
    requireVersion(s3Version, deps.machine.cluster()?.version ?? 0)
    return (await deps.control.loadedLeader()).gateways
  }
  return {
    announceGateway: async (request, _ticket, caller) => {
      const identity = identityOf(request)
      const gateways = await table()
      // A stream that has closed meanwhile would never report it.
      caller.check()
      const security = {
        certificates: reportedCertificates(request.certificates),
        isExposed: request.isExposed,
        untrustedProxy: request.untrustedProxy.slice(0, addressLengthMax),
      }
      if (request.isLeaving) await gateways.leave(identity)
      else gateways.heartbeat(identity, caller.stream, security)
      return {}
    },
    compareGateway: async ({ id, startedMs, reach, isListening }) => {
      checkGatewayId(id)
      if (!reach) throw new StoreError('INVALID_ARGUMENT', 'field reach is missing')
      const nowMs = deps.env.clock.monotonicMs()
      const gateway = `${id} ${safeCounter(startedMs, 'started_ms')}`
      const compared = reports.exchange(gateway, isListening ? undefined : reach, nowMs)
      if (deps.control.current === undefined)
        return { ...compared, leader: [...deps.replicator.status().leaderAddresses] }
      const { topology } = await deps.control.loadedLeader()
      return { ...compared, isLeader: true, storage: reports.probed(topology, deps.minZones, nowMs) }
    },
    forgetGateway: async ({ name }) => {
      checkGatewayId(name)
      await (await table()).forget(name)
      return {}
    },
  }
}
