/** The keys of a volume's objects. All start with the volume's name, so a policy can grant one volume by its prefix. */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type ExpiringName, parseExpiringName } from '../../model/volumes.ts'

/** Where a data object belongs. A log record has no region. */
export interface DataName {
  readonly region: number | undefined
  readonly sequence: number
}

/** An expiring snapshot lies below its volume, so a grant on the volume covers it, and older clients do not list it. */
function prefixOf(volume: string): string {
  return `${parseExpiringName(volume) === undefined ? volume : volume.replace('@', '/@')}/`
}

/** The expiring snapshot that a key belongs to. Undefined for any other key. */
export function expiringOfKey(key: string): (ExpiringName & { readonly name: string }) | undefined {
  const [, volume, snapshot] = /^([^/]+)\/(@[^/]+)\//.exec(key) ?? []
  const found = volume === undefined ? undefined : parseExpiringName(volume + snapshot)
  return found && { ...found, name: `${volume}${snapshot}` }
}

export const volumeKeys = {
  prefix: prefixOf,
  head: (volume: string): string => `${prefixOf(volume)}head`,
  fence: (volume: string): string => `${prefixOf(volume)}fence`,
  dataPrefix: (volume: string): string => `${prefixOf(volume)}data/`,
  /** The key that an object of `from` has in a copy. */
  moved: (key: string, from: string, to: string): string => prefixOf(to) + key.slice(prefixOf(from).length),
  /** `unique` is random, so that no key is ever used for other content. */
  data: (volume: string, { region, sequence }: DataName, unique: string): string =>
    `${volume}/data/${region ?? 'log'}/${sequence}-${unique}`,
} as const

/** Throws CORRUPT for a key that no volume writes. */
export function parseDataKey(key: string): DataName {
  const [, region, sequence] = /^[^/]+(?:\/@[^/]+)?\/data\/(log|\d{1,15})\/(\d{1,15})-[0-9a-f]+$/.exec(key) ?? []
  if (region === undefined) throw new StoreError('CORRUPT', `object ${quote(key)} is not part of a volume: delete it`)
  return { region: region === 'log' ? undefined : Number(region), sequence: Number(sequence) }
}
