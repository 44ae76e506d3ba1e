/** Data disks in a temporary directory, and backups of a made-up state. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { encodeIdentity } from '../../../src/core/chunk/identity.ts'
import { machineKeys } from '../../../src/core/meta/machines/schema.ts'
import { BackupWriter } from '../../../src/core/meta/schema/backup-format.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { backupNameOf, positionOf } from '../../../src/server/backups/names.ts'

export const clusterId = 'c'.repeat(32)
export const otherClusterId = 'f'.repeat(32)
const hasher = await createXxHasher()
const sum = (from: Uint8Array, into: Uint8Array, at: number): void => hasher.sumInto(from, into, at)

export function makeDisk(path: string, { cluster = clusterId, incarnation = 1 } = {}): string {
  mkdirSync(path, { recursive: true })
  const identity = { diskId: 'd'.repeat(32), clusterId: cluster, nodeId: 's1', clusterIncarnation: incarnation }
  writeFileSync(join(path, 'identity'), encodeIdentity(identity, sum))
  return path
}

/** Its state is one record, which says that a machine had the meta node m0, with a value of `bytes`. */
export function backupBytes(index: number, { incarnation = 1, createdMs = 1, bytes = 100 } = {}): Buffer {
  const writer = new BackupWriter(sum)
  const members = [{ id: 'm1', addresses: [] }]
  const counts = { objects: 0, bytes: 0, chunks: 0 }
  const head = { clusterId, incarnation, version: 4, index, term: 1, createdMs, node: 'm1', members, ...counts }
  const key = machineKeys.usedId('meta', 'm0')
  const piece = Buffer.alloc(8 + key.length + bytes)
  piece.set(key, 8)
  piece.writeUInt32BE(key.length, 0)
  piece.writeUInt32BE(bytes, 4)
  return Buffer.concat([writer.head(head), writer.piece(piece), writer.end()])
}

export function backupFile(disk: string, index: number, incarnation = 1): string {
  return join(disk, 'meta-backups', backupNameOf({ incarnation, index }))
}

export function putBackup(disk: string, index: number, options: Parameters<typeof backupBytes>[1] = {}): string {
  mkdirSync(join(disk, 'meta-backups'), { recursive: true })
  const file = backupFile(disk, index, options.incarnation)
  writeFileSync(file, backupBytes(index, options))
  return file
}

export function damage(file: string): void {
  const bytes = readFileSync(file)
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 30) ^ 1, bytes.length - 30)
  writeFileSync(file, bytes)
}

/** The Raft index of each backup on the disk, and the names of other files beside them. */
export function storedOn(disk: string): (number | string)[] {
  const names = readdirSync(disk).includes('meta-backups') ? readdirSync(join(disk, 'meta-backups')) : []
  return names.sort().map((name) => positionOf(name)?.index ?? name)
}
