/**
 * Rebuilds damaged and missing files of DIR/security from the others, without the network.
 *
 * Invariants: a source is verified before it is used. No master key that can still be read is discarded.
 */

import { equalBytes, toHex } from '../../base/bytes.ts'
import { shellWord } from '../../base/shell-word.ts'
import { decodeMasterKeys } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import { fileNames, type MachineFiles, nodeFileName, nodesOfAssignment } from './files.ts'
import { openAuthority } from './offline.ts'
import type { MachineKey } from './ports.ts'
import type { SavedMachine } from './record.ts'

async function rebuild(files: MachineFiles, name: string, text: string): Promise<void> {
  if (files.textOf(name) === text) return
  await files.write(name, text)
  files.env.log.warn('security file rebuilt', { path: files.pathOf(name) })
}

/** A full disk must not stop a machine that only lacks a second copy. The next start tries again. */
function tryToCopy(files: MachineFiles, written: Promise<void>): Promise<void> {
  return written.catch(({ message: reason }: Error) => files.env.log.warn('security file not copied', { reason }))
}

/** Each node has a copy of the machine key beside its certificate. */
function keyFileNames({ assignment }: SavedMachine): string[] {
  return [fileNames.key, ...nodesOfAssignment(assignment).map((node) => nodeFileName(node, 'key'))]
}

/** Throws CORRUPT if no copy is intact. */
export function findMachineKey(files: MachineFiles, saved: SavedMachine): MachineKey {
  for (const name of keyFileNames(saved)) {
    const key = files.env.pki.parseKey(files.textOf(name) ?? '')
    if (key !== undefined) return key
  }
  throw files.damaged(fileNames.key)
}

/** The operator replaces the CA file during a rotation, so an intact one wins over the record. */
function intactCa(files: MachineFiles, { copies, authority }: SavedMachine): string {
  const text = files.textOf(fileNames.ca) ?? ''
  const trusted = files.readTrusted()
  // The parser skips a certificate whose first line is damaged.
  const isWhole = trusted.length > 0 && trusted.length === text.split('-----END CERTIFICATE-----').length - 1
  if (isWhole && trusted.every((one) => trusted.some((issuer) => one.isSignedBy(issuer)))) {
    return files.readCa() === copies?.ca ? copies.ca : text
  }
  const copy = copies?.ca ?? authority?.cert
  if (copy === undefined) throw files.damaged(fileNames.ca)
  return copy
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Repairs all but the certificates of the nodes and the master key. Resolves with the current record. */
export async function repairFiles(files: MachineFiles, saved: SavedMachine, key: MachineKey): Promise<SavedMachine> {
  const ca = intactCa(files, saved)
  await rebuild(files, fileNames.ca, ca)
  for (const name of keyFileNames(saved)) await rebuild(files, name, key.pem)
  for (const kind of ['adminKey', 's3Key'] as const) {
    const [name, copy] = [fileNames[kind], saved.copies?.[kind]]
    if (copy !== undefined) await rebuild(files, name, copy)
    // The leader's first answer brings the key again.
    else if (!isJson(files.textOf(name) ?? '{}')) files.env.directory.remove(name)
  }
  const current = { ...saved, copies: { ...saved.copies, ca } }
  const isLost = typeof files.readRecord(fileNames.record) !== 'object'
  await tryToCopy(files, files.save(current))
  if (isLost) files.env.log.warn('security file rebuilt', { path: files.pathOf(fileNames.record) })
  return current
}

/** The key among `candidates` that the CA's key in the record is encrypted under. */
export function provenMasterKey(
  files: MachineFiles,
  { authority }: SavedMachine,
  candidates: readonly Uint8Array[] = files.readMasterKeys(),
): Uint8Array | undefined {
  return candidates.find((key) => {
    try {
      return authority !== undefined && openAuthority(files.env, authority, [key])
    } catch {
      return false
    }
  })
}

/** Call it before the meta node starts, which also writes master.key. Throws CORRUPT if the cluster has no other copy. */
export async function repairMasterKey(files: MachineFiles, saved: SavedMachine): Promise<void> {
  if (saved.authority === undefined) return
  const listed = decodeMasterKeys(files.textOf(fileNames.masterKey) ?? '') ?? []
  const key = provenMasterKey(files, saved)
  if (key === undefined) {
    // The meta node judges a key that the operator has replaced, and another member can send a lost one.
    if (listed.length > 0 || saved.assignment.members.length > 1) return
    const command = `holdfast server --data ${shellWord(files.dataPath)} --master-key-file FILE`
    const problem = `the master key ${files.pathOf(fileNames.masterKey)} is missing or damaged, and has no intact copy`
    throw new StoreError('CORRUPT', `${problem}: run "${command}" with the file to which you exported it`)
  }
  if (listed.some((one) => equalBytes(one, key))) return tryToCopy(files, files.copyMasterKey(key))
  // A damaged key looks like one that is newer than the record. The meta node puts such a key first again.
  for (const one of listed) await files.copyMasterKey(one)
  await rebuild(files, fileNames.masterKey, `${toHex(key)}\n`)
}
