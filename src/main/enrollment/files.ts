/**
 * The files of an enrolled machine, under DIR/security.
 *
 * Invariants: machine.json is written last, so it describes files that exist. Every certificate is for the machine key,
 * so a renewal replaces one file for each node. A master key is never overwritten or deleted.
 */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { readMasterKeys } from '../../config/secrets.ts'
import { isMissingFile, readSmallFile } from '../../config/small-file.ts'
import { equalBytes, toHex } from '../../base/bytes.ts'
import { parseCertificates } from '../../drivers/tls/pem.ts'
import { type Assignment, machineRoles, type MachineNode } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { authorityFiles, nodeFiles, writeFile } from '../certs/directory.ts'
import { type SecurityFiles, securityFiles } from '../local/security-files.ts'
import { masterKeyStore } from '../master-key/files.ts'

const format = 1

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

function damaged(path: string, cause: unknown): StoreError {
  // The message of a parser may quote a secret.
  const why = (cause as NodeJS.ErrnoException).code ?? 'it is damaged'
  const advice = [
    'restore the file. Otherwise, if other meta members are a majority, delete security/machine.json and join again with a server token',
    'If this machine has the only member, move security/machine.json and the meta directory aside, and run "holdfast server --restore", which loses the changes since the last backup',
  ].join('. ')
  return new StoreError('CORRUPT', `cannot read ${path} (${why}): ${advice}`, { cause })
}

function readIfThere(path: string): string | undefined {
  try {
    return readSmallFile(path)
  } catch (error) {
    if (isMissingFile(error)) return undefined
    throw damaged(path, error)
  }
}

export function readPrivateKey(path: string): KeyObject {
  try {
    return createPrivateKey(readSmallFile(path))
  } catch (error) {
    throw damaged(path, error)
  }
}

export function pemOf(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString()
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
  readonly security: SecurityFiles
  readonly directory: string
  readonly ca: string
  readonly key: string
  /** The key of a join whose outcome is not known yet. */
  readonly joiningKey: string
  readonly #saved: string

  constructor(dir: string) {
    this.security = securityFiles(dir)
    this.directory = resolve(dir, 'security')
    this.ca = authorityFiles(this.security.certificates).ca
    this.key = join(this.directory, 'machine.key')
    this.joiningKey = join(this.directory, 'joining.key')
    this.#saved = join(this.directory, 'machine.json')
  }

  /** Undefined if the machine has never joined. Throws CORRUPT or INCOMPATIBLE_VERSION. */
  read(): SavedMachine | undefined {
    const text = readIfThere(this.#saved)
    if (text === undefined) return undefined
    let saved: ReturnType<typeof parseSaved>
    try {
      saved = parseSaved(text)
    } catch (error) {
      throw damaged(this.#saved, error)
    }
    if (saved.format === format) return saved
    throw new StoreError('INCOMPATIBLE_VERSION', `${this.#saved} has another format: run the newest Holdfast`)
  }

  save(saved: SavedMachine): Promise<void> {
    return this.write(this.#saved, `${JSON.stringify({ format, ...saved }, null, 2)}\n`)
  }

  /** Durable and atomic. Leaves a file that has this content alone. */
  async write(path: string, text: string): Promise<void> {
    let before: string | undefined
    try {
      before = readSmallFile(path)
    } catch {
      // A damaged file is replaced like a missing one.
    }
    if (before !== text) await writeFile(path, text, true)
  }

  /** The content of the files with the admin key and the S3 key. Undefined for one that cannot be read. */
  readAccessKeys(): (string | undefined)[] {
    return [this.security.adminKey, this.security.s3Key].map((path) => {
      try {
        return readSmallFile(path)
      } catch {
        return undefined
      }
    })
  }

  /** Two CAs during a rotation. */
  readCa(): string {
    try {
      return parseCertificates({ name: this.ca, text: readSmallFile(this.ca) }).join('')
    } catch (error) {
      throw damaged(this.ca, error)
    }
  }

  /** Undefined unless both files of the node are intact and belong to `key`. */
  readCertificate({ role, id }: MachineNode, key: KeyObject): X509Certificate | undefined {
    const files = nodeFiles(this.security.certificates, role, id)
    try {
      const certificate = new X509Certificate(readSmallFile(files.cert))
      return certificate.checkPrivateKey(key) && readSmallFile(files.key) === pemOf(key) ? certificate : undefined
    } catch {
      return undefined
    }
  }

  async writeCertificate({ role, id }: MachineNode, cert: string, key: KeyObject): Promise<void> {
    const files = nodeFiles(this.security.certificates, role, id)
    await this.write(files.key, pemOf(key))
    await this.write(files.cert, cert)
  }

  readMasterKeys(): Uint8Array[] {
    return existsSync(this.security.masterKey) ? readMasterKeys(this.security.masterKey, {}) : []
  }

  /** A former member has an older key. Its meta node puts the current one first. */
  async addMasterKey(key: Uint8Array): Promise<void> {
    const present = this.readMasterKeys()
    if (present.length === 0) await writeFile(this.security.masterKey, `${toHex(key)}\n`, false)
    else if (!present.some((one) => equalBytes(one, key))) await masterKeyStore(this.security.masterKey).add(key)
  }
}
