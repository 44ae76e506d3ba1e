/**
 * The files of an enrolled machine, under DIR/security.
 *
 * Invariants: machine.json is written last, so it describes files that exist. Every certificate is for the machine key,
 * so a renewal replaces one file for each node. A master key is never discarded. Every file has a second source (repair.ts).
 */

import { equalBytes, toHex } from '../../base/bytes.ts'
import { shellWord } from '../../base/shell-word.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import { type Assignment, type MachineNode } from '../../model/enrollment/machines.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { decodeMasterKeys, masterKeyCheck } from '../../model/access/key-ring.ts'
import type { Certificate, EnrollmentEnv, MachineKey } from './ports.ts'
import { decodeRecord, encodeRecord, type SavedMachine } from './record.ts'

export const fileNames = {
  record: 'machine.json',
  recordCopy: 'machine.copy.json',
  key: 'machine.key',
  /** The key of a join whose outcome is not known yet. */
  joiningKey: 'joining.key',
  ca: 'certs/ca.pem',
  masterKey: 'master.key',
  adminKey: 'admin-key.json',
  s3Key: 's3-key.json',
} as const

export function nodesOfAssignment({ storageIds, gatewayId, member }: Assignment): MachineNode[] {
  return [
    ...storageIds.map((id) => ({ role: 'storage', id }) as const),
    ...(gatewayId === undefined ? [] : [{ role: 'gateway', id: gatewayId } as const]),
    ...(member === undefined ? [] : [{ role: 'meta', id: member.id } as const]),
  ]
}

export function nodeFileName({ role, id }: MachineNode, extension: 'pem' | 'key'): string {
  return `certs/${role}-${id}.${extension}`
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

  get dataPath(): string {
    return this.env.directory.path.replace(/\/[^/]+$/, '')
  }

  /** The error for a file that cannot be rebuilt. Both commands enroll the machine again, with its disks and metadata. */
  damaged(name: string): StoreError {
    const join = `holdfast server --join HOST --token-file FILE --data ${shellWord(this.dataPath)}`
    const sentences = [
      `${this.pathOf(name)} is missing or damaged, and has no intact copy`,
      `If the cluster works without this machine, create a token there and run "${join}"`,
      `Otherwise run "${restoreCommand(this.dataPath)}"`,
    ]
    return new StoreError('CORRUPT', sentences.join('. '))
  }

  readRecord(name: string): ReturnType<typeof decodeRecord> | undefined {
    const text = this.textOf(name)
    return text === undefined ? undefined : decodeRecord(this.env.crypto, text)
  }

  /** Undefined if the machine has never joined. Throws CORRUPT or INCOMPATIBLE_VERSION. */
  read(): SavedMachine | undefined {
    const found = [fileNames.record, fileNames.recordCopy].flatMap((name) => this.readRecord(name) ?? [])
    const saved = found.find((one) => one !== 'damaged')
    if (saved === undefined && found.length > 0) throw this.damaged(fileNames.record)
    if (saved !== 'newer') return saved
    const path = this.pathOf(fileNames.record)
    throw new StoreError('INCOMPATIBLE_VERSION', `${path} has another format: run the newest Holdfast`)
  }

  async save(saved: SavedMachine): Promise<void> {
    const text = encodeRecord(this.env.crypto, saved)
    await this.write(fileNames.record, text)
    await this.write(fileNames.recordCopy, text)
  }

  /** Durable and atomic. Leaves a file that has this content alone. */
  async write(name: string, text: string): Promise<void> {
    if (this.textOf(name) !== text) await this.env.directory.write(name, text)
  }

  /** Throws CORRUPT. */
  readKey(name: string = fileNames.key): MachineKey {
    const key = this.env.pki.parseKey(this.textOf(name) ?? '')
    if (key === undefined) throw this.damaged(name)
    return key
  }

  /** The content of the files with the admin key and the S3 key. */
  readAccessKeys(): (string | undefined)[] {
    return [fileNames.adminKey, fileNames.s3Key].map((name) => this.textOf(name))
  }

  /** Several during a rotation and after a renewal of the CA. Empty if the file is malformed. */
  readTrusted(): Certificate[] {
    return this.env.pki.parseCertificates(this.textOf(fileNames.ca) ?? '')
  }

  /** Throws CORRUPT. */
  readCa(): string {
    const trusted = this.readTrusted()
    if (trusted.length === 0) throw this.damaged(fileNames.ca)
    return trusted.map(({ pem }) => pem).join('')
  }

  /** Undefined unless both files of the node are intact and belong to `key`. */
  readCertificate(node: MachineNode, key: MachineKey): Certificate | undefined {
    const [certificate] = this.env.pki.parseCertificates(this.textOf(nodeFileName(node, 'pem')) ?? '')
    if (certificate === undefined || !equalBytes(certificate.publicKey, key.publicKey)) return undefined
    const isSigned = this.readTrusted().some((ca) => certificate.isSignedBy(ca))
    return isSigned && this.textOf(nodeFileName(node, 'key')) === key.pem ? certificate : undefined
  }

  async writeCertificate(node: MachineNode, cert: string, key: MachineKey): Promise<void> {
    await this.write(nodeFileName(node, 'key'), key.pem)
    await this.write(nodeFileName(node, 'pem'), cert)
  }

  #keysIn(name: string): Uint8Array[] {
    return decodeMasterKeys(this.textOf(name) ?? '') ?? []
  }

  /** The name verifies the content. A meta node reads these files too, and uses no key that its state has retired. */
  #copyName(key: Uint8Array): string {
    return `${fileNames.masterKey}.${masterKeyCheck(this.env.crypto, key)}`
  }

  /** Those of master.key first, and then the other keys of the intact copies beside it. */
  readMasterKeys(): Uint8Array[] {
    const listed = this.#keysIn(fileNames.masterKey)
    const names = this.env.directory.list().filter((name) => /^master\.key\.[0-9a-f]{16}$/.test(name))
    const copies = names.flatMap((name) => this.#keysIn(name).filter((key) => this.#copyName(key) === name))
    return [...listed, ...copies.filter((key) => !listed.some((one) => equalBytes(one, key)))]
  }

  /** True if the first key of master.key has a copy with its check value. */
  hasCheckedMasterKey(): boolean {
    const [first] = this.#keysIn(fileNames.masterKey)
    return first !== undefined && this.textOf(this.#copyName(first)) !== undefined
  }

  copyMasterKey(key: Uint8Array): Promise<void> {
    return this.write(this.#copyName(key), `${toHex(key)}\n`)
  }

  /** A former member has an older key. Its meta node puts the current one first. */
  async addMasterKey(key: Uint8Array): Promise<void> {
    await this.copyMasterKey(key)
    if (this.#keysIn(fileNames.masterKey).length === 0) await this.write(fileNames.masterKey, `${toHex(key)}\n`)
  }
}
