/** Erasure coding in words and tables, for `erasure`, `status` and the console. */

import { codedWritesVersion } from '../../model/erasure/scheme.ts'
import { volumesBucket } from '../../model/names.ts'
import type {
  BucketErasure,
  ErasureOffResult,
  ErasureProgress,
  ErasureSetResult,
  ErasureStatus,
  ErasureTotals,
  SurvivedFailures,
} from '../../sdk/api/erasure-types.ts'
import type { UsableSpace } from '../../sdk/api/space-types.ts'
import { plural, showBytes, showName, table } from '../format.ts'

const ageUnits = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
] as const

/** An age exactly, in a form that `--after` accepts. */
export function showAge(ms: number): string {
  if (ms === 0) return '0s'
  const [unit, unitMs] = ageUnits.find(([, size]) => ms % size === 0) ?? ['ms', 1]
  return `${ms / unitMs}${unit}`
}

function showSurvived({ nodes, zone, zoneAndNode }: SurvivedFailures): string {
  const any = `any ${nodes} nodes`
  if (!zone) return any
  return zoneAndNode ? `${any}, or of one zone and one more node` : `${any}, or of one zone`
}

function showComparison({ survives, replicasSurvive }: ErasureSetResult): string {
  const isSame = showSurvived(survives) === showSurvived(replicasSurvive)
  return isSame
    ? 'Three replicas survive the same.'
    : `Three replicas survive the loss of ${showSurvived(replicasSurvive)}.`
}

/** Nothing if each node is a machine, because the figures for nodes then say it all. */
function showMachines({ nodes, machines, survivesMachines }: ErasureSetResult): string[] {
  if (machines === 0 || machines === nodes) return []
  if (machines === 1) return ['All nodes are on one machine, and its loss would lose the data.']
  return [
    `Of the ${machines} machines, stripes can lose ${survivesMachines} and three replicas ${Math.min(machines, 3) - 1}.`,
  ]
}

function showRebuild({ spareNodes, canRebuild, survives }: ErasureSetResult): string {
  if (canRebuild) return `There ${spareNodes === 1 ? 'is' : 'are'} ${plural(spareNodes, 'spare node')} to rebuild on.`
  if (spareNodes === 0) {
    return 'There is no spare node to rebuild on: after a node is lost, stripes stay degraded until you replace it.'
  }
  const spare = `There ${spareNodes === 1 ? 'is' : 'are'} ${plural(spareNodes, 'spare node')} to rebuild on`
  const [domain, where] = survives.zone ? ['zone', 'in'] : ['machine', 'on']
  const crowded = `a rebuild may put more than ${survives.nodes} chunks of a stripe ${where}to one ${domain}`
  return `${spare}, but not ${where} every ${domain}: ${crowded}, and that stripe would not survive the ${domain}'s loss.`
}

function showAcrossNodes(result: ErasureSetResult): string[] {
  const { scheme, survives } = result
  const cluster = `${plural(result.nodes, 'node')} in ${plural(result.zones, 'zone')}`
  const fatal = survives.zone ? 'one zone and one more node' : 'the zone'
  return [
    `On this cluster (${cluster}), ${scheme} survives the loss of ${showSurvived(survives)}.`,
    ...(survives.zoneAndNode ? [] : [`The loss of ${fatal} can lose data.`]),
    showComparison(result),
    ...showMachines(result),
    showRebuild(result),
  ]
}

function showAcrossDisks(result: ErasureSetResult, across: NonNullable<ErasureSetResult['acrossDisks']>): string[] {
  const { scheme, machines, survives, replicasSurvive } = result
  const [noun, coded, replicated] =
    machines > 1
      ? ['machine', result.survivesMachines, Math.min(machines, 3) - 1]
      : ['node', survives.nodes, replicasSurvive.nodes]
  const losses = [
    `any ${across.survives} disks`,
    ...(coded > 0 ? [plural(coded, noun)] : []),
    ...(survives.zone ? ['one zone'] : []),
  ]
  return [
    `On this cluster (${across.disks} disks in ${plural(machines, 'machine')}), ${scheme} survives the loss of ${losses.join(', or of ')}.`,
    ...(replicated > coded
      ? [
          `Three replicas survive more: the loss of ${plural(replicated, noun)}. With ${scheme}, the loss of a ${noun} and one more disk can lose data.`,
        ]
      : []),
    ...(machines === 1 ? ['All disks are in one machine, and its loss would lose the data.'] : []),
    across.canRebuild
      ? 'The data of a failed disk is rebuilt on the other disks.'
      : 'Not every disk has a spare to rebuild on: after a disk fails, stripes may stay degraded until you replace it.',
  ]
}

function showTiming({ bucket, scheme, afterMs, codesPuts }: ErasureSetResult): string {
  if (codesPuts)
    return `puts from 1 MB are stored as ${scheme} stripes at once. Existing objects are converted in the background.`
  const when = afterMs === 0 ? '' : `, when they are ${showAge(afterMs)} old`
  const converted = `puts store replicas. Objects are converted to ${scheme} in the background${when}.`
  if (bucket === volumesBucket) return converted
  return `${converted}\nPuts are coded at once with --after 0s, from cluster version ${codedWritesVersion}, while the disks can take a whole stripe.`
}

export function showPolicySet(result: ErasureSetResult): string {
  const { bucket, acrossDisks } = result
  return [
    `${bucket}: ${showTiming(result)}`,
    `A full stripe takes ${Number(result.spacePerByte.toFixed(2))} bytes of disk for each byte. Three replicas take 3.`,
    ...(acrossDisks === undefined ? showAcrossNodes(result) : showAcrossDisks(result, acrossDisks)),
    `"holdfast erasure status ${bucket}" shows the progress.`,
  ].join('\n')
}

export function showPolicyOff({ bucket, returningBytes, neededBytes }: ErasureOffResult): string {
  const off = `${bucket}: erasure coding is off.`
  if (returningBytes === 0) return `${off} All its data is replicated.`
  const space = neededBytes > 0 ? `, which needs ${showBytes(neededBytes)} more disk space` : ''
  return [
    off,
    `${showBytes(returningBytes)} of data returns to replicas in the background${space}.`,
    `"holdfast erasure status ${bucket}" shows the progress.`,
  ].join('\n')
}

function sumSkipped({ skipped }: ErasureProgress): number {
  return skipped.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** A size from the leader's count, which may be unfinished. */
export function showCounted({ isComplete }: ErasureProgress, bytes: number): string {
  return `${isComplete ? '' : 'at least '}${showBytes(bytes)}`
}

function progressCells(progress: ErasureProgress): string[] {
  return [
    showBytes(progress.codedBytes),
    showCounted(progress, progress.pendingBytes),
    showBytes(progress.savedBytes),
    showBytes(progress.returningBytes),
    showCounted(progress, sumSkipped(progress)),
  ]
}

/** How a put is stored now, in a bucket with a policy. */
export function showPuts({ codesPuts }: BucketErasure): string {
  return codesPuts ? 'coded at once' : 'replicas first'
}

/** What the figures of a bucket do not say: why data is still replicated. */
export function erasureNotes(bucket: BucketErasure): string[] {
  const { blocked, isComplete, youngBytes, afterMs, skipped, walk, queued } = bucket
  return [
    ...(blocked === '' ? [] : [`blocked: ${blocked}`]),
    ...(walk ? [`looking for older objects: ${walk.objects} of ${plural(walk.totalObjects, 'object')} read`] : []),
    ...(queued ? [`${showBytes(queued.bytes)} in ${plural(queued.objects, 'object')} is queued for conversion`] : []),
    ...(isComplete ? [] : ['pending and skipped data are still being counted']),
    ...(youngBytes > 0 ? [`${showBytes(youngBytes)} of the pending data is not ${showAge(afterMs ?? 0)} old yet`] : []),
    ...skipped.map(
      ({ reason, explanation, objects, bytes }) =>
        `${showBytes(bytes)} in ${plural(objects, 'object')} stays replicated (${reason}): ${explanation}`,
    ),
  ]
}

export function showErasureStatus(status: ErasureStatus): string {
  const { buckets } = status
  if (buckets.length === 0) return 'no bucket uses erasure coding: "holdfast erasure set BUCKET 4+2" turns it on'
  const rows = buckets.map((one) => [
    one.bucket,
    one.scheme ?? 'off',
    one.afterMs === null ? '-' : showAge(one.afterMs),
    ...progressCells(one),
    one.scheme === null ? '' : showPuts(one),
  ])
  if (buckets.length > 1) rows.push(['(total)', '', '', ...progressCells(status), ''])
  const sizes = ['CODED', 'PENDING', 'SAVED', 'RETURNING', 'SKIPPED']
  const notes = buckets.flatMap((one) => erasureNotes(one).map((note) => showName(`${one.bucket}: ${note}`)))
  return [
    table(['BUCKET', 'SCHEME', 'AFTER', ...sizes, 'PUTS'], rows, sizes),
    ...(notes.length > 0 ? ['', ...notes] : []),
  ].join('\n')
}

/** The line in `holdfast status`. */
export function showSaving({ codedBytes, savedBytes, returningBytes }: ErasureTotals): string {
  const returning = returningBytes > 0 ? `, ${showBytes(returningBytes)} returning to replicas` : ''
  return `${showBytes(codedBytes)} coded, ${showBytes(savedBytes)} of disk space saved${returning}`
}

export function showUsable({ replicas, bytes, erasure }: UsableSpace): string {
  const replicated = `${showBytes(bytes)} of objects with ${plural(replicas, 'replica')}`
  if (erasure === undefined || erasure.needsUpgrade) return replicated
  return `${replicated}, or up to ${showBytes(erasure.bytes)} with erasure coding at ${erasure.scheme}`
}
