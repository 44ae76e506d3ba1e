/**
 * The cluster's security settings: the access epoch, the recorded mode, the master key's check value and revoked
 * certificates.
 *
 * Invariant: the epoch never decreases, and every change that can alter a decision about a valid credential raises it.
 */

import { accessLimits } from '../../../model/access/rules.ts'
import { isNodeId, type NodeId } from '../../../model/ids.ts'
import { quote } from '../../../model/names.ts'
import { type NodeRole, securityVersion } from '../../../model/access/security.ts'
import { machineOfNode, readMachines, revokedMsOf } from '../machines/read.ts'
import { stopRenewals } from '../machines/table.ts'
import { demand, refuse } from '../refuse.ts'
import { accessDefault, type AccessRecord, accessRecord, revocationsRecord } from '../schema/access-records.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { requireCurrentKey, withoutOlderKeys } from '../keys/uses.ts'

/** Added to the epoch and the next user number at a recovery: more than the lost members can have added. */
const recoveryGap: number = 2 ** 32

export function getAccess(tx: Transaction): AccessRecord {
  return tx.get(keys.access(), accessRecord) ?? accessDefault
}

export function changeAccess(tx: Transaction, change: Partial<AccessRecord>): void {
  tx.put(keys.access(), accessRecord, { ...getAccess(tx), ...change })
}

export function raiseEpoch(tx: Transaction): void {
  changeAccess(tx, { epoch: getAccess(tx).epoch + 1 })
}

/** Storage nodes may know a later epoch than the recovered state, and would refuse every new capability. */
export function skipAccessCounters(tx: Transaction): void {
  if (tx.cluster().version < securityVersion) return
  const { epoch, nextUser } = getAccess(tx)
  changeAccess(tx, { epoch: epoch + recoveryGap, nextUser: nextUser + recoveryGap })
}

export function setSecurityMode(tx: Transaction, required: boolean): void {
  if (getAccess(tx).required === required) return
  changeAccess(tx, { required })
  raiseEpoch(tx)
}

/** Records the first master key, or a new one in place of the key whose check value is `replaces`. */
export function recordMasterKey(tx: Transaction, check: string, replaces: string): void {
  demand(/^[0-9a-f]{16}$/.test(check), 'the check value of a master key has 16 hex digits')
  const { masterKeyCheck: recorded, ring } = getAccess(tx)
  if (recorded === check) return
  if (recorded !== '' && recorded !== replaces) {
    requireCurrentKey(tx, check)
    refuse(
      'CONFLICT',
      `the leader's master key (check value ${check}) is not the cluster's (${recorded}): give every meta node the same key`,
    )
  }
  // Only the replaced key could open the rest of the ring.
  changeAccess(tx, { masterKeyCheck: check, ...(ring && { ring: { ...withoutOlderKeys(ring), next: [] } }) })
  // Capabilities under the old key must be renewed.
  if (recorded !== '') raiseEpoch(tx)
}

export function revokeCertificate(tx: Transaction, role: NodeRole, node: NodeId): void {
  demand(isNodeId(node), `node id ${quote(node)} is not valid: use a-z, 0-9, ".", "_" and "-"`)
  const revoked = tx.get(keys.revocations(), revocationsRecord) ?? []
  const { revokedCertificatesMax: max } = accessLimits
  if (revoked.length >= max && !revoked.some((one) => one.role === role && one.node === node)) {
    refuse('QUOTA_EXCEEDED', `the certificates of ${max} nodes are revoked, which is the limit: replace the CA instead`)
  }
  noteRevocation(tx, role, node)
  stopRenewals(tx, role, node)
}

/** Does nothing below cluster version 3, where older binaries apply the same commands. */
export function noteRevocation(tx: Transaction, role: NodeRole, node: NodeId): void {
  if (tx.cluster().version < securityVersion) return
  const revoked = tx.get(keys.revocations(), revocationsRecord) ?? []
  const others = revoked.filter((one) => one.role !== role || one.node !== node)
  // A machine's certificates start in the future just after another revocation, or after the time was set back.
  const machine = machineOfNode(readMachines(tx), { role, id: node })
  const earlierMs = machine && revokedMsOf(tx, { role, id: node })
  const revokedMs = Math.max(tx.nowMs, machine?.postdatedMs ?? machine?.issuedMs ?? 0, earlierMs ?? 0)
  tx.put(keys.revocations(), revocationsRecord, [...others, { role, node, revokedMs }])
  raiseEpoch(tx)
}
