/** Every kind of record that holds something encrypted under a master key. A new kind must be added here. */

import { equalBytes, fromUtf8, utf8 } from '../../../base/bytes.ts'
import { decode, type Schema } from '../../../base/schema.ts'
import { alertSecretRecord } from '../alerts/schema.ts'
import { jobSettingsRecord } from '../jobs/schema.ts'
import { authorityRecord } from '../machines/schema.ts'
import type { RecordReader } from '../objects/versions.ts'
import { keyRecord } from '../schema/access-records.ts'
import type { StoredAttributes } from '../schema/attributes.ts'
import { historyRecord, objectRecord } from '../schema/records.ts'
import { uploadRecord } from '../schema/upload-records.ts'
import type { Transaction } from '../view.ts'
import type { Rewrap } from './schema.ts'
import { checkOfWrapped } from './uses.ts'
import { keptRecord } from '../undo/schema.ts'

export interface Sealed {
  readonly use: 'dataKey' | 'accessKey' | 'job' | 'authority' | 'alert'
  readonly bytes: Uint8Array
  /** Of its master key. The CA's record does not name that. */
  readonly check: string | undefined
  /** The associated data. */
  readonly boundTo: string
}

interface SealedKind {
  /** Of the state keys. */
  readonly prefix: Uint8Array
  decode(at: Uint8Array, value: Uint8Array): Sealed | undefined
  read(state: RecordReader, at: Uint8Array): Sealed | undefined
  /** Changes nothing but the sealed bytes. False if the record is gone or has other bytes by now. */
  rewrap(tx: Transaction, rewrap: Rewrap, check: string): boolean
}

function kind<T>(
  prefix: string,
  schema: Schema<T>,
  sealedIn: (record: T, at: Uint8Array) => Sealed | undefined,
  withBytes: (record: T, bytes: Uint8Array, check: string) => T,
): SealedKind {
  return {
    prefix: utf8(prefix),
    decode: (at, value) => sealedIn(decode(schema, value), at),
    read: (state, at) => {
      const record = state.get(at, schema)
      return record === undefined ? undefined : sealedIn(record, at)
    },
    rewrap: (tx, { at, before, after }, check) => {
      const record = tx.get(at, schema)
      if (record === undefined) return false
      const sealed = sealedIn(record, at)
      if (sealed === undefined || !equalBytes(sealed.bytes, before)) return false
      // Copies, because the state keeps both for longer than the entry's buffer lives.
      tx.put(Uint8Array.from(at), schema, withBytes(record, Uint8Array.from(after), check))
      if (sealed.use === 'authority') tx.effect({ kind: 'machines' })
      return true
    },
  }
}

interface Attributed {
  readonly attributes?: StoredAttributes | undefined
}

function dataKeyIn({ attributes }: Attributed): Sealed | undefined {
  if (attributes?.encryption?.kind !== 'cluster') return undefined
  const bytes = attributes.encryption.data
  return { use: 'dataKey', bytes, check: checkOfWrapped(bytes), boundTo: '' }
}

function withDataKey<T extends Attributed>(record: T, data: Uint8Array): T {
  return { ...record, attributes: { ...record.attributes, encryption: { ...record.attributes?.encryption, data } } }
}

/** In the order of their keys. */
export const sealedKinds: readonly SealedKind[] = [
  kind(
    '1a',
    authorityRecord,
    ({ sealedKey, cert }) => ({ use: 'authority', bytes: sealedKey, check: undefined, boundTo: cert }),
    (record, sealedKey) => ({ ...record, sealedKey }),
  ),
  kind(
    '1s',
    alertSecretRecord,
    ({ sealed, masterKeyCheck }, at) => ({
      use: 'alert',
      bytes: sealed,
      check: masterKeyCheck,
      boundTo: fromUtf8(at.subarray(2)) ?? '',
    }),
    (_record, sealed, masterKeyCheck) => ({ sealed, masterKeyCheck }),
  ),
  kind(
    'Jd',
    jobSettingsRecord,
    ({ secret, of, name }) => ({
      use: 'job',
      bytes: secret.sealed,
      check: secret.masterKeyCheck,
      boundTo: `${of}/${name}`,
    }),
    (record, sealed, masterKeyCheck) => ({ ...record, secret: { sealed, masterKeyCheck } }),
  ),
  kind(
    'K',
    keyRecord,
    (key, at) => ({
      use: 'accessKey',
      bytes: key.sealedSecret,
      check: key.masterKeyCheck,
      boundTo: fromUtf8(at.subarray(1)) ?? '',
    }),
    (record, sealedSecret, masterKeyCheck) => ({ ...record, sealedSecret, masterKeyCheck }),
  ),
  kind('M', uploadRecord, dataKeyIn, withDataKey),
  kind(
    'W',
    historyRecord,
    ({ object }) => dataKeyIn(object),
    (record, data) => ({ ...record, object: withDataKey(record.object, data) }),
  ),
  kind('o', objectRecord, dataKeyIn, withDataKey),
  kind(
    '~r',
    keptRecord,
    ({ object }) => dataKeyIn(object),
    (record, data) => ({ ...record, object: withDataKey(record.object, data) }),
  ),
]

export function sealedKindAt(at: Uint8Array): SealedKind | undefined {
  return sealedKinds.find(({ prefix }) => equalBytes(prefix, at.subarray(0, prefix.length)))
}
