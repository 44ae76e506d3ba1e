/** The claims of `status`, each with the loss that tests it. A new kind of protection adds a row. */

import { type Protection, protectionOf } from '../../cli/summary/protection.ts'
import { showDomainCounts } from '../../model/disks/tolerance.ts'
import type { HealthCodeName } from '../../model/health-codes.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { keepOnlyDisks, loseMetadata, loseSite, survive } from './losses.ts'
import {
  wrongDelete,
  wrongDeleteThenDisks,
  wrongDeleteThenPuts,
  wrongOverwrite,
  wrongVolumeRemoval,
} from './mistakes.ts'
import type { Testbed } from './testbed.ts'
import type { Trial } from './trial.ts'

export interface Claim {
  readonly loss: string
  /** What inflicts the loss. */
  readonly needs: keyof Testbed
  /** The words with which `status` calls the loss protected, if it does. */
  promise(status: ClusterStatus, nowMs: number): string | undefined
  /** The test does no lasting harm, so it also runs without a promise. Its command may then fail, but not lie. */
  readonly isHarmless?: true
  test(trial: Trial): Promise<void>
}

/** A line of "protected against", as the command line prints it. */
function line(loss: Protection['loss']): Claim['promise'] {
  return (status, nowMs) => {
    const found = protectionOf({ status, drills: undefined, nowMs }).find((one) => one.loss === loss)
    return found?.state === 'yes' ? `${loss}: yes, ${found.text}` : undefined
  }
}

function disksOf({ tolerance }: ClusterStatus): number {
  return tolerance?.data.disks ?? 0
}

function machinesOf({ tolerance }: ClusterStatus): number {
  return tolerance?.machines ?? 0
}

/** That line, or else "can lose". */
function lineOrCount(loss: Protection['loss'], countOf: typeof disksOf): Claim['promise'] {
  return (status, nowMs) => {
    const { tolerance } = status
    const counts = tolerance && countOf(status) > 0 ? `can lose ${showDomainCounts(tolerance.data)}` : undefined
    return line(loss)(status, nowMs) ?? counts
  }
}

/** The journal has no line of its own. `status` has a finding whenever it would not bring the metadata back. */
function byJournal({ lastBackup, codes, notices, chunks }: ClusterStatus): string | undefined {
  const doubts: readonly string[] = ['BACKUP_STALE', 'JOURNAL_LAGGING'] satisfies HealthCodeName[]
  const hasDoubt = [...codes, ...notices].some(({ code }) => doubts.includes(code))
  return lastBackup === null || hasDoubt || chunks.lost > 0 ? undefined : 'the backup and the journal are current'
}

export const claims: readonly Claim[] = [
  {
    loss: 'lost disks',
    needs: 'loseDisks',
    promise: lineOrCount('a disk', disksOf),
    test: (trial) => {
      const count = Math.max(1, disksOf(trial.status))
      return survive(trial, `${count} disks`, () => trial.testbed.loseDisks?.(count))
    },
  },
  {
    loss: 'lost machines',
    needs: 'loseMachines',
    promise: lineOrCount('a machine', machinesOf),
    test: (trial) => {
      const count = Math.max(1, machinesOf(trial.status))
      return survive(trial, `${count} machines`, () => trial.testbed.loseMachines?.(count))
    },
  },
  { loss: 'wrong deletes', needs: 'revert', promise: line('a wrong delete'), isHarmless: true, test: wrongDelete },
  {
    loss: 'wrong overwrites',
    needs: 'revert',
    promise: line('a wrong delete'),
    isHarmless: true,
    test: wrongOverwrite,
  },
  {
    loss: 'wrong deletes before a lost disk',
    needs: 'loseDisks',
    promise: lineOrCount('a disk', disksOf),
    test: (trial) => wrongDeleteThenDisks(trial, disksOf(trial.status)),
  },
  { loss: 'lost metadata', needs: 'loseAndRestoreMetadata', promise: byJournal, test: loseMetadata },
  { loss: 'bare disks', needs: 'exportDisks', promise: byJournal, isHarmless: true, test: keepOnlyDisks },
  { loss: 'a lost site', needs: 'withRestoredSite', promise: line('the site'), test: loseSite },
  {
    loss: 'wrong deletes before new data',
    needs: 'revert',
    promise: line('a wrong delete'),
    isHarmless: true,
    test: wrongDeleteThenPuts,
  },
  {
    loss: 'mistakes that undo lists',
    needs: 'revert',
    promise: line('a wrong delete'),
    isHarmless: true,
    test: (trial) =>
      trial.random.pick([wrongDelete, wrongOverwrite, wrongDeleteThenPuts])({ ...trial, prefersUndo: true }),
  },
  {
    loss: 'removed volumes',
    needs: 'revert',
    promise: line('a wrong delete'),
    isHarmless: true,
    test: wrongVolumeRemoval,
  },
]
