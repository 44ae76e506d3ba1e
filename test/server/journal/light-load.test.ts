/** The journal of a member with few changes. */

import assert from 'node:assert/strict'
import { RecentEntries } from '../../../src/meta/journal/recent-entries.ts'
import type { Entry } from '../../../src/core/raft/types.ts'
import { SegmentLog } from '../../../src/meta/wal/segment-log.ts'
import { onMachine } from './kit.ts'

const entryAt = (index: number, bytes = 100): Entry => ({
  index,
  term: 1,
  type: 'command',
  payload: new Uint8Array(bytes),
})

describe('the entries for a journal', () => {
  it(
    'are not read back from the drive under light load',
    onMachine({}, async (machine, cluster) => {
      await machine.put(1)
      await cluster.sleep(3000)
      const { read } = SegmentLog.prototype
      let reads = 0
      SegmentLog.prototype.read = function (...range) {
        reads++
        return read.apply(this, range)
      }
      try {
        for (let sent = 0; sent < 20; sent++) await Promise.all([machine.put(1), cluster.sleep(100)])
        await machine.stop()
      } finally {
        SegmentLog.prototype.read = read
      }
      assert.deepEqual([reads, (await machine.replay()).applied.objects], [0, 21])
    }),
  )

  it('come from the log if they precede a snapshot or a large entry', async () => {
    const asked: number[] = []
    const read = async (first: number): Promise<Entry[]> => (asked.push(first), [entryAt(first)])
    const recent = new RecentEntries({ log: () => ({ baseIndex: 0, read }) })
    const indexes = async (first: number, last: number): Promise<number[]> =>
      (await recent.read(first, last)).map(({ index }) => index)
    recent.applied([1, 2, 10, 11, 12].map((index) => entryAt(index)))
    assert.deepEqual([await indexes(10, 11), await indexes(2, 2)], [[10, 11], [2]])
    recent.applied([entryAt(13, 100_000), entryAt(14)])
    assert.deepEqual([await indexes(14, 14), await indexes(12, 12)], [[14], [12]])
    assert.deepEqual(asked, [2, 12])
  })
})
