/** What a member issues with the CA's key, without a leader. */

import { emptyBytes, equalBytes, fromBase64 } from '../../base/bytes.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { backdatedMs, loopbackHosts } from '../../model/enrollment/machines.ts'
import type { Authority } from '../../ports/security/enrollment.ts'
import { isValidAt } from './clock-skew.ts'
import { fileNames, type MachineFiles, nodesOfAssignment } from './files.ts'
import type { Certificate, EnrollmentEnv, MachineKey } from './ports.ts'
import type { SavedMachine } from './record.ts'

/** The leader renews while at least this part of the lifetime is left. */
const leftShareMin = 0.4

/** Throws CONDITION_FAILED if no key fits. */
export function openAuthority(
  { crypto }: EnrollmentEnv,
  { cert, sealedKey }: NonNullable<SavedMachine['authority']>,
  masterKeys: readonly Uint8Array[],
): Authority {
  const keys = masterKeys.map((masterKey) => ({ crypto, masterKey }))
  return unsealAuthority(keys, { cert, sealedKey: fromBase64(sealedKey) ?? emptyBytes })
}

/**
 * A certificate of the CA `cert` that is valid by this machine's clock. If the CA file has none, a renewed one is added.
 * Undefined if the operator has taken that CA out of the file.
 */
async function validIssuer(files: MachineFiles, cert: string, open: () => Authority): Promise<Certificate | undefined> {
  const { clock, pki } = files.env
  const publicKey = pki.parseCertificates(cert)[0]?.publicKey ?? emptyBytes
  const own = files.readTrusted().filter((one) => equalBytes(one.publicKey, publicKey))
  const valid = own.find((one) => isValidAt(one, clock.wallMs()))
  if (valid !== undefined || own.length === 0 || own.some(({ renews }) => renews !== undefined)) return valid
  const renewed = await pki.renewAuthority(open())
  await files.write(fileNames.ca, renewed + files.readCa())
  return pki.parseCertificates(renewed)[0]
}

/**
 * Makes a member's certificates valid by its own clock, and that of its meta node valid for `host`. A period only grows,
 * because it is not yet known which clock is right. Each certificate keeps its time of issue, so a revoked one stays revoked.
 * Resolves with the number of new certificates.
 */
export async function renewOffline(
  files: MachineFiles,
  { assignment, authority }: SavedMachine,
  key: MachineKey,
  host: string = assignment.host,
): Promise<number> {
  if (authority === undefined) return 0
  const open = (): Authority => openAuthority(files.env, authority, files.readMasterKeys())
  const issuer = await validIssuer(files, authority.cert, open)
  if (issuer === undefined) return 0
  const nowMs = files.env.clock.wallMs()
  const dueMs = Math.min(nowMs + leftShareMin * authority.certificateMs, issuer.notAfterMs)
  const nodes = nodesOfAssignment(assignment).map((node) => ({ node, old: files.readCertificate(node, key) }))
  const sibling = nodes.find(({ old }) => old !== undefined)?.old
  let renewed = 0
  for (const { node, old } of nodes) {
    // The leader replaces any other damaged certificate, but there may be no leader without this meta node.
    const lacksHost = node.role === 'meta' && old?.names(host) !== true
    if (!lacksHost && (old === undefined || (old.notBeforeMs <= nowMs && old.notAfterMs >= dueMs))) continue
    const { issuedMs = nowMs, notBeforeMs = nowMs, notAfterMs = nowMs } = old ?? sibling ?? {}
    const request = {
      role: node.role,
      node: node.id,
      hosts: [...(lacksHost ? [host] : []), ...(old?.hosts ?? loopbackHosts)],
      publicKey: key.publicKey,
      issuedMs,
      notBeforeMs: notBeforeMs <= nowMs ? notBeforeMs : backdatedMs(nowMs),
      notAfterMs: Math.max(notAfterMs, nowMs + authority.certificateMs),
    }
    await files.writeCertificate(node, await files.env.pki.issue({ ...open(), cert: issuer.pem }, request), key)
    renewed++
  }
  return renewed
}
