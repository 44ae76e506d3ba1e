/** Builds what the leader tells a machine. Every name and right in it comes from the replicated state. */

import { toHex, utf8 } from '../../base/bytes.ts'
import { type CertifiedNode, certifiedNodes } from '../../core/meta/machines/certificates.ts'
import { mustHaveAuthority } from '../../core/meta/machines/execute.ts'
import type { AuthorityRecord, MachineRecord } from '../../core/meta/machines/schema.ts'
import type { holdfast } from '../../wire/messages.ts'
import { revealSecret } from '../state/secrets.ts'
import { type EnrollmentDeps, requireSecured } from './deps.ts'
import { unsealAuthority } from './sealed-key.ts'

export interface MachineState {
  readonly machine: MachineRecord
  readonly authority: AuthorityRecord
  readonly nodes: readonly CertifiedNode[]
  /** Without certificates. */
  readonly reply: holdfast.v1.CheckInReply.$Properties & { stateTag: string; certificatesTag: string }
}

function membersOf({ replicator }: EnrollmentDeps): holdfast.v1.AssignedMember.$Properties[] {
  return replicator.status().peers.map(({ id, addresses }) => ({ id, address: addresses[0] ?? '' }))
}

function sharedKeys(deps: EnrollmentDeps, authority: AuthorityRecord): holdfast.v1.SharedKey.$Properties[] {
  return Object.entries({ admin: authority.adminKeyId, s3: authority.s3KeyId }).flatMap(([purpose, id]) => {
    const record = deps.machine.points.accessKey(id)
    const secret = record && revealSecret(requireSecured(deps), id, record)
    return secret === undefined ? [] : [{ purpose, id, secret }]
  })
}

export function stateOf(deps: EnrollmentDeps, machine: MachineRecord): MachineState {
  const { crypto, masterKey } = requireSecured(deps)
  const tagOf = (facts: unknown): string => toHex(crypto.sha256(utf8(JSON.stringify(facts))).subarray(0, 16))
  const { records } = deps.machine.points
  const authority = mustHaveAuthority(records)
  const { cert, certificateMs, sealedKey } = authority
  const nodes = certifiedNodes(records, machine)
  const { name, role, host, port, zone, gatewayId = '' } = machine
  const member = nodes.some((node) => node.role === 'meta') ? machine.member : undefined
  const assignment = {
    clusterId: deps.machine.cluster()?.clusterId ?? '',
    name,
    role,
    host,
    port,
    zone,
    gatewayId,
    storageIds: nodes.filter((node) => node.role === 'storage').map(({ id }) => id),
    memberId: member?.id ?? '',
    memberState: member?.state ?? '',
    members: membersOf(deps),
    clusterIncarnation: deps.replicator.clusterIncarnation(),
  }
  const keys = role === 'server' ? sharedKeys(deps, authority) : []
  const certificatesTag = tagOf([toHex(machine.publicKey), machine.issuedMs, certificateMs, cert, nodes])
  const reply = {
    stateTag: tagOf([assignment, certificatesTag, keys.map(({ id }) => id), toHex(sealedKey)]),
    certificatesTag,
    assignment,
    keys,
    ...(member && { member: { masterKey, ca: cert, sealedCaKey: sealedKey, certificateMs } }),
  }
  return { machine, authority, nodes, reply }
}

/** Call only after the entry that set `issuedMs`. */
export function issueCertificates(
  deps: EnrollmentDeps,
  { machine: { publicKey, issuedMs }, authority, nodes }: MachineState,
): Promise<holdfast.v1.NodeCertificate.$Properties[]> {
  const secured = requireSecured(deps)
  const issuer = unsealAuthority(secured, authority)
  const validity = { notBeforeMs: issuedMs, notAfterMs: issuedMs + authority.certificateMs }
  return Promise.all(
    nodes.map(async ({ role, id: node, hosts: names }) => {
      // A machine's name need not be a host name.
      const hosts = names.filter((one) => secured.driver.isHost(one))
      return { role, node, pem: await secured.driver.issue(issuer, { role, node, hosts, publicKey, ...validity }) }
    }),
  )
}
