/** Writes wrong records into the state of a stopped server, as a store does that returns an old version of a record. */

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { Level } from 'level'
import { decode, encode } from '../../../src/base/schema.ts'
import { objectRecord } from '../../../src/core/meta/schema/records.ts'
import { metaStores } from '../../../src/main/node/meta-stores.ts'
import { currentState } from '../../../src/meta/state/machine.ts'
import type { TestMachine } from './machines.ts'

type ObjectFields = ReturnType<typeof objectRecord.read>

/** Stores the record of the object `from`, with `change`, under the key `to`. */
async function copyRecord(
  machine: TestMachine,
  from: string,
  to: string,
  change: Partial<ObjectFields>,
): Promise<void> {
  const meta = join(machine.dir, 'meta')
  const location = join(meta, await currentState(metaStores(meta)))
  const db = new Level<Buffer, Buffer>(location, { keyEncoding: 'buffer', valueEncoding: 'buffer' })
  const objects = await db.iterator({ gte: Buffer.from('o'), lt: Buffer.from('p') }).all()
  const [key, value] = objects.find(([one]) => one.subarray(5).toString() === from)!
  const wrong = encode(objectRecord, { ...decode(objectRecord, value), ...change })
  await db.put(Buffer.concat([key.subarray(0, 5), Buffer.from(to)]), Buffer.from(wrong), { sync: true })
  await db.close()
}

/** The object then names a manifest that is gone, so its next change breaks an assertion. */
export function revertObject(machine: TestMachine, key: string): Promise<void> {
  return copyRecord(machine, key, key, { manifest: 'ab'.repeat(16) })
}

/** Adds the object `deleted`, as if its delete was lost. No assertion breaks while it is left alone. */
export function bringBackDeleted(machine: TestMachine, like: string): Promise<void> {
  return copyRecord(machine, like, 'deleted', { manifest: 'cd'.repeat(16), version: 1 })
}

export function statesAside(machine: TestMachine): string[] {
  return readdirSync(join(machine.dir, 'meta')).filter((name) => /^state.*\.damaged/.test(name))
}

/** Oldest first. */
export function backupsOf({ disk }: TestMachine): string[] {
  return readdirSync(join(disk, 'meta-backups'))
    .filter((name) => name.endsWith('.hfb'))
    .sort()
}
