/**
 * Derives a run's configuration from its seed: cluster size, network and disk quality, storage nodes and clients. Each
 * part uses its own random fork, so overriding one does not change the others.
 */

import type { RaftLimits } from '../../core/raft/types.ts'
import { describeErasurePlan, drawErasurePlan, type ErasurePlan } from '../erasure/plan.ts'
import { calmTimers, fastTimers, type Timers } from './meta-config.ts'
import type { DiskTimes } from '../world/disk.ts'
import type { NetFaults } from '../world/net.ts'
import type { Seeded } from '../world/seed.ts'
import { describeSpacePlan, drawSpacePlan, type SpacePlan } from '../space/plan.ts'

/** `real`: the service over the real disk engine, and clients of the SDK. `model`: models of both. */
export type StorageKind = 'real' | 'model'

/** Settings that override the random choices. */
export interface SwarmOverrides {
  readonly storage?: StorageKind | undefined
  readonly clients?: number | undefined
  /** Runs clients of block volumes beside one other client, on real storage nodes. No seed selects this by itself. */
  readonly volumes?: boolean | undefined
  /** Runs clients of a bucket with erasure coding, on enough real storage nodes. No seed selects this by itself. */
  readonly erasure?: boolean | undefined
  /** Runs clients that fill the small disks of real storage nodes. No seed selects this by itself. */
  readonly space?: boolean | undefined
  /** All clients use the SDK, and relay most chunks, as on a full link, to real storage nodes. No seed selects this by itself. */
  readonly relays?: boolean | undefined
}

export interface Swarm {
  readonly metaCount: number
  readonly storageCount: number
  readonly disksPerNode: number
  readonly storage: StorageKind
  /** For each client, whether it uses the SDK. */
  readonly sdkClients: readonly boolean[]
  /** Further clients, which use a bucket with versioning and object lock. */
  readonly versionClients: number
  /** Further clients, each with a block volume of its own. The first keeps a session. */
  readonly volumeClients: number
  readonly erasure?: ErasurePlan
  readonly space?: SpacePlan
  readonly relays: boolean
  readonly keyCount: number
  readonly timers: Timers
  readonly net: NetFaults
  readonly metaTimes: DiskTimes
  readonly storageTimes: DiskTimes
  readonly limits: Partial<RaftLimits>
}

function drawTimes(random: Seeded): DiskTimes {
  return {
    writeMs: random.between(0.05, 0.5),
    syncMs: random.between(0.2, 8),
    stallRate: random.chance(0.3) ? 0.01 : 0,
    stallMs: random.between(10, 800),
  }
}

function drawLimits(random: Seeded): Partial<RaftLimits> {
  // A short log makes laggards need a snapshot; a long one never does.
  const compactEntries = random.chance(0.5) ? 20 + random.below(60) : 20_000
  return {
    compactEntries,
    trailingEntries: Math.floor(compactEntries / 4),
    retainBytes: compactEntries % 2 === 0 ? 0 : 500 * compactEntries,
  }
}

export function drawSwarm(random: Seeded, overrides: SwarmOverrides): Swarm {
  if (overrides.space === true) {
    const swarm = drawReplicated(random, { storage: 'real', clients: 0 })
    const space = drawSpacePlan(random.fork('space'))
    return { ...swarm, space, timers: calmTimers, storageCount: space.nodes, disksPerNode: 1, versionClients: 0 }
  }
  if (overrides.erasure !== true) return drawReplicated(random, overrides)
  const swarm = drawReplicated(random, { storage: 'real', clients: overrides.clients ?? 0 })
  const erasure = drawErasurePlan(random.fork('erasure'))
  const { nodes: storageCount, disksPerNode = swarm.disksPerNode } = erasure
  return { ...swarm, erasure, timers: calmTimers, storageCount, disksPerNode, versionClients: 0, keyCount: 2 }
}

function drawReplicated(random: Seeded, overrides: SwarmOverrides): Swarm {
  const shape = random.fork('shape')
  const net = random.fork('net')
  const disks = random.fork('disks')
  // Overridden values are drawn too, which keeps the random sequence the same.
  const kind: StorageKind = shape.chance(0.4) ? 'real' : 'model'
  const clients = 3 + shape.below(4)
  const twoDisks = shape.chance(0.3)
  const sdkShare = shape.pick([0.5, 0.8, 1])
  const hasVolumes = overrides.volumes === true
  const relays = overrides.relays === true
  const storage = hasVolumes || relays ? 'real' : (overrides.storage ?? kind)
  return {
    metaCount: shape.chance(0.15) ? 5 : 3,
    storageCount: 5,
    timers: fastTimers,
    disksPerNode: storage === 'real' && twoDisks ? 2 : 1,
    storage,
    relays,
    keyCount: 3 + shape.below(6),
    sdkClients: Array.from(
      { length: overrides.clients ?? (hasVolumes ? 1 : clients) },
      () => (shape.chance(sdkShare) || relays) && storage === 'real',
    ),
    volumeClients: hasVolumes ? 3 : 0,
    versionClients: !hasVolumes && storage === 'real' && random.fork('versions').chance(0.5) ? 2 : 0,
    net: {
      delayMinMs: net.between(0.1, 5),
      delayMeanMs: net.between(0.1, 10),
      lossRate: net.chance(0.5) ? net.between(0, 0.01) : 0,
      duplicateRate: net.chance(0.5) ? net.between(0, 0.1) : 0,
    },
    metaTimes: drawTimes(disks),
    storageTimes: drawTimes(disks),
    limits: drawLimits(disks),
  }
}

export function describeSwarm(swarm: Swarm): string {
  const sdk = swarm.sdkClients.filter(Boolean).length
  const volumes = swarm.volumeClients > 0 ? `, ${swarm.volumeClients} volumes` : ''
  const erasure = swarm.erasure === undefined ? '' : `, ${describeErasurePlan(swarm.erasure)}`
  const space = swarm.space === undefined ? '' : `, ${describeSpacePlan(swarm.space)}`
  const clients = `${swarm.sdkClients.length - sdk}+${sdk}+${swarm.versionClients} clients${volumes}${erasure}${space}`
  return `${swarm.metaCount} meta, ${swarm.storageCount} ${swarm.storage} storage of ${swarm.disksPerNode}, ${clients}, ${swarm.keyCount} keys`
}
