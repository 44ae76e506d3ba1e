/** The addresses and settings of simulated meta nodes. */

import type { MetaConfig } from '../../config/types.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { Seeded } from '../world/seed.ts'

export function metaAddress(i: number): string {
  return `10.0.0.${i + 1}:7400`
}

export type Timers = Pick<MetaConfig, 'raft' | 'health'>

export const fastTimers: Timers = {
  raft: { tickMs: 20, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 10, leaseReads: false },
  health: { heartbeatMs: 200, suspectMs: 700, downMs: 2000 },
}

/** For runs with many nodes. With the fast timers, heartbeats would be half of their events. */
export const calmTimers: Timers = {
  raft: { tickMs: 50, heartbeatTicks: 3, electionTicks: 8, electionSpreadTicks: 6, leaseReads: false },
  health: { heartbeatMs: 450, suspectMs: 1000, downMs: 2000 },
}

export function metaConfig(i: number, count: number, timers: Timers = fastTimers): MetaConfig {
  const id = `m${i + 1}`
  return {
    id,
    listen: metaAddress(i),
    advertise: [metaAddress(i)],
    dataDir: `/sim/${id}`,
    // The founding members, and the node itself if it joined later.
    peers: [...Array(count).keys(), ...(i < count ? [] : [i])].map((peer) => ({
      id: `m${peer + 1}`,
      address: metaAddress(peer),
    })),
    ...timers,
    witness: false,
    reserveBytes: 64 * 1024 * 1024,
    repair: { waitDegradedMs: 1500, waitAtRiskMs: 500, stopGraceMs: 0, copiesMax: 16, copiesPerNode: 4, stormMs: 5000 },
    placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
    gcGraceMs: 3000,
  }
}

/** Security stays off. The master key lets the meta nodes keep the secrets of jobs. */
export function masterKeyOnly(crypto: Crypto, random: Seeded): NodeSecurity {
  return {
    crypto,
    masterKey: random.bytes(32),
    audit: { recordsData: false, record: () => undefined },
    configured: 'off',
    mode: () => 'off',
    setRecorded: () => Promise.resolve(),
    identity: () => undefined,
    expiresMs: () => undefined,
  }
}
