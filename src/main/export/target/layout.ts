/** The export's own files in its target, and the checks that a directory may be one. */

import { constants } from 'node:fs'
import { access, lstat, readdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileError } from '../../../cli/data/local/files.ts'
import { quotePath } from '../../../cli/data/local/names.ts'
import { ignoring } from '../../../drivers/fs/folder.ts'
import { parsedObject } from '../../../model/archive/spec.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { ownNames } from '../../../model/rescue/export-names.ts'

/** The run with the latest metadata so far. */
export interface NewestRun {
  readonly incarnation: number
  readonly index: number
  /** The list has a file or a failure for each object of that metadata. */
  readonly hasTriedAll: boolean
}

/** What all runs into one target share. */
export interface Marker {
  readonly clusterId: string
  /** The text of --at or --point. Null for the newest state. */
  readonly at: string | null
  /** The time that --at meant in the first run. A repeat of `--at 3h` must get the same state. */
  readonly atMs?: number | undefined
  readonly newest?: NewestRun | undefined
  /** The disks of some run have shown that the cluster reached this entry. */
  readonly knownIndex?: number | undefined
  /** The buckets and prefixes of the runs that were interrupted or had incomplete metadata. "" stands for all. */
  readonly unfinished?: readonly string[] | undefined
  /** The size of the list at the end of a finished run. It shows a copy that was cut off between two lines. */
  readonly listBytes?: number | undefined
}

function refusal(root: string, problem: string): StoreError {
  return new StoreError('CONDITION_FAILED', `${quotePath(root)} ${problem}: give --into a new or empty directory`)
}

async function checkWritable(path: string): Promise<void> {
  const exists = await ignoring(
    'ENOENT',
    access(path, constants.W_OK).then(() => true),
  )
  if (exists === undefined) await checkWritable(dirname(path))
}

async function markerIn(root: string): Promise<Marker | undefined> {
  await checkWritable(root)
  const names = (await ignoring('ENOENT', readdir(root))) ?? []
  for (const name of Object.values(ownNames).filter((own) => names.includes(own))) {
    const found = await lstat(join(root, name))
    const isFolder = name === ownNames.renamed || name === ownNames.partial
    // A write would follow a link to its other end. Only the list is ever changed in place.
    const isPlain = isFolder ? found.isDirectory() : found.isFile() && (name !== ownNames.list || found.nlink === 1)
    if (!isPlain) throw refusal(root, `has a link or another kind of file as ${name}`)
  }
  if (!names.includes(ownNames.marker)) {
    // A new filesystem has the first, and a run that was killed at its start leaves the second.
    if (names.every((name) => name === 'lost+found' || name === ownNames.partial)) return undefined
    throw refusal(root, 'has other files')
  }
  const { clusterId, at, atMs, newest, knownIndex, unfinished }: Partial<Marker> =
    parsedObject(await readFile(join(root, ownNames.marker), 'utf8')) ?? {}
  if (typeof clusterId !== 'string') throw refusal(root, `has a damaged ${ownNames.marker}`)
  const isRun = [newest?.incarnation, newest?.index].every((field) => Number.isSafeInteger(field))
  return {
    clusterId,
    at: typeof at === 'string' ? at : null,
    ...(typeof atMs === 'number' && { atMs }),
    ...(isRun && { newest }),
    ...(typeof knownIndex === 'number' && { knownIndex }),
    ...(Array.isArray(unfinished) && { unfinished: unfinished.map(String) }),
  }
}

/** Undefined for a new target. Writes nothing. Throws CONDITION_FAILED or IO. */
export function readMarker(root: string): Promise<Marker | undefined> {
  return markerIn(root).catch((error: unknown) => {
    throw fileError(error, `use ${quotePath(root)} for the files`)
  })
}

/** Throws CONDITION_FAILED unless this run may continue the one that wrote `found`. */
export function checkContinues(root: string, found: Marker | undefined, wanted: Marker): void {
  if (found === undefined) return
  if (found.clusterId !== wanted.clusterId)
    throw refusal(root, `holds an export of another cluster, ${quote(found.clusterId)}`)
  if (found.at === wanted.at) return
  throw refusal(
    root,
    `holds an export of ${found.at === null ? 'the newest state' : `the state at ${quote(found.at)}`}`,
  )
}
