/** Keeps the chunks of an image from being deleted while a run sends them, however long that takes. */

import { toHex } from '../../base/bytes.ts'
import { backupClaimLimits } from '../../model/objects/claim-limits.ts'
import type { Timer } from '../../ports/clock.ts'
import { type Image, takeImage } from '../image/take.ts'
import type { ArchiveEnv } from '../types.ts'
import type { RunOptions } from './types.ts'

const releaseMs = 2000

export async function withClaimedImage<T>(
  env: ArchiveEnv,
  options: RunOptions,
  use: (image: Image) => Promise<T>,
): Promise<T> {
  const { store, signal } = options
  const id = toHex(env.entropy.bytes(16))
  let step: 'hold' | 'narrow' = 'hold'
  let image: Image | undefined
  // A claim outlasts five failed renewals, and ends by itself. If it lapses, the run takes a new image.
  const ignore = (error: unknown): void => env.log.debug('backup not claimed', { reason: String(error) })
  const renewLater = (): Timer =>
    env.clock.after(backupClaimLimits.extendMs, () => {
      timer = renewLater()
      store.chunks.claim(id, step, { signal }).catch(ignore)
    })
  let timer = renewLater()
  try {
    await store.chunks.claim(id, step, { signal })
    image = await takeImage(env, options)
    step = 'narrow'
    await store.chunks.claim(id, step, { signal }).catch(ignore)
    return await use(image)
  } finally {
    timer.cancel()
    await store.chunks.claim(id, 'release', { timeoutMs: releaseMs }).catch(ignore)
    // The next image removes what stays.
    await image?.close().catch(() => undefined)
  }
}
