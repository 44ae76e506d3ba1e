/** A data disk under the real engine, with a record of the chunks that the engine has stored and not deleted. */

import type { ChunkId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import { openReopeningDisk } from '../../storage/engine/recovery/reopening-disk.ts'
import type { DiskEngine } from '../../storage/types.ts'
import { WatchedEngine } from '../cluster/watched-engine.ts'
import type { SimProcess } from '../world/clock.ts'
import type { SimDirectory } from '../world/directories.ts'

const KiB = 1024
const sizes = { extentBytes: 128 * KiB, reserveBytes: 1024 * KiB, arenaBytes: 256 * KiB, earlyBytes: 16 * KiB }
const scrub = { on: false, periodMs: 86_400_000, rateMin: 64 << 20, rateMax: 64 << 20 }

export class ServerDisk {
  readonly directory: SimDirectory
  /** The length of each chunk. The bytes of a deleted chunk stay in the extents, so those cannot tell. */
  chunks: Map<ChunkId, number>
  /** Chunks whose commit has not ended. One that a crash has cut off may be durable. */
  readonly committing: Set<ChunkId> = new Set()

  constructor(directory: SimDirectory, chunks: Iterable<[ChunkId, number]> = []) {
    this.directory = directory
    this.chunks = new Map(chunks)
  }

  copy(): ServerDisk {
    return new ServerDisk(this.directory.copy(), this.chunks)
  }

  copyFrom(other: ServerDisk): void {
    this.directory.copyFrom(other.directory)
    this.chunks = new Map(other.chunks)
  }

  get isDead(): boolean {
    return this.directory.device.failReads
  }

  /** Also under a running node, which then gets only errors from it. */
  die(): void {
    Object.assign(this.directory.device, { failWrites: true, failReads: true })
    this.directory.backups.wipe()
    this.chunks.clear()
  }

  /** Mounts an empty drive with the same room. */
  swap(): void {
    Object.assign(this.directory.device, { failWrites: false, failReads: false })
    this.directory.wipe()
    this.committing.clear()
    this.chunks.clear()
  }

  async open(env: Env, host: SimProcess, nodeId: string, otherSizes?: Partial<typeof sizes>): Promise<DiskEngine> {
    const { path, files, extents } = this.directory
    const ports = { files: files.port(host), extents: extents.port(host), kv: this.directory.kvPort(host) }
    return new WatchedEngine(
      await openReopeningDisk({ ...env, ...ports }, { path, nodeId, ...sizes, ...otherSizes, scrub }),
      {
        committing: ({ id }) => {
          this.committing.add(id)
          return []
        },
        committed: ({ id, length }) => {
          this.committing.delete(id)
          this.chunks.set(id, length)
        },
        deleting: (ids) => {
          env.log.debug('chunks deleted', { path, ids: ids.join(' ') })
          for (const id of ids) this.chunks.delete(id)
        },
        deletedAll: () => {},
        foundCorrupt: () => {},
      },
    )
  }
}
