/** A client that damages a folder and rewinds it. Each round has a new folder, so a late request cannot change a result. */

import { setTimeout as delay } from 'node:timers/promises'
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  type LifecycleRule,
  PutBucketLifecycleConfigurationCommand,
  PutBucketVersioningCommand,
} from '@aws-sdk/client-s3'
import type { Prng } from '../../../src/base/prng.ts'
import { contentOf } from '../../../src/drills/content.ts'
import { lifecycleDayMs, type Sites } from '../sites.ts'
import { etagOf, type Gateway } from './gateway.ts'
import type { Journal } from './journal.ts'

const Bucket = 'rewound'
const periodMs = 45_000
/** Longer than a round with all its timeouts. */
const keptDays = 300_000 / lifecycleDayMs
/** Keeps the chosen time apart from the writes on both sides of it. */
const marginMs = 1500

export async function createRewoundBucket({ s3 }: Gateway): Promise<void> {
  const all = { Status: 'Enabled', Filter: {} } as const
  const Rules: LifecycleRule[] = [
    { ...all, Expiration: { Days: keptDays }, NoncurrentVersionExpiration: { NoncurrentDays: keptDays } },
    { ...all, Expiration: { ExpiredObjectDeleteMarker: true } },
  ]
  await s3.send(new CreateBucketCommand({ Bucket }))
  await s3.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
  await s3.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }))
}

/** One round, as a step of `Journal.repeat`. */
export async function rewindOnce(sites: Sites, gateway: Gateway, journal: Journal, random: Prng): Promise<number> {
  const folder = String(Date.now())
  const put = async (name: string): Promise<string> => {
    const bytes = contentOf(random.next(), 1024 + random.below(32 * 1024))
    await gateway.put(Bucket, `${folder}/${name}`, bytes)
    return etagOf(bytes)
  }
  const expected = { replaced: await put('replaced'), deleted: await put('deleted'), newer: 'nothing' }
  await delay(marginMs)
  const at = new Date().toISOString()
  await delay(marginMs)
  for (const name of ['replaced', 'newer']) await put(name)
  await gateway.s3.send(new DeleteObjectCommand({ Bucket, Key: `${folder}/deleted` }))
  await sites.run(`revert ${Bucket}/${folder} --at ${at} --delete-newer --yes`)
  for (const [name, etag] of Object.entries(expected)) {
    const bytes = await gateway.get(Bucket, `${folder}/${name}`)
    const found = bytes === undefined ? 'nothing' : etagOf(bytes)
    if (found !== etag) journal.find(`${Bucket}/${folder}/${name}`, `a rewind left ${found} instead of ${etag}`)
  }
  journal.count('rewinds')
  return periodMs
}
