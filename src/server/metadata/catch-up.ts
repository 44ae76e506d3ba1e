/**
 * Brings a meta directory that was put back from an older copy up to the journals and backups on the machine's disks
 * (docs/RULES.md, history rule 4). A member journals only what its own log holds, so a longer journal proves a rollback.
 *
 * Invariants: the directory changes only if the disks hold all that it has committed, so nothing is lost. It gains only
 * committed entries, as if from a leader, so the member stays what it was. A crash at any step leaves a directory that opens.
 */

import { utf8 } from '../../base/bytes.ts'
import { batchBytesMax, type JournalCheckpoint } from '../../core/backup/journal-format.ts'
import { containsMark, currentMark, recordedStanding, recordsOf } from '../../core/meta/history/read.ts'
import type { RecordReader } from '../../core/meta/objects/versions.ts'
import { accessRecord } from '../../core/meta/schema/access-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { keyName, readApplied, StateView } from '../../core/meta/view.ts'
import { type ConfigAt, type Entry, entryBytes, type SnapshotMark } from '../../core/raft/types.ts'
import { logFormats } from '../../meta/common/identity.ts'
import { lossFile } from '../../meta/common/repair-files.ts'
import { applyBatch, applyToView, snapshotMarkOf } from '../../meta/journal/replay.ts'
import { openLog } from '../../meta/raft/boot.ts'
import { applyEntries } from '../../meta/recovery/recover-damaged.ts'
import { imagePieces } from '../../meta/state/image.ts'
import { createMachine, currentState } from '../../meta/state/machine.ts'
import { openBackend } from '../../meta/wal/backend.ts'
import { HardStateSlots } from '../../meta/wal/hard-state.ts'
import type { RaftLog } from '../../meta/wal/types.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Kv } from '../../ports/kv.ts'
import { findJournals, type StoredJournal } from '../journal/stored.ts'
import { findBackups, rebuildState, type RebuiltState } from './rebuild-state.ts'
import type { StateContext } from './repair-state.ts'
import { noteRollback } from './rollback-note.ts'

const scratchName = 'state-rebuilt'
const groupBytes = 1024 * 1024
/** A longer way is taken through the newest backup, because every start reads the whole Raft log. */
const appendBytesMax = batchBytesMax / 4

/** How far the disks can take the directory. */
interface Step {
  readonly end: SnapshotMark
  readonly timeMs: number
  readonly source: string
  /** Changes log and state. */
  take(): Promise<void>
}

/** `lastIndex` is the end of its intact log. Rejects with DATA_LOST if the cluster was restored after the copy was made. */
export async function catchUp(context: StateContext, lastIndex: number): Promise<void> {
  const { stores, identity, disks } = context
  const journals = await findJournals(disks, identity.clusterId)
  const restored = journals.find(({ end }) => end.incarnation > identity.clusterIncarnation)
  if (restored !== undefined) {
    throw new StoreError('DATA_LOST', `it is a copy from before a restore or recovery, as ${restored.file} shows`)
  }
  const isLater = ({ incarnation, index }: Pick<JournalCheckpoint, 'incarnation' | 'index'>): boolean =>
    incarnation === identity.clusterIncarnation && index > lastIndex
  const later = journals.filter(({ end }) => isLater(end)).sort((a, b) => b.end.timeMs - a.end.timeMs)
  const indexes = [...later.map(({ end }) => end), ...(await findBackups(disks)).filter(isLater)].map(
    (one) => one.index,
  )
  if (indexes.length === 0) return
  const backend = await openBackend(stores, logFormats.segments)
  try {
    const { store, recovered } = await openLog(backend, (await withState(context, readApplied)).index, 0)
    const config = recovered.configs.at(-1) ?? recovered.base.config
    await new CatchUp(context, store, config, later).run(Math.max(...indexes))
  } finally {
    await stores.kv.destroy(scratchName)
    await backend.close()
  }
}

async function withState<T>({ stores }: StateContext, use: (state: Kv) => T | Promise<T>, name?: string): Promise<T> {
  const state = await stores.kv.open(name ?? (await currentState(stores)))
  try {
    return await use(state)
  } finally {
    await state.close()
  }
}

/** The copy has no master key from after a rotation, and its node would not start on a state that needs one. */
function keepsMasterKey(before: RecordReader, after: RecordReader): boolean {
  const [was, is] = [before, after].map((records) => records.get(keys.access(), accessRecord)?.masterKeyCheck ?? '')
  return was === '' || was === is
}

class CatchUp {
  readonly #context: StateContext
  readonly #log: RaftLog
  readonly #config: ConfigAt
  readonly #journals: readonly StoredJournal[]

  constructor(context: StateContext, log: RaftLog, config: ConfigAt, journals: readonly StoredJournal[]) {
    this.#context = context
    this.#log = log
    this.#config = config
    this.#journals = journals
  }

  async run(furthestIndex: number): Promise<void> {
    const { stores, identity, report } = this.#context
    const { lastIndex } = this.#log
    // All entries of the only member count as committed.
    if (this.#config.config.members.length === 1) await this.#applyLog()
    const step = await withState(this.#context, (state) => this.#plan(state, furthestIndex))
    if (step === undefined) return
    const { end, timeMs, source } = step
    const isComplete = this.#journals.some((journal) => journal.isComplete && journal.end.index === end.index)
    // The last moment before a crash may be missing.
    if (!isComplete) {
      await noteRollback(stores.files, {
        path: source,
        timeMs,
        index: end.index,
        incarnation: identity.clusterIncarnation,
      })
      if (end.config.config.members.length === 1)
        await stores.files.write(lossFile, utf8(String(identity.clusterIncarnation)))
    }
    // A forgotten vote of that term does no harm, because no candidate of a term has entries of it.
    const slots = await HardStateSlots.open(stores.files, identity)
    if (end.term > (slots.value?.term ?? 0)) await slots.save({ term: end.term, vote: '' })
    await step.take()
    report(`it was older than ${source}, and has caught up from entry ${lastIndex} to entry ${end.index}`)
  }

  async #plan(state: Kv, furthestIndex: number): Promise<Step | undefined> {
    const [latest] = this.#journals
    // The cluster has gone on without that history, so the choice is the operator's.
    if (latest !== undefined && recordedStanding(recordsOf(state), latest.end.leadership) !== undefined)
      return undefined
    let best: Step | undefined
    for (const journal of this.#journals) {
      const step = await this.#planAppend(state, journal)
      if (step !== undefined && step.end.index > (best?.end.index ?? 0)) best = step
      if (best?.end.index === furthestIndex) return best
    }
    return (await this.#planInstall(state, best?.end.index ?? this.#log.lastIndex)) ?? best
  }

  /** Tries the journal's entries in memory, after those of the log. */
  async #planAppend(state: Kv, journal: StoredJournal): Promise<Step | undefined> {
    const { lastIndex } = this.#log
    const view = new StateView(state, readApplied(state))
    const own = await this.#log.read(view.applied.index + 1, lastIndex, Number.POSITIVE_INFINITY)
    const added: Entry[][] = []
    let end: JournalCheckpoint | undefined
    let bytes = 0
    applyToView(view, own)
    try {
      for await (const batch of journal.batches(lastIndex)) {
        // An entry that changes nothing leaves no trace in the digest.
        if (batch.entries.some(({ index, term }) => index === lastIndex && term !== view.applied.term)) break
        applyBatch(view, batch)
        if (!keepsMasterKey(recordsOf(state), { get: (key, schema) => view.get(key, keyName(key), schema) })) break
        added.push(batch.entries.filter(({ index }) => index > lastIndex))
        end = batch.end
        for (const entry of batch.entries) bytes += entryBytes(entry)
        if (bytes > appendBytesMax) break
      }
    } catch (error) {
      if (!isStoreError(error) || error.code === 'INCOMPATIBLE_VERSION') throw error
    }
    const take = (): Promise<void> => this.#append(added.flat())
    return end && { end: snapshotMarkOf(end), timeMs: end.timeMs, source: journal.file, take }
  }

  async #append(entries: readonly Entry[]): Promise<void> {
    await this.#log.append(undefined, entries, undefined, this.#log.lastIndex)
    await this.#log.closeWatermark(this.#log.lastIndex)
    await this.#applyLog()
  }

  /** Builds the state of the newest backup and its journal beside the active one. */
  async #planInstall(state: Kv, beyondIndex: number): Promise<Step | undefined> {
    const { stores, disks, identity } = this.#context
    const mark = currentMark(recordsOf(state))
    if (mark === undefined) return undefined
    const rebuilt = await rebuildState(stores.kv, scratchName, {
      disks,
      clusterId: identity.clusterId,
      incarnation: identity.clusterIncarnation,
      accepts: (newer, found) =>
        (this.#endOf(found)?.index ?? 0) > beyondIndex &&
        containsMark(recordsOf(newer), mark) &&
        keepsMasterKey(recordsOf(state), recordsOf(newer)),
    })
    const end = rebuilt && this.#endOf(rebuilt)
    if (rebuilt === undefined || end === undefined) return undefined
    return { end, timeMs: rebuilt.applied.timeMs, source: rebuilt.backup.file, take: () => this.#install(end) }
  }

  /** A backup without its journal names the members, but has no Raft configuration. */
  #endOf({ reached, applied: { index, term }, memberIds }: RebuiltState): SnapshotMark | undefined {
    if (reached !== undefined) return snapshotMarkOf(reached)
    const { members } = this.#config.config
    const isSame =
      members.length === memberIds.length &&
      members.every((one) => ['voter', 'witness'].includes(one.role) && memberIds.includes(one.id))
    return isSame ? { index, term, config: this.#config } : undefined
  }

  async #install(end: SnapshotMark): Promise<void> {
    const machine = createMachine(this.#context.stores)
    await machine.open()
    try {
      await this.#log.beginInstall(end)
      const copy = async (newer: Kv): Promise<void> =>
        machine.install(end.index, end.term, imagePieces(newer.snapshot()))
      await withState(this.#context, copy, scratchName)
      await this.#log.finishInstall(end, false)
    } finally {
      await machine.close()
    }
  }

  #applyLog(): Promise<void> {
    return applyEntries(this.#context.stores, (first) => this.#log.read(first, this.#log.lastIndex, groupBytes))
  }
}
