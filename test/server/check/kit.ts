/** A simulated member whose state is made wrong, and whose backups are checked. */

import assert from 'node:assert/strict'
import { hasWrongRecord, type WrongField, writeWrongRecord } from '../../../src/sim/recovery/wrong-record.ts'
import { type JournalMachine, onMachine } from '../journal/kit.ts'

export const intervalMs = 4000

/** The Raft log is short, so a rebuild needs a backup. The first backup has no object. */
export function onCheckedMachine(work: Parameters<typeof onMachine>[1]): () => Promise<void> {
  return onMachine({ raft: { compactEntries: 20, trailingEntries: 10 } }, async (machine, cluster) => {
    await machine.put(30)
    await machine.stop()
    Object.assign(machine, { isChecked: true, intervalMs, large: { bytes: 0, intervalMs: 0 } })
    await machine.start()
    await work(machine, cluster)
  })
}

export const isWrong = (machine: JournalMachine): boolean => hasWrongRecord(machine.data.at('meta'))

export const statesAside = (machine: JournalMachine): string[] =>
  machine.data.at('meta').kv.names.filter((name) => name.includes('.damaged'))

export function makeWrong(machine: JournalMachine, field: WrongField, key = 'key-0'): void {
  assert.ok(writeWrongRecord(machine.data.at('meta'), key, field))
}

/** Leaves a stopped machine whose state is wrong, and whose log has a committed overwrite that breaks an assertion on it. */
export async function stopBeforeBrokenEntry(machine: JournalMachine): Promise<void> {
  const meta = machine.data.at('meta')
  await machine.cluster.sleep(1000)
  const before = meta.copy()
  await machine.cluster.put('key-0', 0.01)
  await machine.stop()
  meta.kv.copyFrom(before.kv)
  if (!isWrong(machine)) makeWrong(machine, 'manifest')
}
