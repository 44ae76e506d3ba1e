/** What a machine does with the CA's key while no leader answers. */

import { fromBase64, emptyBytes } from '../../base/bytes.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { type MachineFiles, nodesOfAssignment, type SavedMachine } from './files.ts'
import type { MachineKey } from './ports.ts'

/** The leader renews while at least this part of the lifetime is left. */
const leftShareMin = 0.4

/**
 * On a member, extends the certificates that the leader should have renewed by now, and adds `host` to that of the meta
 * node. Each keeps its start, so a revoked one stays revoked. Resolves with the number of new certificates.
 */
export async function renewOffline(
  files: MachineFiles,
  { assignment, authority }: SavedMachine,
  key: MachineKey,
  host: string = assignment.host,
): Promise<number> {
  if (authority === undefined) return 0
  const { clock, crypto, pki } = files.env
  const masterKeys = files.readMasterKeys().map((masterKey) => ({ crypto, masterKey }))
  if (masterKeys.length === 0) return 0
  const sealed = { cert: authority.cert, sealedKey: fromBase64(authority.sealedKey) ?? emptyBytes }
  let renewed = 0
  for (const node of nodesOfAssignment(assignment)) {
    const old = files.readCertificate(node, key)
    if (old === undefined) continue
    const { notBeforeMs, notAfterMs } = old
    const added = node.role === 'meta' && host !== assignment.host ? [host] : []
    if (notAfterMs - clock.wallMs() > leftShareMin * authority.certificateMs && added.length === 0) continue
    const cert = await pki.issue(unsealAuthority(masterKeys, sealed), {
      role: node.role,
      node: node.id,
      hosts: [...added, ...old.hosts],
      publicKey: key.publicKey,
      notBeforeMs,
      notAfterMs: Math.max(notAfterMs, clock.wallMs() + authority.certificateMs),
    })
    await files.writeCertificate(node, cert, key)
    renewed++
  }
  return renewed
}
