/** Counts the zones that hold the replicas of a write, by the committed records of disks and nodes (docs/RULES.md, rule 10). */

import { isValidReplica } from '../../../core/meta/objects/acks.ts'
import { copiesNeeded } from '../../../model/disks/counted-replicas.ts'
import type { CommittedChunk } from '../../../core/meta/schema/commands.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { WriteConcern } from '../../../model/states.ts'
import type { MetaPoints } from '../../state/queries.ts'

type Points = Pick<MetaPoints, 'disk' | 'node'>

/** What the client asked for with its chunks. */
export interface WritePolicy {
  readonly copies: number
  readonly concern: WriteConcern
}

/** Reads each disk and node once. Use it only within one synchronous step. */
export function cachedPoints(points: Points): Points {
  const cached = <Key, Value>(read: (key: Key) => Value | undefined): typeof read => {
    const known = new Map<Key, Value | undefined>()
    return (key) => known.get(key) ?? known.set(key, read(key)).get(key)
  }
  return { disk: cached((number) => points.disk(number)), node: cached((id) => points.node(id)) }
}

export function countZones(points: Points, replicas: readonly { readonly disk: DiskNumber }[]): number {
  return new Set(replicas.map(({ disk }) => points.node(points.disk(disk)?.node ?? '')?.zone)).size
}

/** The acknowledgements that `apply` would accept now. */
export function validAcks(points: Points, { acks }: CommittedChunk): CommittedChunk['acks'] {
  return acks.filter(({ disk, generation }) => {
    const record = points.disk(disk)
    return record?.live === true && record.generation === generation
  })
}

export function validReplicas(points: Points, chunk: ChunkRecord | undefined): ChunkRecord['replicas'] {
  return chunk?.replicas.filter((replica) => isValidReplica(points.disk(replica.disk), replica)) ?? []
}

/** The fewest zones that hold current replicas of one of these chunks, or that their `stripes` equal. 0 without a chunk. */
export function leastZones(
  points: Points,
  chunks: readonly (ChunkRecord | undefined)[],
  stripes: readonly { readonly zones: number }[],
): number {
  const replicated = chunks.filter((chunk) => chunk?.stripe === undefined)
  const zones = replicated.map((chunk) => countZones(points, validReplicas(points, chunk)))
  for (const stripe of stripes) zones.push(stripe.zones)
  return zones.length === 0 ? 0 : Math.min(...zones)
}

/**
 * The error for a chunk in fewer zones than `--min-zones` requires. A write that waits for fewer replicas than that needs
 * one zone for each. A chunk in no zone is left to `apply`: either it is stored already or it fails its write concern.
 */
export function zoneRefusal(zones: number, { copies, concern }: WritePolicy, minZones: number): StoreError | undefined {
  const required = Math.min(minZones, copiesNeeded(concern, copies))
  if (zones === 0 || zones >= required) return undefined
  return new StoreError(
    'FENCED',
    `a chunk has replicas in ${zones} zone${zones === 1 ? '' : 's'}, but --min-zones requires ${required}: ` +
      'write it to a disk in another zone and commit again',
  )
}
