/**
 * Decides who still needs deleted data, and in which order those claims yield (docs/RULES.md, rule 27). References and
 * locks are not decided here: `apply` never moves such data to the trash.
 */

/** The claims that yield under pressure, first to last. */
export const yieldOrder = ['grace', 'backup', 'download'] as const
export type YieldingClaim = (typeof yieldOrder)[number]

/** The strongest claim on deleted data. `due`: there is none. `fixed`: it never yields. */
export type Claim = 'due' | YieldingClaim | 'fixed'

/** The least time in the trash. A short read ends within it, and a longer one has made its own claim by then. */
export const graceFloorMs = 2000

export interface GracePolicy {
  readonly gcGraceMs: number
  /** True for the default. A grace period that the operator set never yields. */
  readonly gcGraceYields?: boolean | undefined
}

/** The grace period while there is space. */
export function fullGraceMs({ gcGraceMs }: GracePolicy): number {
  return Math.max(gcGraceMs, graceFloorMs)
}

/** The part of the grace period that no pressure shortens. */
export function leastGraceMs(policy: GracePolicy): number {
  return policy.gcGraceYields === true ? graceFloorMs : fullGraceMs(policy)
}

export interface DeletedData {
  readonly ageMs: number
  readonly deletesHeld: boolean
  readonly isInBackup: boolean
  readonly isInDownload: boolean
}

export function strongestClaim(policy: GracePolicy, data: DeletedData): Claim {
  const isInGrace = data.ageMs < fullGraceMs(policy)
  if (data.deletesHeld || (isInGrace && policy.gcGraceYields !== true)) return 'fixed'
  if (data.isInDownload) return 'download'
  if (data.isInBackup) return 'backup'
  return isInGrace ? 'grace' : 'due'
}

/** True if data under `claim` may go once all claims up to `last` yield. */
export function yieldsWith(claim: Claim, last: YieldingClaim): boolean {
  return claim === 'due' || (claim !== 'fixed' && yieldOrder.indexOf(claim) <= yieldOrder.indexOf(last))
}
