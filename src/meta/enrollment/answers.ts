/** Builds what the leader tells a machine. Every name and right in it comes from the replicated state. */

import { toHex, utf8 } from '../../base/bytes.ts'
import { type CertifiedNode, certifiedNodes } from '../../core/meta/machines/certificates.ts'
import { mustHaveAuthority } from '../../core/meta/machines/execute.ts'
import { revokedMsOf } from '../../core/meta/machines/read.ts'
import type { AuthorityRecord, KeyOwner, MachineRecord } from '../../core/meta/machines/schema.ts'
import { skewMaxMs } from '../../core/time/agreement.ts'
import { backdatedMs } from '../../model/enrollment/machines.ts'
import type { holdfast } from '../../wire/messages.ts'
import { addressPlanOf } from '../address/plan.ts'
import { assignedAlerts } from '../alerts/stored.ts'
import { isPlainKey } from '../identity/identify.ts'
import { revealSecret } from '../state/secrets.ts'
import { type EnrollmentDeps, ownClockMs, requireSecured } from './deps.ts'
import { unsealAuthority } from './sealed-key.ts'
import { witnessStanding } from './witnesses.ts'
import { assignedEndpoint } from '../endpoint/stored.ts'

export interface MachineState {
  readonly machine: MachineRecord
  readonly authority: AuthorityRecord
  readonly nodes: readonly CertifiedNode[]
  /** Without certificates. */
  readonly reply: holdfast.v1.CheckInReply.$Properties & { stateTag: string; certificatesTag: string }
}

export function membersOf(
  { replicator }: EnrollmentDeps,
  kind: 'full' | 'witness' = 'full',
): holdfast.v1.AssignedMember.$Properties[] {
  const peers = replicator.status().peers.filter(({ role }) => (role === 'witness') === (kind === 'witness'))
  return peers.map(({ id, addresses }) => ({ id, address: addresses[0] ?? '' }))
}

/** The imported key while it is valid, and then the newest valid key of its user. */
function sharedKey(
  deps: EnrollmentDeps,
  imported: string,
  owner: KeyOwner,
): { id: string; secret: string } | undefined {
  const { points } = deps.machine
  const user = owner.name === '' ? undefined : points.user(owner.name)
  // A new user with the same name is someone else.
  if (user?.number !== owner.number) return undefined
  for (const id of [...user.keys.filter((one) => one === imported), ...user.keys.toReversed()]) {
    const record = points.accessKey(id)
    if (record === undefined || !isPlainKey(points, id, deps.env.clock.wallMs())) continue
    const secret = revealSecret(requireSecured(deps).ring, id, record)
    if (secret !== undefined) return { id, secret }
  }
  return undefined
}

function sharedKeys(deps: EnrollmentDeps, authority: AuthorityRecord): holdfast.v1.SharedKey.$Properties[] {
  const admin = sharedKey(deps, authority.adminKeyId, authority.adminUser)
  const s3 = sharedKey(deps, authority.s3KeyId, authority.s3User)
  return Object.entries({ admin, s3 }).flatMap(([purpose, key]) => (key === undefined ? [] : [{ purpose, ...key }]))
}

/** Of one or two voters, each is needed for a quorum. Its machine must keep running it, even if it counts as lost. */
function keepingQuorum({ replicator }: EnrollmentDeps, machine: MachineRecord): MachineRecord {
  if (!machine.lostMember) return machine
  const voters = replicator.status().peers.filter(({ role }) => role !== 'learner')
  const isNeeded = voters.length <= 2 && voters.some(({ id }) => id === machine.member?.id)
  return isNeeded ? { ...machine, lostMember: false } : machine
}

export function stateOf(deps: EnrollmentDeps, record: MachineRecord, boot = ''): MachineState {
  const machine = keepingQuorum(deps, record)
  const { crypto, masterKey, check, ring } = requireSecured(deps)
  const next = ring.byCheck(deps.machine.points.access().ring?.next[0]?.check ?? '')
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
    witnesses: membersOf(deps, 'witness'),
    clusterIncarnation: deps.replicator.clusterIncarnation(),
    ...(role === 'witness' && witnessStanding(deps.machine.points, machine, boot)),
    ...assignedEndpoint(deps, machine),
    ...(deps.machine.points.defaults().virtualHost && { virtualHost: true }),
  }
  const keys = role === 'server' ? sharedKeys(deps, authority) : []
  const alerts = role === 'server' ? assignedAlerts(deps) : ''
  const addressPlan = addressPlanOf(deps.machine.points, machine, assignment.endpoint?.address ?? '', () =>
    crypto.deriveKey(masterKey, 'address heartbeats'),
  )
  const certificatesTag = tagOf([toHex(machine.publicKey), machine.issuedMs, certificateMs, cert, nodes])
  const reply = {
    stateTag: tagOf([assignment, certificatesTag, keys, toHex(sealedKey), check, next?.check, alerts, addressPlan]),
    certificatesTag,
    assignment,
    keys,
    alerts,
    ...(addressPlan && { addressPlan }),
    ...(member &&
      role !== 'witness' && {
        member: {
          masterKey,
          ...(next && { nextMasterKey: next.masterKey }),
          ca: cert,
          sealedCaKey: sealedKey,
          certificateMs,
        },
      }),
  }
  return { machine, authority, nodes, reply }
}

/** Call only after the entry that set `issuedMs`. */
export function issueCertificates(
  deps: EnrollmentDeps,
  { machine: { publicKey, issuedMs, role: machineRole }, authority, nodes }: MachineState,
): Promise<holdfast.v1.NodeCertificate.$Properties[]> {
  const secured = requireSecured(deps)
  const issuer = unsealAuthority(secured.ring.all(), authority)
  // TLS judges a certificate by the clock, and a meta node by cluster time. It must be valid by both.
  const clockMs = ownClockMs(deps)
  const notBeforeMs = issuedMs > clockMs + skewMaxMs ? backdatedMs(clockMs) : issuedMs
  const notAfterMs = issuedMs + authority.certificateMs
  return Promise.all(
    nodes.map(async ({ role, id: node, hosts: names }) => {
      // A machine's name need not be a host name.
      const hosts = names.filter((one) => secured.driver.isHost(one))
      // A time of issue in the future would outlast a revocation when cluster time is set back, so only a node that
      // must get past an earlier revocation has one.
      const wasRevoked =
        (revokedMsOf(deps.machine.points.records, { role, id: node }) ?? -Infinity) > notBeforeMs - 1000
      const validity = { notBeforeMs, notAfterMs, ...(wasRevoked && { issuedMs }) }
      const subject = { role: machineRole === 'witness' ? machineRole : role, node, hosts, publicKey }
      return { role, node, pem: await secured.driver.issue(issuer, { ...subject, ...validity }) }
    }),
  )
}
