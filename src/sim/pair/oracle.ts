/** Compares what the meta nodes commit and what `status` says with the chunks on the disks. */

import { type ChunkId, formatChunkId } from '../../model/ids.ts'
import { copiesDefault } from '../../model/limits.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { ServerDisk } from '../recovery/disk.ts'
import type { SimServer } from '../recovery/server.ts'
import type { KeptObject } from './user.ts'

/** The leader learns within this time of a replica that was stored after its commit. `status` is at rest meanwhile. */
const recordedMs = 2500

export function isAtRest({ verdict, codes, chunks, repair }: ClusterStatus): boolean {
  const waiting = Object.values(repair.queue).reduce((sum, count) => sum + count, repair.running)
  return verdict === 'healthy' && codes.length === 0 && chunks.degraded === 0 && waiting === 0
}

function mayHave({ isDead, chunks, committing }: ServerDisk, id: ChunkId): boolean {
  return !isDead && (chunks.has(id) || committing.has(id))
}

export class PairOracle {
  /** The chunks that had all their replicas once. */
  readonly #complete = new Set<string>()
  /** When each chunk was first seen on enough disks. */
  readonly #storedMs = new Map<ChunkId, number>()
  readonly #servers: readonly SimServer[]
  /** By index. */
  readonly #digests = new Map<number, number>()

  constructor(servers: readonly SimServer[]) {
    this.#servers = servers
  }

  /** Two leaders that commit would give their states different digests. */
  checkApplied({ name, metaNode }: SimServer): void {
    if (metaNode?.ready() !== true) return
    const { index, digest } = metaNode.applied()
    if ((this.#digests.get(index) ?? digest) !== digest) throw new Error(`${name} has another history at ${index}`)
    this.#digests.set(index, digest)
  }

  /** Only the loss of a disk is a reason to copy an old chunk. */
  checkCopy(chunk: string): void {
    if (this.#complete.has(chunk)) throw new Error(`repair has copied the old chunk ${chunk}`)
  }

  /** `objects` were acknowledged before `status` was asked. */
  checkStatus(status: ClusterStatus, objects: readonly KeptObject[], nowMs: number): void {
    const working = status.nodes.flatMap(({ disks }) =>
      disks.flatMap(({ state, path }) => (state === 'ok' ? path : [])),
    )
    const disks = this.#servers.flatMap((server) => server.disks)
    // A fault that the cluster cannot know of yet makes no line of `status` a lie.
    if (disks.some(({ isDead, directory }) => isDead && working.includes(directory.path))) return
    if (!status.tolerance?.data.machines) return
    for (const { key, chunks } of objects) {
      for (const id of chunks) {
        const lacking = this.#servers.find((server) => !server.disks.some((disk) => mayHave(disk, id)))
        if (lacking === undefined) continue
        throw new Error(`status says that a machine may fail, but ${lacking.name} lacks ${formatChunkId(id)} of ${key}`)
      }
    }
    const replicas = Math.min(copiesDefault, disks.length)
    for (const id of isAtRest(status) ? objects.flatMap(({ chunks }) => chunks) : []) {
      if (disks.filter(({ chunks }) => chunks.has(id)).length < replicas) continue
      const sinceMs = this.#storedMs.get(id) ?? nowMs
      this.#storedMs.set(id, sinceMs)
      if (nowMs >= sinceMs + recordedMs) this.#complete.add(formatChunkId(id))
    }
  }
}
