/** The saving and the speed that erasure coding offers on this cluster, with their commands and their price, for `doctor`. */

import { allowsCodedWrites, parseScheme } from '../../model/erasure/scheme.ts'
import { limits } from '../../model/limits.ts'
import type { BucketErasure } from '../../sdk/api/erasure-types.ts'
import type { UsableSpace } from '../../sdk/api/space-types.ts'
import { plural, showBytes } from '../format.ts'

export interface Offer {
  readonly summary: string
  /** In order. Those for the largest buckets come first. */
  readonly commands: readonly string[]
  readonly price: readonly string[]
}

export interface SavingOffer extends Offer {
  readonly scheme: string
  /** The most disk space that the present objects would free. */
  readonly savedBytesMax: number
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

type Policy = Pick<BucketErasure, 'bucket' | 'scheme' | 'afterMs' | 'blocked' | 'codedBytes'>

/** Undefined unless a delay keeps the puts of a bucket from being coded at once. */
export function speedOffer(policies: readonly Policy[], clusterVersion: number): Offer | undefined {
  const delayed = policies
    .filter(({ bucket, afterMs, blocked }) => afterMs && blocked === '' && allowsCodedWrites(bucket, clusterVersion))
    .sort((a, b) => b.codedBytes - a.codedBytes)
  if (delayed.length === 0) return undefined
  return {
    summary: `puts to ${plural(delayed.length, 'bucket')} with a delay store replicas first; coding them at once is faster, and needs less free space`,
    commands: delayed
      .slice(0, namedMax)
      .map(({ bucket, scheme }) => `holdfast erasure set ${bucket} ${scheme} --after 0s`),
    price: ['new objects survive what stripes survive from the start, which can be less than replicas'],
  }
}

export const undoOf = {
  saving: '"holdfast erasure off BUCKET", while the disks have room for the replicas',
  speed: 'the same command with the former --after, which "holdfast erasure status" shows now',
} as const

export function showOffer({ summary, commands, price }: Offer, undo: string): string[] {
  const labelled = (label: string, lines: readonly string[]): string[] =>
    lines.map((line, i) => `     ${(i === 0 ? label : '').padEnd(7)}${line}`)
  return [
    `   ${summary}`,
    ...labelled('do', commands),
    ...labelled('price', price),
    ...labelled('undo', [undo]),
    ...labelled('more', ['docs/operating/erasure.md']),
  ]
}
