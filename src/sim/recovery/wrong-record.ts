/** Puts a wrong record into the state of a stopped member, as a store does that returns an old version of it. */

import { fromUtf8 } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { objectRecord } from '../../core/meta/schema/records.ts'
import { pointerFile, stateName } from '../../meta/state/machine.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { SimDirectory } from '../world/directories.ts'

/** With `manifest`, a change of the object breaks an assertion. With `time`, nothing does. */
export type WrongField = 'manifest' | 'time'

const objectsStart = keys.object(0, '')
const objectsEnd = Uint8Array.of((objectsStart[0] as number) + 1)
const lostManifest = 'ab'.repeat(16)
const wrongMs = 1

function activeStore({ files }: SimDirectory): string {
  const pointer = files.peek(pointerFile)
  return (pointer && fromUtf8(pointer)) ?? stateName
}

function objectsIn(meta: SimDirectory): KvEntry[] {
  return [...meta.kv.entries(activeStore(meta), objectsStart, objectsEnd)]
}

/** False if the stored state lacks that object. */
export function writeWrongRecord(meta: SimDirectory, objectKey: string, field: WrongField): boolean {
  const found = objectsIn(meta).find(({ key }) => fromUtf8(key.subarray(objectsStart.length)) === objectKey)
  if (found === undefined) return false
  const wrong = field === 'manifest' ? { manifest: lostManifest } : { modifiedMs: wrongMs }
  meta.kv.tamper(activeStore(meta), found.key, (value) =>
    encode(objectRecord, { ...decode(objectRecord, value), ...wrong }),
  )
  return true
}

export function hasWrongRecord(meta: SimDirectory): boolean {
  return objectsIn(meta)
    .map(({ value }) => decode(objectRecord, value))
    .some(({ manifest, modifiedMs }) => manifest === lostManifest || modifiedMs === wrongMs)
}
