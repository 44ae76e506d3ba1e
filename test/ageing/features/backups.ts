/**
 * Counts the automatic backups and their pruning, and restores from the last one and its journal.
 * It also reads backups slowly, which keeps a snapshot of the metadata open through many compactions.
 */

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { backupFolderName } from '../../../src/server/backups/names.ts'
import { runCli } from '../../support/processes.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import type { TestMachine } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'
import { ModelledBucket } from '../bucket.ts'
import type { Context, Feature } from '../types.ts'
import { pathsIn, Turnover } from '../watch.ts'

const bytesPerMs = 512
const lastKeys = ['1', '2', '3']

export function backups(context: Context): Feature {
  const { cluster, tally, random } = context
  const lastChanges = new ModelledBucket(context, 'last-changes', 100)
  const [stored, journals] = [new Turnover(), new Turnover()]
  const files = (pattern: RegExp): string[] =>
    cluster.disks.flatMap((disk) => pathsIn(join(disk, backupFolderName), pattern))

  async function look(): Promise<void> {
    const { added, removed } = stored.next(files(/\.hfb$/))
    tally.count('backups', added)
    tally.count('backups pruned', removed)
    tally.count('journal files pruned', journals.next(files(/\.hfj$/)).removed)
  }

  async function readSlowly(signal: AbortSignal): Promise<void> {
    const take = async (pieces: AsyncIterable<Uint8Array>): Promise<void> => {
      for await (const { length } of pieces) if (!signal.aborted) await delay(length / bytesPerMs)
    }
    if (await cluster.attempt('read a backup', () => cluster.store.admin.backup(take))) tally.count('slow backups')
  }

  /** Every meta directory is lost, just after changes that are younger than most backups. */
  async function restore(checkAll: (machines: readonly TestMachine[]) => Promise<void>): Promise<void> {
    const { machines } = cluster
    const first = machines[0]!
    await lastChanges.create()
    for (const key of lastKeys) await lastChanges.put(key, random.next(), 1000)
    await untilJournaled(first)
    await Promise.all(machines.map((machine) => cluster.stop(machine, 'kill')))
    // They are kept for the study of a failed run.
    for (const { dir } of machines) renameSync(join(dir, 'meta'), `${dir}-lost-meta`)
    await cluster.overrulingWitness(() => succeeds(runCli(['server', '--restore', '--data', first.dir])))
    await Promise.all(machines.map((machine) => cluster.start(machine, ['--disk', ...cluster.disksOf(machine)])))
    await checkAll(machines)
    await first.withStore((store) => lastChanges.check(store, lastKeys))
    tally.count('restores from the journal')
  }

  return {
    restore,
    required: { backups: [6, 1], 'backups pruned': [4, 1], 'journal files pruned': [4, 1], 'slow backups': [2, 0.3] },
    loops: [
      { pauseMs: 500, step: look },
      { pauseMs: 2000, step: readSlowly },
    ],
  }
}
