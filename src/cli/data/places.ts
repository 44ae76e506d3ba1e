/**
 * The arguments that say where data is: a local path, or a bucket and key in this cluster or another one.
 *
 * The text alone decides which of the two an argument is. A file in the working directory never changes what a command
 * means; it only adds a hint to the error.
 */

import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { securityOfFlags } from '../../config/client-security.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkKey, checkStrictKey, keyBytesMax } from '../../model/names.ts'
import type { Store } from '../../sdk/api/types.ts'
import {
  type CommonOptions,
  parseTarget,
  type Run,
  runWithStore,
  suggestBucket,
  type Surroundings,
  warnOfTooFewNodes,
} from '../context.ts'
import { checkedUtf8, encodeName, quotePath, showPath } from './local/names.ts'

const scheme = 'holdfast://'

export interface LocalPlace {
  readonly kind: 'local'
  /** As the user wrote it; "-" is stdin or stdout. */
  readonly text: string
}

export interface RemotePlace {
  readonly kind: 'remote'
  readonly text: string
  /** Addresses of the meta nodes; undefined for the cluster that the options and the environment name. */
  readonly meta: string | undefined
  readonly bucket: string
  /** As the user wrote it: it may be empty or end with "/". */
  readonly key: string
  /** True if the command also accepts a local path here. */
  readonly mayBeLocal?: boolean
  /** The key as a directory: empty, or with one "/" at its end. */
  readonly prefix: string
}

export type Place = LocalPlace | RemotePlace

/** Throws USAGE for an empty path, which is what an unset shell variable gives. */
export function localPlace(text: string): LocalPlace {
  if (text === '') throw new StoreError('USAGE', 'a file name is empty: write "." for the working directory')
  return { kind: 'local', text }
}

/** Throws USAGE or INVALID_ARGUMENT. */
export function remotePlace(text: string): RemotePlace {
  let meta: string | undefined
  let rest = checkedUtf8(text)
  if (text.startsWith(scheme)) {
    const at = text.indexOf('/', scheme.length)
    meta = text.slice(scheme.length, at < 0 ? undefined : at)
    rest = at < 0 ? '' : text.slice(at + 1)
    if (meta === '' || rest === '') {
      throw new StoreError('USAGE', `${quotePath(text)} is incomplete: write ${scheme}host:port/bucket/prefix`)
    }
  }
  const { bucket, key } = parseTarget(rest)
  const directory = key.replace(/\/+$/, '')
  if (directory !== '') checkKey(directory)
  return { kind: 'remote', text, meta, bucket, key, prefix: directory === '' ? '' : `${directory}/` }
}

/** A hint to append to a bucket error, if `text` also names a local path or a new file in a local directory. */
export function localHint(text: string): string {
  const isLocal = existsSync(encodeName(text)) || (text.includes('/') && existsSync(encodeName(dirname(text))))
  return isLocal ? `; for the local file or directory, write ${showPath(`./${text}`)}` : ''
}

function withLocalHint(error: unknown, text: string): unknown {
  const hint = localHint(text)
  if (!isStoreError(error) || hint === '') return error
  // An existing local path is the likelier intent, so its hint comes first.
  const message = existsSync(encodeName(text))
    ? `${quotePath(text)} is not treated as a local path${hint}; otherwise: ${error.message}`
    : error.message + hint
  return new StoreError(error.code, message, { cause: error })
}

export function hintIfMissing(error: unknown, { text, mayBeLocal }: RemotePlace): unknown {
  const isMissing = isStoreError(error) && error.code === 'NOT_FOUND'
  return mayBeLocal === true && isMissing ? withLocalHint(error, text) : error
}

/** For commands that take both kinds: a local path begins with "/", "./" or "../", as no bucket name can. */
export function parsePlace(text: string): Place {
  if (/^(\/|\.\.?(\/|$))/.test(text)) return localPlace(text)
  try {
    return { ...remotePlace(text), mayBeLocal: true }
  } catch (error) {
    throw withLocalHint(error, text)
  }
}

/** The CLI reads any key, but creates only keys that can be file names. Throws INVALID_ARGUMENT. */
function checkDestination({ prefix, text, mayBeLocal }: RemotePlace): void {
  try {
    if (prefix !== '') checkStrictKey(prefix.slice(0, -1))
  } catch (error) {
    throw mayBeLocal === true ? withLocalHint(error, text) : error
  }
}

/** Throws USAGE unless the place names one object. */
export function objectAt({ text, bucket, key }: RemotePlace): { readonly bucket: string; readonly key: string } {
  if (key !== '' && !key.endsWith('/')) return { bucket, key }
  const example = `${showPath(text.replace(/\/+$/, ''))}/file.txt, or use -r`
  throw new StoreError('USAGE', `${quotePath(text)} names no object: write bucket/name, for example ${example}`)
}

export function showPlace(place: Place): string {
  if (place.kind === 'local') return place.text
  return `${place.meta === undefined ? '' : `${scheme}${place.meta}/`}${place.bucket}/${place.prefix}`
}

/** The stores of a transfer. A local side has the store of the other side. */
export interface Stores {
  readonly from: Store
  readonly to: Store
  /** Both sides are in one cluster, so objects are copied by reference. */
  readonly isWithin: boolean
}

/**
 * Throws NOT_FOUND for a missing bucket, once instead of once for every file. A user who may not list the place passes,
 * because the transfer itself may need no list.
 */
export async function checkBucket(run: Run, store: Store, place: RemotePlace): Promise<void> {
  const { bucket, key } = place
  // A key of the maximum length leaves no room for a slash.
  const prefix = Buffer.byteLength(place.prefix) > keyBytesMax ? key : place.prefix
  const entries = store.list(bucket, { ...run.limits, prefix, after: '\u{10ffff}' })
  await suggestBucket({ ...run, store }, bucket, () => entries.next()).catch((error: unknown) => {
    if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw hintIfMissing(error, place)
  })
  await entries.return()
}

async function isOneCluster(run: Run, a: Store, b: Store): Promise<boolean> {
  if (a === b) return true
  const [first, second] = await Promise.all([a.admin.clusterId(run.limits), b.admin.clusterId(run.limits)])
  return first === second
}

/** Connects to the clusters of `source` and `target`, of which at least one is remote. */
export async function runWithPlaces(
  surroundings: Surroundings,
  { replicas, ...flags }: CommonOptions & { readonly replicas?: string },
  [source, target]: readonly [Place, Place],
  sessions: boolean,
  body: (run: Run, stores: Stores) => Promise<void>,
): Promise<void> {
  if (target.kind === 'remote') checkDestination(target)
  const remote = [source, target].filter((place) => place.kind === 'remote')
  const meta = remote.some((place) => place.meta === undefined) ? undefined : remote[0]?.meta
  const other = remote.find((place) => place.meta !== meta)
  const connect: Surroundings['connect'] = (options) => {
    // Flags and variables cannot fit two clusters, so a profile then uses only its own security settings.
    const isProfile = other !== undefined && options.meta?.startsWith('@') === true
    const own = { ca: undefined, certificate: undefined, securityFromEnvironment: false }
    return surroundings.connect({ ...options, ...(isProfile ? own : securityOfFlags(flags)) })
  }
  const withBoth = async (run: Run): Promise<void> => {
    const second = other === undefined ? undefined : await connect({ meta: other.meta, sessions })
    try {
      const storeOf = (place: Place): Store => (second !== undefined && place === other ? second : run.store)
      const [from, to] = [storeOf(source), storeOf(target)]
      if (target.kind === 'remote') await warnOfTooFewNodes(run, to, replicas)
      await body(run, { from, to, isWithin: remote.length === 2 && (await isOneCluster(run, from, to)) })
    } finally {
      await second?.close()
    }
  }
  await runWithStore({ ...surroundings, connect }, meta === undefined ? flags : { ...flags, meta }, withBoth, {
    sessions,
  })
}

/** Connects to the cluster of one place. */
export function runAt(
  surroundings: Surroundings,
  flags: CommonOptions,
  place: RemotePlace | undefined,
  body: (run: Run) => Promise<void>,
): Promise<void> {
  return runWithStore(surroundings, place?.meta === undefined ? flags : { ...flags, meta: place.meta }, body)
}

/** For two prefixes in one cluster. Throws USAGE if one lies in the other: the transfer would overwrite its own source. */
export function refuseOverlap(a: RemotePlace, b: RemotePlace): void {
  if (a.bucket === b.bucket && (a.prefix.startsWith(b.prefix) || b.prefix.startsWith(a.prefix))) {
    throw new StoreError(
      'USAGE',
      `${showPath(showPlace(a))} and ${showPath(showPlace(b))} overlap: name two separate places`,
    )
  }
}
