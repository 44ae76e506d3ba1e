/**
 * `--init` and `--restore`: starts the only member of a cluster, and then joins that cluster like any other machine.
 *
 * Invariants: the CA's key is never written to a file in clear. Both can be repeated after a crash at any step.
 */

import { linkSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { writePrivate } from '../../../config/private-file.ts'
import { syncDirectory } from '../../../drivers/fs/files.ts'
import { alwaysValid, type CertificateAndKey, issueCertificate, renewAuthority } from '../../../drivers/tls/issue.ts'
import { addressOf } from '../../../model/address.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Store } from '../../../sdk/api/types.ts'
import { isValidAt } from '../../../server/enrollment/clock-skew.ts'
import { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { httpOf, isReady } from '../../local/node-http.ts'
import { securityFiles } from '../../local/security-files.ts'
import { openStore } from '../../open-store.ts'
import { startFailureOf } from '../../supervisor/supervisor.ts'
import { localHost } from '../addresses.ts'
import { certificateOf } from '../child-arguments.ts'
import type { Setup } from './join.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'
import { nodePki } from '../../enrollment/pki.ts'

const pollMs = 10

export async function writeMasterKey(dir: string, key: Uint8Array): Promise<void> {
  writePrivate(securityFiles(dir).masterKey, `${Buffer.from(key).toString('hex')}\n`, linkSync)
  await syncDirectory(join(dir, 'security'))
}

/** Starts the member `metaId`, calls `prepare` with all rights, and joins. */
export async function joinOwnCluster(
  { layout, member, request, signal }: Setup,
  { authority, metaId }: { readonly authority: CertificateAndKey; readonly metaId: string },
  prepare: (store: Store) => Promise<void>,
): Promise<Enrollment> {
  const { dir } = layout.settings
  const { host, port, nodeListen } = layout.addresses
  const address = addressOf(host, port)
  const files = certificateOf(layout.settings, 'meta', metaId)
  const isValid = nodePki.parseCertificates(authority.cert).some((ca) => isValidAt(ca, Date.now()))
  const issuer = isValid ? authority : { ...authority, cert: await renewAuthority(authority) }
  // Restored cluster time may be far ahead of the clock. The join replaces this certificate and its key.
  const { notAfterMs } = alwaysValid
  const issued = await issueCertificate(issuer, { role: 'meta', node: metaId, hosts: [host], notAfterMs })
  writePrivate(files.ca, issuer.cert, renameSync)
  writePrivate(files.key, issued.key, renameSync)
  writePrivate(files.cert, issued.cert, renameSync)
  const child = member.startFirst(metaId, request.name)
  const store = await openStore({ meta: [address], ca: files.ca, certificate: files }, { sessions: false })
  try {
    while (!(await isReady(httpOf(addressOf(localHost(nodeListen), port))))) {
      if (!child.alive) throw new StoreError('UNAVAILABLE', `meta node ${metaId} ${startFailureOf(child)}`)
      await sleep(pollMs, undefined, { signal })
    }
    await prepare(store)
    const { token } = await store.admin.tokens.create({ uses: 1, ttlMs: 600_000, signal })
    return await Enrollment.join(enrollmentEnv(dir), {
      address,
      token,
      request: { ...request, metaId },
      listenHost: nodeListen,
      signal,
    })
  } finally {
    await store.close()
  }
}
