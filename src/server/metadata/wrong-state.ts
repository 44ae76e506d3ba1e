/**
 * Replaces a state whose files are intact, but whose records are wrong (docs/RULES.md, state check rules 1 and 2).
 *
 * Invariants: the active state stays in place until another one has applied every committed entry. So a bug that any state
 * meets changes nothing, on any member. A state whose replay gives other writes is used only with deletes held.
 */

import { assert } from '../../base/assert.ts'
import { utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import { containsMark, recordsOf } from '../../core/meta/history/read.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { readApplied, StateView } from '../../core/meta/view.ts'
import { lossFile } from '../../meta/common/repair-files.ts'
import { applyEntries } from '../../meta/recovery/recover-damaged.ts'
import { withStore } from '../../meta/recovery/restore.ts'
import {
  failureFile,
  readFailure,
  type StateFailure,
  stateFaultIn,
  writeFailure,
} from '../../meta/state/failure-note.ts'
import { fillStore, imagePieces } from '../../meta/state/image.ts'
import { currentState } from '../../meta/state/machine.ts'
import type { RaftLog } from '../../meta/wal/types.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Kv } from '../../ports/kv.ts'
import type { StoredBackup } from '../backups/disk.ts'
import { readStart } from '../backups/standing.ts'
import { compareImages, describeDifferences, type Differences, mayReplace } from '../check/compare.ts'
import { changed, type CheckRecord, readCheck, writeCheck } from '../check/record.ts'
import { applyUpTo, isUnreadable, noPause, piecesOf, replayUpTo } from '../check/replay.ts'
import { checkStoreName } from '../check/scratch-state.ts'
import { findJournals, type StoredJournal } from '../journal/stored.ts'
import { findBackups } from './rebuild-state.ts'
import { activateState, hasSameHistory, type LogSuffix, scratchName, type StateContext } from './repair-state.ts'

const applyBytes = 1024 * 1024
/** Failures outside `apply` may have other causes, and a rebuild can take long. */
const failuresMin = 3
/** A rebuild leaves this much for the Raft log and for the first flush. */
const leftBytes = 64 * 1024 * 1024

export interface CommittedLog extends LogSuffix {
  readonly commit: number
  /** All entries of the only member count as committed. */
  readonly isAlone: boolean
  readonly readSome: RaftLog['read']
}

/** Why the state is doubted. With `breaks`, the node cannot start on it. */
interface Doubt {
  readonly kind: 'breaks' | 'crashes' | 'differs'
  readonly reason: string
}

/** A state that breaks an assertion, and that no backup replaces. */
export class BrokenStateError extends StoreError {
  constructor(message: string) {
    super('DATA_LOST', message)
  }
}

/** Resolves to the assertion that an entry breaks. The state then has all entries before that one. */
async function applyLog({ stores }: StateContext, log: CommittedLog, last: number): Promise<string | undefined> {
  const attempt = (lastOf: (first: number) => number): Promise<string | undefined> =>
    applyEntries(stores, async (first) => (first > last ? [] : log.readSome(first, lastOf(first), applyBytes))).then(
      () => undefined,
      (error: unknown) => stateFaultIn(error) ?? Promise.reject(error),
    )
  return (await attempt(() => last)) && attempt((first) => first)
}

/**
 * Applies the committed entries to the active state, which is at `applied`, and rebuilds it if it is wrong. Resolves to an
 * error if the node must not start.
 */
export async function applyCommitted(
  context: StateContext,
  log: CommittedLog,
  applied: AppliedRecord,
): Promise<BrokenStateError | undefined> {
  const { stores, identity, report } = context
  const failure = await readFailure(stores.files)
  const check = await readCheck(stores.files, identity)
  const last = log.isAlone ? log.lastIndex : Math.max(log.commit, Math.min(failure?.commit ?? 0, log.lastIndex))
  const broken = applied.index < last || failure !== undefined ? await applyLog(context, log, last) : undefined
  const doubt = doubtOf(broken, failure, check)
  if (doubt === undefined) return undefined
  // An operator who interrupts a long rebuild gets the service back.
  if (check.wantsRebuild) await writeCheck(stores.files, { ...check, wantsRebuild: false })
  const obstacle = await new Rebuild(context, log, last, doubt).run(failure, check)
  if (obstacle === undefined) return undefined
  if (doubt.kind === 'breaks') return new BrokenStateError(`its state fails with "${doubt.reason}", and ${obstacle}`)
  const advice = doubt.kind === 'crashes' ? '. If the node fails again, install the newest release, and report it' : ''
  report(`the state stays in use (${doubt.reason}): ${obstacle}${advice}`)
  return undefined
}

function doubtOf(broken: string | undefined, failure: StateFailure | undefined, check: CheckRecord): Doubt | undefined {
  if (broken !== undefined) return { kind: 'breaks', reason: broken }
  if (check.wantsRebuild) return { kind: 'differs', reason: 'a backup has failed its check' }
  if (failure === undefined || failure.count < failuresMin) return undefined
  return { kind: 'crashes', reason: failure.reason }
}

/** Undefined stands for the empty state, which a log that begins at the first entry continues. */
type Base = StoredBackup | undefined

class Rebuild {
  readonly #context: StateContext
  readonly #log: CommittedLog
  readonly #lastIndex: number
  readonly #doubt: Doubt
  /** Why a backup or journal could not be read. The next start may be able to. */
  #readFailure: string | undefined

  constructor(context: StateContext, log: CommittedLog, lastIndex: number, doubt: Doubt) {
    this.#context = context
    this.#log = log
    this.#lastIndex = lastIndex
    this.#doubt = doubt
  }

  /** Resolves to the reason why the state was not replaced. */
  async run(failure: StateFailure | undefined, check: CheckRecord): Promise<string | undefined> {
    const { stores, disks, identity, report } = this.#context
    const { kind, reason } = this.#doubt
    const journals = await findJournals(disks, identity.clusterId)
    const bases = await this.#bases(check)
    if (bases.length === 0) return 'no backup on the disks leads to it. If a disk is not mounted, mount it'
    // A service manager repeats a failed start within seconds, and the same files would give the same result.
    const files = [...bases, ...journals].map((one) => one?.file)
    const triedSources = kind === 'breaks' ? `${crc32c(utf8(JSON.stringify([reason, files])))}` : 'any'
    const noBetter = 'its backups, journals and Raft log give no better state'
    if (kind !== 'differs' && failure?.triedSources === triedSources) return noBetter
    for (const name of [scratchName, checkStoreName]) await stores.kv.destroy(name)
    const neededBytes = 2 * Math.max(...bases.map((base) => base?.bytes ?? 0)) + leftBytes
    const noSpace = `a rebuild needs ${Math.ceil(neededBytes / 2 ** 20)} MiB on its filesystem. Free that space`
    if ((await stores.files.freeBytes()) < neededBytes) return noSpace
    report(`the state may be wrong (${reason}), so it is built again. That can take long if it is large`)
    try {
      if (await this.#tryBases(bases, journals, check)) return undefined
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
      return noSpace
    } finally {
      await stores.kv.destroy(scratchName)
    }
    if (this.#readFailure !== undefined)
      return `a backup or journal cannot be read (${this.#readFailure}). Check that disk`
    const count = failure?.count ?? 0
    if (kind !== 'differs') await writeFailure(stores.files, { reason, count, commit: this.#lastIndex, triedSources })
    return noBetter
  }

  /** Oldest first, because a later backup may hold the wrong record. One that may have failed its check comes last. */
  async #bases({ goodIndex, wrongIndex }: CheckRecord): Promise<Base[]> {
    const { disks, identity } = this.#context
    const { kind } = this.#doubt
    const bases: Base[] = this.#log.base.index === 0 && kind !== 'differs' ? [undefined] : []
    for (const backup of (await findBackups(disks)).reverse()) {
      if (backup.incarnation !== identity.clusterIncarnation || (kind === 'differs' && backup.index !== goodIndex))
        continue
      const start = await readStart(backup).catch(() => undefined)
      // A state that works is not given up for that of another member, which may be the wrong one.
      if (start?.clusterId === identity.clusterId && (kind === 'breaks' || start.node === identity.node))
        bases.push(backup)
    }
    const isSuspect = (base: Base): boolean =>
      base !== undefined && base.index <= wrongIndex && base.index !== goodIndex
    return [...bases.filter((base) => !isSuspect(base)), ...(kind === 'breaks' ? bases.filter(isSuspect) : [])]
  }

  async #tryBases(bases: readonly Base[], journals: readonly StoredJournal[], check: CheckRecord): Promise<boolean> {
    const { stores } = this.#context
    const active = await currentState(stores)
    const tried = new Set<string | undefined>()
    for (const base of bases) {
      if (tried.has(base?.name)) continue
      await stores.kv.destroy(scratchName)
      const built = await withStore(stores, active, (old) =>
        withStore(stores, scratchName, (kv) => this.#build(kv, old, base, journals)),
      ).catch((error: unknown) => {
        if (stateFaultIn(error) !== undefined) return undefined
        if (isUnreadable(error)) this.#readFailure = error.message
        else if (!isStoreError(error) || error.code !== 'CORRUPT') throw error
        return 'unreadable' as const
      })
      // Another disk may have an intact copy.
      if (built === 'unreadable') continue
      tried.add(base?.name)
      if (built === undefined) continue
      if (built.differences.count === 0 && this.#doubt.kind !== 'breaks') return false
      return this.#activate(built, base, check)
    }
    return false
  }

  /** Undefined if that base does not lead to a state that may replace `old`. Rejects if it breaks an assertion too. */
  async #build(
    kv: Kv,
    old: Kv,
    base: Base,
    journals: readonly StoredJournal[],
  ): Promise<{ readonly applied: AppliedRecord; readonly differences: Differences } | undefined> {
    const log = this.#log
    const { index } = readApplied(old)
    // The disks may also hold a history that was rolled back.
    const own = journals.filter(
      ({ end }) =>
        end.incarnation === this.#context.identity.clusterIncarnation &&
        containsMark(recordsOf(old), { leadership: end.leadership, index: Math.min(end.index, index) }),
    )
    if (base !== undefined) {
      const mark = (await readStart(base))?.mark
      if (base.index > index || (mark !== undefined && !containsMark(recordsOf(old), mark))) return undefined
      if (base.index < Math.min(log.base.index, ...own.map(({ startIndex }) => startIndex))) return undefined
      await fillStore(kv, piecesOf(base))
      await replayUpTo(kv, own, log.base.index)
      if (!(await hasSameHistory(readApplied(kv), log))) return undefined
    }
    await this.#applyLog(kv, index)
    // Unlike a backup, this includes the disk index.
    const [replayed, checked] = [imagePieces(kv.snapshot(), [{}]), imagePieces(old.snapshot(), [{}])]
    const differences = await compareImages(replayed, checked, base?.index ?? 0)
    if (!mayReplace(differences, log.isAlone, this.#doubt.kind === 'breaks')) return undefined
    await this.#applyLog(kv, this.#lastIndex)
    await kv.flush()
    // `flush` may swallow its own failure; a synced write after it does not.
    await kv.batch(new StateView(kv, readApplied(kv)).finish(), { sync: true })
    const applied = readApplied(kv)
    return applied.index >= index ? { applied, differences } : undefined
  }

  async #applyLog(kv: Kv, lastIndex: number): Promise<void> {
    for (let { index } = readApplied(kv); index < lastIndex; { index } = readApplied(kv)) {
      const entries = await this.#log.readSome(index + 1, lastIndex, applyBytes)
      if (entries.length === 0) throw new StoreError('DATA_LOST', `entry ${index + 1} is not in the Raft log`)
      await applyUpTo(kv, entries, lastIndex, noPause)
    }
  }

  async #activate(
    { applied, differences }: { readonly applied: AppliedRecord; readonly differences: Differences },
    base: Base,
    check: CheckRecord,
  ): Promise<boolean> {
    const { stores, identity } = this.#context
    assert(applied.index >= this.#lastIndex, 'a state replaces another only when it has every committed entry')
    if (differences.hasOtherWrites) await stores.files.write(lossFile, utf8(String(identity.clusterIncarnation)))
    const source = base === undefined ? 'the Raft log' : `${base.file}, its journal and the Raft log`
    const extent = differences.count === 0 ? '' : ` in ${describeDifferences(differences)}`
    const found = { name: scratchName, applied, source }
    if (!(await activateState(this.#context, this.#log, found, `wrong${extent} (${this.#doubt.reason})`))) return false
    const indexes = { goodIndex: base?.index ?? applied.index + 1, wrongIndex: applied.index }
    const isCompared = check.isCompared && base?.index === check.goodIndex
    await writeCheck(stores.files, changed(check, { ...indexes, isCompared, problem: '', wantsRebuild: false }))
    await stores.files.remove(failureFile)
    return true
  }
}
