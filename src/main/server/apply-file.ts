/**
 * The file of `holdfast server --apply`.
 *
 * Invariants: a faulty file never keeps a machine of a cluster from starting. The cluster gets each content once, so
 * neither a restart nor a new machine revives a revoked key or a lifecycle rule that was removed.
 */

import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { plural, showName } from '../../cli/format.ts'
import { readApplyFile } from '../../config/apply/file.ts'
import type { Environment } from '../../config/environment.ts'
import { asStoreError } from '../../model/errors.ts'
import { readWanted } from '../../sdk/apply/read/file.ts'
import type { ApplyFile, ApplyOptions, ApplyResult } from '../../sdk/apply/types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { SavedState } from '../../server/start/saved-state.ts'

const retryMs = 2000

export interface StartFile {
  readonly path: string
  readonly file: ApplyFile
  /** Of the content and of everything that it refers to. */
  readonly digest: string
}

/** Throws for a faulty file if `isNew`, and otherwise adds a warning. */
export function readStartFile(
  path: string,
  environment: Environment,
  isNew: boolean,
  warnings: string[],
): StartFile | undefined {
  try {
    const file = readApplyFile(path, { environment })
    const hash = createHash('sha256').update(JSON.stringify(file.content))
    const resolve: ApplyFile['resolve'] = (kind, name) => {
      const text = file.resolve(kind, name)
      hash.update(JSON.stringify(text))
      return text
    }
    readWanted({ ...file, resolve })
    return { path, file, digest: hash.digest('hex').slice(0, 32) }
  } catch (error) {
    if (isNew) throw error
    warnings.push(`--apply: nothing was applied: ${asStoreError(error, 'read the file').message}`)
    return undefined
  }
}

async function applyAndClose(store: Store, file: ApplyFile, options: ApplyOptions): Promise<ApplyResult> {
  try {
    return await store.apply(file, options)
  } finally {
    await store.close()
  }
}

/** Tries until the cluster has accepted or refused the file. Never rejects. */
export async function applyStartFile(
  { path, file, digest }: StartFile,
  open: () => Promise<Store>,
  { state, say }: { readonly state: SavedState; readonly say: (line: string) => void },
  signal: AbortSignal,
): Promise<void> {
  const once = { digest, previous: state.current.applied }
  const skip = `--apply: ${path} is skipped, because the cluster has had it before: "holdfast apply" enforces it`
  if (once.previous === digest) return say(skip)
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    try {
      const { changes, warnings, skipped } = await applyAndClose(await open(), file, { signal, once })
      for (const warning of warnings) say(`warning: ${showName(warning)}`)
      say(skipped ? skip : `--apply: ${path}: applied ${plural(changes.length, 'change')}`)
      return await state.update({ applied: digest })
    } catch (error) {
      if (signal.aborted) return
      const { message, retryable } = asStoreError(error, 'apply the file')
      if (!retryable) return say(`warning: --apply failed, and the next start tries again: ${message}`)
      if (isFirst) say(`--apply waits for the cluster: ${message}`)
      await sleep(retryMs, undefined, { signal }).catch(() => undefined)
    }
  }
}
