/** What a restore from an archive prints. */

import type { MissingData } from '../../../archive/restore/refill-point.ts'
import { sourceName } from '../../../archive/restore/source-job.ts'
import { findDamage } from '../../../archive/store/damaged-points.ts'
import type { Archive, ListedPoint, PointList } from '../../../archive/types.ts'
import { plural, showBytes, showName, showTime } from '../../../cli/format.ts'
import { placeName } from '../../../model/archive/spec.ts'
import type { JobName } from '../../../model/replication/jobs.ts'
import { flagsOf, optionsWhere, restoredGroups } from '../../../server/start/client-options.ts'
import type { ServerState } from '../../../server/start/state-file.ts'
import { typedCommand } from '../../process/typed-command.ts'
import { type Layout, s3Endpoint } from '../child-arguments.ts'
import { clusterCommand, startLines } from '../steps/start-command.ts'
import type { Source } from './load.ts'

export interface Outcome {
  readonly clusterId: string
  readonly replicas: number
  readonly pausedJobs: readonly JobName[]
  readonly suspendedAlerts: number
  readonly missing: MissingData | undefined
}

function showPoint({ id, image }: ListedPoint): string {
  return `point ${id} of ${showTime(image.timeMs)} UTC, with ${plural(image.objects, 'object')} and ${showBytes(image.bytes)}`
}

/** Printed before the long work, so that the operator can still choose another point. */
export function choiceLines({ points, unreadable }: PointList, point: ListedPoint, isNamed: boolean): string[] {
  const lines = [`restoring ${showPoint(point)}. The store received it at ${showTime(point.storedMs)} UTC`]
  const earlier = points.slice(0, points.indexOf(point)).filter(({ state }) => state === 'complete')
  const complete = earlier.at(-1)
  if (point.state === 'partial') {
    const other = complete === undefined ? '' : `. The last complete one is ${showPoint(complete)}`
    lines.push(`this point is partial: it lacks data of ${plural(point.affected.count, 'object')}${other}`)
  }
  if (isNamed) return lines
  const skipped = unreadable.filter(({ storedMs }) => storedMs >= point.storedMs).length
  if (skipped > 0) lines.push(`skipped ${plural(skipped, 'newer point')} that cannot be read`)
  const later = earlier.findLast(({ storedMs }) => storedMs > point.storedMs)
  if (later !== undefined) lines.push(`the store received another one later: ${showPoint(later)}`)
  const larger = earlier.findLast(({ image }) => image.objects > 2 * point.image.objects)
  if (larger !== undefined) lines.push(`most objects are gone since ${showPoint(larger)}`)
  lines.push(
    'the newest point also holds any damage from ransomware or a wrong command: --point chooses an earlier one',
  )
  return lines
}

/** The restore goes on without this check, because it meets any failure of the store again. */
export async function damageLines(archive: Archive, { points }: PointList, point: ListedPoint): Promise<string[]> {
  const damagedOf = (some: readonly ListedPoint[]): Promise<ListedPoint[] | undefined> =>
    findDamage(archive, some).then(
      (damage) => damage.points,
      () => undefined,
    )
  if (!(await damagedOf([point]))?.includes(point)) return []
  const others = points.filter((other) => other !== point && other.state === 'complete')
  const damaged = (await damagedOf(others)) ?? others
  const whole = others.filter((other) => !damaged.includes(other))
  const nearest = [
    whole.findLast(({ sequence }) => sequence < point.sequence),
    whole.find(({ sequence }) => sequence > point.sequence),
  ]
  return [
    'this point is damaged: the store has lost files that it needs. The restore takes their data from other points if it can',
    ...nearest.flatMap((other) => (other ? `the store has all files of ${showPoint(other)}` : [])),
  ]
}

function missingLines({ objects: { count, names } }: MissingData): string[] {
  return [
    'These objects lack data:',
    ...names.map(
      ({ bucket, key, versionId }) =>
        `  ${showName(`${bucket}/${key}`)} (${versionId ? `version ${versionId}` : 'open upload'})`,
    ),
    ...(count > names.length ? [`  and at least ${count - names.length} more`] : []),
  ]
}

function nextSteps({ settings: { dir, single } }: Layout, { refillsNow, isKeyExported }: Source): string[] {
  const steps = [
    ['Check it:', `${typedCommand()} status`],
    [
      single
        ? 'To add machines, print a token and the steps:'
        : 'Create a token for further machines, which need empty disks:',
      `${typedCommand()} token create`,
    ],
    !refillsNow && [
      'When they have joined, copy the data from the archive:',
      `${typedCommand()} archive resume --name ${sourceName}`,
    ],
    !isKeyExported && [
      "The master key is the point's, which is older than yours. When the data is back, replace it:",
      `${typedCommand()} master-key rotate NEW-FILE`,
    ],
    !isKeyExported && ['Keep the new key outside the cluster:', `${typedCommand()} master-key export FILE`],
    [
      'Unless this is a trial, stop the original. When you have checked the data, resume the alerts, the archive and all else:',
      `${typedCommand()} takeover --yes`,
    ],
  ].filter((step) => step !== false)
  return steps.flatMap(([text = '', command = '']) => [text, `  ${clusterCommand(command, dir)}`])
}

function optionLine(layout: Layout, isRecorded: boolean): string {
  const flags = flagsOf(optionsWhere(layout.settings.saved, (name) => restoredGroups.flat().includes(name))).join(' ')
  const serves = `It will serve S3 at ${s3Endpoint(layout)}${flags && `, and remembers ${flags}`}.`
  if (isRecorded) return serves
  return `${serves} This point does not record the original's options. If clients need others, such as --s3-tls off, --s3-port or --s3-name, add them to the start.`
}

/** `left` is undefined if the point records no options. */
export function resultText(
  layout: Layout,
  source: Source,
  outcome: Outcome,
  left: ServerState['options'] | undefined,
): string {
  const { point, access, refillsNow } = source
  const { replicas, pausedJobs, missing } = outcome
  const { excluded } = point.image
  const jobs = pausedJobs.map(({ kind, name }) => `${kind} ${showName(name)}`).join(', ')
  return [
    `restored ${refillsNow ? '' : 'only the metadata of '}${showPoint(point)}, from ${placeName(access.place)}`,
    ...(missing === undefined ? [] : missingLines(missing)),
    `This is a new cluster, with ${plural(replicas, 'replica')} of the data. It lacks every later change.`,
    'Later revocations are undone: all keys, users and rights of that time are valid. Revoke a stolen key again.',
    ...(excluded.length === 0 ? [] : [`These buckets were left out, and are empty: ${excluded.join(', ')}`]),
    ...(jobs === '' ? [] : [`These jobs are paused, because their other side may have newer data: ${jobs}`]),
    'Until the takeover it sends no alerts and makes no points, and nothing expires.',
    optionLine(layout, left !== undefined),
    '',
    ...startLines(layout.settings.dir, left ?? {}),
    ...nextSteps(layout, source),
  ].join('\n')
}
