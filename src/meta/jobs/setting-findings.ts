/** The health codes for settings of paired buckets that do not take effect now. */

import { expiresVersions } from '../../core/object/expiry.ts'
import { bucketKeys, documentRecord } from '../../core/meta/schema/bucket-settings.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { LifecycleRule } from '../../model/objects/bucket-config.ts'
import { mergeVersion } from '../../model/replication/pairing.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'
import type { NamedPairing } from './paired-buckets.ts'
import { warningOf } from './report.ts'

const upgrade = 'run "holdfast upgrade"'

function inactiveSettings({ points, version }: LeaderContext, { bucket, pairing }: NamedPairing): string[] {
  const lines: string[] = []
  const [isOld, isReplica] = [version < mergeVersion, pairing.role === 'replica']
  const rules = isReplica ? points.records.get(bucketKeys.document('lifecycle', bucket), documentRecord) : undefined
  if (rules && rules.inReplica !== true && (JSON.parse(rules.json) as LifecycleRule[]).some(expiresVersions)) {
    const advice = `${isOld ? `${upgrade}, then` : 'run'} "holdfast bucket lifecycle ${bucket} --activate"`
    lines.push(`the lifecycle rules of replica ${bucket} are dormant: to let them delete copies, ${advice}`)
  }
  if (isOld && (isReplica || pairing.twoWay) && points.bucketSettings(bucket).objectLock?.defaultRetention) {
    lines.push(`the default retention of ${bucket} does not reach its copies: ${upgrade}`)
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
    const advice = side === 1 && context.version < mergeVersion ? `: ${upgrade}` : ''
    return [
      `the expiry of ${count} version${count === 1 ? '' : 's'} in ${bucket} waits for replication with ${peer}${advice}`,
    ]
  })
  const inactive = paired.flatMap((one) => inactiveSettings(context, one))
  return [...warningOf('EXPIRY_WAITING', waiting), ...warningOf('SETTING_INACTIVE', inactive)]
}
