/** Asks the running cluster whether a suspect of a trial export is a fault (docs/RULES.md, rescue rule 3). */

import { toHex } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Suspect } from './types.ts'

export type Witness = Pick<Store, 'get'> & { readonly chunks: Pick<Store['chunks'], 'why'> }

async function isStillSo(crypto: Crypto, store: Witness, suspect: Suspect, signal: AbortSignal): Promise<boolean> {
  if (suspect.kind === 'replica') {
    const { replicas } = await store.chunks.why(formatChunkId(suspect.chunk), { signal })
    return replicas.some(({ disk, counts }) => counts && suspect.disks.includes(disk))
  }
  const object = await store.get(suspect.bucket, suspect.key, { signal })
  if (object.etag !== suspect.etag) return false
  const hash = crypto.md5()
  for await (const piece of object.stream()) hash.update(piece)
  return toHex(hash.digest()) !== suspect.md5
}

/** Rejects if the cluster cannot answer. */
export function isFault(crypto: Crypto, store: Witness, suspect: Suspect, signal: AbortSignal): Promise<boolean> {
  return isStillSo(crypto, store, suspect, signal).catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'NOT_FOUND') return false
    throw error
  })
}
