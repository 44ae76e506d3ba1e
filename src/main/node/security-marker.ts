/**
 * The marker file that says the cluster has recorded the mode `required`. A node finds it before it opens a port, so a
 * restart with old options never serves plain text.
 *
 * Invariants: the marker is written only beside an identity file, never into an empty mount point. A failed or hung
 * disk does not stop the node.
 */

import { join } from 'node:path'
import { withTimeout } from '../../base/async/timeout.ts'
import { utf8 } from '../../base/bytes.ts'
import { createFiles, isThere } from '../../drivers/fs/files.ts'
import { asStoreError } from '../../model/errors.ts'
import { diskIdentityName, metaIdentityName } from '../../model/identity-names.ts'
import type { Env } from '../../ports/env.ts'
import { onDisk } from './disks/hung-disks.ts'

export const securityMarkerName = 'security-required'
const content = utf8('The cluster of this directory requires TLS. A node does not start here without a certificate.\n')
const diskTimeoutMs = 5000

type MarkerEnv = Pick<Env, 'clock' | 'log'>

function timedOut(): never {
  throw new Error(`no answer within ${diskTimeoutMs} ms`)
}

/** The path of a marker in one of the directories, or undefined. */
export async function findMarker(env: MarkerEnv, directories: readonly string[]): Promise<string | undefined> {
  const paths = directories.map((directory) => join(directory, securityMarkerName))
  const found = await Promise.all(
    paths.map((path) => withTimeout(env.clock, diskTimeoutMs, isThere(path), timedOut).catch(() => false)),
  )
  return paths[found.indexOf(true)]
}

async function storeIn(directory: string, required: boolean): Promise<void> {
  const has = (name: string): Promise<boolean> => isThere(join(directory, name))
  if ((await has(securityMarkerName)) === required) return
  const files = createFiles(directory)
  if (!required) await files.remove(securityMarkerName)
  else if ((await has(metaIdentityName)) || (await has(diskIdentityName)))
    await files.write(securityMarkerName, content)
}

/** Writes or removes the marker in every directory. Never rejects. */
export async function storeMarker(env: MarkerEnv, directories: readonly string[], required: boolean): Promise<void> {
  await Promise.all(
    directories.map((path) =>
      withTimeout(
        env.clock,
        diskTimeoutMs,
        onDisk(path, () => storeIn(path, required)),
        timedOut,
      ).catch((error: unknown) => {
        env.log.warn('the security mode was not stored', { path, reason: asStoreError(error, 'store it').message })
      }),
    ),
  )
}
