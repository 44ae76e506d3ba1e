/** What a restore can still use of a meta directory: its state and its Raft log. Either may be damaged or outdated. */

import { containsMark, currentMark, recordsOf } from '../../core/meta/history/read.ts'
import { decodeCommand } from '../../core/meta/schema/commands.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type ClusterRecord, clusterRecord } from '../../core/meta/schema/records.ts'
import { readApplied, StateView } from '../../core/meta/view.ts'
import type { Entry } from '../../core/raft/types.ts'
import { logFormats, readIdentity } from '../../meta/common/identity.ts'
import { applyToView } from '../../meta/journal/replay.ts'
import { withStore } from '../../meta/recovery/restore.ts'
import { corruptionMarkFile } from '../../meta/state/corruption-check.ts'
import { stateFaultIn } from '../../meta/state/failure-note.ts'
import { fillStore, imagePieces } from '../../meta/state/image.ts'
import { currentState } from '../../meta/state/machine.ts'
import { type NodeStores, openBackend } from '../../meta/wal/backend.ts'
import { slotOwner } from '../../meta/wal/hard-state.ts'
import { StoreError } from '../../model/errors.ts'
import type { Mark } from '../../model/history/mark.ts'
import type { Kv } from '../../ports/kv.ts'
import { LogRemains } from '../metadata/log-remains.ts'
import { doing, faultOf } from './survey.ts'
import { counted } from '../../base/async/counted.ts'

const groupEntries = 1024
/** Holds the intact tables of a store that does not open. */
const scratchName = 'state-rebuilt'

interface OldState {
  readonly name: string
  readonly index: number
  readonly cluster: ClusterRecord
  readonly mark: Mark | undefined
}

export class OldDirectory {
  readonly path: string
  readonly #stores: NodeStores
  log: LogRemains = new LogRemains()
  state: OldState | undefined
  /** Undefined if no file says so. */
  owner: { readonly clusterId: string; readonly clusterIncarnation: number } | undefined
  /** One line for each damaged part. */
  readonly damage: string[] = []

  private constructor(stores: NodeStores, path: string) {
    this.#stores = stores
    this.path = path
  }

  /** Rejects with LOCKED while its node runs, and with INCOMPATIBLE_VERSION. */
  static async read(stores: NodeStores, path: string): Promise<OldDirectory> {
    const old = new OldDirectory(stores, path)
    await old.#try('Raft log', () => old.#readLog())
    old.state = await old.#try('state', () => old.#findState())
    const identity = await old.#try('identity', () => readIdentity(stores.files, doing))
    const cluster = old.state?.cluster
    old.owner = identity?.clusterId ? identity : await old.#try('hard state', () => slotOwner(stores.files))
    old.owner ??= cluster && { clusterId: cluster.clusterId, clusterIncarnation: cluster.incarnation }
    return old
  }

  /** The last entry that the directory is known to have had. */
  get lastIndex(): number {
    return Math.max(this.log.lastIndex, this.state?.index ?? 0)
  }

  #try<T>(part: string, work: () => Promise<T>): Promise<T | undefined> {
    return work().catch((error: unknown) => {
      this.damage.push(`the ${part} in ${this.path} is damaged: ${faultOf(error)}`)
      return undefined
    })
  }

  async #readLog(): Promise<void> {
    const backend = await openBackend(this.#stores, logFormats.segments)
    try {
      this.log = await LogRemains.read(this.#stores)
    } finally {
      await backend.close()
    }
  }

  async #findState(): Promise<OldState | undefined> {
    const { files, kv } = this.#stores
    // A compaction may since have given that damage valid checksums.
    if (await files.read(corruptionMarkFile)) throw new StoreError('CORRUPT', 'its node has found a damaged table')
    const active = await currentState(this.#stores).catch(() => '')
    const names = ((await kv.list?.()) ?? [active]).filter((name) => /^state(-\d+)?$/.test(name))
    // Of two stores, the later one may be that of an unfinished install.
    const name = names.includes(active) ? active : names.sort((a, b) => a.length - b.length || (a < b ? -1 : 1))[0]
    if (name === undefined) throw new StoreError('CORRUPT', 'it is missing')
    const intact = await this.#try('state', () => this.#inspect(name))
    if (intact !== undefined) return intact
    await kv.destroy(scratchName)
    return (await kv.copyFlushed?.(name, scratchName)) ? this.#inspect(scratchName).catch(() => undefined) : undefined
  }

  async #inspect(name: string): Promise<OldState> {
    for await (const damage of this.#stores.kv.scanForCorruption?.(name, false) ?? []) {
      if (damage !== undefined) throw new StoreError('CORRUPT', damage)
    }
    return withStore(this.#stores, name, async (kv) => {
      const cluster = recordsOf(kv).get(keys.cluster(), clusterRecord)
      if (cluster === undefined) throw new StoreError('CORRUPT', 'it has no cluster record')
      return { name, index: readApplied(kv).index, cluster, mark: currentMark(recordsOf(kv)) }
    })
  }

  /** Without a state, `target` stays empty. A log that begins at the first entry can continue that. */
  async copyState(target: Kv, onPiece: (piece: Uint8Array) => void): Promise<void> {
    if (this.state === undefined) return
    await withStore(this.#stores, this.state.name, (kv) =>
      fillStore(target, counted(imagePieces(kv.snapshot()), onPiece)),
    )
  }

  async contains(mark: Mark): Promise<boolean> {
    const name = this.state?.name
    return name !== undefined && withStore(this.#stores, name, async (kv) => containsMark(recordsOf(kv), mark))
  }

  /**
   * Applies the entries that follow the state, committed or not, as a recovery does, up to one that breaks an assertion. False if the log does not reach the
   * state or has another history. `isOwn`: the state is a copy of this directory's.
   */
  async replayLog(kv: Kv, isOwn: boolean): Promise<boolean> {
    const { index, term } = readApplied(kv)
    const chain = this.log.chainAround(index).map(({ entry }) => entry)
    const before = chain.filter((entry) => entry.index <= index)
    const last = before.at(-1) ?? (this.log.base?.index === index ? this.log.base : undefined)
    if (last === undefined ? !isOwn || (chain[0]?.term ?? 0) < term : last.term !== term) return false
    if (!isOwn && !hasSameHistory(kv, before)) return false
    for (let at = before.length; at < chain.length; at += groupEntries) {
      const group = chain.slice(at, at + groupEntries)
      if (await applyAll(kv, group)) continue
      // No client had a reply to that entry from this member, or to a later one.
      for (const entry of group) if (!(await applyAll(kv, [entry]))) return true
    }
    return true
  }
}

/** False, and changes nothing, if an entry breaks an assertion. */
async function applyAll(kv: Kv, entries: readonly Entry[]): Promise<boolean> {
  const view = new StateView(kv, readApplied(kv))
  try {
    applyToView(view, entries)
  } catch (error) {
    if (stateFaultIn(error) === undefined) throw error
    return false
  }
  await kv.batch(view.finish(), { sync: true })
  return true
}

/** A history that was rolled back uses its terms again, but neither its leaderships nor the times of its commands. */
function hasSameHistory(kv: Kv, entries: readonly Entry[]): boolean {
  const commands = entries.filter(({ type }) => type === 'command')
  const { timeMs } = readApplied(kv)
  let hasTime = commands.length === 0
  for (const { payload } of commands.toReversed()) {
    const command = decodeCommand(payload)
    if (command.kind === 'beginLeadership') return command.id === currentMark(recordsOf(kv))?.leadership
    hasTime ||= command.nowMs === timeMs
  }
  return hasTime
}
