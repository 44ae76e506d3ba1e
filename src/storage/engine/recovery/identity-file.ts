/**
 * Reads and writes a disk's identity file and its copy. It is read before the index is opened, so a newer format is refused
 * untouched. It is written only after, because the index lock keeps other processes out.
 */

import { equalBytes, toHex } from '../../../base/bytes.ts'
import { shellWord } from '../../../base/shell-word.ts'
import { decodeIdentity, diskFormat, type DiskIdentity, encodeIdentity } from '../../../core/chunk/identity.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Entropy } from '../../../ports/entropy.ts'
import type { Files } from '../../../ports/files.ts'
import { diskIdentityCopyName, diskIdentityName, metaIdentityName } from '../../../model/identity-names.ts'
import { isUnreadable } from './read-errors.ts'

export interface DiskOwner {
  readonly clusterId: string
  readonly nodeId: string
  readonly incarnation: number
}

/**
 * The identity, from the copy if the file is missing or damaged. Undefined if neither exists. Throws
 * INCOMPATIBLE_VERSION, CORRUPT, or WRONG_CLUSTER for a meta node's directory.
 */
export async function readIdentity(files: Files, path: string, sum: Sum): Promise<DiskIdentity | undefined> {
  const content = await files.read(diskIdentityName).catch(async (error: unknown) => {
    const copy = isUnreadable(error) ? await files.read(diskIdentityCopyName).catch(() => undefined) : undefined
    if (copy === undefined) throw error
    return copy
  })
  const first = content && decodeIdentity(content, sum)
  if (first?.kind === 'ok') return first.identity
  const copy = await files.read(diskIdentityCopyName)
  const second = copy && decodeIdentity(copy, sum)
  // A flipped bit can raise the format, but a newer release would have changed the check too.
  if (second?.kind === 'ok' && (first?.kind !== 'newer' || differInOneByte(content, copy))) return second.identity
  for (const finding of [first, second]) {
    if (finding?.kind !== 'newer') continue
    const message = `disk ${path} has format ${finding.format}, but this release supports only up to ${diskFormat}: use a newer Holdfast`
    throw new StoreError('INCOMPATIBLE_VERSION', message)
  }
  if (first !== undefined || second !== undefined)
    throw new StoreError('CORRUPT', `disk ${path}: its identity file is damaged; ${identityAdvice(path)}`)
  if ((await files.read(metaIdentityName)) === undefined) return undefined
  throw new StoreError('WRONG_CLUSTER', `disk ${path} is the directory of a meta node: give each its own`)
}

function differInOneByte(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a?.length === b?.length && a?.filter((byte, at) => byte !== b?.[at]).length === 1
}

/** What to do if neither file is intact. */
export function identityAdvice(path: string, clusterId = 'CLUSTER_ID', nodeId = 'NODE'): string {
  return `keep its files, and run "holdfast storage rebuild-identity ${shellWord(path)} --cluster ${clusterId} --node ${nodeId}"`
}

export function identityGone(path: string): StoreError {
  return new StoreError('CORRUPT', `disk ${path} has extents and no identity file: ${identityAdvice(path)}`)
}

/** Durably replaces the identity file. The copy follows with `repairIdentity`. */
export async function writeIdentity(files: Files, identity: DiskIdentity, sum: Sum): Promise<DiskIdentity> {
  await files.write(diskIdentityName, encodeIdentity(identity, sum))
  return identity
}

/** Writes each of the two files that does not hold `identity`. Returns the names of those that were damaged or lost. */
export async function repairIdentity(files: Files, identity: DiskIdentity, sum: Sum): Promise<string[]> {
  const wanted = encodeIdentity(identity, sum)
  const damaged: string[] = []
  for (const name of [diskIdentityName, diskIdentityCopyName]) {
    const found = await files.read(name).catch(() => undefined)
    if (found !== undefined && equalBytes(found, wanted)) continue
    await files.write(name, wanted)
    // A new disk has no copy yet, and neither has one from an older release.
    if (found === undefined ? name === diskIdentityName : decodeIdentity(found, sum).kind !== 'ok') damaged.push(name)
  }
  return damaged
}

/** Throws WRONG_CLUSTER for another node's disk. Any node may take an unowned disk. */
export function checkOwner(path: string, identity: DiskIdentity, nodeId: string): void {
  if (identity.nodeId === undefined || identity.nodeId === nodeId) return
  const message = `disk ${path} belongs to node ${identity.nodeId}, not ${nodeId}: start it with --id ${identity.nodeId} or use another directory`
  throw new StoreError('WRONG_CLUSTER', message)
}

/** Gives the directory a new identity, durably. */
export function createIdentity(files: Files, entropy: Entropy, sum: Sum): Promise<DiskIdentity> {
  const identity = { diskId: toHex(entropy.bytes(16)), clusterId: undefined, nodeId: undefined, clusterIncarnation: 1 }
  return writeIdentity(files, identity, sum)
}

/** Durably records cluster, node and incarnation. Throws WRONG_CLUSTER if the disk has another owner. */
export async function adoptIdentity(
  files: Files,
  path: string,
  identity: DiskIdentity,
  owner: DiskOwner,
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
  const adopted = { ...identity, clusterId, nodeId, clusterIncarnation }
  return await writeIdentity(files, adopted, sum)
}
