/**
 * The judge of claims, for the simulator and the ageing test. It reads `status`, inflicts a loss that is called
 * protected, runs the advised commands, and compares the result with its model. A violation is a plain Error.
 */

import type { Seeded } from '../world/seed.ts'
import { JudgedBucket } from './bucket.ts'
import { type Claim, claims } from './claims.ts'
import { judgeResult } from './result.ts'
import type { Testbed } from './testbed.ts'
import type { Trial } from './trial.ts'
import { JudgedVolume } from './volume.ts'

interface JudgeOptions {
  readonly bucket: string
  readonly objectBytes: number
  /** The bucket gets an erasure coding policy, and a new large object before each loss. */
  readonly isCoded: boolean
  readonly random: Seeded
  readonly count: (event: string) => void
}

export class Judge {
  readonly bucket: JudgedBucket
  readonly volume: JudgedVolume
  /** Those whose loss the testbed can inflict. */
  readonly claims: readonly Claim[]
  readonly #testbed: Testbed
  readonly #options: JudgeOptions

  constructor(testbed: Testbed, options: JudgeOptions) {
    this.#testbed = testbed
    this.#options = options
    this.bucket = new JudgedBucket(
      testbed,
      options.random.fork('bucket'),
      options.bucket,
      options.objectBytes,
      options.isCoded,
    )
    this.volume = new JudgedVolume(testbed)
    this.claims = claims.filter(({ needs }) => testbed[needs] !== undefined)
  }

  /** The cluster must have noticed every earlier fault, or `status` could not know of it. */
  async test(claim: Claim): Promise<void> {
    const [testbed, bucket, { random, count }] = [this.#testbed, this.bucket, this.#options]
    if (bucket.isCoded && (await bucket.putLarge())) count('losses right after a coded write')
    const status = await testbed.store.admin.status()
    const promise = claim.promise(status, testbed.nowMs())
    if (promise === undefined && claim.isHarmless !== true) return count('losses that status did not call protected')
    const judge: Trial['judge'] = async (result, required) => {
      const hasSucceeded = await judgeResult(result, required)
      if (!hasSucceeded) count('commands that admitted a loss')
      return hasSucceeded
    }
    try {
      await claim.test({ testbed, bucket, volume: this.volume, random, status, promise, count, judge })
    } finally {
      await this.volume.crash()
    }
    count(`tests of ${claim.loss}${promise === undefined ? ' without a promise' : ''}`)
  }
}
