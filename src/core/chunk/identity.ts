/**
 * A disk's identity file: one line of JSON, so that operators can read it. `check` is XXH64 over the other values
 * joined by spaces, so a damaged file cannot pass as another identity. `format` is read first, and a newer one is
 * refused.
 */

import { fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { isHexId, isNodeId } from '../../model/ids.ts'
import { type Sum, sumOf } from './sums.ts'

/** Newest version of the whole disk. Format 2 differs from 1 only in the names of the extent files. */
export const diskFormat = 2

export interface DiskIdentity {
  /** Absent in format 1. */
  readonly format?: typeof diskFormat
  readonly diskId: string
  /** Both are undefined until the disk is adopted. */
  readonly clusterId: string | undefined
  readonly nodeId: string | undefined
  /** Highest cluster incarnation that the disk took commands from, from 1 (docs/RULES.md, rule 2). */
  readonly clusterIncarnation: number
}

export type IdentityFinding =
  | { readonly kind: 'ok'; readonly identity: DiskIdentity }
  | { readonly kind: 'newer'; readonly format: number }
  | { readonly kind: 'damaged' }

/** Omits the incarnation until the first recovery, so that the file keeps its original format. */
function laterFields({ clusterIncarnation }: DiskIdentity): { readonly clusterIncarnation?: number } {
  return clusterIncarnation > 1 ? { clusterIncarnation } : {}
}

function checkOf(identity: DiskIdentity, sum: Sum): string {
  const { format = 1, diskId, clusterId, nodeId } = identity
  const values = [format, diskId, clusterId ?? '-', nodeId ?? '-', ...Object.values(laterFields(identity))]
  return toHex(sumOf(sum, [utf8(values.join(' '))]))
}

export function encodeIdentity(identity: DiskIdentity, sum: Sum): Uint8Array {
  const { format = 1, diskId, clusterId, nodeId } = identity
  const fields = { format, diskId, clusterId, nodeId, ...laterFields(identity) }
  return utf8(`${JSON.stringify({ ...fields, check: checkOf(identity, sum) })}\n`)
}

function parse(content: Uint8Array): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(fromUtf8(content) ?? '')
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined
  } catch {
    return undefined
  }
}

export function decodeIdentity(content: Uint8Array, sum: Sum): IdentityFinding {
  const fields = parse(content)
  const format = fields?.['format']
  if (fields === undefined || typeof format !== 'number') return { kind: 'damaged' }
  if (format > diskFormat) return { kind: 'newer', format }
  const { diskId, clusterId, nodeId, clusterIncarnation = 1, check } = fields
  if (typeof diskId !== 'string' || !isHexId(diskId)) return { kind: 'damaged' }
  if (clusterId !== undefined && (typeof clusterId !== 'string' || !isHexId(clusterId))) return { kind: 'damaged' }
  if (nodeId !== undefined && (typeof nodeId !== 'string' || !isNodeId(nodeId))) return { kind: 'damaged' }
  if (typeof clusterIncarnation !== 'number' || !Number.isSafeInteger(clusterIncarnation)) return { kind: 'damaged' }
  const identity: DiskIdentity = {
    diskId,
    clusterId,
    nodeId,
    clusterIncarnation,
    ...(format === diskFormat && { format }),
  }
  return check === checkOf(identity, sum) ? { kind: 'ok', identity } : { kind: 'damaged' }
}
