/** Tells the remote cluster which of its changes are delivered. It cannot read the job, and its expiry waits for this. */

import { parkedVersionHash } from '../../core/meta/replica/expiry-guard.ts'
import { isStoreError } from '../../model/errors.ts'
import { flowDirections } from '../../model/replication/jobs.ts'
import { type DeliveryReport, reportedVersionsMax } from '../../model/replication/pairing.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { RuleContext } from '../rule/context.ts'
import type { Delivery } from './delivery.ts'

const reportMs = 2_000
/** After a refusal by a cluster below version 4. */
const refusedMs = 20_000

function reportOf({ parked, progress }: RuleContext): DeliveryReport {
  const steps = flowDirections.flatMap((direction) => parked.all(direction))
  const owed = steps.filter(({ action }) => action !== 'remove')
  if (owed.length > reportedVersionsMax || progress.flows.some(({ phase }) => phase !== 'following'))
    return { cursor: '', parked: [] }
  // The expiry of a version whose removal is parked would only be withdrawn, so these versions follow as far as they fit.
  const removals = parked.all('out').filter(({ action }) => action === 'remove')
  const reported = [...owed, ...removals].slice(0, reportedVersionsMax)
  return {
    cursor: progress.flow('in').cursor,
    parked: reported.map(({ key, versionId }) => parkedVersionHash(key, versionId)),
  }
}

export async function reportDeliveries({ rule, link: { source, signal } }: Delivery): Promise<never> {
  for (;;) {
    let pauseMs = reportMs
    const report = { ...reportOf(rule), id: rule.spec.pairId, generation: rule.generation, signal }
    await source.store.replica.reportDelivered(source.bucket, report).catch((error: unknown) => {
      // Release 0.3 does not know the field, and finds the request empty.
      if (!isStoreError(error) || !['INCOMPATIBLE_VERSION', 'INVALID_ARGUMENT'].includes(error.code)) throw error
      pauseMs = refusedMs
    })
    await sleep(rule.env.clock, pauseMs, signal)
  }
}
