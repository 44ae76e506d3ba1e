/**
 * Decides which cluster a client talks to, and with which security settings. The order is documented in
 * docs/operating/configuration.md.
 *
 * Invariants: a profile never silently replaces a cluster that is named in another way, and is never silently replaced
 * by one that the caller did not pass. Two names of the same rank are an error. A stored key is used only with the
 * addresses that it is stored with.
 */

import { chooseSecurity, type SecuritySettings, type StoredSecurity } from '../config/client-security.ts'
import type { Environment } from '../config/environment.ts'
import { Profiles } from '../config/profiles.ts'
import { metaAddresses } from '../model/address.ts'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { clusterDirDefault, clusterFilePath, readClusterFile } from './local/cluster-file.ts'
import { directorySecurity } from './local/security-files.ts'

export interface ClusterChoice extends SecuritySettings {
  /**
   * Addresses of meta nodes; the port defaults to 7400. `@NAME` stands for a profile. Default: HOLDFAST_META, then
   * `cluster.json` under `dir`.
   */
  readonly meta?: readonly string[] | string | undefined
  /** Directory of a cluster that `holdfast up` runs. Default ./.holdfast. */
  readonly dir?: string | undefined
  /** A profile that `holdfast profile add` stored. Excludes `meta` and `dir`. Default: HOLDFAST_PROFILE. */
  readonly profile?: string | undefined
  /** False ignores HOLDFAST_CA and the variables of a key or a token file, for a second cluster. Default true. */
  readonly securityFromEnvironment?: boolean | undefined
  /** Called when ./.holdfast is used although a default profile names another cluster. */
  readonly onWarning?: ((message: string) => void) | undefined
}

/** All that a client needs to reach a cluster. */
export interface Connection extends SecuritySettings {
  readonly meta: readonly string[]
}

interface Found {
  readonly meta: readonly string[]
  readonly stored?: StoredSecurity | undefined
}

function localCluster(dir: string): Found | undefined {
  const file = readClusterFile(dir)
  return (
    file && {
      meta: file.meta.map((node) => node.address),
      stored: file.security && directorySecurity(dir, file.security),
    }
  )
}

function profileCluster(profiles: Profiles, name: string): Found {
  const { meta, ca, ...identity } = profiles.get(name)
  return { meta, stored: { ca, identity: () => identity } }
}

/** Addresses get the settings of `dir` only if the caller named it and all of them are nodes of its cluster. */
function addressedCluster(meta: readonly string[], dir: string | undefined): Found {
  try {
    const local = dir === undefined ? undefined : localCluster(dir)
    if (local !== undefined && meta.every((address) => local.meta.includes(address))) return { ...local, meta }
  } catch {
    // The addresses name the cluster, so an unreadable directory must not block access to it.
  }
  return { meta }
}

function noCluster(dir: string): never {
  throw new StoreError(
    'USAGE',
    `no cluster is named and there is no ${clusterFilePath(dir)}: give --meta host:port, set HOLDFAST_META, or run "holdfast up". For "holdfast server", give its data directory as --dir`,
  )
}

/** The name of the default profile if it is another cluster than `local`. */
function shadowedProfile(profiles: Profiles, local: readonly string[]): string | undefined {
  let name: string | undefined
  try {
    name = profiles.defaultName()
    if (name !== undefined && profiles.get(name).meta.some((address) => local.includes(address))) return undefined
  } catch {
    // An unreadable profile must not block access to the local cluster.
  }
  return name
}

/** ./.holdfast comes first: the commands that `holdfast up` suggests must not reach a production cluster. */
function defaultCluster(profiles: Profiles, { onWarning }: ClusterChoice): Found {
  const local = localCluster(clusterDirDefault)
  if (local === undefined) {
    const name = profiles.defaultName()
    return name === undefined ? noCluster(clusterDirDefault) : profileCluster(profiles, name)
  }
  const shadowed = shadowedProfile(profiles, local.meta)
  if (shadowed !== undefined) {
    onWarning?.(
      `using the cluster in ${clusterDirDefault}, not the default profile ${quote(shadowed)}: choose with --dir or --profile`,
    )
  }
  return local
}

function find(choice: ClusterChoice, environment: Environment): Found {
  const { meta, dir, profile } = choice
  const profiles = new Profiles(environment)
  if (profile !== undefined) {
    if (meta === undefined && dir === undefined) return profileCluster(profiles, profile)
    const other = meta === undefined ? '--dir' : 'an address (--meta or holdfast://)'
    throw new StoreError('USAGE', `--profile and ${other} both name a cluster: give only one`)
  }
  const { HOLDFAST_META: inheritedMeta = '', HOLDFAST_PROFILE: inheritedProfile = '' } = environment
  if (meta === undefined && inheritedMeta !== '' && inheritedProfile !== '') {
    throw new StoreError(
      'USAGE',
      'HOLDFAST_META and HOLDFAST_PROFILE both name a cluster: unset one, or give --meta or --profile',
    )
  }
  const given = meta ?? inheritedMeta
  if (typeof given === 'string' && given.startsWith('@')) return profileCluster(profiles, given.slice(1))
  if (given !== '') return addressedCluster(metaAddresses(given), dir)
  if (dir !== undefined) return localCluster(dir) ?? noCluster(dir)
  return inheritedProfile === '' ? defaultCluster(profiles, choice) : profileCluster(profiles, inheritedProfile.trim())
}

/** Addresses of the meta nodes. Throws USAGE when no cluster is named, or two are. */
export function findCluster(choice: ClusterChoice, environment: Environment): readonly string[] {
  return find(choice, environment).meta
}

/** The addresses and security settings, for `openStore`. Throws USAGE, or UNAUTHENTICATED for an incomplete key. */
export function findConnection(choice: ClusterChoice, environment: Environment): Connection {
  const { meta, stored } = find(choice, environment)
  return { meta, ...chooseSecurity(choice, choice.securityFromEnvironment === false ? {} : environment, stored) }
}
