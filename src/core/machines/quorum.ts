/** How many disks, machines and zones can fail before the meta nodes lose their quorum. */

import type { DomainCounts } from '../../model/disks/tolerance.ts'
import type { MachineId, ZoneId } from '../../model/ids.ts'
import { majority } from '../../model/limits.ts'
import { canAppend, type MemberHealth } from '../../model/members/log-faults.ts'

/** A full member or a witness. Every majority includes a full member, so they count alike. */
export interface Voter extends MemberHealth {
  readonly machine: MachineId
  /** Undefined: it may be in any zone. */
  readonly zone: ZoneId | undefined
}

/** How many more voters may fail. `isSolo`: only the leader has the newest entries (docs/RULES.md, rule 8). */
export function spareVoters(voters: readonly MemberHealth[], isSolo: boolean): number {
  return isSolo ? 0 : Math.max(0, voters.filter(canAppend).length - majority(voters.length))
}

export function quorumTolerance(voters: readonly Voter[], isSolo: boolean): DomainCounts {
  const up = voters.filter(canAppend)
  const spare = spareVoters(voters, isSolo)
  const zones = up.flatMap(({ zone }) => zone ?? [])
  const machines = up.map(({ machine }) => machine)
  // At worst, the voters without a zone are all in the first zone that fails.
  return { disks: spare, machines: losable(machines, spare), zones: losable(zones, spare - (up.length - zones.length)) }
}

/** How many of the fullest domains hold at most `spare` voters together. `domains` has one entry for each voter. */
function losable(domains: readonly string[], spare: number): number {
  const sizes = [...new Set(domains)].map((name) => domains.filter((other) => other === name).length)
  let lost = 0
  return sizes.sort((a, b) => b - a).filter((size) => (lost += size) <= spare).length
}
