/**
 * Replays stored journals of cluster version 5, which begin at an empty state. They hold random commands: of every kind, and
 * on a paired bucket with locks. If a change of `apply` fails this test, it needs a new cluster version.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { brotliDecompressSync } from 'node:zlib'
import { readApplied } from '../../../src/core/meta/view.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { type JournalSource, replayJournals } from '../../../src/meta/journal/replay.ts'
import { BackupDisk } from '../../../src/server/backups/disk.ts'
import { journalNameOf } from '../../../src/server/journal/file.ts'
import { listJournals } from '../../../src/server/journal/stored.ts'
import { offlineProcess, SimDirectory } from '../../../src/sim/world/directories.ts'

async function open(name: string) {
  const disk = new SimDirectory('/disk')
  const packed = readFileSync(new URL(`../../../../test/fixtures/journal-5/${name}.hfj.br`, import.meta.url))
  disk.backups.replace(journalNameOf({ id: '0'.repeat(16), startIndex: 0 }), brotliDecompressSync(packed))
  const env = { clock: createNodeClock(), hasher: await createXxHasher() }
  const [journal] = await listJournals(new BackupDisk(env, disk.diskPort()))
  return { journal: journal!, kv: await disk.kvPort(offlineProcess()).open('state') }
}

/** The journal with another value in its checkpoint at entry 50. */
function changed(journal: JournalSource, change: { digest: number } | { version: number }): JournalSource {
  async function* batches(index: number) {
    for await (const batch of journal.batches(index))
      yield batch.end.index === 50 ? { ...batch, end: { ...batch.end, ...change } } : batch
  }
  return { startIndex: 0, end: journal.end, batches }
}

describe('the replay of a stored journal', () => {
  it('gives the state that it gave when it was written (history rule 11)', async () => {
    for (const name of ['all-kinds', 'paired-bucket']) {
      const { journal, kv } = await open(name)
      assert.ok(journal.end.index > 30 && journal.damage === undefined)
      assert.deepEqual(await replayJournals(kv, [journal]), { reached: journal.end, problems: [] })
    }
  })

  it('stops before a batch with a wrong digest (history rule 6)', async () => {
    const { journal, kv } = await open('all-kinds')
    const { reached, problems } = await replayJournals(kv, [changed(journal, { digest: 1 })])
    assert.deepEqual([reached?.index, readApplied(kv).index], [40, 40])
    assert.match(problems.join(), /does not give its recorded state at entry 50/)
  })

  it('refuses a cluster version that it does not know', async () => {
    const { journal, kv } = await open('all-kinds')
    await assert.rejects(replayJournals(kv, [changed(journal, { version: 99 })]), { code: 'INCOMPATIBLE_VERSION' })
  })
})
