/** Which certificates a machine gets, and when it gets new ones. All of it follows from the replicated state. */

import { loopbackHosts, type MachineNode } from '../../../model/enrollment/machines.ts'
import type { RecordReader } from '../objects/versions.ts'
import { isRemovedStorageNode, nodesOf, revokedMsOf } from './read.ts'
import type { MachineRecord } from './schema.ts'
import { withWildcards } from '../../../model/endpoint/names.ts'
import { endpointHosts, noEndpoint } from '../../../model/endpoint/setting.ts'
import { readEndpoint } from '../endpoint/execute.ts'

/** Certificates start at most this long after the entry that allowed them. */
const postdatedMsMax = 2000

export interface CertifiedNode extends MachineNode {
  readonly hosts: readonly string[]
}

/** The nodes that the machine must run. No client needs a loopback address of a storage node or a witness. */
export function certifiedNodes(reader: RecordReader, machine: MachineRecord): CertifiedNode[] {
  const { host, name, s3Names, lostMember } = machine
  const own = [host, name, ...loopbackHosts, ...s3Names]
  const shared = endpointHosts(readEndpoint(reader)?.setting ?? noEndpoint).filter((one) => !own.includes(one))
  const meta = machine.role === 'witness' ? [host] : [host, ...loopbackHosts]
  const hosts = { storage: [host], meta, gateway: withWildcards([...own, ...shared]) }
  return nodesOf(machine)
    .filter(({ role, id }) => !(role === 'storage' ? isRemovedStorageNode(reader, id) : role === 'meta' && lostMember))
    .map((node) => ({ ...node, hosts: hosts[node.role] }))
}

/** At 50 to 60 % of the lifetime. The key decides, so that machines which joined together renew apart. */
export function renewalMs({ issuedMs, publicKey }: MachineRecord, certificateMs: number): number {
  return issuedMs + Math.floor(certificateMs * (0.5 + (publicKey.at(-1) ?? 0) / 2560))
}

/** Also true after the time was set back, and for a storage node that was removed and activated again. */
export function isRenewalDue(
  reader: RecordReader,
  machine: MachineRecord,
  certificateMs: number,
  nowMs: number,
): boolean {
  if (nowMs >= renewalMs(machine, certificateMs) || machine.issuedMs > nowMs + postdatedMsMax) return true
  return certifiedNodes(reader, machine).some((node) => (revokedMsOf(reader, node) ?? -1) >= machine.issuedMs)
}
