/** Writes that make LevelDB split one key over two tables, if it has a snapshot from between them. */

import { Prng } from '../../../src/base/prng.ts'
import { utf8 } from '../../../src/base/bytes.ts'
import type { Kv, KvOperation } from '../../../src/ports/kv.ts'

function noise(length: number): Uint8Array {
  const random = new Prng(length)
  return new Uint8Array(length).map(() => random.below(256))
}

/** Long enough to fill the table that `filler` has nearly filled, even as a delete. */
export const splitKey: Uint8Array = Uint8Array.of(...utf8('k'), ...noise(20_000))
export const oldValue: Uint8Array = utf8('old')
export const newValue: Uint8Array = utf8('new')
const filler: KvOperation = { type: 'put', key: utf8('b'), value: noise(2 * 2 ** 20 - 10_000) }

async function flushed(kv: Kv, ...operations: KvOperation[]): Promise<void> {
  await kv.batch(operations, { sync: false })
  await kv.flush()
}

/** `isInverted`: two tables go into the level below, so that the later compaction moves only the newer version there. */
export async function writeOldVersion(kv: Kv, isInverted: boolean): Promise<void> {
  const put = (key: Uint8Array): KvOperation => ({ type: 'put', key, value: oldValue })
  const ends = [put(utf8('a')), put(utf8('z'))]
  if (isInverted) for (const end of ends) await flushed(kv, end)
  await flushed(kv, put(splitKey), ...ends)
}

export async function writeNewVersion(kv: Kv, type: KvOperation['type']): Promise<void> {
  await flushed(kv, filler, type === 'put' ? { type, key: splitKey, value: newValue } : { type, key: splitKey })
  await kv.tables?.compact({ gte: utf8('a'), lt: utf8('c') })
}
