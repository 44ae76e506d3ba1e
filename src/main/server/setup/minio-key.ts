/**
 * As in MinIO, a restart with another MINIO_ROOT_USER or MINIO_ROOT_PASSWORD replaces the administrator's key.
 *
 * Invariants: only a key that came from those variables is replaced, and a revoked one stays revoked. The next start
 * completes an interrupted replacement.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { minioPasswordVariable, minioUserVariable } from '../../../config/options/server.ts'
import type { Credentials } from '../../../model/access/security.ts'
import { memberAddresses } from '../../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { Env } from '../../../ports/env.ts'
import type { Store } from '../../../sdk/api/types.ts'
import type { Enrollment } from '../../../server/enrollment/enrollment.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { readAdminKey, securityFiles } from '../../local/security-files.ts'
import { certificateOf, type Layout } from '../child-arguments.ts'
import { withOwnClient } from '../own-client.ts'
import type { Presets } from '../presets.ts'

interface Parts {
  readonly env: Pick<Env, 'clock' | 'log'>
  readonly layout: Layout
  readonly state: SavedState
  readonly enrollment: Enrollment
  readonly presets: Presets
  readonly say: (line: string) => void
}

const variables = `${minioUserVariable} and ${minioPasswordVariable}`
const [pollMs, pollsMax] = [50, 100]

function refusal(why: string): StoreError {
  return new StoreError('CONDITION_FAILED', `${why}: change keys with "holdfast key add" and "holdfast key revoke ID"`)
}

/** Keys that were made with the old one stay, like MinIO's service accounts. */
async function replaceKey(
  { access }: Store,
  state: SavedState,
  credentials: Credentials,
  signal: AbortSignal,
): Promise<void> {
  const { id: oldId = '', isReplacing = false } = state.current.minioKey ?? {}
  const id = credentials.accessKeyId
  const limits = { timeoutMs: 10_000, adaptiveTimeout: true, signal }
  const revoke = (one: string): Promise<void> => access.keys.revoke(one, { ...limits, keepChildren: true })
  const valid = (await access.keys.list('admin', limits)).filter((key) => !key.disabled).map((key) => key.accessKeyId)
  if (!valid.includes(oldId) && !isReplacing) throw refusal('their key was revoked or disabled')
  await state.update({ minioKey: { id: oldId, isReplacing: true } })
  if (valid.includes(id)) await revoke(id)
  await access.keys.add('admin', { ...limits, credentials, allowShortSecret: true })
  if (id !== oldId && valid.includes(oldId)) await revoke(oldId)
  await state.update({ minioKey: { id } })
}

/** Never rejects. A failure is reported, and the next start tries again. */
export async function updateMinioKey(
  { env, layout, state, enrollment, presets, say }: Parts,
  signal: AbortSignal,
): Promise<void> {
  const { rootKey, isMinioKey } = presets
  const { minioKey } = state.current
  if (rootKey === undefined || !isMinioKey || minioKey === undefined) return
  const isInstalled = (): boolean => {
    const installed = readAdminKey(securityFiles(layout.settings.dir).adminKey)
    return installed?.accessKeyId === rootKey.accessKeyId && installed.secretAccessKey === rootKey.secretAccessKey
  }
  try {
    if (isInstalled() && !minioKey.isReplacing) return
    const { assignment } = enrollment
    if (assignment.member === undefined) throw refusal('this machine runs no meta node')
    // The old key could not add its successor after it has revoked itself.
    const certificate = certificateOf(layout.settings, 'meta', assignment.member.id)
    await withOwnClient(env, memberAddresses(assignment), certificate, async (store) => {
      await replaceKey(store, state, rootKey, signal)
      say(`replaced the administrator's key with ${variables}`)
      // The rest of the start uses the key file, which the next check-in writes.
      enrollment.refreshSoon()
      for (let poll = 0; poll < pollsMax && !isInstalled(); poll++) await sleep(pollMs, undefined, { signal })
    })
  } catch (error) {
    if (!signal.aborted) say(`${variables} are not applied: ${asStoreError(error, 'replace the key').message}`)
  }
}
