/** What a machine does with the CA's key while no leader answers. */

import type { KeyObject } from 'node:crypto'
import { publicKeyOf } from '../../drivers/enrollment/machine-key.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { hostsOf, validityOf } from '../../drivers/tls/identity.ts'
import { certifyKey } from '../../drivers/tls/issue.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { type MachineFiles, nodesOfAssignment, type SavedMachine } from './files.ts'

/** The leader renews while at least this part of the lifetime is left. */
const leftShareMin = 0.4

/**
 * On a member, extends the certificates that the leader should have renewed by now, and adds `host` to that of the meta
 * node. Each keeps its start, so a revoked one stays revoked. Resolves with the number of new certificates.
 */
export async function renewOffline(
  files: MachineFiles,
  { assignment, authority }: SavedMachine,
  key: KeyObject,
  host: string = assignment.host,
): Promise<number> {
  if (authority === undefined) return 0
  const masterKeys = files.readMasterKeys().map((masterKey) => ({ crypto: nodeCrypto, masterKey }))
  if (masterKeys.length === 0) return 0
  const sealed = { cert: authority.cert, sealedKey: Buffer.from(authority.sealedKey, 'base64') }
  let renewed = 0
  for (const node of nodesOfAssignment(assignment)) {
    const old = files.readCertificate(node, key)
    if (old === undefined) continue
    const { notBeforeMs, notAfterMs } = validityOf(old)
    const added = node.role === 'meta' && host !== assignment.host ? [host] : []
    if (notAfterMs - Date.now() > leftShareMin * authority.certificateMs && added.length === 0) continue
    const cert = await certifyKey(unsealAuthority(masterKeys, sealed), {
      role: node.role,
      node: node.id,
      hosts: [...added, ...hostsOf(old)],
      publicKey: publicKeyOf(key),
      notBeforeMs,
      notAfterMs: Math.max(notAfterMs, Date.now() + authority.certificateMs),
    })
    await files.writeCertificate(node, cert, key)
    renewed++
  }
  return renewed
}
