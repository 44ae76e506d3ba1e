/** Implements `store.admin.releases`. */

import { tooOld } from '../../core/releases/plan.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkReleaseName, rollLimits } from '../../model/releases/release.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../api/types.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { machinesOf, RollLink } from './link.ts'
import { Roll } from './roll.ts'
import type { ReleasesAdmin, RollOptions } from './types.ts'

/** The leader waits 3 s for a silent machine. */
const attemptMs = 8000

function checkOptions({ to, waitMs = rollLimits.waitMsDefault }: RollOptions): void {
  if (to !== undefined) {
    checkText(to, 'the release')
    checkReleaseName(to)
  }
  if (!(Number.isInteger(waitMs) && waitMs >= rollLimits.waitMsMin && waitMs <= rollLimits.waitMsMax))
    throw new StoreError('INVALID_ARGUMENT', 'the wait for a machine must be from 20s to 24h')
}

export function createReleasesAdmin(env: Env, meta: MetaCaller, store: () => Store): ReleasesAdmin {
  return {
    list: (options = {}) =>
      within(env.clock, options, 'list the releases', async (signal) =>
        machinesOf((await meta.call('listReleases', {}, { signal, attemptMs })).machines),
      ),
    roll: (options = {}) =>
      within(env.clock, options, 'roll', async (signal) => {
        checkOptions(options)
        const link = new RollLink(env, meta, signal, (line) => options.onProgress?.(line))
        try {
          return await new Roll(env, store(), link, options).run()
        } catch (error) {
          throw isStoreError(error) && error.code === 'INCOMPATIBLE_VERSION' ? tooOld('the leader') : error
        } finally {
          await link.end()
        }
      }),
  }
}
