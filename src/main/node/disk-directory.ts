/**
 * Checks that the files in a disk directory belong to Holdfast, and which user owns them.
 *
 * The engine overwrites files by name and deletes an unreadable index directory, so it must not run among foreign
 * files. Without an identity file, only the leftovers of an interrupted first start are accepted, matched by name and
 * content. The engine itself rejects extents without an identity, and explains how to recover the disk.
 */

import { lchown, lstat, open, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { extentNumberOf } from '../../drivers/fs/extent-names.ts'
import { systemCode } from '../../model/disks/file-errors.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { diskIdentityCopyName, diskIdentityName, metaIdentityName } from '../../model/identity-names.ts'

type Rule = readonly [name: RegExp, content: RegExp]

/** Files that are created before the identity file. A crash may leave any of them empty. */
const firstFiles: readonly Rule[] = [
  [/^direct-trial\.tmp$/, /^\0*$/],
  [/^index-open(\.tmp)?$/, /^(\d+\n)?$/],
  [/^index-rebuild(\.tmp)?$/, /^((wanted|done) .*\n)?$/],
  // An operator who empties a disk may leave this one.
  [/^security-required(\.tmp)?$/, /^(The cluster .*\n)?$/],
  [/^identity\.tmp$/, /^(\{"format":.*\n?)?$/],
]
const indexNames = /^index(\.probe|\.removed|\.kept)?$/
/** LevelDB without data. */
const indexFiles: readonly Rule[] = [
  [/^(LOCK|CHECKED-\d+|\d+\.log)$/, /^$/],
  [/^(CURRENT|\d+\.dbtmp)$/, /^(MANIFEST-\d+\n)?$/],
  [/^LOG(\.old)?$/, /^(\d{4}\/\d\d\/\d\d-.*)?$/s],
  [/^MANIFEST-\d+$/, /^(.{9}leveldb\.BytewiseComparator.*)?$/s],
]
const headBytes = 4096
const namedMax = 3

/** Empty if the directory is missing; undefined if it is unreadable or not a directory. */
async function namesIn(directory: string): Promise<string[] | undefined> {
  try {
    return await readdir(directory)
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return []
    return undefined
  }
}

async function headOf(path: string): Promise<string | undefined> {
  try {
    const file = await open(path)
    try {
      const { bytesRead, buffer } = await file.read(Buffer.alloc(headBytes), 0, headBytes, 0)
      return buffer.toString('latin1', 0, bytesRead)
    } finally {
      await file.close()
    }
  } catch (error) {
    // The file was just deleted, or is a dangling link of ours.
    return systemCode(error) === 'ENOENT' ? '' : undefined
  }
}

async function isOurs(directory: string, name: string, rules: readonly Rule[]): Promise<boolean> {
  const rule = rules.find(([names]) => names.test(name))
  const head = rule === undefined ? undefined : await headOf(join(directory, name))
  return head !== undefined && rule?.[1].test(head) === true
}

/** Paths below `directory` that a first start did not create. */
async function foreignPaths(directory: string, names: readonly string[]): Promise<string[]> {
  const foreign: string[] = []
  for (const name of names) {
    if (name === 'lost+found') continue
    const inside = indexNames.test(name) ? await namesIn(join(directory, name)) : undefined
    if (inside === undefined) {
      if (!(await isOurs(directory, name, firstFiles))) foreign.push(name)
      continue
    }
    for (const one of inside) if (!(await isOurs(join(directory, name), one, indexFiles))) foreign.push(join(name, one))
  }
  return foreign
}

/** Throws IO, without changing anything, if the directory is not a disk and holds foreign files. */
export async function rejectForeignFiles(path: string, advice = 'use an empty directory'): Promise<void> {
  const isKnown = (names: readonly string[]): boolean =>
    names.some(
      (name) =>
        [diskIdentityName, diskIdentityCopyName, metaIdentityName].includes(name) || extentNumberOf(name) !== undefined,
    )
  const names = (await namesIn(path)) ?? []
  if (isKnown(names)) return
  const foreign = await foreignPaths(path, names)
  // Another process may have formatted the directory meanwhile.
  if (foreign.length === 0 || isKnown((await namesIn(path)) ?? [])) return
  const named = foreign.sort().slice(0, namedMax).map(quote).join(', ')
  const more = foreign.length > namedMax ? ` and ${foreign.length - namedMax} more` : ''
  const message = `disk ${path} has no identity file and is not empty, it holds ${named}${more}: ${advice}`
  throw new StoreError('IO', message, { outcome: 'definite' })
}

/** Subdirectories that nodes create: the index, the meta state, the Raft log, and their saved copies. */
const nodeNames = /^(index(\.probe|\.removed|\.kept)?$|state|raft-)/

/** The paths that a node's user must own: the directory and its contents, except lost+found. */
async function* pathsOf(directory: string): AsyncGenerator<string> {
  yield directory
  for (const name of (await namesIn(directory)) ?? []) {
    if (name === 'lost+found') continue
    const path = join(directory, name)
    yield path
    if (nodeNames.test(name)) for (const one of (await namesIn(path)) ?? []) yield join(path, one)
  }
}

/** After an offline tool ran as root, hands its files to the directory's owner, as whom the node runs. */
export async function giveToOwner(directory: string): Promise<void> {
  const { uid, gid } = await stat(directory)
  if (process.geteuid?.() !== 0 || uid === 0) return
  for await (const path of pathsOf(directory)) if ((await lstat(path)).uid === 0) await lchown(path, uid, gid)
}

/** Adds the file's owner and advice to a permission error. */
export async function withOwner(directory: string, error: unknown): Promise<unknown> {
  const me = process.geteuid?.()
  if (me === undefined || !/permission denied|not permitted/i.test(String(error))) return error
  for await (const path of pathsOf(directory)) {
    const owner: number = (await lstat(path).catch(() => undefined))?.uid ?? me
    if (owner === me) continue
    const advice = `change the owner ("chown -R ${me} ${directory}") or start the node as user ${owner}`
    const message = `open disk ${directory}: permission denied: ${path} belongs to user ${owner}, and this process runs as user ${me}: ${advice}`
    return new StoreError('IO', message, { cause: error })
  }
  return error
}
