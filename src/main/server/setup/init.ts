/**
 * `holdfast server --init`: creates a cluster.
 *
 * Invariants: it needs empty directories, and leaves them empty if it fails. No disk is used before it has finished, so
 * an interrupted attempt holds no data and is thrown away.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, renameSync } from 'node:fs'
import { rm, rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { writePrivate } from '../../../config/private-file.ts'
import { alwaysValid, type CertificateAndKey, createAuthority } from '../../../drivers/tls/issue.ts'
import type { Credentials } from '../../../model/access/security.ts'
import { shellWord } from '../../../base/shell-word.ts'
import { StoreError } from '../../../model/errors.ts'
import { restoreCommand } from '../../../model/history/restore-commands.ts'
import type { Store } from '../../../sdk/api/types.ts'
import type { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { type SavedState, stateFileNames } from '../../../server/start/saved-state.ts'
import { makeDirectory } from '../../process/directories.ts'
import { checkEmpty } from '../checks/directories.ts'
import type { CheckedStart } from '../checks/start.ts'
import type { ServerSettings } from '../settings.ts'
import { joinOwnCluster, writeMasterKey } from './first-member.ts'
import type { Setup } from './join.ts'
import { masterKeyBytes } from '../../../model/access/key-ring.ts'

const tokenName = 'join-token'
/** What an interrupted attempt can leave in the data directory, besides the state that marks it as ours. */
const leftovers = ['meta', 'security', 'logs', tokenName]

export function tokenPath(dir: string): string {
  return join(dir, tokenName)
}

async function remove(dir: string, names: readonly string[]): Promise<void> {
  for (const name of names) await rm(join(dir, name), { recursive: true, force: true })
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

/** The clock may be wrong now, and clients keep their copies of the CA. */
export function newAuthority(): Promise<CertificateAndKey> {
  return createAuthority(`holdfast-${randomBytes(4).toString('hex')}`, alwaysValid)
}

async function createCluster(
  setup: Setup,
  given: { readonly rootKey: Credentials | undefined; readonly masterKey: Uint8Array | undefined },
): Promise<Enrollment> {
  const { signal, layout } = setup
  const { dir, certificateMs, single } = layout.settings
  await writeMasterKey(dir, given.masterKey ?? randomBytes(masterKeyBytes))
  const authority = await newAuthority()
  return joinOwnCluster(setup, { authority, metaId: setup.request.name }, async (store) => {
    const { admin } = store
    const [keyIds] = await Promise.all([
      addUsers(store, given.rootKey, signal),
      admin.defaults.set({ replicas: 'grow', objectOwnership: 'BucketOwnerEnforced' }, { signal }),
    ])
    await admin.authority.import({ ca: authority.cert, caKey: authority.key, ...keyIds, certificateMs, signal })
    if (!single) writePrivate(tokenPath(dir), `${(await admin.tokens.create({ signal })).token}\n`, renameSync)
  })
}

/** Throws USAGE unless the data directory is empty, or holds an interrupted attempt of this kind. */
export function checkUnusedDirectory(state: SavedState, settings: ServerSettings, kind: 'init' | 'archive'): void {
  const own = state.current.unfinished === kind ? [...leftovers, ...stateFileNames] : []
  checkEmpty(settings, (name) => own.includes(name) || stateFileNames.some((one) => name.startsWith(`${one}.part-`)))
}

/** Call it after `checkUnusedDirectory`. `mark` makes the attempt known to a later start. */
export async function inEmptyDirectory<T>(
  state: SavedState,
  { layout, member }: Setup,
  mark: Partial<SavedState['current']>,
  create: () => Promise<T>,
): Promise<T> {
  const { dir } = layout.settings
  const existed = existsSync(dir)
  try {
    await remove(dir, leftovers)
    await state.update(mark)
    makeDirectory(join(dir, 'logs'))
    return await create()
  } catch (error) {
    await member.stop()
    await remove(dir, [...leftovers, ...stateFileNames])
    if (!existed) await rmdir(dir).catch(() => undefined)
    throw error
  }
}

export async function initCluster(
  { state, disks, presets, masterKeys }: CheckedStart,
  setup: Setup,
): Promise<Enrollment> {
  const { settings } = setup.layout
  const { dir } = settings
  const used = disks.find((disk) => disk.state === 'used')
  if (used !== undefined) {
    const restore = `${restoreCommand(dir)} --disk ${settings.disks.map(shellWord).join(' ')} --master-key-file FILE`
    const ways = `use --join if other machines still run it, or give other disks. If all its metadata is lost, run "${restore}" with your copy of its master key`
    throw new StoreError('WRONG_CLUSTER', `--init needs empty disks, but ${used.path} holds data of a cluster: ${ways}`)
  }
  checkUnusedDirectory(state, settings, 'init')
  const minioKey = presets.isMinioKey && presets.rootKey && { id: presets.rootKey.accessKeyId }
  return inEmptyDirectory(state, setup, { unfinished: 'init', minioKey }, () =>
    createCluster(setup, { rootKey: presets.rootKey, masterKey: masterKeys[0] }),
  )
}
