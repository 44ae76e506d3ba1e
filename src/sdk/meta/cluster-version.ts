/**
 * Confirms the cluster version before a call sends new fields, because a leader of version 0.2 would drop them without an
 * error. A version is raised only when all nodes support it, and is never lowered, so one confirmation lasts.
 */

import { asStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import { kmsVersion } from '../../model/objects/kms.ts'
import type { MetaCaller, MetaCallOptions } from './calls.ts'

export type Call = Pick<MetaCallOptions<'whoAmI'>, 'signal' | 'trace'>

export class ClusterVersion {
  readonly #meta: MetaCaller
  #confirmed = 0

  constructor(meta: MetaCaller) {
    this.#meta = meta
  }

  /** Rejects with INCOMPATIBLE_VERSION below cluster version 3. `feature` names what needs it. */
  requireS3(feature: string, call: Call): Promise<void> {
    return this.#require(s3Version, feature, call)
  }

  requireKms(call: Call): Promise<void> {
    return this.#require(kmsVersion, 'a KMS key', call)
  }

  async #require(version: number, feature: string, call: Call): Promise<void> {
    if (this.#confirmed >= version) return
    if (!(await this.reaches(version, call))) {
      const advice = 'update all nodes, then run `holdfast upgrade`'
      throw new StoreError('INCOMPATIBLE_VERSION', `${feature} needs cluster version ${version}: ${advice}`)
    }
  }

  async reaches(version: number, call: Call): Promise<boolean> {
    const isReached = async (): Promise<boolean> => {
      const { clusterVersion } = await this.#meta.call('whoAmI', {}, call)
      this.#confirmed = Math.max(this.#confirmed, clusterVersion)
      return clusterVersion >= version
    }
    try {
      if (await isReached()) return true
      // A follower may lag. Only the leader answers this call, so the next one goes there too.
      await this.#meta.call('diskGenerations', {}, call)
      return await isReached()
    } catch (error) {
      const failure = asStoreError(error, 'read the cluster version')
      // An older node does not know these calls.
      if (failure.code === 'INVALID_ARGUMENT') return false
      throw withOutcome(failure, 'definite')
    }
  }
}
