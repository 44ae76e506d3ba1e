/**
 * Decides which cluster a client talks to. The order is documented in docs/operating/configuration.md.
 *
 * Invariant: a profile never silently replaces a cluster that is named in another way, and is never silently replaced
 * by one that the caller did not pass. Two names of the same rank are an error.
 */

import type { Environment } from '../config/environment.ts'
import { Profiles } from '../config/profiles.ts'
import { metaAddresses } from '../model/address.ts'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import { clusterDirDefault, clusterFilePath, readClusterFile } from './local/cluster-file.ts'

export interface ClusterChoice {
  /**
   * Addresses of meta nodes; the port defaults to 7400. `@NAME` stands for a profile. Default: HOLDFAST_META, then
   * `cluster.json` under `dir`.
   */
  readonly meta?: readonly string[] | string | undefined
  /** Directory of a cluster that `holdfast up` runs. Default ./.holdfast. */
  readonly dir?: string | undefined
  /** A profile that `holdfast profile add` stored. Excludes `meta` and `dir`. Default: HOLDFAST_PROFILE. */
  readonly profile?: string | undefined
  /** Called when ./.holdfast is used although a default profile names another cluster. */
  readonly onWarning?: ((message: string) => void) | undefined
}

function localCluster(dir: string): readonly string[] | undefined {
  return readClusterFile(dir)?.meta.map((node) => node.address)
}

function noCluster(dir: string): never {
  throw new StoreError(
    'USAGE',
    `no cluster is named and there is no ${clusterFilePath(dir)}: give --meta host:port, set HOLDFAST_META, or run "holdfast up"`,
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
function defaultCluster(profiles: Profiles, { onWarning }: ClusterChoice): readonly string[] {
  const local = localCluster(clusterDirDefault)
  if (local === undefined) {
    const name = profiles.defaultName()
    return name === undefined ? noCluster(clusterDirDefault) : profiles.get(name).meta
  }
  const shadowed = shadowedProfile(profiles, local)
  if (shadowed !== undefined) {
    onWarning?.(
      `using the cluster in ${clusterDirDefault}, not the default profile ${quote(shadowed)}: choose with --dir or --profile`,
    )
  }
  return local
}

/** Addresses of the meta nodes. Throws USAGE when no cluster is named, or two are. */
export function findCluster(choice: ClusterChoice, environment: Environment): readonly string[] {
  const { meta, dir, profile } = choice
  const profiles = new Profiles(environment)
  if (profile !== undefined) {
    if (meta === undefined && dir === undefined) return profiles.get(profile).meta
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
  if (typeof given === 'string' && given.startsWith('@')) return profiles.get(given.slice(1)).meta
  if (given !== '') return metaAddresses(given)
  if (dir !== undefined) return localCluster(dir) ?? noCluster(dir)
  return inheritedProfile === '' ? defaultCluster(profiles, choice) : profiles.get(inheritedProfile.trim()).meta
}
