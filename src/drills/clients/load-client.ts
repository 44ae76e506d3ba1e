/** How the workload of a drill reaches the cluster. The default is the native client. */

import type { WriteConcern } from '../../model/states.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'
import type { Store } from '../../sdk/api/types.ts'

/** Every call rejects with a StoreError, whose outcome tells whether a write may have taken effect. */
export interface LoadClient {
  put(bucket: string, key: string, body: Uint8Array, limits: CallLimits): Promise<unknown>
  /** Rejects with NOT_FOUND if the object does not exist. */
  get(bucket: string, key: string, limits: CallLimits): Promise<Uint8Array>
  delete(bucket: string, key: string, limits: CallLimits): Promise<unknown>
}

export function nativeClient(store: Store, write?: WriteConcern): LoadClient {
  return {
    put: (bucket, key, body, limits) => store.put(bucket, key, body, { ...limits, ...(write && { write }) }),
    get: async (bucket, key, limits) => (await store.get(bucket, key, limits)).bytes(),
    delete: (bucket, key, limits) => store.delete(bucket, key, limits),
  }
}
