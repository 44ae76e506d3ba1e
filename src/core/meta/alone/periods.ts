/** Reads and changes the periods in which a server writes alone. */

import { readMachines } from '../machines/read.ts'
import type { RecordReader } from '../objects/versions.ts'
import { demand } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { aloneKey, type AlonePeriod, aloneRecord } from './schema.ts'

export type SetAlone = Extract<Command, { kind: 'setAlone' }>

export function readAlonePeriods(reader: RecordReader): readonly AlonePeriod[] {
  return reader.get(aloneKey, aloneRecord) ?? []
}

export function hasWitnessMachine(reader: RecordReader): boolean {
  return readMachines(reader).some(({ role }) => role === 'witness')
}

/** A period that begins before the machine's last one was copied keeps that one's start. */
export function setAlone(tx: Transaction, { machine, state, acks }: SetAlone): void {
  const before = readAlonePeriods(tx)
  const own = before.find((one) => one.machine === machine)
  const others = before.filter((one) => one !== own)
  const isWriting = state === 'writing'
  if (isWriting) {
    demand(acks > 0 && hasWitnessMachine(tx), 'a server writes alone only in a cluster with a witness')
    demand(!others.some((one) => one.isWriting), 'another server writes alone')
  } else if (own === undefined) return
  const period = { machine, sinceMs: own?.sinceMs ?? tx.nowMs, isWriting, acks }
  const after = state === 'copied' ? others : [...others, period]
  if (after.length === 0) tx.del(aloneKey)
  else tx.put(aloneKey, aloneRecord, after)
  tx.effect({ kind: 'machines' })
}
