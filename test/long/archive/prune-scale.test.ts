/** The memory and requests of one pass of pruning over 3 million packs and 80 points. */

import assert from 'node:assert/strict'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { dataFileName } from '../../../src/core/archive/names.ts'
import { encodePack, type Entry } from '../../../src/core/archive/records.ts'
import { tombstone } from '../../../src/core/archive/table-format.ts'
import { dayMs, oneBatch, TestArchive } from '../../archive/prune/kit.ts'

const basePacks = 3_000_000
const points = 80
/** Each point adds and drops this many packs. */
const churn = 500
const orphans = 300_000

const nameOf = (number: number): string => dataFileName('packs/', number.toString(16).padStart(32, '0'))

function entriesFrom(first: number): Entry[] {
  const names = Array.from({ length: churn }, (_, at) => nameOf(first + at))
  return names.map((name) => encodePack({ pack: { name, keyCheck: '0'.repeat(16), bytes: 1 }, usedBytes: 1 }))
}

async function* base(): AsyncIterable<readonly Entry[]> {
  for (let first = 0; first < basePacks; first += churn) yield* oneBatch(entriesFrom(first))
}

function liveMiB(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc(); gc()')
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 2 ** 20
}

describe('archive pruning at scale', () => {
  it('needs one listing, few reads and under 128 MiB for 3 million packs and 80 points', async () => {
    const site = new TestArchive()
    const writer = site.writer()
    let packs = await writer.table([], base())
    for (let at = 0; at < points * churn; at += churn) {
      const dropped = entriesFrom(at).map(({ key }) => ({ key, value: tombstone }))
      packs = await writer.extend(packs, oneBatch([...dropped, ...entriesFrom(basePacks + at)]))
      await site.point([], { packs })
    }
    const list = site.files.list.bind(site.files)
    site.files.list = async function* (prefix) {
      yield* list(prefix)
      const count = prefix === 'packs/' ? basePacks + points * churn + orphans : 0
      for (let at = 0; at < count; at++) yield { name: nameOf(at), bytes: 1, storedMs: 0 }
    }
    const calls: string[] = []
    const beforeMiB = liveMiB()
    let heldMiB = 0
    site.files.before = (call, name) => {
      calls.push(`${call} ${name}`)
      if (call === 'put') heldMiB ||= liveMiB() - beforeMiB
    }
    const startMs = Date.now()
    const { markedFiles, missingFiles, stopped } = await site.prune({ keep: [{ periodMs: 0, forMs: dayMs }] })
    console.log(`      ${calls.length} calls, ${Math.round(heldMiB)} MiB, ${Date.now() - startMs} ms`)
    assert.deepEqual([markedFiles, missingFiles, stopped], [200_000, [], undefined])
    assert.equal(calls.filter((call) => call === 'list packs/').length, 1)
    assert.ok(calls.length < site.names().length && heldMiB < 128)
  }).timeout(300_000)
})
