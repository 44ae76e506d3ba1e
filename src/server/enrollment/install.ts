/** Turns the leader's answer into files. */

import { toBase64 } from '../../base/bytes.ts'
import { nodeRoles } from '../../model/access/security.ts'
import { type Assignment, machineRoles, memberStates } from '../../model/enrollment/machines.ts'
import { present } from '../../sdk/call/required-fields.ts'
import { nameOf } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { skewError, waitForClock } from './clock-skew.ts'
import { fileNames, type MachineFiles } from './files.ts'
import type { EnrollmentEnv, MachineKey } from './ports.ts'
import type { SavedMachine } from './record.ts'
import { settingOf } from '../../model/endpoint/setting.ts'

export function assignmentOf(reply: holdfast.v1.CheckInReply): Assignment {
  const sent = present(reply.assignment, 'assignment')
  const { clusterId, name, host, port, zone, storageIds, gatewayId, memberId: id } = sent
  return {
    clusterId,
    name,
    role: nameOf(sent.role, machineRoles, 'role'),
    host,
    port,
    zone,
    storageIds,
    ...(gatewayId !== '' && { gatewayId }),
    ...(id !== '' && { member: { id, state: nameOf(sent.memberState, memberStates, 'member_state') } }),
    members: sent.members.map((one) => ({ id: one.id, address: one.address })),
    ...(sent.witnesses.length > 0 && {
      witnesses: sent.witnesses.map((one) => ({ id: one.id, address: one.address })),
    }),
    ...(sent.spareReason !== '' && { spareReason: sent.spareReason }),
    ...(sent.sharesHostWith !== '' && { sharesHostWith: sent.sharesHostWith }),
    ...(sent.endpoint && { endpoint: settingOf(sent.endpoint) }),
    ...(sent.virtualHost && { virtualHost: true }),
  }
}

/** Rejects if this machine's nodes would refuse the certificates, so that they keep those that they have. */
async function waitUntilValid(
  { clock, pki }: EnrollmentEnv,
  { certificates }: holdfast.v1.CheckInReply,
  signal: AbortSignal,
): Promise<void> {
  const [first] = pki.parseCertificates(certificates[0]?.pem ?? '')
  if (first === undefined) return
  const { notBeforeMs, notAfterMs } = first
  if (clock.wallMs() > notAfterMs) throw skewError(clock.wallMs() - notAfterMs)
  await waitForClock(clock, notBeforeMs, signal)
}

/** Writes everything but the CA file, the machine key and the record, and returns the record. */
export async function install(
  { files, key, ca }: { readonly files: MachineFiles; readonly key: MachineKey; readonly ca: string },
  reply: holdfast.v1.CheckInReply,
  signal: AbortSignal,
): Promise<SavedMachine> {
  const assignment = assignmentOf(reply)
  await waitUntilValid(files.env, reply, signal)
  const { member, certificatesTag } = reply
  if (member) await files.addMasterKey(member.masterKey)
  if (member?.nextMasterKey.length) await files.addMasterKey(member.nextMasterKey)
  for (const { role, node: id, pem } of reply.certificates) {
    await files.writeCertificate({ role: nameOf(role, nodeRoles, 'role'), id }, pem, key)
  }
  const copies: Record<string, string> = { ca }
  for (const { purpose, id: accessKeyId, secret: secretAccessKey } of reply.keys) {
    const text = JSON.stringify({ accessKeyId, secretAccessKey, clusterId: assignment.clusterId }, null, 2)
    const kind = purpose === 'admin' ? 'adminKey' : 's3Key'
    copies[kind] = `${text}\n`
    await files.write(fileNames[kind], copies[kind])
  }
  const incarnation = reply.assignment?.clusterIncarnation
  if (!member) return { assignment, incarnation, certificatesTag, copies }
  const sealedKey = toBase64(member.sealedCaKey)
  return {
    assignment,
    incarnation,
    certificatesTag,
    copies,
    authority: { cert: member.ca, sealedKey, certificateMs: member.certificateMs },
  }
}
