/** The saving that erasure coding offers on this cluster, with its command and its price, for `doctor`. */

import { parseScheme } from '../../model/erasure/scheme.ts'
import { limits } from '../../model/limits.ts'
import type { UsableSpace } from '../../sdk/api/space-types.ts'
import { plural, showBytes } from '../format.ts'

export interface SavingOffer {
  readonly scheme: string
  /** The most disk space that the present objects would free. */
  readonly savedBytesMax: number
  readonly summary: string
  /** In order. Those for the largest buckets come first. */
  readonly commands: readonly string[]
  readonly price: readonly string[]
}

interface BucketSize {
  readonly name: string
  readonly bytes: number
}

const namedMax = 3

/** Undefined if no scheme fits, or if all data has a policy. */
export function savingOffer(
  { replicas, erasure }: UsableSpace,
  buckets: readonly BucketSize[],
): SavingOffer | undefined {
  if (erasure === undefined) return undefined
  const { scheme, survivesMachines, replicasSurviveMachines } = erasure
  const coded = new Set(erasure.buckets)
  const open = buckets.filter(({ name, bytes }) => bytes > 0 && !coded.has(name)).sort((a, b) => b.bytes - a.bytes)
  if (open.length === 0 && coded.size > 0) return undefined
  const { k, m } = parseScheme(scheme)
  const perByte = (k + m) / k
  const savedBytesMax = Math.floor(open.reduce((sum, { bytes }) => sum + bytes, 0) * (replicas - perByte))
  const freed =
    open.length === 0 ? '' : `, and would free up to ${showBytes(savedBytesMax)} in ${plural(open.length, 'bucket')}`
  const names = open.length === 0 ? ['BUCKET'] : open.slice(0, namedMax).map(({ name }) => name)
  const machines = `coded data survives the loss of ${plural(survivesMachines, 'machine')} or ${m} disks; replicas survive that of ${plural(replicasSurviveMachines, 'machine')}`
  return {
    scheme,
    savedBytesMax,
    summary: `erasure coding at ${scheme} takes ${Number(perByte.toFixed(2))} bytes of disk for each byte instead of ${replicas}${freed}`,
    commands: [
      ...(erasure.needsUpgrade ? ['holdfast upgrade'] : []),
      ...names.map((name) => `holdfast erasure set ${name} ${scheme}`),
    ],
    price: [
      survivesMachines < replicasSurviveMachines
        ? machines
        : `the loss of more than ${m} disks at once is more likely to lose data`,
      `repair, and reads of a missing chunk, read ${k} times as much`,
      `objects below 1 MB save nothing, and existing ones below ${showBytes(k * limits.chunkBytesDefault)} save less or nothing`,
      ...(erasure.needsUpgrade ? ['after the upgrade, the previous release cannot run this cluster'] : []),
    ],
  }
}

export function showOffer({ summary, commands, price }: SavingOffer): string[] {
  const labelled = (label: string, lines: readonly string[]): string[] =>
    lines.map((line, i) => `     ${(i === 0 ? label : '').padEnd(7)}${line}`)
  return [
    `   ${summary}`,
    ...labelled('do', commands),
    ...labelled('price', price),
    ...labelled('undo', ['"holdfast erasure off BUCKET", while the disks have room for the replicas']),
    ...labelled('more', ['docs/operating/erasure.md']),
  ]
}
