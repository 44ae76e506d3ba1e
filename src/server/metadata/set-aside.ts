/** Keeps damaged stores and logs for inspection, within a bound. */

import { assert } from '../../base/assert.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'

/** Copies of the state, and as many of the log. */
const keptMax = 2

/** Keeps the oldest copy and this one. Resolves to the end of a message that says where it is. */
export async function setAside(stores: NodeStores, name: string): Promise<string> {
  const kind = name.replace(/-\d+$/, '')
  const names = (await stores.kv.list?.()) ?? []
  const copies = names.filter((one) => one.startsWith(kind) && /\.damaged-\d+$/.test(one))
  const numbersOf = (one: string): string => one.replace(`${kind}.`, `${kind}-0.`).replace(/\d+/g, (n) => n.padStart(9))
  copies.sort((a, b) => (numbersOf(a) < numbersOf(b) ? -1 : 1))
  for (const copy of copies.slice(keptMax - 1)) {
    assert(copy !== name && copy.includes('.damaged-'), `${copy} is deleted only if it was set aside before`)
    await stores.kv.destroy(copy)
  }
  const path = await stores.setAside?.(name)
  return path === undefined ? '' : `. The damaged files are in ${path}`
}
