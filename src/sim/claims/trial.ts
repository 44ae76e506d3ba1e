/** What the test of one claim gets. */

import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Seeded } from '../world/seed.ts'
import type { JudgedBucket } from './bucket.ts'
import type { CommandResult } from './result.ts'
import type { Testbed } from './testbed.ts'
import type { JudgedVolume } from './volume.ts'

export interface Trial {
  readonly testbed: Testbed
  readonly bucket: JudgedBucket
  readonly volume: JudgedVolume
  readonly random: Seeded
  /** It was read just before the loss. */
  readonly status: ClusterStatus
  /** What it says of this loss. Undefined if it promises nothing. */
  readonly promise: string | undefined
  /** The user chooses from the list of `holdfast undo`, if that tells the mistake from earlier work. */
  readonly prefersUndo?: true
  count(event: string): void
  /** `judgeResult`, with a count of the outcome. */
  judge(result: CommandResult, promise: string | undefined): Promise<boolean>
}

/** The operator does not act at once, and repair and the reclaiming of space go on meanwhile. */
export function delay({ testbed, random }: Trial): Promise<void> {
  return testbed.sleep(random.pick([0.05, 0.3, 1]) * random.between(0.5, 1) * testbed.delayMaxMs)
}
