/**
 * Restores a backup into the directory of a new meta node. A restored cluster takes over the storage nodes, so this first
 * checks that the backup's meta nodes are no longer running.
 */

import { createReadStream } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { resolve } from 'node:path'
import { fileError } from '../../cli/data/local/files.ts'
import { loadConfig } from '../../config/load.ts'
import { nodeAddresses } from '../../config/node-config.ts'
import { metaOptions } from '../../config/options.ts'
import type { BackupHead } from '../../core/meta/schema/backup-format.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import type { Presence } from '../../meta/recovery/recover.ts'
import { type RestoreReport, restoreMeta } from '../../meta/recovery/restore.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { checkNoLiveLeader, presenceAt } from '../commands/presence.ts'
import type { RecoveredSecurity } from '../commands/recovered-security.ts'
import { createNodeEnv } from '../compose.ts'
import { metaStores } from '../node/meta-stores.ts'
import type { FoundBackup } from './find-backup.ts'

const doing = 'restore the metadata'
const readBytes = 512 * 1024

export interface NewNode {
  readonly dataDir: string
  readonly id: string
  readonly addresses: readonly string[]
  readonly seen: number | undefined
  /** Members that the backup may not know, because they joined later. */
  readonly laterMembers?: readonly { readonly id: string; readonly address: string }[] | undefined
  /** Restore a separate cluster, beside the running one. */
  readonly copy: boolean
  readonly security: RecoveredSecurity
  /** Gets a line for each storage node that is ignored. */
  tell(line: string): void
}

/** The addresses that the node advertises. Throws USAGE. */
export function advertisedOf(listen: string, advertise: string | undefined): readonly string[] {
  const options = metaOptions.filter(({ name }) => name === 'listen' || name === 'advertise')
  return nodeAddresses(loadConfig(options, { flags: { listen, advertise }, environment: {} })).advertise
}

export async function* readBackupFile(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: readBytes }) as AsyncIterable<Uint8Array>
  } catch (error) {
    throw fileError(error, `read ${quote(file)}`)
  }
}

const refusals: Readonly<Record<Presence, string>> = {
  runs: 'is still running the cluster of this backup: add nodes with "holdfast meta add", permanently stop every node that you are replacing',
  'does not answer': 'accepts connections but does not answer: stop that process',
  'answers and requires a certificate':
    'answers and requires a certificate, so it may hold metadata that is newer than any backup: use "holdfast meta recover" on it, or else stop that process',
}

/** Throws if a meta node of the backup's cluster is still present. */
async function checkGone(
  { clusterId, members }: Pick<BackupHead, 'clusterId' | 'members'>,
  later: NewNode['laterMembers'] = [],
): Promise<void> {
  const env = await createNodeEnv({ level: 'error' })
  try {
    const asked = members.flatMap(({ id, addresses }) => addresses.map((address) => ({ id, address })))
    const reasons = await Promise.all(
      [...asked, ...later].map(async ({ id, address }) => {
        const presence = await presenceAt(env.net, address, clusterId)
        return presence === undefined ? undefined : `meta node ${id} at ${address} ${refusals[presence]}`
      }),
    )
    const found = reasons.find((one) => one !== undefined)
    if (found === undefined) return
    throw new StoreError(
      'CONDITION_FAILED',
      `${doing}: ${found}, or give --copy to "holdfast restore" for a separate copy to inspect`,
    )
  } finally {
    await env.net.close()
  }
}

async function checkEmpty(dir: string): Promise<void> {
  let names: string[]
  try {
    names = await readdir(dir)
  } catch (error) {
    if ((error as { code?: string }).code === 'ENOENT') return
    throw fileError(error, `read ${quote(dir)}`)
  }
  // A fresh filesystem has lost+found. `restoreMeta` checks a directory with an identity file itself.
  if (names.includes('raft-identity') || names.every((name) => name === 'lost+found')) return
  throw new StoreError('CONDITION_FAILED', `${doing}: ${quote(dir)} is not empty: give an empty directory`)
}

/**
 * A backup that was found on disks has been read once, so its checks run before anything is written. A stream shows its
 * master key and storage nodes only during the restore, which can then be repeated in the same directory.
 *
 * Throws CONDITION_FAILED, CORRUPT, INCOMPATIBLE_VERSION, LOCKED or UNAUTHENTICATED (wrong master key).
 */
export async function restoreNode(
  backup: FoundBackup | AsyncIterable<Uint8Array>,
  { dataDir, id, addresses, seen, laterMembers, copy, security, tell }: NewNode,
): Promise<RestoreReport> {
  const dir = resolve(dataDir)
  await checkEmpty(dir)
  const found = 'file' in backup ? backup : undefined
  const checkStorage = async (storage: readonly string[], clusterId: string): Promise<void> => {
    if (!copy) await checkNoLiveLeader(doing, storage, clusterId, tell)
  }
  const bytes = 'file' in backup ? readBackupFile(backup.file) : backup
  const report = await restoreMeta(metaStores(dir), await createXxHasher(), bytes, {
    node: id,
    addresses,
    seen: Math.max(seen ?? 1, found?.seen ?? 1),
    copy,
    check: async (head) => {
      if (found !== undefined) security.check(found.contents.access)
      if (!copy) await checkGone(head, laterMembers)
      if (found !== undefined) await checkStorage(found.contents.storage, head.clusterId)
    },
    checkAccess: (access) => security.check(access),
    ...(found === undefined && { checkStorage }),
  })
  await security.keepMode(dir)
  return report
}
