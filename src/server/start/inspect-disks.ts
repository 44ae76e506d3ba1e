/**
 * Finds out what is at the path of each disk.
 *
 * Invariants: nothing here writes. A hung disk costs a bounded time, and does not hide the others.
 */

import { withRunningTimeout } from '../../base/async/timeout.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Files } from '../../ports/files.ts'
import { readIdentity } from '../../storage/engine/recovery/identity-file.ts'

export interface DiskPaths {
  files(path: string): Files
  /** For a directory without an identity. Rejects if it holds foreign files or extents. */
  checkEmpty(path: string): Promise<void>
  /** The mount point above `path` that should be mounted and is not. */
  missingMount(path: string): Promise<string | undefined>
  /** Why this process cannot write there, with advice. It completes the sentence "The disk ...". */
  writeProblem(path: string): Promise<string | undefined>
  /** Without symbolic links. */
  realPath(path: string): Promise<string>
}

export interface DisksEnv extends Pick<Env, 'clock' | 'hasher'> {
  readonly paths: DiskPaths
}

interface Readable {
  readonly path: string
  /** Why nothing may be written there. It completes the sentence "The disk ...". */
  readonly problem?: string | undefined
}

/** `new`: empty, or never used by a cluster. `failed`: it could not be read, or holds foreign files. */
export type Disk =
  | (Readable & { readonly state: 'new' })
  | (Readable & { readonly state: 'used'; readonly clusterId: string; readonly nodeId: string })
  | { readonly path: string; readonly state: 'failed'; readonly error: StoreError }

export const diskAnswerMs = 5000

export function refusal(message: string): StoreError {
  return new StoreError('USAGE', message, { outcome: 'definite' })
}

export function noAnswer(path: string): StoreError {
  return new StoreError('DISK_FAILED', `disk ${path} does not answer`)
}

/** Rejects with DISK_FAILED if the disk is hung. */
export function askDisk<T>({ clock }: DisksEnv, path: string, work: Promise<T>): Promise<T> {
  return withRunningTimeout(clock, diskAnswerMs, work, () => {
    throw noAnswer(path)
  })
}

/** Why `path` must not be given its first file. It completes a sentence whose subject is the directory. */
export async function firstWriteProblem(paths: DiskPaths, path: string): Promise<string | undefined> {
  const point = await paths.missingMount(path)
  return point === undefined ? paths.writeProblem(path) : `is not mounted: /etc/fstab lists ${point}, so mount that`
}

async function read({ hasher, paths }: DisksEnv, path: string): Promise<Disk> {
  const identity = await readIdentity(paths.files(path), path, (bytes, out, at) => hasher.sumInto(bytes, out, at))
  if (identity === undefined) await paths.checkEmpty(path)
  const { clusterId, nodeId } = identity ?? {}
  if (clusterId && nodeId) return { path, state: 'used', clusterId, nodeId, problem: await paths.writeProblem(path) }
  return { path, state: 'new', problem: await firstWriteProblem(paths, path) }
}

/** Never rejects. */
export function inspectDisk(env: DisksEnv, path: string): Promise<Disk> {
  return askDisk(env, path, read(env, path)).catch(
    (error: unknown): Disk => ({ path, state: 'failed', error: asStoreError(error, `read ${path}`) }),
  )
}

/** Throws USAGE if two paths are one directory, or if a disk holds the data directory. */
export async function inspectDisks(
  env: DisksEnv,
  { dir, disks }: { readonly dir: string; readonly disks: readonly string[] },
): Promise<Disk[]> {
  const found = await Promise.all(disks.map((path) => inspectDisk(env, path)))
  const realOf = async (path: string): Promise<string> =>
    `${await askDisk(env, path, env.paths.realPath(path)).catch(() => path)}/`
  const readable = found.filter(({ state }) => state !== 'failed')
  const paths = await Promise.all(readable.map(async ({ path }) => ({ path, real: await realOf(path) })))
  const realDir = await realOf(dir)
  for (const one of paths) {
    const outer = paths.find((other) => other !== one && one.real.startsWith(other.real))
    if (outer !== undefined)
      throw refusal(`the disks ${outer.path} and ${one.path} overlap: give each its own directory`)
    if (realDir.startsWith(one.real))
      throw refusal(`the data directory ${dir} is in the disk ${one.path}: give that disk as ${one.path}/disk`)
  }
  return found
}
