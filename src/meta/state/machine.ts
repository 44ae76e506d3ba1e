/**
 * The replicated state machine on a key-value store: applies committed entries, and takes and installs snapshots.
 *
 * Apply writes to memory and never waits for a sync (write-back-buffer.ts). After a crash the log replays the rest. A
 * snapshot is installed into a new store, and an atomically replaced pointer file names the active store.
 *
 * Invariants: the state on disk is always that of one index. Only one `apply`, `snapshot` or `install` runs at a time
 * (asserted). Commands of an unsupported version are never applied.
 */

import { assert } from '../../base/assert.ts'
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { type Applied, applyEntry, applyNothing } from '../../core/meta/apply.ts'
import { type Command, decodeCommand } from '../../core/meta/schema/commands.ts'
import { type Change, dryRunCommit } from '../../core/meta/objects/commit.ts'
import { type AppliedRecord, type ClusterRecord, hexId } from '../../core/meta/schema/records.ts'
import { HotRecords, keyName, nothingApplied, readApplied, StateView, Transaction } from '../../core/meta/view.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { newestVersion } from '../../model/version.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Kv } from '../../ports/kv.ts'
import type { Tasks } from '../../ports/tasks.ts'
import { damaged, fillStore, imagePieces } from './image.ts'
import { ListImages } from './list-images.ts'
import { WriteBackBuffer } from './write-back-buffer.ts'
import { createPoints, createQueries, type MetaPoints, type MetaQueries, type MetaSnapshot } from './queries.ts'
import { corruptionError, countRun, markCorrupt, refuseCorruptState, StateScrubber } from './corruption-check.ts'
import type { AppliedEntry, AppliedReply, MetaStores, StateHistory, StateImage, StateMachine } from '../common/types.ts'
import { lostAdvice } from '../wal/format.ts'
import { openingKeys } from '../../core/meta/keys/uses.ts'
import { containsMark, currentMark } from '../../core/meta/history/read.ts'
import { historyVersion } from '../../model/history/mark.ts'
import { historyKeys } from '../../core/meta/history/schema.ts'

const leadershipKey: Uint8Array = historyKeys.newest()
const leadershipName: string = keyName(leadershipKey)

/** Newest cluster version that this binary can apply. */
export const commandVersion: number = newestVersion

/** Names the active store. If the file is absent, that is `stateName`. */
export const pointerFile = 'state-current'
export const stateName = 'state'

/** The part of the cluster record that seldom changes. */
export type ClusterFacts = Pick<
  ClusterRecord,
  'clusterId' | 'incarnation' | 'version' | 'bytesMax' | 'objectsMax' | 'deletesHeld'
>

/** An image of the state for a backup. */
export interface MetaImage {
  readonly applied: AppliedRecord
  readonly cluster: ClusterRecord
  readonly pieces: AsyncIterable<Uint8Array>
}

/** The state machine of one meta node, with reads of its state. */
export interface MetaMachine extends StateMachine {
  /** Opens the state. Throws LOCKED, CORRUPT or INCOMPATIBLE_VERSION; nothing else may be called before. */
  open(): Promise<void>
  readonly queries: MetaQueries
  /** Synchronous reads of single records. */
  readonly points: MetaPoints
  /** Totals as applied, from memory. */
  applied(): AppliedRecord
  /** The active cluster settings, from memory; undefined before the cluster is initialized. */
  cluster(): ClusterFacts | undefined
  /** Runs `dryRunCommit` (core/meta/objects/commit.ts) on the applied state. May block on the disk, like `points`. */
  dryRunCommit(changes: readonly Change[]): number
  /** Called after these facts changed, also by an installed image. */
  onCluster(handler: (cluster: ClusterFacts) => void): void
  /** Called after `points.access()` or `points.revocations()` may have changed, also by an installed image. */
  onAccess(handler: () => void): void
  /** The stored value of a key as applied. */
  peek(key: Uint8Array): Uint8Array | undefined
  /** A consistent image, no older than the call. Read it to the end or abandon it soon. */
  image(): Promise<MetaImage>
  /** Queries on one consistent image, no older than the call. Close it soon: it blocks space reclamation. */
  snapshotQueries(): Promise<MetaSnapshot>
  /** Cached images for paginated lists. */
  readonly lists: ListImages
  close(): Promise<void>
}

/** Does no I/O before `open`. Without a clock, every apply group is written to the store at once. */
export function createMachine(stores: MetaStores, clock?: Pick<Clock, 'after'>, tasks?: Tasks): MetaMachine {
  return new Machine(stores, clock, tasks)
}

export function storeName(number: number): string {
  return number === 0 ? stateName : `${stateName}-${number}`
}

async function readPointer(stores: MetaStores): Promise<number> {
  const bytes = await stores.files.read(pointerFile)
  if (bytes === undefined) return 0
  const match = /^state-([1-9][0-9]{0,8})$/.exec(fromUtf8(bytes) ?? '')
  if (match === null) {
    throw new StoreError('CORRUPT', `open the metadata state: file ${pointerFile} is damaged${lostAdvice}`)
  }
  return Number(match[1])
}

/** Name of the store that holds the state. */
export async function currentState(stores: MetaStores): Promise<string> {
  return storeName(await readPointer(stores))
}

/** The active store and its in-memory layers. */
interface Opened {
  readonly kv: Kv
  readonly pending: WriteBackBuffer
  readonly hot: HotRecords
}

class Machine implements MetaMachine {
  readonly queries: MetaQueries
  readonly points: MetaPoints
  readonly lists: ListImages
  readonly history: StateHistory = {
    leadership: () => ((this.#cluster?.version ?? 0) < historyVersion ? undefined : this.#leadership()),
    mark: () => {
      const mark = currentMark(this.points.records)
      return mark && { ...mark, timeMs: this.#applied.timeMs }
    },
    contains: (mark) => containsMark(this.points.records, mark),
  }
  readonly #stores: MetaStores
  readonly #tasks: Tasks | undefined
  readonly #clock: Pick<Clock, 'after'> | undefined
  readonly #clusterHandlers: ((cluster: ClusterFacts) => void)[] = []
  readonly #accessHandlers: (() => void)[] = []
  readonly #failureHandlers: ((error: unknown) => void)[] = []
  #number = 0
  #open: Opened | undefined
  #applied: AppliedRecord = nothingApplied
  #cluster: ClusterFacts | undefined
  #watch: StateScrubber | undefined
  #endRun: (() => Promise<void>) | undefined
  /** Resolves to the damage that was found, once it is recorded. */
  #damage: Promise<StoreError> | undefined
  #busy = false
  #flushing: Promise<void> = Promise.resolve()
  /** Resolves when the store that an install replaced is gone. */
  #leaving: Promise<void> = Promise.resolve()

  constructor(stores: MetaStores, clock: Pick<Clock, 'after'> | undefined, tasks: Tasks | undefined) {
    this.#tasks = tasks
    this.#stores = stores
    this.#clock = clock
    this.queries = createQueries(() => this.#pending)
    this.lists = new ListImages(() => this.snapshotQueries(), clock)
    this.points = createPoints(
      (key) => this.#pending.getSync(key),
      () => this.#opened.hot,
    )
  }

  get #opened(): Opened {
    assert(this.#open !== undefined, 'the state is open before it is used')
    return this.#open
  }

  get #pending(): WriteBackBuffer {
    return this.#opened.pending
  }

  open(): Promise<void> {
    return this.#exclusive(() => this.#load())
  }

  async #load(): Promise<void> {
    assert(this.#open === undefined, 'the state is opened once')
    this.#number = await readPointer(this.#stores)
    const isChecked = await refuseCorruptState(this.#stores, storeName(this.#number))
    if (this.#clock !== undefined) this.#endRun = await countRun(this.#stores, this.#clock, isChecked)
    const kv = await this.#stores.kv.open(storeName(this.#number))
    try {
      this.#use(kv, storeName(this.#number))
    } catch (error) {
      // A malformed record must not leave the store locked against its rebuild.
      this.#open = undefined
      await kv.close()
      throw error
    }
    // Remove the leftovers of an interrupted install. If this state is empty, the pointer file may be lost or wrong, and
    // one of them may be the real state.
    if (this.#applied.index > 0) {
      if (this.#number > 0) await this.#stores.kv.destroy(storeName(this.#number - 1))
      await this.#stores.kv.destroy(storeName(this.#number + 1))
    }
    checkVersion(this.#cluster?.version ?? 0, 'open the metadata state')
  }

  #use(kv: Kv, name: string): void {
    kv.onDamage?.((damage) => this.#failIn(name, corruptionError(damage)))
    this.#applied = readApplied(kv)
    const pending = new WriteBackBuffer(kv, this.#applied, this.#clock, (error) => this.#failIn(name, error))
    this.#open = { kv, pending, hot: new HotRecords() }
    this.#cluster = this.points.cluster()
    this.#watch?.stop()
    if (this.#clock === undefined) return
    this.#watch = new StateScrubber(
      this.#stores.kv,
      name,
      this.#clock,
      (error) => this.#failIn(name, error),
      this.#tasks,
    )
  }

  /** Records damage first, because a start checks only the newest files. */
  #failIn(name: string, error: unknown): void {
    if (!isStoreError(error) || error.code !== 'CORRUPT') return this.#fail(error)
    const fail = (): StoreError => {
      this.#fail(error)
      return error
    }
    this.#damage ??= markCorrupt(this.#stores, name, error).then(fail, fail)
  }

  /** Every Raft frame asks for it. The view adds it to the cache, which apply keeps current. */
  #leadership(): string | undefined {
    const { pending, hot } = this.#opened
    const cached = hot.get(leadershipName) as string | undefined
    return cached ?? new StateView(pending, this.#applied, hot).get(leadershipKey, leadershipName, hexId)
  }

  appliedIndex(): number {
    return this.#applied.index
  }

  durableIndex(): number {
    return this.#pending.durableIndex
  }

  flush(): Promise<void> {
    const flushed = this.#opened.kv.flush()
    this.#flushing = flushed.catch(() => undefined)
    return flushed
  }

  storedBytes(): number {
    return this.#opened.kv.tableBytes?.() ?? 0
  }

  endOldImages(): void {
    this.#open?.kv.endOldSnapshots?.()
  }

  masterKeyChecks(): readonly string[] {
    return openingKeys(this.points.access())
  }

  digest(): number {
    return this.#applied.digest
  }

  applied(): AppliedRecord {
    return this.#applied
  }

  cluster(): ClusterFacts | undefined {
    return this.#cluster
  }

  dryRunCommit(changes: readonly Change[]): number {
    const { pending, hot } = this.#opened
    const { index, term, timeMs } = this.#applied
    return dryRunCommit(new Transaction(new StateView(pending, this.#applied, hot), index, term, timeMs), changes)
  }

  onCluster(handler: (cluster: ClusterFacts) => void): void {
    this.#clusterHandlers.push(handler)
  }

  onAccess(handler: () => void): void {
    this.#accessHandlers.push(handler)
  }

  onFailure(handler: (error: unknown) => void): void {
    this.#failureHandlers.push(handler)
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    return this.#pending.getSync(key)
  }

  apply(entries: readonly AppliedEntry[]): Promise<readonly AppliedReply[]> {
    return this.#exclusive(async () => {
      const { pending, hot } = this.#opened
      pending.check()
      while (pending.isFull) await pending.flushed()
      const view = new StateView(pending, this.#applied, hot)
      const access = this.points.access()
      const replies: Applied[] = []
      for (const entry of entries) {
        assert(entry.index === view.applied.index + 1, `entry ${entry.index} follows applied ${view.applied.index}`)
        replies.push(
          entry.payload.length === 0 ? applyNothing(view, entry) : applyEntry(view, entry, knownCommand(entry.payload)),
        )
      }
      pending.add(view.finish(), view.applied.index)
      this.#applied = view.applied
      if (replies.some(({ effects }) => effects.some(({ kind }) => kind === 'cluster'))) this.#notifyCluster()
      if (this.points.access() !== access) this.#notifyAccess()
      return replies
    })
  }

  #notifyAccess(): void {
    for (const handler of this.#accessHandlers) handler()
  }

  #notifyCluster(): void {
    const cluster = this.points.cluster()
    this.#cluster = cluster
    if (cluster === undefined) return
    for (const handler of this.#clusterHandlers) handler(cluster)
  }

  async snapshot(): Promise<StateImage> {
    return this.#exclusive(async () => {
      const { index, term } = this.#applied
      return { index, term, pieces: imagePieces(await this.#pending.snapshot()) }
    })
  }

  async install(
    index: number,
    term: number,
    pieces: AsyncIterable<Uint8Array>,
    ready?: () => Promise<void>,
  ): Promise<void> {
    await this.#exclusive(async () => {
      await this.#leaving
      const old = this.#opened
      await old.pending.flushed()
      const number = this.#number + 1
      const name = storeName(number)
      await this.#stores.kv.destroy(name)
      const kv = await this.#stores.kv.open(name)
      try {
        const applied = await fillStore(kv, pieces)
        if (applied.index !== index || applied.term !== term) throw damaged('it is not the one that was announced')
        await ready?.()
      } catch (error) {
        await kv.close()
        await this.#stores.kv.destroy(name)
        throw error
      }
      await this.#stores.files.write(pointerFile, utf8(name))
      this.#use(kv, name)
      this.#number = number
      checkVersion(this.#cluster?.version ?? 0, 'install a snapshot of the metadata state')
      this.#notifyCluster()
      this.#notifyAccess()
      // Discard the old store in the background.
      this.#leaving = this.#discard(old, storeName(number - 1))
    })
  }

  /** Never rejects. On failure the node stops, and the next start removes the leftovers. */
  async #discard({ kv }: Opened, name: string): Promise<void> {
    try {
      this.lists.clear()
      await this.#flushing
      await kv.close()
      await this.#stores.kv.destroy(name)
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    for (const handler of this.#failureHandlers) handler(error)
  }

  async image(): Promise<MetaImage> {
    const view = await this.#pending.snapshot()
    const queries = createQueries(() => view)
    const [applied, cluster] = [await queries.applied(), await queries.cluster()]
    if (applied !== undefined && cluster !== undefined) return { applied, cluster, pieces: imagePieces(view) }
    await view.close()
    throw new StoreError('UNAVAILABLE', 'take an image of the metadata: the cluster is not initialized yet: try again')
  }

  async snapshotQueries(): Promise<MetaSnapshot> {
    const view = await this.#pending.snapshot()
    return { ...createQueries(() => view), generation: view.generation ?? 0, close: () => view.close() }
  }

  async close(): Promise<void> {
    const opened = this.#open
    if (opened === undefined) return
    this.#watch?.stop()
    this.lists.clear()
    // Anything that could not be written is still in the log.
    await opened.pending.flushed().catch(() => undefined)
    await this.#leaving
    await opened.kv.close()
    await this.#damage
    await this.#endRun?.()
  }

  async #exclusive<T>(work: () => Promise<T>): Promise<T> {
    assert(!this.#busy, 'one change of the state at a time')
    this.#busy = true
    try {
      return await work()
    } catch (error) {
      throw (await this.#damage) ?? error
    } finally {
      this.#busy = false
    }
  }
}

function checkVersion(version: number, doing: string): void {
  if (version <= commandVersion) return
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `${doing}: the cluster runs version ${version}, but this binary supports ${commandVersion}; upgrade it`,
  )
}

/** Decodes a command. Throws on a raise to an unsupported version, because later commands could be misread. */
function knownCommand(payload: Uint8Array): Command {
  const command = decodeCommand(payload)
  if (command.kind === 'raiseVersion' || command.kind === 'found') {
    checkVersion(command.version, 'apply a command to the metadata state')
  }
  return command
}
