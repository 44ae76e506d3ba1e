/**
 * Compares a bucket's current objects with their copies in an S3 store, without moving data.
 * A change that is still on its way is no difference, so each finding is checked again once the rule has caught up.
 */

import { isStoreError } from '../../model/errors.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { ImportedObject } from '../../sdk/api/replication/replica-types.ts'
import type { Operator } from '../admin/requests.ts'
import { catchUp, type Difference, type Verified } from '../admin/verify.ts'
import { KeyQueue } from '../flow/key-queue.ts'
import { specOf } from '../rule/rule.ts'
import { compareTags, countOf, isCopyOf } from './compare.ts'
import type { Destination } from './destination.ts'
import { currentVersions } from './synchronize.ts'

const batchMax = 500
const runningMax = 32

interface Suspect {
  readonly key: string
  /** Tells whether the source has changed since. */
  readonly state: string
}

function stateOf(object: ImportedObject | undefined): string {
  return `${object?.version.sequence}/${object?.version.updated}`
}

async function differenceOf(
  key: string,
  object: ImportedObject | undefined,
  destination: Destination,
  signal: AbortSignal,
): Promise<Difference['kind'] | undefined> {
  const head = await destination.head(key, { signal }).catch((error: unknown) => {
    // The store does not accept such a key.
    if (isStoreError(error) && error.code === 'INVALID_ARGUMENT') return undefined
    throw error
  })
  if (object === undefined) return head && 'extra'
  if (head === undefined) return 'missing'
  if (!isCopyOf(object.version, head, destination)) return 'content'
  if (!destination.spec.copiesTags || (countOf(object.tags) === 0 && !head.tagCount && object.version.updated === 0))
    return undefined
  const tags = await compareTags(object, head, destination, { signal }).catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'CONDITION_FAILED') return 'other'
    throw error
  })
  return tags === 'same' ? undefined : 'attributes'
}

export async function verifyOffsiteRule(
  operator: Operator,
  job: Job,
  destination: Destination,
  onDifference: (difference: Difference) => void,
): Promise<Verified> {
  const { store, signal } = operator
  const { prefix, deletes } = specOf(job)
  const source = { store, bucket: job.bucket }
  const totals = { compared: 0, bytes: 0, differences: 0 }
  const queue = new KeyQueue(undefined, runningMax)
  const suspects: Suspect[] = []
  const read = async (key: string): Promise<ImportedObject | undefined> =>
    (await store.replica.current(job.bucket, key, { signal }))?.attributes
  const confirm = async (): Promise<void> => {
    await queue.drain()
    if (suspects.length === 0) return
    await catchUp(operator, job, () => source)
    for (const { key, state } of suspects.splice(0)) {
      const object = await read(key)
      const kind = stateOf(object) === state ? await differenceOf(key, object, destination, signal) : undefined
      if (kind === undefined || stateOf(await read(key)) !== state) continue
      totals.differences++
      onDifference({ kind, key, versionId: object?.version.versionId ?? nullVersionId })
    }
  }
  /** The first pass looks at the keys that have an object, and the second at those that have none. */
  const inspect = async (key: string, expectsObject: boolean): Promise<void> => {
    if (suspects.length >= batchMax) await confirm()
    await queue.add(key, async () => {
      const object = await read(key)
      if ((object !== undefined) !== expectsObject) return
      totals.compared++
      totals.bytes += object?.version.size ?? 0
      if ((await differenceOf(key, object, destination, signal)) !== undefined)
        suspects.push({ key, state: stateOf(object) })
    })
  }
  for await (const { key } of currentVersions(source, { prefix, signal })) await inspect(key, true)
  if (deletes) for await (const key of destination.keys({ signal })) await inspect(key, false)
  await confirm()
  return totals
}
