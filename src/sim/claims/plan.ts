/** The choices of a seed. They are drawn before the run, so a seed keeps them when the servers' code changes. */

import { Seeded } from '../world/seed.ts'
import { type Claim, claims } from './claims.ts'

export type FirstFault = 'none' | 'disk' | 'machine' | 'restart'

export interface Round {
  /** The puts of the users before it. */
  readonly changes: number
  /** It lasts until the claim is tested. */
  readonly fault: FirstFault
  /** From when `status` shows that fault until the judge reads it. */
  readonly waitMs: number
  readonly claim: Claim
}

export interface ClaimsPlan {
  /** The number of disks of each machine. A witness has none. */
  readonly disks: readonly number[]
  /** How full each filesystem is at the start. */
  readonly percent: number
  /** What each disk then offers to writers. The judge's bucket has about 11 MiB. */
  readonly roomMiB: number
  readonly backupMs: number
  readonly rounds: readonly Round[]
  /** The judge's bucket has the policy 4+2, and 5 MiB more. */
  readonly isCoded?: boolean
}

const roundCount = 4
const threeMachines = [2, 2, 2]
/** One seed in this many has two servers and a witness. It shares no factor with the number of claims. */
const pairEvery = 7
const pairs = [
  [2, 2, 0],
  [1, 1, 0],
  [2, 1, 0],
]

export function drawClaimsPlan(seed: number): ClaimsPlan {
  const dice = new Seeded(seed).fork('claims')
  const round = (_: unknown, at: number): Round => ({
    changes: dice.pick([2, 10]),
    fault: dice.pick<FirstFault>(['none', 'none', 'disk', 'disk', 'machine', 'restart']),
    waitMs: dice.pick([0, 2000, 20_000]) * dice.unit(),
    // Consecutive seeds begin with each claim, because only the first loss is sure to meet a cluster without gaps.
    claim: at === 0 ? (claims[seed % claims.length] as Claim) : dice.pick(claims),
  })
  const plan = {
    disks: dice.pick([threeMachines, threeMachines, threeMachines, [1, 1, 1], [3]]),
    percent: dice.pick([65, 72, 90]),
    roomMiB: dice.pick([10, 14, 20, 28, 28, 1000]),
    backupMs: dice.pick([30_000, 3_600_000, 3_600_000]),
    rounds: Array.from({ length: roundCount }, round),
  }
  if (seed % pairEvery === 0) return { ...plan, disks: dice.pick(pairs) }
  return { ...plan, isCoded: plan.disks === threeMachines && plan.roomMiB >= 28 && dice.chance(0.6) }
}
