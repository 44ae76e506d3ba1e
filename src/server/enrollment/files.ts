/**
 * The files of an enrolled machine, under DIR/security.
 *
 * Invariants: machine.json is written last, so it describes files that exist. Every certificate is for the machine key,
 * so a renewal replaces one file for each node. A master key is never overwritten or deleted.
 */

import { equalBytes, toHex } from '../../base/bytes.ts'
import { type Assignment, machineRoles, type MachineNode } from '../../model/enrollment/machines.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { decodeMasterKeys, masterKeyCheck } from '../../model/access/key-ring.ts'
import type { Certificate, EnrollmentEnv, MachineKey } from './ports.ts'

const format = 1

export const fileNames = {
  record: 'machine.json',
  key: 'machine.key',
  /** The key of a join whose outcome is not known yet. */
  joiningKey: 'joining.key',
  ca: 'certs/ca.pem',
  masterKey: 'master.key',
  adminKey: 'admin-key.json',
  s3Key: 's3-key.json',
} as const

/** The content of machine.json. */
export interface SavedMachine {
  readonly assignment: Assignment
  /** The leader's tag of the certificates on disk. */
  readonly certificatesTag: string
  /** Only on a member, which renews its own certificates while there is no leader. The key is in base64. */
  readonly authority?: { readonly cert: string; readonly sealedKey: string; readonly certificateMs: number } | undefined
}

export function nodesOfAssignment({ storageIds, gatewayId, member }: Assignment): MachineNode[] {
  return [
    ...storageIds.map((id) => ({ role: 'storage', id }) as const),
    ...(gatewayId === undefined ? [] : [{ role: 'gateway', id: gatewayId } as const]),
    ...(member === undefined ? [] : [{ role: 'meta', id: member.id } as const]),
  ]
}

function damaged(path: string): StoreError {
  const advice = [
    'restore the file. Otherwise, if other meta members are a majority, delete security/machine.json and join again with a server token',
    'If this machine has the only member, move security/machine.json and the meta directory aside, and run "holdfast server --restore", which loses the changes since the last backup',
  ].join('. ')
  return new StoreError('CORRUPT', `cannot read ${path} (it is damaged): ${advice}`)
}

function parseSaved(text: string): SavedMachine & { readonly format: number } {
  const saved = JSON.parse(text) as SavedMachine & { readonly format: number }
  if (saved.format > format) return saved
  const { clusterId, name, role, host, port, zone, storageIds, members } = saved.assignment
  const texts = [
    saved.certificatesTag,
    clusterId,
    name,
    host,
    zone,
    ...storageIds,
    ...members.map((one) => one.address),
  ]
  const isValid = texts.every((one) => typeof one === 'string') && Number.isInteger(port) && machineRoles.includes(role)
  if (!isValid) throw new SyntaxError('a field is missing')
  return saved
}

export class MachineFiles {
  readonly env: EnrollmentEnv

  constructor(env: EnrollmentEnv) {
    this.env = env
  }

  pathOf(name: string): string {
    return `${this.env.directory.path}/${name}`
  }

  /** Undefined for a missing file, and empty for one that is not text. Throws IO. */
  textOf(name: string): string | undefined {
    try {
      return this.env.directory.read(name)
    } catch (error) {
      if (isStoreError(error) && error.code === 'CORRUPT') return ''
      throw error
    }
  }

  /** Undefined if the machine has never joined. Throws CORRUPT or INCOMPATIBLE_VERSION. */
  read(): SavedMachine | undefined {
    const [path, text] = [this.pathOf(fileNames.record), this.textOf(fileNames.record)]
    if (text === undefined) return undefined
    let saved: ReturnType<typeof parseSaved>
    try {
      saved = parseSaved(text)
    } catch {
      throw damaged(path)
    }
    if (saved.format === format) return saved
    throw new StoreError('INCOMPATIBLE_VERSION', `${path} has another format: run the newest Holdfast`)
  }

  save(saved: SavedMachine): Promise<void> {
    return this.write(fileNames.record, `${JSON.stringify({ format, ...saved }, null, 2)}\n`)
  }

  /** Durable and atomic. Leaves a file that has this content alone. */
  async write(name: string, text: string): Promise<void> {
    if (this.textOf(name) !== text) await this.env.directory.write(name, text)
  }

  /** Throws CORRUPT. */
  readKey(name: string = fileNames.key): MachineKey {
    const key = this.env.pki.parseKey(this.textOf(name) ?? '')
    if (key === undefined) throw damaged(this.pathOf(name))
    return key
  }

  /** The content of the files with the admin key and the S3 key. */
  readAccessKeys(): (string | undefined)[] {
    return [fileNames.adminKey, fileNames.s3Key].map((name) => this.textOf(name))
  }

  /** Two CAs during a rotation. */
  readCa(): string {
    const trusted = this.env.pki.parseCertificates(this.textOf(fileNames.ca) ?? '')
    if (trusted.length === 0) throw damaged(this.pathOf(fileNames.ca))
    return trusted.map(({ pem }) => pem).join('')
  }

  /** Undefined unless both files of the node are intact and belong to `key`. */
  readCertificate({ role, id }: MachineNode, key: MachineKey): Certificate | undefined {
    const [certificate] = this.env.pki.parseCertificates(this.textOf(`certs/${role}-${id}.pem`) ?? '')
    const isOwn = certificate !== undefined && equalBytes(certificate.publicKey, key.publicKey)
    return isOwn && this.textOf(`certs/${role}-${id}.key`) === key.pem ? certificate : undefined
  }

  async writeCertificate({ role, id }: MachineNode, cert: string, key: MachineKey): Promise<void> {
    await this.write(`certs/${role}-${id}.key`, key.pem)
    await this.write(`certs/${role}-${id}.pem`, cert)
  }

  /** Those of master.key first, and then those that rotations have left beside it. */
  readMasterKeys(): Uint8Array[] {
    const others = this.env.directory.list().filter((name) => /^master\.key\.[0-9a-f]{16}$/.test(name))
    return [fileNames.masterKey, ...others].flatMap((name) => decodeMasterKeys(this.textOf(name) ?? '') ?? [])
  }

  /** A former member has an older key. Its meta node puts the current one first. */
  async addMasterKey(key: Uint8Array): Promise<void> {
    const [name, text] = [fileNames.masterKey, `${toHex(key)}\n`]
    if (this.textOf(name) === undefined) return this.write(name, text)
    if (this.readMasterKeys().some((one) => equalBytes(one, key))) return
    await this.write(`${name}.${masterKeyCheck(this.env.crypto, key)}`, text)
  }
}
