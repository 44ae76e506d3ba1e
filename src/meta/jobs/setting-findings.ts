/** The health codes for settings of paired buckets that do not take effect now. */

import { expiresVersions } from '../../core/object/expiry.ts'
import { bucketKeys, documentRecord } from '../../core/meta/schema/bucket-settings.ts'
import { type FindingText, type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import type { LifecycleRule } from '../../model/objects/bucket-config.ts'
import { mergeVersion } from '../../model/replication/pairing.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'
import type { NamedPairing } from './paired-buckets.ts'
import { warningOf } from './report.ts'

const upgrade = 'run "holdfast upgrade"'

function inactiveSettings({ points, version }: LeaderContext, { bucket, pairing }: NamedPairing): FindingText[] {
  const lines: FindingText[] = []
  const [isOld, isReplica] = [version < mergeVersion, pairing.role === 'replica']
  const rules = isReplica ? points.records.get(bucketKeys.document('lifecycle', bucket), documentRecord) : undefined
  if (rules && rules.inReplica !== true && (JSON.parse(rules.json) as LifecycleRule[]).some(expiresVersions)) {
    const advice = `${isOld ? `${upgrade}, then` : 'run'} "holdfast bucket lifecycle ${bucket} --activate"`
    lines.push(
      withAdvice(`the lifecycle rules of replica ${bucket} are dormant`, `to let them delete copies, ${advice}`),
    )
  }
  if (isOld && (isReplica || pairing.twoWay) && points.bucketSettings(bucket).objectLock?.defaultRetention) {
    lines.push(withAdvice(`the default retention of ${bucket} does not reach its copies`, upgrade))
  }
  return lines
}

export function settingFindings(
  context: LeaderContext,
  paired: readonly NamedPairing[],
  owed: ReadonlyMap<string, number>,
): HealthFinding[] {
  const waiting = paired.flatMap(({ bucket, pairing: { peer, side } }) => {
    const count = owed.get(bucket)
    if (count === undefined) return []
    const summary = `the expiry of ${count} version${count === 1 ? '' : 's'} in ${bucket} waits for replication with ${peer}`
    return [side === 1 && context.version < mergeVersion ? withAdvice(summary, upgrade) : { summary }]
  })
  const inactive = paired.flatMap((one) => inactiveSettings(context, one))
  return [...warningOf('EXPIRY_WAITING', waiting), ...warningOf('SETTING_INACTIVE', inactive)]
}
