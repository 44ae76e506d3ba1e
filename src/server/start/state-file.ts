/**
 * The format of `server.json` and its copies: JSON whose first field is the CRC-32C of the others.
 *
 * Release 0.4.0 keeps fields that it does not know, but always writes `format` first. So a file that begins with
 * `format` has no checksum, or an outdated one.
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import { StoreError } from '../../model/errors.ts'

const format = 1

export interface ServerState {
  /** The values of `savedServerOptions` that were given. */
  readonly options: Readonly<Record<string, string | number | readonly string[]>>
  /** The storage node of each disk that has held data, by its path. */
  readonly disks: Readonly<Record<string, string>>
  /** Rises with each change of `options` or `disks` that is copied to the disks. */
  readonly revision?: number | undefined
  /** The `--disk` list that came back with an older data directory. It stands for the saved list while it is given. */
  readonly outdatedDisks?: readonly string[] | undefined
  /** The paths from `holdfast disk` that `--disk` has not named yet. */
  readonly addedDisks?: readonly string[] | undefined
  /** The storage node of each path that `holdfast disk` has removed. `--disk` does not bring it back. */
  readonly removedDisks?: Readonly<Record<string, string>> | undefined
  /** Where the filesystem of each disk was mounted when it last worked. */
  readonly mountPoints?: Readonly<Record<string, string>> | undefined
  /** Preset buckets that were created. One that is deleted later stays deleted. */
  readonly buckets: readonly string[]
  /** The key that came from MINIO_ROOT_USER. `isReplacing`: a start may have revoked it and not yet added it again. */
  readonly minioKey?: { readonly id: string; readonly isReplacing?: true } | undefined
  /** The machine's own addresses at its last start. They show which address is new. */
  readonly addresses?: readonly string[] | undefined
  /** The digest of the last file of `--apply` that was applied, by this machine or another. */
  readonly applied?: string | undefined
  /** The cluster incarnation for which `buckets` and `applied` hold. */
  readonly incarnation?: number | undefined
  /** That of a leader which this machine has not followed. A restore here must exceed it. */
  readonly seenIncarnation?: number | undefined
  /** The addresses at which a restored cluster may appear. */
  readonly servers?: readonly string[] | undefined
  /** Set while `--init` or `--restore` has not finished. `archive`: `--restore --from` is loading the metadata. */
  readonly unfinished?: 'init' | 'restore' | 'archive' | undefined
  /** The point of an archive whose chunks a repeated `--restore --from` goes on refilling. */
  readonly restoredPoint?: string | undefined
  /** Why the cluster refused this machine at the last contact. Then `--join` joins again instead of restarting. */
  readonly refusal?: 'unknown' | 'revoked' | undefined
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function parse(bytes: Uint8Array): Record<string, unknown> {
  try {
    const parsed: unknown = JSON.parse(fromUtf8(bytes) ?? '')
    return isObject(parsed) ? parsed : {}
  } catch {
    return {}
  }
}

function checksumOf(fields: object): number {
  return crc32c(utf8(JSON.stringify(fields)))
}

export function encodeState(state: ServerState): Uint8Array {
  const fields = { format, ...state }
  return utf8(`${JSON.stringify({ checksum: checksumOf(fields), ...fields }, null, 2)}\n`)
}

/**
 * Undefined if the file is damaged. Without a checksum, an option that is not in `optionNames` shows damage. Throws
 * INCOMPATIBLE_VERSION.
 */
export function decodeState(bytes: Uint8Array, path: string, optionNames: readonly string[]): ServerState | undefined {
  const parsed = parse(bytes)
  const { checksum, ...fields } = parsed
  const hasChecksum = Object.keys(parsed)[0] !== 'format'
  if (hasChecksum && checksum !== checksumOf(fields)) return undefined
  const { format: found, ...state } = fields
  if (typeof found === 'number' && found > format) {
    throw new StoreError('INCOMPATIBLE_VERSION', `${path} has format ${found}: use a newer Holdfast`)
  }
  const { options, disks, buckets } = state
  if (!isObject(options) || !isObject(disks) || !Array.isArray(buckets)) return undefined
  const isPlausible = hasChecksum || Object.keys(options).every((name) => optionNames.includes(name))
  return isPlausible ? (state as unknown as ServerState) : undefined
}
