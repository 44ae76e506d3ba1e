/**
 * Joins the newest applied metadata with the true contents of the simulated disks. The checks of stripes and the
 * nemesis read both through it, and use none of the production code that judges stripes.
 */

import { decode, type Schema } from '../../base/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import {
  type ChunkRecord,
  chunkRecord,
  type DiskRecord,
  diskRecord,
  leaseRecord,
} from '../../core/meta/schema/records.ts'
import { erasureKeys, type StripeRecord, stripeRecord } from '../../core/meta/stripes/schema.ts'
import type { ChunkId, DiskNumber, LeaseId } from '../../model/ids.ts'
import type { RealDisk } from '../cluster/real-disk.ts'

/** A disk, and where it really is. */
export interface PlacedDisk {
  readonly disk: RealDisk
  readonly node: string
  readonly zone: string
}

export type Peek = (key: Uint8Array) => Uint8Array | undefined

export class Truth {
  readonly disks: readonly PlacedDisk[]
  readonly peek: Peek

  constructor(disks: readonly PlacedDisk[], peek: Peek) {
    this.disks = disks
    this.peek = peek
  }

  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined {
    const value = this.peek(key)
    return value === undefined ? undefined : decode(schema, value)
  }

  chunk(id: ChunkId): ChunkRecord | undefined {
    return this.get(keys.chunk(id), chunkRecord)
  }

  stripe(id: ChunkId | undefined): StripeRecord | undefined {
    return id === undefined ? undefined : this.get(erasureKeys.stripe(id), stripeRecord)
  }

  diskRecord(number: DiskNumber): DiskRecord | undefined {
    return this.get(keys.disk(number), diskRecord)
  }

  /** Undefined if the disk was replaced with an empty one. */
  disk(number: DiskNumber): PlacedDisk | undefined {
    const id = this.diskRecord(number)?.id
    return id === undefined ? undefined : this.disks.find(({ disk }) => disk.id === id)
  }

  /** The disks with an intact copy of the chunk, whatever the metadata says. */
  holders(id: ChunkId): PlacedDisk[] {
    return this.disks.filter(({ disk }) => disk.intact(id))
  }

  /** The disks that the metadata lists as `current`, including those that are down or replaced. */
  current(id: ChunkId): DiskNumber[] {
    return (this.chunk(id)?.replicas ?? []).filter(({ state }) => state === 'current').map(({ disk }) => disk)
  }

  isOpen(lease: LeaseId): boolean {
    return this.get(keys.lease(lease), leaseRecord)?.open === true
  }

  /** The stored bytes of an intact copy. */
  bytes(id: ChunkId): Uint8Array | undefined {
    for (const { disk } of this.holders(id)) {
      const bytes = disk.bytesOf(id)
      if (bytes !== undefined) return bytes
    }
    return undefined
  }
}
