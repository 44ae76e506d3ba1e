/** The addresses and settings of simulated meta nodes. */

import type { MetaConfig } from '../../config/types.ts'

export function metaAddress(i: number): string {
  return `10.0.0.${i + 1}:7400`
}

const fastRaft = { tickMs: 20, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 10, leaseReads: false }
/** For runs whose subject is not Raft. With the fast timers, its heartbeats are a third of all events. */
export const calmRaft: MetaConfig['raft'] = {
  ...fastRaft,
  tickMs: 50,
  heartbeatTicks: 3,
  electionTicks: 8,
  electionSpreadTicks: 6,
}

export function metaConfig(i: number, count: number, raft: MetaConfig['raft'] = fastRaft): MetaConfig {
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
    raft,
    witness: false,
    reserveBytes: 64 * 1024 * 1024,
    repair: { waitDegradedMs: 1500, waitAtRiskMs: 500, stopGraceMs: 0, copiesMax: 16, copiesPerNode: 4, stormMs: 5000 },
    placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
    health: { heartbeatMs: 200, suspectMs: 700, downMs: 2000 },
    gcGraceMs: 3000,
  }
}
