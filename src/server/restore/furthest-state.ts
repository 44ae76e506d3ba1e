/**
 * Builds the newest state that a machine's backups, journals and meta directory give (docs/RULES.md, history rule 10).
 *
 * Each backup and the directory's state is a possible start. Only a replay shows how far one gets, so they are tried in turn
 * until no other can get further. Invariant: if the operator has named a source, the result has the history of that source.
 */

import { containsMark, currentMark, recordsOf } from '../../core/meta/history/read.ts'
import type { BackupHead } from '../../core/meta/schema/backup-format.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type AppliedRecord, clusterRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { decodeConfig } from '../../core/raft/messages.ts'
import { replayJournals } from '../../meta/journal/replay.ts'
import { loadBackup, withStore } from '../../meta/recovery/restore.ts'
import { stateName } from '../../meta/state/machine.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Mark } from '../../model/history/mark.ts'
import { shortList } from '../../model/short-list.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { Kv } from '../../ports/kv.ts'
import { backupFolderName, type BackupPosition, newestFirst } from '../backups/names.ts'
import { verifyBytes } from '../backups/verify.ts'
import type { StoredJournal } from '../journal/stored.ts'
import type { OldDirectory } from './old-directory.ts'
import { checkOneCluster, doing, faultOf, type Survey } from './survey.ts'
import { byteCounter, countedJournals, type OnWork } from './progress.ts'
import { counted } from '../../base/async/counted.ts'

export type NamedSource =
  | {
      readonly kind: 'backup'
      readonly path: string
      readonly bytes?: number
      readonly read: () => AsyncIterable<Uint8Array>
    }
  /** Any file of a journal on the surveyed disks. */
  | { readonly kind: 'journal'; readonly path: string }
  | { readonly kind: 'directory'; readonly path: string; readonly stores: NodeStores }

export interface Sources {
  readonly survey: Survey
  /** The named directory, or else the machine's own. */
  readonly directory: OldDirectory | undefined
  readonly named: NamedSource | undefined
  readonly onWork?: OnWork | undefined
}

export interface ReachedState extends BackupPosition {
  /** The backup or the directory at which the replay began. */
  readonly file: string
  readonly start: BackupHead
  readonly applied: AppliedRecord
  readonly mark: Mark | undefined
  readonly members: BackupHead['members']
  /** True if the directory has this history. */
  readonly usesDirectory: boolean
  /** Why a journal was not replayed to its end. */
  readonly problems: readonly string[]
}

interface Start extends BackupPosition {
  readonly file: string
  readonly bytes?: number | undefined
  /** Absent for the directory. */
  readonly backup?: { verify(): Promise<BackupHead>; read(): AsyncIterable<Uint8Array> }
}

export class FurthestState {
  readonly #stores: Pick<NodeStores, 'kv'>
  readonly #hasher: Hasher
  readonly #sources: Sources
  readonly #namedJournal: StoredJournal | undefined
  /** One line for each disk or file that could not be used. */
  readonly skipped: string[]

  constructor(stores: Pick<NodeStores, 'kv'>, hasher: Hasher, sources: Sources) {
    const { survey, directory, named } = sources
    this.#stores = stores
    this.#hasher = hasher
    this.#sources = sources
    this.#namedJournal = survey.journals.find(({ disk, files }) =>
      files.some(({ name }) => disk.pathOf(name) === named?.path),
    )
    this.skipped = [...survey.skipped, ...(directory?.damage ?? [])]
  }

  /** Leaves the result in the store `stateName`. Throws NOT_FOUND, CORRUPT, WRONG_CLUSTER or INCOMPATIBLE_VERSION. */
  async build(): Promise<ReachedState> {
    const starts = await this.#starts()
    let best: { readonly start: Start; readonly state: ReachedState } | undefined
    let loaded: Start | undefined
    for (const start of starts) {
      if (best !== undefined && newestFirst(best.state, this.#limitOf(start)) <= 0) continue
      loaded = start
      const state = await this.#replay(start, best?.state).catch((error: unknown) => this.#skip(start, error))
      if (state !== undefined && (best === undefined || newestFirst(state, best.state) < 0)) best = { start, state }
    }
    const state = best === undefined || loaded === best.start ? best?.state : await this.#replay(best.start, best.state)
    if (state !== undefined) return state
    const reasons = this.skipped.length === 0 ? '' : ` (${shortList(this.skipped)})`
    const advice = 'use the disks of another machine that ran a meta node'
    const { named } = this.#sources
    if (named !== undefined)
      throw new StoreError('CORRUPT', `${doing}: no intact state leads to ${named.path}${reasons}`)
    if (starts.length > 0) throw new StoreError('CORRUPT', `${doing}: no backup is intact${reasons}: ${advice}`)
    throw new StoreError('NOT_FOUND', `${doing}: no disk has a backup in ${backupFolderName}${reasons}: ${advice}`)
  }

  #skip({ file }: Start, error: unknown): undefined {
    // Any other failure may be that of the new directory, and must not lead to an older backup.
    if (!isStoreError(error) || error.code !== 'CORRUPT') throw error
    this.skipped.push(`${file} was skipped: ${faultOf(error)}`)
    return undefined
  }

  /** Backups come before the directory, because a journal's digests verify their replay. */
  async #starts(): Promise<Start[]> {
    const { survey, directory, named, onWork } = this.#sources
    const verifying = (bytes?: number): ReturnType<typeof byteCounter> =>
      byteCounter(onWork, 'verify the backup', bytes)
    let starts: Start[] = survey.backups.map((one) => {
      return {
        ...one,
        backup: { verify: () => one.disk.verify(one, verifying(one.bytes)), read: () => one.disk.io.read(one.name) },
      }
    })
    let wanted =
      named?.kind === 'directory' ? directory?.owner?.clusterIncarnation : this.#namedJournal?.end.incarnation
    if (named?.kind === 'backup') {
      const head = await verifyBytes(this.#hasher, named.read(), verifying(named.bytes))
      starts = [
        { ...head, file: named.path, bytes: named.bytes, backup: { verify: async () => head, read: named.read } },
      ]
      wanted = head.incarnation
    }
    if (directory !== undefined) {
      starts.push({ file: directory.path, incarnation: directory.owner?.clusterIncarnation ?? 1, index: 0 })
    }
    return starts.filter(({ incarnation }) => incarnation === (wanted ?? incarnation)).sort(newestFirst)
  }

  #journalsOf({ incarnation }: Start): StoredJournal[] {
    return this.#sources.survey.journals.filter(({ end }) => end.incarnation === incarnation)
  }

  #directoryOf({ incarnation }: Start): OldDirectory | undefined {
    const { directory } = this.#sources
    return (directory?.owner?.clusterIncarnation ?? incarnation) === incarnation ? directory : undefined
  }

  /** No replay from `start` gets further. */
  #limitOf(start: Start): BackupPosition {
    const ends = this.#journalsOf(start).map(({ end }) => end.index)
    return { ...start, index: Math.max(start.index, this.#directoryOf(start)?.lastIndex ?? 0, ...ends) }
  }

  /** Undefined if the result has another history than the named source. */
  async #replay(start: Start, best: ReachedState | undefined): Promise<ReachedState | undefined> {
    const { survey, named } = this.#sources
    const directory = this.#directoryOf(start)
    await this.#stores.kv.destroy(stateName)
    return withStore(this.#stores, stateName, async (kv) => {
      const head = await this.#load(kv, start)
      if (!survey.clusters.has(head.clusterId)) checkOneCluster(survey.clusters.set(head.clusterId, start.file))
      const journals = this.#journalsOf(start).filter(({ clusterId }) => clusterId === head.clusterId)
      if (!(await this.#followNamed(kv, journals))) return undefined
      const first = await replayJournals(kv, countedJournals(this.#sources.onWork, journals, head.index))
      const usesDirectory = (await directory?.replayLog(kv, false)) === true || start.backup === undefined
      // The log may have bridged the damage in a journal.
      const { reached = first.reached, problems } = usesDirectory ? await replayJournals(kv, journals) : first
      if (named?.kind === 'directory' && !usesDirectory) return undefined
      const isContinued = best?.mark !== undefined && containsMark(recordsOf(kv), best.mark)
      if (named?.kind === 'backup' && start.backup === undefined && !isContinued) return undefined
      const applied = readApplied(kv)
      const logged = usesDirectory ? directory?.log.configAt(applied.index)?.config : undefined
      const { members } = logged ?? (reached === undefined ? head : decodeConfig(reached.config))
      const position = { incarnation: start.incarnation, index: applied.index, mark: currentMark(recordsOf(kv)) }
      return { ...position, file: start.file, start: head, applied, members, usesDirectory, problems }
    })
  }

  /** One backup can be the start of two histories, so the named one goes first. False if the state does not lead to it. */
  async #followNamed(kv: Kv, journals: readonly StoredJournal[]): Promise<boolean> {
    const { named, directory } = this.#sources
    const journal = this.#namedJournal
    if (named?.kind === 'directory') await directory?.replayLog(kv, false)
    if (journal === undefined) return named?.kind !== 'journal'
    await replayJournals(kv, journals, journal.startIndex)
    return (
      (await replayJournals(kv, countedJournals(this.#sources.onWork, [journal], readApplied(kv).index))).reached !==
        undefined || containsMark(recordsOf(kv), journal.end)
    )
  }

  async #load(kv: Kv, { backup, incarnation, bytes: fileBytes }: Start): Promise<BackupHead> {
    const { onWork } = this.#sources
    if (backup !== undefined) {
      const head = await backup.verify().catch((error: unknown) => {
        throw new StoreError('CORRUPT', faultOf(error))
      })
      await loadBackup(kv, this.#hasher, counted(backup.read(), byteCounter(onWork, 'load the backup', fileBytes)))
      return head
    }
    // The state has about the size of the newest backup.
    await this.#sources.directory?.copyState(
      kv,
      byteCounter(onWork, 'copy the old state', this.#sources.survey.backups[0]?.bytes),
    )
    await this.#sources.directory?.replayLog(kv, true)
    const cluster = recordsOf(kv).get(keys.cluster(), clusterRecord)
    if (cluster === undefined) throw new StoreError('CORRUPT', 'it has no state that its Raft log continues')
    const { clusterId, version } = cluster
    const { index, term, timeMs: createdMs, objects, bytes, chunks } = readApplied(kv)
    return { clusterId, incarnation, version, index, term, createdMs, node: '', objects, bytes, chunks, members: [] }
  }
}
