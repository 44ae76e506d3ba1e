/** The buckets and volumes of the scenario, and the facts that a user can read from them. */

import { crc32c } from '../../base/crc32c.ts'
import type { ObjectHead } from '../../sdk/api/object-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { versionsIn } from '../migration/oracle.ts'
import type { Facts } from './model.ts'

export const buckets = { plain: 'plain', locked: 'locked', coded: 'coded', leftOut: 'left-out' } as const
export const sectorBytes = 512
export const sectors = 64
/** Of the key `sse`. */
export const kmsKey = { keyId: 'alias/aws/s3' } as const

/** The key's name decides on its encryption, so that a reader knows it too. */
export function customerKeyOf(key: string): Uint8Array | undefined {
  return key === 'sse-c' ? new Uint8Array(32).fill(7) : undefined
}

export function contentFact(name: string, bytes: Uint8Array): string {
  return `${name} ${bytes.length} ${crc32c(bytes)}`
}

export function attributeFact({
  tags,
  retention,
  legalHold,
}: Pick<ObjectHead, 'tags' | 'retention' | 'legalHold'>): string {
  return `${tags?.['note']} ${retention?.mode} ${retention?.untilMs} ${legalHold === true}`
}

export function sectorFacts(volume: string, first: number, bytes: Uint8Array): Facts {
  const facts: Facts = {}
  for (let at = 0; at < bytes.length; at += sectorBytes) {
    const sector = bytes.subarray(at, at + sectorBytes)
    facts[`sector ${first + at / sectorBytes} of ${volume}`] = sector.some(Boolean) ? String(crc32c(sector)) : undefined
  }
  return facts
}

/** The content type of a version is its unique name. */
async function readBucket(store: Store, bucket: string, facts: Facts): Promise<void> {
  for (const { key, versionId, isLatest, isDeleteMarker } of await versionsIn(store, bucket)) {
    if (isDeleteMarker) continue
    const object = await store.get(bucket, key, { versionId, customerKey: customerKeyOf(key) })
    const name = object.head.contentType
    if (key === 'sse' && object.head.kms?.keyId !== kmsKey.keyId) throw new Error(`${name} has lost its KMS key`)
    const content = contentFact(name, await object.bytes())
    if (isLatest) facts[`${bucket}/${key}`] = content
    if (bucket !== buckets.locked) continue
    facts[`version ${name}`] = `${key} ${content}`
    facts[`attributes of ${name}`] = attributeFact(object.head)
  }
  for (const upload of (await store.uploads.list(bucket)).entries) {
    const { parts } = await store.uploads.parts(upload)
    if (parts.length === 0 || !upload.key.startsWith('open')) continue
    await store.uploads.complete(upload, parts)
    facts[`upload ${upload.key}`] = contentFact('part', await (await store.get(bucket, upload.key)).bytes())
  }
}

/** Completes the uploads that were left open, to read them. */
export async function readFacts(store: Store): Promise<Facts> {
  const facts: Facts = {}
  for (const { name } of await store.buckets.list()) {
    if (Object.values<string>(buckets).includes(name)) await readBucket(store, name, facts)
  }
  for (const { name } of await store.volumes.list()) {
    const volume = await store.volumes.open(name, { mode: 'read-only' })
    Object.assign(facts, sectorFacts(name, 0, await volume.read(0, volume.size)))
    await volume.close()
  }
  return facts
}
