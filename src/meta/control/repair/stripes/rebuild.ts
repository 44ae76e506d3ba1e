/** The sources of a rebuild, and its Combine command. */

import { sumBytes } from '../../../../core/chunk/sums.ts'
import { parityLayout } from '../../../../core/erasure/parity-layout.ts'
import type { ReplicaRecord } from '../../../../core/meta/schema/records.ts'
import type { Stripe } from '../../../../core/meta/stripes/read.ts'
import type { ChunkId, DiskNumber } from '../../../../model/ids.ts'
import type { holdfast } from '../../../../wire/messages.ts'
import type { Sessions } from '../../nodes/sessions.ts'
import type { Topology } from '../../nodes/topology.ts'

export interface SourceParts {
  readonly topology: Topology
  readonly sessions: Pick<Sessions, 'ofDisk'>
}

export interface MemberSources {
  /** Attached disks, best first. */
  readonly disks: readonly DiskNumber[]
  /** False if the replicas are quarantined or pending deletion. */
  readonly isValid: boolean
  readonly isHealthy: boolean
}

/** Where a member can be read. Quarantined replicas count, because their other blocks are good. */
export function sourcesOf({ topology, sessions }: SourceParts, replicas: readonly ReplicaRecord[]): MemberSources {
  const isAttached = ({ disk }: { readonly disk: DiskNumber }): boolean => sessions.ofDisk(disk) !== undefined
  const valid = topology.counted(replicas).filter(isAttached)
  valid.sort((a, b) => Number(b.healthy) - Number(a.healthy))
  if (valid[0] !== undefined)
    return { disks: valid.map(({ disk }) => disk), isValid: true, isHealthy: valid[0].healthy }
  const left = ['deleting', 'corrupt'].flatMap((state) =>
    replicas.filter((one) => one.state === state && isAttached(one)),
  )
  return { disks: left.map(({ disk }) => disk), isValid: false, isHealthy: false }
}

export interface Rebuild {
  readonly combine: holdfast.v1.Combine.$Properties
  /** The valid replicas that the target may read. */
  readonly reads: readonly { readonly chunk: ChunkId; readonly disk: DiskNumber }[]
}

/** The `chosen` members are read. All others are a last resort, for blocks that those cannot supply. */
export function rebuildOf(
  parts: SourceParts,
  stripe: Stripe,
  { chunk, disk, replace }: { readonly chunk: ChunkId; readonly disk: DiskNumber; readonly replace: boolean },
  chosen: readonly ChunkId[],
): Rebuild {
  const reads: Rebuild['reads'][number][] = []
  const parityLength = parityLayout(stripe.record.data.map(({ length }) => length)).length
  const members = stripe.members.map(({ id, chunk: record }, i) => {
    const { disks, isValid } = sourcesOf(parts, record?.replicas ?? [])
    if (isValid) reads.push(...disks.map((source) => ({ chunk: id, disk: source })))
    return {
      chunk: id,
      length: stripe.record.data[i]?.length ?? parityLength,
      // A member without a record has no sources, so nothing is compared with its root.
      root: record?.root ?? new Uint8Array(sumBytes),
      sources: disks.flatMap((source) => parts.topology.addresses([source])),
      lastResort: !isValid || !chosen.includes(id),
    }
  })
  const position = stripe.members.findIndex(({ id }) => id === chunk)
  return { combine: { purpose: 'rebuild', disk, dataMembers: stripe.k, members, position, replace }, reads }
}
