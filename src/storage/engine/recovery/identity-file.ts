/**
 * Reads and writes a disk's identity file. It is read before the index is opened, so a newer format is refused
 * untouched. It is written only after, because the index lock keeps other processes out.
 */

import { toHex } from '../../../base/bytes.ts'
import { decodeIdentity, diskFormat, type DiskIdentity, encodeIdentity } from '../../../core/chunk/identity.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Entropy } from '../../../ports/entropy.ts'
import type { Files } from '../../../ports/files.ts'
import { diskIdentityName, metaIdentityName } from '../../../model/identity-names.ts'

/** Undefined if there is none. Throws INCOMPATIBLE_VERSION, CORRUPT, or WRONG_CLUSTER for a meta node's directory. */
export async function readIdentity(files: Files, path: string, sum: Sum): Promise<DiskIdentity | undefined> {
  const content = await files.read(diskIdentityName)
  if (content === undefined) {
    if ((await files.read(metaIdentityName)) === undefined) return undefined
    throw new StoreError('WRONG_CLUSTER', `disk ${path} is the directory of a meta node: give each its own`)
  }
  const finding = decodeIdentity(content, sum)
  if (finding.kind === 'ok') return finding.identity
  if (finding.kind === 'newer') {
    const message = `disk ${path} has format ${finding.format}, but this release supports only up to ${diskFormat}: use a newer Holdfast`
    throw new StoreError('INCOMPATIBLE_VERSION', message)
  }
  throw new StoreError(
    'CORRUPT',
    `disk ${path}: its identity file is damaged; restore ${path}/${diskIdentityName} or give a new directory`,
  )
}

export function identityGone(path: string): StoreError {
  const message = `disk ${path} has extents and no identity file: restore the file or give an empty directory`
  return new StoreError('CORRUPT', message)
}

/** Throws WRONG_CLUSTER for another node's disk. Any node may take an unowned disk. */
export function checkOwner(path: string, identity: DiskIdentity, nodeId: string): void {
  if (identity.nodeId === undefined || identity.nodeId === nodeId) return
  const message = `disk ${path} belongs to node ${identity.nodeId}, not ${nodeId}: start it with --id ${identity.nodeId} or use another directory`
  throw new StoreError('WRONG_CLUSTER', message)
}

/** Gives the directory a new identity, durably. */
export async function createIdentity(files: Files, entropy: Entropy, sum: Sum): Promise<DiskIdentity> {
  const identity = { diskId: toHex(entropy.bytes(16)), clusterId: undefined, nodeId: undefined, clusterIncarnation: 1 }
  await files.write(diskIdentityName, encodeIdentity(identity, sum))
  return identity
}

/** Durably records cluster, node and incarnation. Throws WRONG_CLUSTER if the disk has another owner. */
export async function adoptIdentity(
  files: Files,
  path: string,
  identity: DiskIdentity,
  owner: { readonly clusterId: string; readonly nodeId: string; readonly incarnation: number },
  sum: Sum,
): Promise<DiskIdentity> {
  if (identity.clusterId !== undefined && identity.clusterId !== owner.clusterId) {
    const message = `disk ${path} belongs to cluster ${identity.clusterId}, not ${owner.clusterId}: use another directory or the right cluster`
    throw new StoreError('WRONG_CLUSTER', message)
  }
  checkOwner(path, identity, owner.nodeId)
  const { clusterId, nodeId, incarnation } = owner
  const known = identity.clusterId !== undefined && identity.nodeId !== undefined
  if (known && identity.clusterIncarnation >= incarnation) return identity
  const clusterIncarnation = Math.max(identity.clusterIncarnation, incarnation)
  const adopted = { diskId: identity.diskId, clusterId, nodeId, clusterIncarnation }
  await files.write(diskIdentityName, encodeIdentity(adopted, sum))
  return adopted
}
