/** The format of machine.json, a machine's record of its enrollment. */

import { toHex, utf8 } from '../../base/bytes.ts'
import { type Assignment, machineRoles } from '../../model/enrollment/machines.ts'
import type { Crypto } from '../../ports/security/crypto.ts'

const format = 1

export interface SavedMachine {
  readonly assignment: Assignment
  /** The cluster incarnation of the assignment. Release 0.4 did not save it. */
  readonly incarnation?: number | undefined
  /** The leader's tag of the certificates on disk. */
  readonly certificatesTag: string
  /** Only on a member, which renews its own certificates while there is no leader. The key is in base64. */
  readonly authority?: { readonly cert: string; readonly sealedKey: string; readonly certificateMs: number } | undefined
  /** The content of the CA file and of the access keys' files, from which those are repaired. */
  readonly copies?: { readonly [name in 'ca' | 'adminKey' | 's3Key']?: string | undefined }
  /** Set if the cluster has another address for the machine than the assignment. The next start moves it. */
  readonly recordedAddress?: string
}

function checksumOf(crypto: Crypto, fields: object): string {
  return toHex(crypto.sha256(utf8(JSON.stringify(fields))).subarray(0, 16))
}

export function encodeRecord(crypto: Crypto, saved: SavedMachine): string {
  const fields = { format, ...saved }
  return `${JSON.stringify({ ...fields, checksum: checksumOf(crypto, fields) }, null, 2)}\n`
}

function isComplete({ assignment, certificatesTag }: SavedMachine): boolean {
  const { clusterId, name, role, host, port, zone, storageIds, members } = assignment
  const texts = [certificatesTag, clusterId, name, host, zone, ...storageIds, ...members.map((one) => one.address)]
  return texts.every((one) => typeof one === 'string') && Number.isInteger(port) && machineRoles.includes(role)
}

export function decodeRecord(crypto: Crypto, text: string): SavedMachine | 'damaged' | 'newer' {
  try {
    const { checksum, ...fields } = JSON.parse(text) as SavedMachine & { format: number; checksum?: string }
    // Release 0.4.0 writes neither a checksum nor copies.
    const isUnchecked = checksum === undefined && fields.copies === undefined
    if (!isUnchecked && checksum !== checksumOf(crypto, fields)) return 'damaged'
    const { format: found, ...saved } = fields
    if (found > format) return 'newer'
    return found === format && isComplete(saved) ? saved : 'damaged'
  } catch {
    return 'damaged'
  }
}
