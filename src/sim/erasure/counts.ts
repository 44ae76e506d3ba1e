/** What runs with erasure coding have exercised. A run that passes without any of it proves little. */

export interface ErasureCounts {
  /** Stripes that were sealed. */
  conversions: number
  /** Stripes that came with a commit or a staged page. */
  written: number
  /** Those of them that belong to a part, and those that were staged. */
  writtenInParts: number
  staged: number
  /** Commits and pages with replicas of chunks that their writer had first sent as members. */
  givenUp: number
  /** Members that a storage node decoded and stored. */
  rebuilds: number
  /** Successful reads for which the SDK decoded. */
  degradedReads: number
  /** Stripes that returned to replicas and lost their parity. */
  unseals: number
  /** Members of sealed stripes whose only intact copy the nemesis destroyed. */
  membersDestroyed: number
}

export function noErasureCounts(): ErasureCounts {
  return {
    conversions: 0,
    written: 0,
    writtenInParts: 0,
    staged: 0,
    givenUp: 0,
    rebuilds: 0,
    degradedReads: 0,
    unseals: 0,
    membersDestroyed: 0,
  }
}

export function addErasureCounts(total: ErasureCounts, counts: ErasureCounts): void {
  for (const name of Object.keys(total) as (keyof ErasureCounts)[]) total[name] += counts[name]
}

export function describeErasureCounts(counts: ErasureCounts): string {
  const { conversions, written, writtenInParts, staged, givenUp, membersDestroyed, rebuilds, degradedReads, unseals } =
    counts
  const writes = `${written} written stripes (${writtenInParts} in parts, ${staged} staged), ${givenUp} given up`
  return `${conversions} conversions, ${writes}, ${membersDestroyed} members destroyed, ${rebuilds} rebuilds, ${degradedReads} degraded reads, ${unseals} unseals`
}
