/** Gives the copy of a `holdfast server` cluster a certificate and the admin key, so that it starts and `--dir` reaches it. */

import { renameSync } from 'node:fs'
import { writePrivate } from '../../config/private-file.ts'
import { authorityRecord, machineKeys } from '../../core/meta/machines/schema.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { issueCertificate } from '../../drivers/tls/issue.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { isPlainKey } from '../../meta/identity/identify.ts'
import { KeyRing } from '../../meta/keys/ring.ts'
import { type RestoreReport, withStore } from '../../meta/recovery/restore.ts'
import { stateName } from '../../meta/state/machine.ts'
import { createPoints, type MetaPoints } from '../../meta/state/queries.ts'
import { revealSecret } from '../../meta/state/secrets.ts'
import type { Credentials } from '../../model/access/security.ts'
import { hostOf, withoutBrackets } from '../../model/address.ts'
import { type NodeFiles, nodeFiles } from '../certs/directory.ts'
import { writeClusterFile } from '../local/cluster-file.ts'
import { securityEntry } from '../local/secure.ts'
import { securityFiles } from '../local/security-files.ts'
import { metaStores } from '../node/meta-stores.ts'

function keyOf(points: MetaPoints, ring: KeyRing, user: string): Credentials | undefined {
  for (const accessKeyId of points.user(user)?.keys ?? []) {
    const record = points.accessKey(accessKeyId)
    const secretAccessKey = record && revealSecret(ring, accessKeyId, record)
    if (secretAccessKey && isPlainKey(points, accessKeyId, Date.now())) return { accessKeyId, secretAccessKey }
  }
  return undefined
}

/** Resolves to the node's files. Undefined if the state holds no CA, or no master key was given. */
export function equipCopy(
  dir: string,
  { node, clusterId }: RestoreReport,
  address: string,
  masterKeys: readonly Uint8Array[],
): Promise<NodeFiles | undefined> {
  return withStore(metaStores(dir), stateName, async (kv) => {
    const points = createPoints((key) => kv.getSync(key))
    const record = points.records.get(machineKeys.authority(), authorityRecord)
    const ring = masterKeys
      .map((masterKey) => new KeyRing({ crypto: nodeCrypto, masterKey }, points))
      .find((one) => one.current())
    if (record === undefined || ring === undefined) return undefined
    const authority = unsealAuthority(ring.all(), record)
    const issued = await issueCertificate(authority, { role: 'meta', node, hosts: [withoutBrackets(hostOf(address))] })
    const { certificates, adminKey } = securityFiles(dir)
    const files = nodeFiles(certificates, 'meta', node)
    writePrivate(files.ca, authority.cert, renameSync)
    writePrivate(files.key, issued.key, renameSync)
    writePrivate(files.cert, issued.cert, renameSync)
    const admin = keyOf(points, ring, record.adminUser.name)
    if (admin !== undefined) writePrivate(adminKey, `${JSON.stringify(admin)}\n`, renameSync)
    writeClusterFile(dir, {
      clusterId,
      meta: [{ id: node, address, pid: 0 }],
      storage: [],
      security: securityEntry(dir),
    })
    return files
  })
}
