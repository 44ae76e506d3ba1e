/**
 * Finds the data directory of this machine's `holdfast server` for a command that names no cluster.
 *
 * Invariants: every other way to name a cluster comes first. A directory that another user could have written or replaced is
 * never used, because it would send the caller's data and secrets to that user's cluster.
 */

import { accessSync, constants, existsSync, lstatSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { shellWord } from '../../base/shell-word.ts'
import { type Environment, serverSearchVariable } from '../../config/environment.ts'
import { Profiles } from '../../config/profiles.ts'
import { StoreError } from '../../model/errors.ts'
import type { ClusterChoice } from '../find-cluster.ts'
import {
  type ClusterFile,
  clusterDirDefault,
  clusterFilePath,
  readClusterFile,
  useSudo,
} from '../local/cluster-file.ts'
import { installedDirectory, runningServers, serviceUser } from './candidates.ts'

const writableByOthers = 0o022
const sticky = 0o1000

interface Server {
  readonly dir: string
  /** Undefined if it is lost or damaged. */
  readonly file?: ClusterFile | undefined
  /** Why the directory cannot be used. */
  readonly problem?: string
}

/** A path through which a user who is not trusted could change what a client reads in `dir`. */
function untrustedPath(dir: string, users: ReadonlySet<number>): string | undefined {
  const parents: string[] = []
  for (let at = dir; at !== dirname(at); at = dirname(at)) parents.push(dirname(at))
  return [...parents, dir, clusterFilePath(dir), join(dir, 'security')].find((path) => {
    const found = lstatSync(path, { throwIfNoEntry: false })
    if (found === undefined) return false
    // In a sticky directory, only the owner of an entry can replace it.
    const isProtected = (found.mode & writableByOthers) === 0 || (parents.includes(path) && (found.mode & sticky) !== 0)
    return !users.has(found.uid) || !isProtected
  })
}

/** Root has chosen the owner of an entry in a directory that only root can write. */
function ownerChosenByRoot(path: string): number[] {
  const parent = lstatSync(dirname(path))
  return parent.uid === 0 && (parent.mode & writableByOthers) === 0 ? [lstatSync(path).uid] : []
}

function inspect(path: string, users: ReadonlySet<number>, isInstalled: boolean): Server | undefined {
  let dir = path
  try {
    dir = realpathSync.native(path)
    accessSync(existsSync(clusterFilePath(dir)) ? clusterFilePath(dir) : join(dir, 'server.json'), constants.R_OK)
    const untrusted = untrustedPath(dir, new Set([...users, ...(isInstalled ? ownerChosenByRoot(path) : [])]))
    if (untrusted === undefined) return { dir, file: readClusterFile(dir) }
    const why = `another user can change ${shellWord(untrusted)}`
    return {
      dir,
      problem: `the server in ${shellWord(dir)} is not used, because ${why}: if you trust it, give --dir ${shellWord(dir)}`,
    }
  } catch (error) {
    if (error instanceof StoreError) return { dir }
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') return undefined
    return { dir, problem: `this user may not read the keys of the server in ${shellWord(dir)}: ${useSudo}` }
  }
}

function choose(servers: readonly Server[]): string | undefined {
  const problem = servers.find((one) => one.problem !== undefined)?.problem
  if (problem !== undefined) throw new StoreError('USAGE', `no cluster is named, and ${problem}`)
  if (new Set(servers.map(({ file }) => file?.clusterId)).size > 1) {
    const choices = servers.map(({ dir }) => `--dir ${shellWord(dir)}`).join(' or ')
    throw new StoreError('USAGE', `no cluster is named, and this machine runs servers of several: give ${choices}`)
  }
  // A storage machine has no admin key.
  return (servers.find(({ file }) => file?.s3 !== undefined) ?? servers[0])?.dir
}

/** Undefined if there is none. Throws USAGE if there is one that cannot be used, or if there are several. */
export function findMachineServer(environment: Environment, etc = '/etc'): string | undefined {
  const below = environment[serverSearchVariable] || '/'
  if (below === 'off' || process.getuid === undefined) return undefined
  const sudoUser = process.getuid() === 0 ? Number(environment['SUDO_UID'] ?? 0) : 0
  const users = new Set([0, process.getuid(), sudoUser, serviceUser(etc) ?? 0])
  const serversAt = (path: string, isInstalled: boolean): Server[] => {
    const server = inspect(path, users, isInstalled)
    return server !== undefined && `${server.dir}/`.startsWith(join(below, '/')) ? [server] : []
  }
  const installed = serversAt(installedDirectory(etc), true)
  if (installed.some(({ file }) => existsSync(`/proc/${file?.pid ?? 0}`))) return choose(installed)
  // The path of a process in a container means another directory here, which has another pid.
  const running = runningServers(users).flatMap(({ pid, dir }) =>
    serversAt(dir, false).filter(({ file }) => file === undefined || file.pid === pid),
  )
  return choose(running.length > 0 ? running : installed)
}

/** `--dir`, or the directory of this machine's server if nothing names a cluster. Throws like `findMachineServer`. */
export function clientDirectory({ meta, dir, profile }: ClusterChoice, environment: Environment): string | undefined {
  if ((meta ?? dir ?? profile) !== undefined || environment['HOLDFAST_META'] || environment['HOLDFAST_PROFILE'])
    return dir
  if (existsSync(clusterDirDefault) || new Profiles(environment).defaultName() !== undefined) return undefined
  return findMachineServer(environment)
}
