/**
 * Applies the steps of a rotation of the master key: begin, switch, rewrap, finish and retire.
 *
 * Invariant: after every entry, the current master key opens every key that a record uses.
 */

import { unreachable } from '../../../base/assert.ts'
import { emptyBytes } from '../../../base/bytes.ts'
import { olderKeysMax } from '../../../model/access/key-ring.ts'
import { changeAccess, getAccess, raiseEpoch, recordMasterKey } from '../access/settings.ts'
import { forgetExport, noteExport } from '../machines/execute.ts'
import { refuse } from '../refuse.ts'
import type { AccessRecord } from '../schema/access-records.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { emptyRing, rewrapKey, rewrapRecord, ringCommands, type RingRecord } from './schema.ts'
import { sealedKindAt } from './sealed-records.ts'
import { isOlderKey, openingKeys, withoutOlderKeys } from './uses.ts'

/** From this cluster version, a rotated key needs its own export. Its file may be on a machine of the cluster, or with an intruder. */
const rotatedExportVersion = 6

export type RingCommand = Extract<Command, { kind: keyof typeof ringCommands }>

export function isRingCommand(command: Command): command is RingCommand {
  return Object.hasOwn(ringCommands, command.kind)
}

/** Refuses a key that is neither the one of the latest rotation, nor fit for a new one. */
export function checkNewMasterKey(access: AccessRecord, check: string): void {
  const { next, older, isRewrapping, retired } = access.ring ?? emptyRing
  if (access.copyOf !== '') {
    refuse('CONDITION_FAILED', 'this cluster is a restored copy: rotate the master key of the original')
  }
  if (next[0] !== undefined && next[0].check !== check) {
    const advice = 'continue it with that key, or run "holdfast master-key cancel"'
    refuse('CONFLICT', `a rotation to the key with check value ${next[0].check} is under way: ${advice}`)
  }
  if (openingKeys(access).includes(check)) return
  if (isOlderKey(access, check) || retired.includes(check)) {
    refuse('CONDITION_FAILED', `the key with check value ${check} was the master key before: use a new one`)
  }
  if (isRewrapping) refuse('CONFLICT', 'the last rotation has not finished: see "holdfast master-key status"')
  if (older.length >= olderKeysMax) {
    refuse('QUOTA_EXCEEDED', `the ring has ${olderKeysMax} older keys: run "holdfast master-key retire" first`)
  }
}

function switchKey(tx: Transaction, { masterKeyCheck, ring = emptyRing }: AccessRecord, check: string): void {
  if (masterKeyCheck === check) return
  const [next] = ring.next
  if (next?.check !== check) refuse('CONFLICT', 'the rotation was cancelled')
  const older = [{ check: masterKeyCheck, wrapped: next.wrapped }, ...ring.older]
  changeAccess(tx, {
    masterKeyCheck: check,
    ring: { ...ring, next: [], older, isRewrapping: true, switchedMs: tx.nowMs },
  })
  tx.put(rewrapKey, rewrapRecord, { cursor: emptyBytes, rewrapped: 0 })
  if (tx.cluster().version < rotatedExportVersion) noteExport(tx, check)
}

/** Call before the version is raised. Earlier versions took a rotation for an export, so their record proves nothing. */
export function askForRotatedExport(tx: Transaction, version: number): void {
  const isCrossing = tx.cluster().version < rotatedExportVersion && version >= rotatedExportVersion
  if (isCrossing && (getAccess(tx).ring?.switchedMs ?? 0) > 0) forgetExport(tx)
}

function rewrapRecords(
  tx: Transaction,
  { check, rewraps, cursor }: Extract<RingCommand, { kind: 'rewrapRecords' }>,
): void {
  const before = tx.get(rewrapKey, rewrapRecord) ?? { cursor, rewrapped: 0 }
  const done = rewraps.filter((one) => sealedKindAt(one.at)?.rewrap(tx, one, check) === true)
  const rewrapped = before.rewrapped + done.length
  tx.put(rewrapKey, rewrapRecord, { cursor: cursor.length === 0 ? before.cursor : cursor, rewrapped })
}

function retire(tx: Transaction, ring: RingRecord): void {
  if (ring.isRewrapping) {
    refuse('CONDITION_FAILED', 'some records may still use an older key: wait, and see "holdfast master-key status"')
  }
  if (ring.older.length === 0) return
  changeAccess(tx, { ring: withoutOlderKeys(ring) })
  // Open connections must check their session tokens again.
  raiseEpoch(tx)
}

export function executeRingCommand(tx: Transaction, command: RingCommand): void {
  const access = getAccess(tx)
  const { ring = emptyRing } = access
  const { check } = command
  const requireCurrent = (): void => {
    if (access.masterKeyCheck !== check) refuse('CONFLICT', 'the master key has changed meanwhile: try again')
  }
  switch (command.kind) {
    case 'beginRotation':
      checkNewMasterKey(access, check)
      if (openingKeys(access).includes(check)) return
      // In mode `off`, the key in use may not be recorded yet.
      recordMasterKey(tx, command.from, '')
      return changeAccess(tx, { ring: { ...ring, next: [{ check, wrapped: command.wrapped }] } })
    case 'cancelRotation':
      if (access.masterKeyCheck === check) refuse('CONDITION_FAILED', 'the new key is already in use: keep it')
      return changeAccess(tx, { ring: { ...ring, next: ring.next.filter((one) => one.check !== check) } })
    case 'switchMasterKey':
      return switchKey(tx, access, check)
    case 'rewrapRecords':
      requireCurrent()
      return rewrapRecords(tx, command)
    case 'finishRewrap':
      requireCurrent()
      return changeAccess(tx, { ring: { ...ring, isRewrapping: false } })
    case 'retireMasterKeys':
      requireCurrent()
      return retire(tx, ring)
    default:
      unreachable(command)
  }
}
