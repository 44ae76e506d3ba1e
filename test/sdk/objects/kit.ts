/** One simulated cluster for all tests of a file. Each test gets an empty bucket and runs in virtual time. */

import { concatBytes } from '../../../src/base/bytes.ts'
import type { SecurityMode } from '../../../src/model/access/security.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { ClientOptions } from '../../../src/sdk/client.ts'
import { identityOf, SecureCluster } from '../../storage/access/kit.ts'

export interface Simulated {
  readonly cluster: SecureCluster
  readonly store: Store
  readonly bucket: string
  /** Another client with all rights. */
  readonly client: (options?: Partial<ClientOptions>) => Store
}

/** Call it in a `describe`. The result wraps the body of each test. */
export function simulated(mode: SecurityMode): (test: (given: Simulated) => Promise<void>) => () => Promise<void> {
  const cluster = new SecureCluster(mode)
  const peer = mode === 'off' ? { tls: false } : { tls: true, node: identityOf('meta', 'm1') }
  let store: Store
  let buckets = 0
  before(async () => {
    store = await cluster.start()
  })
  return (test) => async () => {
    const bucket = `bucket-${buckets++}`
    await cluster.run(store.buckets.create(bucket))
    await cluster.run(test({ cluster, store, bucket, client: (options) => cluster.client(peer, options) }))
  }
}

/** A body that can be read only once. */
export async function* streamOf(bytes: Uint8Array, pieceBytes = 30_000): AsyncGenerator<Uint8Array, void, void> {
  for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
}

/** Copies each piece, so the stream may lend them. */
export async function collect(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all = []
  for await (const piece of pieces) all.push(Uint8Array.from(piece))
  return concatBytes(all)
}
