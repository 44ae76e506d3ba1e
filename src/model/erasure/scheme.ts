/** Erasure coding schemes, their limits, and the reasons for which data stays replicated. */

import { StoreError } from '../errors.ts'
import { quote, volumesBucket } from '../names.ts'

/** The cluster version that erasure coding needs. */
export const erasureVersion = 3

/** A stripe has up to `k` data chunks and exactly `m` parity chunks. It survives the loss of any `m` of them. */
export interface Scheme {
  readonly k: number
  readonly m: number
}

/** The cluster version from which members may share a node. */
export const diskStripesVersion = 5

/** The cluster version from which writers encode stripes themselves, if the policy has no delay. */
export const codedWritesVersion = 7

/** What each member of a stripe has to itself. It is fixed when the stripe is sealed. */
export type MemberUnit = 'node' | 'disk'

export interface PlacedScheme extends Scheme {
  readonly unit: MemberUnit
}

export const erasureLimits = {
  /** One parity chunk would tolerate fewer failures than three replicas. */
  parityMin: 2,
  parityMax: 4,
  /** A rebuild reads k chunks at once. */
  dataMax: 10,
  /** The chunks whose stripes a reader may look up in one call. Meta reads their records synchronously. */
  lookupChunksMax: 16,
  /** The default age at which an object is converted, where writers cannot encode. */
  afterDefaultMs: 3_600_000,
  afterMaxMs: 3650 * 86_400_000,
} as const

/** True if writers encode the puts to this bucket under a policy without a delay. The layers of a volume are soon merged. */
export function allowsCodedWrites(bucket: string, clusterVersion: number): boolean {
  return clusterVersion >= codedWritesVersion && bucket !== volumesBucket
}

/** The delay of a new policy that names none. Where writers cannot encode, no delay would only keep the converter busy. */
export function defaultDelayMs(bucket: string, clusterVersion: number): number {
  return allowsCodedWrites(bucket, clusterVersion) ? 0 : erasureLimits.afterDefaultMs
}

export function formatScheme({ k, m }: Scheme): string {
  return `${k}+${m}`
}

export function isValidScheme({ k, m }: Scheme): boolean {
  const { parityMin, parityMax, dataMax } = erasureLimits
  return Number.isInteger(k) && Number.isInteger(m) && m >= parityMin && m <= parityMax && k >= m && k <= dataMax
}

/** Parses `K+M`. Throws INVALID_ARGUMENT for any other text, and for a scheme outside the limits. */
export function parseScheme(text: string): Scheme {
  const [, k, m] = /^(\d{1,2})\+(\d{1,2})$/.exec(text) ?? []
  const scheme = { k: Number(k), m: Number(m) }
  if (isValidScheme(scheme)) return scheme
  const { parityMin, parityMax, dataMax } = erasureLimits
  const rule = `use K+M, such as 4+2, with M from ${parityMin} to ${parityMax} and K from M to ${dataMax}`
  throw new StoreError('INVALID_ARGUMENT', `erasure scheme ${quote(text)} is not valid: ${rule}`)
}

/** Why data in a bucket with a policy stays replicated. */
export const skipReasons = {
  'too-small': 'too few chunks for a stripe that saves space',
  'chunk-too-large': 'the chunks are too large to add checksums to their parity',
  'more-replicas': 'the replicas tolerate more failures than the scheme',
  'no-saving': 'the replicas take no more space than a stripe',
  shared: 'the chunks also belong to an object outside the policy',
} as const
export type SkipReason = keyof typeof skipReasons
