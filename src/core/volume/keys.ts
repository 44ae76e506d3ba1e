/** The keys of a volume's objects. All start with the volume's name, so a policy can grant one volume by its prefix. */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

/** Where a data object belongs. A log record has no region. */
export interface DataName {
  readonly region: number | undefined
  readonly sequence: number
}

export const volumeKeys = {
  head: (volume: string): string => `${volume}/head`,
  fence: (volume: string): string => `${volume}/fence`,
  dataPrefix: (volume: string): string => `${volume}/data/`,
  /** `unique` is random, so that no key is ever used for other content. */
  data: (volume: string, { region, sequence }: DataName, unique: string): string =>
    `${volume}/data/${region ?? 'log'}/${sequence}-${unique}`,
} as const

/** Throws CORRUPT for a key that no volume writes. */
export function parseDataKey(key: string): DataName {
  const [, region, sequence] = /^[^/]+\/data\/(log|\d{1,15})\/(\d{1,15})-[0-9a-f]+$/.exec(key) ?? []
  if (region === undefined) throw new StoreError('CORRUPT', `object ${quote(key)} is not part of a volume: delete it`)
  return { region: region === 'log' ? undefined : Number(region), sequence: Number(sequence) }
}
