/** Reads the archive of `mc admin cluster iam export`. No message quotes a value, because it may be a secret. */

import type { MinioArchive, MinioServiceAccount } from '../../model/access/minio-archive.ts'
import { quote } from '../../model/names.ts'
import { isMissingFile, readBounded } from '../small-file.ts'
import { badArchive, damaged, unzip } from './zip.ts'

const archiveMiBMax = 8
/** MinIO always writes all of them. Without one, a user could lose the policy that has its Deny. */
const fileNames = [
  'policies',
  'users',
  'groups',
  'svcaccts',
  'user_mappings',
  'group_mappings',
  'stsuser_mappings',
] as const
type FileName = (typeof fileNames)[number]

function pathOf(file: FileName): string {
  return `iam-assets/${file}.json`
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** One named value of a file. Go writes `null` for an empty list or map, and omits empty text. */
class Entry {
  readonly name: string
  readonly fields: Record<string, unknown>
  readonly #fail: (reason: string) => never

  constructor(name: string, value: unknown, fail: (reason: string) => never) {
    this.name = name
    this.#fail = fail
    this.fields = isRecord(value) ? value : fail(`${quote(name)} is not an object`)
  }

  wrong(field: string): never {
    return this.#fail(`${quote(this.name)} has no valid ${field}`)
  }

  text(field: string): string {
    const value = this.fields[field] ?? ''
    return typeof value === 'string' && value.isWellFormed() ? value : this.wrong(field)
  }

  texts(field: string): string[] {
    const value = this.fields[field] ?? []
    return Array.isArray(value) && value.every((one) => typeof one === 'string') ? value : this.wrong(field)
  }

  record(field: string): Record<string, unknown> {
    const value = this.fields[field] ?? {}
    return isRecord(value) ? value : this.wrong(field)
  }

  /** An unknown status counts as disabled. */
  get isDisabled(): boolean {
    return !['enabled', 'on'].includes(this.text('status'))
  }
}

function entriesOf(files: ReadonlyMap<string, Uint8Array>, file: FileName, archive: string): Entry[] {
  const path = pathOf(file)
  const content = files.get(path)
  if (content === undefined) throw badArchive(archive, `has no ${path}: make it with "mc admin cluster iam export"`)
  const fail = (reason: string): never => {
    throw damaged(archive, `in ${path}, ${reason}`)
  }
  let value: unknown
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(content)) ?? {}
  } catch {
    fail('the text is not JSON')
  }
  const members = Object.entries(isRecord(value) ? value : fail('the JSON is not an object'))
  return members.map(([name, one]) => new Entry(name, one, fail))
}

function serviceAccountOf(entry: Entry): MinioServiceAccount {
  const policy = entry.record('sessionPolicy')
  const expiration = entry.text('expiration')
  const expiresMs = expiration === '' ? 0 : Date.parse(expiration)
  return {
    accessKeyId: entry.name,
    secret: entry.text('secretKey'),
    parent: entry.text('parent'),
    groups: entry.texts('groups'),
    claims: Object.keys(entry.record('claims')),
    // Only a policy without any element inherits. One with a version and no statement allows nothing.
    policy: Object.values(policy).some(Boolean) ? policy : undefined,
    disabled: entry.isDisabled,
    label: [entry.text('name'), entry.text('description')].filter(Boolean).join(': '),
    // MinIO writes the year 1970 or the year 1 for "never".
    expiresMs: Number.isNaN(expiresMs) ? entry.wrong('expiration') : Math.max(0, expiresMs),
  }
}

/** `name` is for messages. Throws INVALID_ARGUMENT with the cause if the archive is damaged or too large. */
export function parseMinioArchive(bytes: Uint8Array, name = 'of users'): MinioArchive {
  if (bytes.length > archiveMiBMax * 2 ** 20) throw badArchive(name, `is too large: it has over ${archiveMiBMax} MiB`)
  const files = unzip(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), fileNames.map(pathOf), name)
  const read = (file: FileName): Entry[] => entriesOf(files, file, name)
  const mapped = (file: FileName): Map<string, string[]> =>
    new Map(
      read(file).map((one) => [
        one.name,
        one
          .text('policy')
          .split(',')
          .map((policy) => policy.trim())
          .filter(Boolean),
      ]),
    )
  const policies = read('policies').map((one) => ({ name: one.name, document: one.fields }))
  const [ofUsers, ofGroups, ofLogins] = [mapped('user_mappings'), mapped('group_mappings'), mapped('stsuser_mappings')]
  const users = read('users').map((one) => ({
    name: one.name,
    secret: one.text('secretKey'),
    disabled: one.isDisabled,
    // MinIO falls back to the mapping of a login with the same name.
    policies: ofUsers.get(one.name) ?? ofLogins.get(one.name) ?? [],
  }))
  const groups = read('groups').map((one) => ({
    name: one.name,
    disabled: one.isDisabled,
    members: one.texts('members'),
    policies: ofGroups.get(one.name) ?? [],
  }))
  const others = (all: Iterable<string>, known: readonly { readonly name: string }[]): string[] => {
    const names = new Set(known.map((one) => one.name))
    return [...new Set(all)].filter((one) => !names.has(one))
  }
  return {
    policies,
    users,
    groups,
    serviceAccounts: read('svcaccts').map(serviceAccountOf),
    externalUsers: others([...ofUsers.keys(), ...ofLogins.keys()], users),
    externalGroups: others(ofGroups.keys(), groups),
  }
}

/** Like `parseMinioArchive`, for a file or a pipe. */
export function readMinioArchive(path: string): MinioArchive {
  let bytes: Uint8Array
  try {
    bytes = readBounded(path, archiveMiBMax * 2 ** 20)
  } catch (error) {
    throw badArchive(path, `cannot be read: ${isMissingFile(error) ? 'it does not exist' : (error as Error).message}`)
  }
  return parseMinioArchive(bytes, path)
}
