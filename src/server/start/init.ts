/** Decides where `--init` may create a cluster, and what a new cluster starts with. */

import { shellWord } from '../../base/shell-word.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import { quote } from '../../model/names.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Action } from './action.ts'
import { type Disk, refusal } from './inspect-disks.ts'
import { stateFileNames } from './saved-state.ts'
import { undoPeriods } from '../../model/objects/undo.ts'

/** Paths are absolute and normalized. */
interface Flags {
  readonly dir: string
  readonly disks: readonly string[]
  readonly start: Action | undefined
}

interface NewCluster {
  readonly authority: { readonly cert: string; readonly key: string }
  readonly rootKey: Credentials | undefined
  /** The applications were set up for MinIO. */
  readonly minioCompatible?: true | undefined
  readonly certificateMs: number
}

const namedMax = 3
export const tokenName = 'join-token'
/** What an interrupted attempt can leave in the data directory, besides the state that marks it as ours. */
export const leftovers = ['meta', 'security', 'logs', tokenName]

/** Throws WRONG_CLUSTER. */
export function checkUnusedDisks({ dir, disks: paths }: Flags, disks: readonly Disk[]): void {
  const used = disks.find((disk) => disk.state === 'used')
  if (used !== undefined) {
    const restore = `${restoreCommand(dir)} --disk ${paths.map(shellWord).join(' ')} --master-key-file FILE`
    const ways = `use --join if other machines still run it, or give other disks. If all its metadata is lost, run "${restore}" with your copy of its master key`
    throw new StoreError('WRONG_CLUSTER', `--init needs empty disks, but ${used.path} holds data of a cluster: ${ways}`)
  }
}

/** Throws USAGE if `names`, the entries of the data directory, are more than disks and what an interrupted attempt left. */
export function checkOnlyOwnEntries(
  { dir, disks, start }: Flags,
  names: readonly string[],
  wasInterrupted: boolean,
): void {
  const own = wasInterrupted ? [...leftovers, ...stateFileNames] : []
  const isOwn = (name: string): boolean =>
    own.includes(name) || stateFileNames.some((one) => name.startsWith(`${one}.part-`))
  const parent = dir === '/' ? '' : dir
  const isDisk = (name: string): boolean => disks.some((disk) => `${disk}/`.startsWith(`${parent}/${name}/`))
  const foreign = names.filter((name) => name !== 'lost+found' && !isDisk(name) && !isOwn(name)).sort()
  if (foreign.length === 0) return
  const more = foreign.length > namedMax ? ` and ${foreign.length - namedMax} more` : ''
  const named = foreign.slice(0, namedMax).map(quote).join(', ')
  throw refusal(
    `--${start === 'restore' ? 'from' : 'init'} needs an empty data directory, but ${dir} holds ${named}${more}: give another --data`,
  )
}

/** Without `rootKey`, applications get a key that cannot manage the cluster. */
export async function addUsers(
  { access }: Store,
  rootKey: Credentials | undefined,
  signal: AbortSignal,
  suffix = '',
): Promise<{ adminKeyId: string; s3KeyId: string }> {
  const [admin, s3] = await Promise.all([
    access.users.add(`admin${suffix}`, { policies: ['admin'], credentials: rootKey, allowShortSecret: true, signal }),
    rootKey ?? access.users.add(`s3${suffix}`, { policies: ['readwrite'], signal }),
  ])
  return { adminKeyId: admin.accessKeyId, s3KeyId: s3.accessKeyId }
}

/** Gives a new cluster its users, its defaults and its CA. `store` has all rights. */
export async function prepareCluster(
  store: Store,
  { authority, rootKey, minioCompatible, certificateMs }: NewCluster,
  signal: AbortSignal,
): Promise<void> {
  const { admin } = store
  const [keyIds] = await Promise.all([
    addUsers(store, rootKey, signal),
    admin.defaults.set(
      { replicas: 'grow', objectOwnership: 'BucketOwnerEnforced', minioCompatible, virtualHost: true },
      { signal },
    ),
    admin.undo.set({ periodMs: undoPeriods.defaultMs }, { signal }),
  ])
  await admin.authority.import({ ca: authority.cert, caKey: authority.key, ...keyIds, certificateMs, signal })
}
