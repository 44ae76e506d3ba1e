/**
 * Gives the data directory and the disks to the user of the unit.
 *
 * Invariants: all directories are checked before one changes. A directory changes its owner only if it is empty and the
 * command names it, or if it holds nothing but the files of the server that is adopted.
 */

import { chmodSync, existsSync, lchownSync, lstatSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { shellWord } from '../../../base/shell-word.ts'
import { quote } from '../../../model/names.ts'
import { type Disk, inspectDisks, refusal } from '../../../server/start/inspect-disks.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { createDisksEnv, followLinks } from '../../node/disks/disk-paths.ts'
import { checkNotMinio, checkUsable } from '../checks/directories.ts'
import type { ServerSettings } from '../settings.ts'
import { type Owner, runProgram, serviceUserName } from './system.ts'

/** A name that is missing here only makes the operator run chown. */
const dataNames = /^(server\.json|cluster\.json|meta|security|logs|join-token|ca-bundle|restore|release|ballast)(\.|$)/
const diskNames =
  /^(extent-\d+|identity|index(-\w+)?|mark-[ab]|probe|ballast|spare-inodes|meta-backups|archive-scratch|security-required|server\.json)(\.|$)/

export interface Claim {
  /** Without symbolic links. */
  readonly path: string
  /** The entries that change their owner too, with all below them. */
  readonly names: readonly string[]
}

export interface Wanted extends Pick<ServerSettings, 'dir' | 'disks' | 'acceptsEmpty'> {
  /** False if `disks` comes from server.json, which is not root's own word. */
  readonly namesDisks: boolean
}

export function entriesOf(path: string): string[] {
  return existsSync(path) ? readdirSync(path).filter((name) => name !== 'lost+found') : []
}

function ownerOf(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.uid
}

function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(`${directory}/`)
}

function claimOf(path: string, names: readonly string[], own: RegExp | undefined): Claim {
  const foreign = names.find((name) => own?.test(name) !== true)
  if (foreign === undefined) return { path, names }
  const chown = `chown -R ${serviceUserName}: ${shellWord(path)}`
  const advice = own === undefined ? 'give an empty directory' : `move that away, or run "${chown}" yourself`
  throw refusal(`${path} holds ${quote(foreign)}, which is not Holdfast's, so its owner is not changed: ${advice}`)
}

/** A mistyped path would otherwise fill the system's disk. */
function checkMayCreate(path: string): void {
  let nearest = path
  while (!existsSync(nearest)) nearest = dirname(nearest)
  if (nearest === path || statSync(nearest).dev !== statSync('/').dev) return
  throw refusal(`the disk ${path} does not exist: mount it, or create that directory to use the system's disk`)
}

async function newDiskClaims(disk: Disk, dir: string, uid: number): Promise<Claim[]> {
  if (disk.state === 'failed') throw disk.error
  if (disk.problem !== undefined) throw refusal(`the disk ${disk.path} ${disk.problem}`)
  const path = await followLinks(disk.path)
  if (ownerOf(path) === uid || (isWithin(path, dir) && !existsSync(path))) return []
  if (disk.state === 'used') {
    const advice = `if no other server uses it, run "chown -R ${serviceUserName}: ${shellWord(path)}"`
    throw refusal(`the disk ${disk.path} holds data of a cluster, and belongs to another user: ${advice}`)
  }
  checkMayCreate(path)
  return [claimOf(path, entriesOf(path), diskNames)]
}

/** Changes nothing. server.json comes last, so that a repeated command finishes an adoption. Throws USAGE or IO. */
export async function planOwnership(wanted: Wanted, state: SavedState, uid: number): Promise<Claim[]> {
  const dir = await followLinks(wanted.dir)
  checkNotMinio(dir)
  await checkUsable('the data directory', dir)
  const formerUid = lstatSync(join(dir, 'server.json'), { throwIfNoEntry: false })?.uid ?? ownerOf(dir)
  const { disks: known, removedDisks = {} } = state.current
  const claims: Claim[] = []
  for (const disk of await inspectDisks(await createDisksEnv(), wanted)) {
    // A known path that is empty may be a bare mount point. The server starts without it.
    const isKnown = disk.path in known || disk.path in removedDisks
    if (wanted.namesDisks && (!isKnown || (wanted.acceptsEmpty && disk.state === 'new'))) {
      claims.push(...(await newDiskClaims(disk, dir, uid)))
    } else if (disk.state === 'used' && formerUid !== uid && ownerOf(disk.path) === formerUid) {
      claims.push(claimOf(await followLinks(disk.path), entriesOf(disk.path), diskNames))
    }
  }
  if (formerUid === uid && ownerOf(dir) === uid) return claims
  const names = entriesOf(dir).filter((name) => !wanted.disks.some((disk) => isWithin(disk, join(wanted.dir, name))))
  const isServers = state.exists || ['security/certs', 'meta/raft-identity'].some((one) => existsSync(join(dir, one)))
  return [...claims, claimOf(dir, names.sort(), isServers ? dataNames : undefined)]
}

/** Root's umask must not hide the parents from the user. */
function create(path: string): void {
  if (existsSync(path)) return
  create(dirname(path))
  mkdirSync(path)
  chmodSync(path, 0o755)
}

export async function giveTo({ uid, gid }: Owner, claims: readonly Claim[]): Promise<void> {
  const batch = 500
  for (const { path, names } of claims) {
    create(path)
    for (let at = 0; at < names.length; at += batch) {
      const paths = names.slice(at, at + batch).map((name) => join(path, name))
      await runProgram('chown', '-hR', `${uid}:${gid}`, ...paths)
    }
    lchownSync(path, uid, gid)
  }
}

/** For a command of root that goes on as the owner of `dir`. The package creates that directory, but new drives belong to root. */
export async function giveEmptyDisks(dir: string, disks: readonly string[]): Promise<void> {
  const owner = statSync(dir, { throwIfNoEntry: false })
  if (owner === undefined || owner.uid === 0 || process.geteuid?.() !== 0) return
  const claims: Claim[] = []
  for (const disk of await inspectDisks(await createDisksEnv(), { dir, disks })) {
    // The checks of the start report every other disk.
    if (disk.state !== 'new' || disk.problem !== undefined || isWithin(disk.path, dir)) continue
    const path = await followLinks(disk.path)
    if (ownerOf(path) === 0 && entriesOf(path).length === 0) claims.push({ path, names: [] })
  }
  await giveTo(owner, claims)
}
