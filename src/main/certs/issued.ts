/**
 * Remembers the hosts of each node, so that a renewal keeps them.
 *
 * A certificate that is written with --out leaves a copy, issued-ROLE-NODE.pem, in the directory of the CA. The
 * successor of a CA inherits those copies.
 */

import { existsSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { hostsOf, validityOf } from '../../drivers/tls/identity.ts'
import { parseCertificates, readPem } from '../../drivers/tls/pem.ts'
import { isStoreError } from '../../model/errors.ts'
import { type NodeRole, nodeRoles } from '../../model/access/security.ts'
import { nodeFiles, writeFile } from './directory.ts'

export interface Issued {
  readonly hosts: readonly string[]
  readonly notBeforeMs: number
  readonly text: string
}

function copyPath(directory: string, role: NodeRole, node: string): string {
  return resolve(directory, `issued-${role}-${node}.pem`)
}

/** Undefined for a missing or damaged file: a renewal must be able to replace it. */
async function readIssued(path: string): Promise<Issued | undefined> {
  if (!existsSync(path)) return undefined
  try {
    const [leaf] = parseCertificates(await readPem('certificate', path))
    return { hosts: hostsOf(leaf), notBeforeMs: validityOf(leaf).notBeforeMs, text: leaf.toString() }
  } catch (error) {
    if (isStoreError(error)) return undefined
    throw error
  }
}

/** The node's newest certificate with hosts in `directory` or `out`, or else one without hosts. */
export async function lastIssued(
  directory: string,
  role: NodeRole,
  node: string,
  out: string = directory,
): Promise<Issued | undefined> {
  const paths = [
    nodeFiles(out, role, node).cert,
    copyPath(directory, role, node),
    nodeFiles(directory, role, node).cert,
  ]
  const found = (await Promise.all(paths.map(readIssued))).filter((one) => one !== undefined)
  const newestFirst = found.sort((a, b) => b.notBeforeMs - a.notBeforeMs)
  return newestFirst.find(({ hosts }) => hosts.length > 0) ?? newestFirst[0]
}

/** Call after the certificate in the file `cert` was issued by the CA in `directory`. Throws IO. */
export async function rememberIssued(directory: string, role: NodeRole, node: string, cert: string): Promise<void> {
  const issued = await readIssued(cert)
  if (issued === undefined || issued.hosts.length === 0) return
  const copy = copyPath(directory, role, node)
  if (cert === nodeFiles(directory, role, node).cert) await rm(copy, { force: true })
  else await writeFile(copy, issued.text, true)
}

/** Gives the successor of a CA a copy of each node's last certificate. Throws IO. */
export async function inheritIssued(previous: string, directory: string): Promise<void> {
  for (const name of await readdir(previous)) {
    const [, named, node = ''] = /^(?:issued-)?([a-z]+)-(.+)\.pem$/.exec(name) ?? []
    const role = nodeRoles.find((one) => one === named)
    const issued = role && (await lastIssued(previous, role, node))
    if (role && issued) await writeFile(copyPath(directory, role, node), issued.text, true)
  }
}
