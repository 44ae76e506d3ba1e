/** Reads the chunk lists, the parts and the data keys of versions from a table of metadata records. */

import type { Schema } from '../../base/schema.ts'
import { checkBytes, checkOfWrapped } from '../../core/meta/keys/uses.ts'
import { accessDefault, accessRecord } from '../../core/meta/schema/access-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type ObjectRecord, type PageChunk, pageRecord } from '../../core/meta/schema/records.ts'
import { groupRecord, type PartRecord, tableRecord, uploadKeys } from '../../core/meta/schema/upload-records.ts'
import { unwrapKey } from '../../core/object/encryption.ts'
import { KeyRing, type RingKey } from '../../meta/keys/ring.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { ImportedObject } from '../../sdk/api/replication/replica-types.ts'
import { recordIn } from '../image/records.ts'
import type { Table } from '../types.ts'

export type Chunked = Pick<ObjectRecord, 'manifest' | 'chunks'>

/** The given keys, and those that they open: a state from during a rotation has the older keys in its own ring. */
export async function ringKeysOf(crypto: Crypto, table: Table, masterKeys: readonly Uint8Array[]): Promise<RingKey[]> {
  const access = (await recordIn(table, keys.access(), accessRecord)) ?? accessDefault
  return masterKeys.flatMap((masterKey) => {
    const ring = new KeyRing({ crypto, masterKey }, { access: () => access })
    return [ring.first ?? [], ring.all()].flat()
  })
}

/** What the table or the keys cannot supply is DATA_LOST, and concerns only one version. */
export class Manifests {
  readonly table: Table
  readonly #keys: readonly RingKey[]

  constructor(table: Table, ringKeys: readonly RingKey[]) {
    this.table = table
    this.#keys = ringKeys
  }

  async page({ manifest, chunks }: Chunked, page: number): Promise<readonly PageChunk[]> {
    return chunks === 0 ? [] : this.#record(keys.page(manifest, page), pageRecord)
  }

  async *parts({ manifest }: Chunked): AsyncGenerator<PartRecord> {
    for (const { group } of (await this.#record(uploadKeys.table(manifest), tableRecord)).groups) {
      yield* await this.#record(uploadKeys.group(manifest, group), groupRecord)
    }
  }

  cipherText({ attributes }: ObjectRecord): ImportedObject['cipherText'] {
    const encryption = attributes?.encryption
    if (encryption?.kind !== 'cluster') return encryption
    const check = checkOfWrapped(encryption.data)
    const key = this.#keys.find((one) => one.check === check)
    const data = key && unwrapKey(key.crypto, 'cluster', key.masterKey, encryption.data.subarray(checkBytes))
    if (data === undefined) throw new StoreError('DATA_LOST', `it needs the master key with check value ${check}`)
    return { kind: 'cluster', data }
  }

  async #record<T>(key: Uint8Array, schema: Schema<T>): Promise<T> {
    const record = await recordIn(this.table, key, schema).catch(failRead)
    if (record === undefined) throw new StoreError('DATA_LOST', 'the metadata has no list of its chunks')
    return record
  }
}

/** A store that refuses or does not answer must not make a version count as lost. */
export function failRead(cause: unknown): never {
  const { code, message, details } = asStoreError(cause, 'read the archive')
  // The worker then offers the job to the other archivers.
  if (details.reason === 'wrong-key') throw cause
  throw new StoreError(code === 'DATA_LOST' || code === 'CORRUPT' ? 'DATA_LOST' : 'UNAVAILABLE', message, { cause })
}
