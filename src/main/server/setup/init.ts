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
import type { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { checkUnusedDisks, leftovers, prepareCluster, tokenName } from '../../../server/start/init.ts'
import { type SavedState, stateFileNames } from '../../../server/start/saved-state.ts'
import { makeDirectory } from '../../process/directories.ts'
import { checkUnusedDirectory } from '../checks/directories.ts'
import type { CheckedStart } from '../checks/start.ts'
import type { Presets } from '../presets.ts'
import { joinOwnCluster, writeMasterKey } from './first-member.ts'
import type { Setup } from './join.ts'
import { masterKeyBytes } from '../../../model/access/key-ring.ts'

export function tokenPath(dir: string): string {
  return join(dir, tokenName)
}

async function remove(dir: string, names: readonly string[]): Promise<void> {
  for (const name of names) await rm(join(dir, name), { recursive: true, force: true })
}

/** The clock may be wrong now, and clients keep their copies of the CA. */
export function newAuthority(): Promise<CertificateAndKey> {
  return createAuthority(`holdfast-${randomBytes(4).toString('hex')}`, alwaysValid)
}

async function createCluster(
  setup: Setup,
  given: Pick<Presets, 'rootKey' | 'isMinioKey' | 'forbidsMinioKey'> & { readonly masterKey: Uint8Array | undefined },
): Promise<Enrollment> {
  const { signal, layout } = setup
  const { dir, certificateMs, single } = layout.settings
  await writeMasterKey(dir, given.masterKey ?? randomBytes(masterKeyBytes))
  const authority = await newAuthority()
  return joinOwnCluster(setup, { authority, metaId: setup.request.name }, async (store) => {
    await prepareCluster(
      store,
      { authority, rootKey: given.rootKey, minioCompatible: given.isMinioKey ?? given.forbidsMinioKey, certificateMs },
      signal,
    )
    if (!single) writePrivate(tokenPath(dir), `${(await store.admin.tokens.create({ signal })).token}\n`, renameSync)
  })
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
  checkUnusedDisks(settings, disks)
  checkUnusedDirectory(state, settings, 'init')
  const minioKey = presets.isMinioKey && presets.rootKey && { id: presets.rootKey.accessKeyId }
  return inEmptyDirectory(state, setup, { unfinished: 'init', minioKey }, () =>
    createCluster(setup, { ...presets, masterKey: masterKeys[0] }),
  )
}
