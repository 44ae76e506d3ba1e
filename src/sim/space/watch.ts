/** Tells the oracle what the committed log and the simulated disks show, and finds space that has leaked. */

import { type Command, decodeCommand, isCommit } from '../../core/meta/schema/commands.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { type ChunkRecord, chunkRecord, clusterRecord } from '../../core/meta/schema/records.ts'
import { erasureKeys, stripeRecord } from '../../core/meta/stripes/schema.ts'
import type { Entry } from '../../core/raft/types.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { ChangeObserver } from '../check/invariants.ts'
import { StateReplay } from '../check/state-replay.ts'
import type { RealDisk } from '../cluster/real-disk.ts'
import { epochMs, type World } from '../world/clock.ts'
import type { Claims } from './claims.ts'
import { lockedBucket } from './client.ts'
import { usableDiskBytes } from './plan.ts'

const [chunkPrefix] = keys.chunk(0)
/** A disk with more free space is under no pressure. */
const roomyShare = 0.75
/** Headers, the index and extents that are not worth compacting may take the rest. */
const liveShareMin = 0.8

export class SpaceWatch implements ChangeObserver {
  readonly #replay = new StateReplay()
  /** A repeated commit changes nothing. */
  readonly #commits = new Set<string>()
  readonly #world: World
  readonly #claims: Claims
  readonly #disks: readonly RealDisk[]

  constructor(world: World, claims: Claims, disks: readonly RealDisk[]) {
    this.#world = world
    this.#claims = claims
    this.#disks = disks
  }

  get nextChunk(): ChunkId {
    return this.#replay.get(keys.cluster(), clusterRecord)?.nextChunk ?? 0
  }

  #chunk(id: ChunkId): ChunkRecord | undefined {
    return this.#replay.get(keys.chunk(id), chunkRecord)
  }

  applied(): void {
    const isShort = this.#disks.some(({ device }) => device.freeBytes() < device.capacityBytes * roomyShare)
    if (isShort) this.#claims.pressureMs = this.#world.nowMs
  }

  entry(entry: Entry): void {
    const { command, reply, writes } = this.#replay.apply(entry)
    if (command === undefined || !reply.ok) return
    if (command.kind === 'sealStripe') this.#claims.count('stripes sealed')
    this.#noteCommit(command, entry.index)
    const changed = writes.filter(({ key }) => key[0] === chunkPrefix).map(({ key }) => keyParts.chunk(key))
    const doomed = changed.filter((id) => this.#claims.isKept(id) && isDoomed(this.#chunk(id)))
    if (doomed.length > 0) this.#claims.reclaimed(doomed)
    this.#claims.areDeletesHeld = this.#replay.get(keys.cluster(), clusterRecord)?.deletesHeld === true
  }

  #noteCommit(logged: Command, index: number): void {
    const command = logged.kind === 'inSession' ? decodeCommand(logged.body) : logged
    if (!isCommit(command) || this.#commits.has(command.commitId)) return
    this.#commits.add(command.commitId)
    const requestedMs = Math.min(this.#world.nowMs, logged.nowMs - epochMs)
    for (const operation of command.operations) {
      const name = `${operation.bucket}/${operation.key}${operation.bucket === lockedBucket ? ` at ${index}` : ''}`
      const chunks = operation.kind === 'put' ? operation.chunks.map(({ id }) => id) : []
      this.#claims.written({ name, chunks, index }, requestedMs)
    }
  }

  replicaDeleted(id: ChunkId): void {
    if (!this.#claims.isKept(id) || this.#chunk(id)?.stripe !== undefined) return
    if (!this.#disks.some((disk) => disk.holds(id)))
      throw new Error(`the last replica of the kept chunk ${id} was deleted`)
  }

  /** Parity has the state of its data. */
  #has(state: 'isLive' | 'isKept', id: ChunkId): boolean {
    const stripe = this.#replay.get(erasureKeys.stripe(this.#chunk(id)?.stripe ?? 0), stripeRecord)
    return (stripe?.data ?? [{ id }]).every((member) => this.#claims[state](member.id))
  }

  /** For a cluster that refuses puts: the space that it could still offer. */
  unusedSpace(): string | undefined {
    const shares = this.#disks.map((disk) => {
      const needed = disk.intactIds().filter((id) => this.#has('isLive', id))
      return needed.reduce((sum, id) => sum + (this.#chunk(id)?.length ?? 0), 0) / usableDiskBytes
    })
    // Two disks meet the default write concern.
    if (shares.filter((share) => share < liveShareMin).length < 2) return undefined
    return `live data fills only ${shares.map((share) => Math.round(100 * share)).join(', ')} % of the disks`
  }

  /** A chunk that a disk stores, although it is neither needed nor garbage that the cluster still keeps. */
  leak(): string | undefined {
    const stored = this.#disks.flatMap((disk) => disk.intactIds())
    const id = stored.find((one) => !this.#has('isKept', one) && !this.#chunk(one)?.garbageMs)
    return id === undefined ? undefined : `chunk ${id} is on a disk, but belongs to no object`
  }
}

/** A member of a stripe can be without replicas until it is rebuilt. */
function isDoomed(chunk: ChunkRecord | undefined): boolean {
  return (
    chunk === undefined || (chunk.stripe === undefined && chunk.replicas.every(({ state }) => state === 'deleting'))
  )
}
