/**
 * Compares a bucket's current objects with their copies in an S3 store, and tries a restore.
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
import { StepRunner } from './step.ts'
import { currentVersions } from './synchronize.ts'
import { tryRestore } from './trial-restore.ts'

const batchMax = 500
const runningMax = 32
/** Beyond this, a version may be reported twice. */
const reportedMax = 100_000

export interface VerifyOptions {
  /** Reads all bytes of the copy, instead of a sample. */
  readonly deep?: boolean | undefined
  /** Sends the objects again whose damage only a read shows. The rule's own repair has run before. */
  readonly repair?: boolean | undefined
}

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
  if (head !== undefined && destination.isDirectory(key, head) && !object?.version.size) return undefined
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

/** Rejects only if the store fails as a whole. */
async function findingOf(
  ...args: Parameters<typeof differenceOf>
): Promise<Pick<Difference, 'kind' | 'reason'> | undefined> {
  const [, , destination, signal] = args
  try {
    const kind = await differenceOf(...args)
    return kind && { kind }
  } catch (error) {
    if (!isStoreError(error)) throw error
    await destination.check({ signal })
    return { kind: 'unrestorable', reason: error.message }
  }
}

async function compareKeyByKey(
  operator: Operator,
  job: Job,
  destination: Destination,
  onDifference: (difference: Difference) => void,
): Promise<Omit<Verified, 'differences'>> {
  const { store, signal } = operator
  const { prefix, deletes } = specOf(job)
  const source = { store, bucket: job.bucket }
  const totals = { compared: 0, bytes: 0 }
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
      const found = stateOf(object) === state ? await findingOf(key, object, destination, signal) : undefined
      if (found === undefined || stateOf(await read(key)) !== state) continue
      onDifference({ ...found, key, versionId: object?.version.versionId ?? nullVersionId })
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
      if ((await findingOf(key, object, destination, signal)) !== undefined)
        suspects.push({ key, state: stateOf(object) })
    })
  }
  for await (const { key } of currentVersions(source, { prefix, signal })) await inspect(key, true)
  if (deletes) for await (const key of destination.keys({ signal })) await inspect(key, false)
  await confirm()
  return totals
}

/** The replicator may write the key at the same time, so this goes on until the object has stayed the same. */
async function sendAgain({ store, signal }: Operator, job: Job, steps: StepRunner, key: string): Promise<void> {
  const action = specOf(job).deletes ? 'remove' : 'copy'
  let object = await store.replica.current(job.bucket, key, { signal })
  if (object !== undefined) await steps.sendAgain(object, { signal })
  for (;;) {
    const sent = stateOf(object?.attributes)
    object = await store.replica.current(job.bucket, key, { signal })
    if (stateOf(object?.attributes) === sent) return
    await steps.run({ key, versionId: nullVersionId, action, bytes: 0, timeMs: 0 }, object, { signal })
  }
}

export async function verifyOffsiteRule(
  operator: Operator,
  job: Job,
  destination: Destination,
  onDifference: (difference: Difference) => void,
  { deep = false, repair = false }: VerifyOptions = {},
): Promise<Verified> {
  const { store, signal } = operator
  const trial = { site: { store, bucket: job.bucket }, destination, deep, signal }
  const reported = new Set<string>()
  let differences = 0
  const report = (difference: Difference): void => {
    const name = `${difference.versionId} ${difference.key}`
    if (reported.has(name)) return
    if (reported.size < reportedMax) reported.add(name)
    differences++
    onDifference(difference)
  }
  let needsTrial = !repair
  if (repair) {
    const steps = new StepRunner(destination, () => undefined)
    await tryRestore({
      ...trial,
      onDifference: async (difference, isRepairable) => {
        needsTrial = true
        if (!isRepairable) return
        await sendAgain(operator, job, steps, difference.key).catch((error: unknown) => {
          if (!isStoreError(error) || signal.aborted) throw error
          report({ ...difference, reason: `it cannot be sent again: ${error.message}` })
        })
      },
    })
  }
  const totals = await compareKeyByKey(operator, job, destination, report)
  if (needsTrial) await tryRestore({ ...trial, onDifference: report })
  return { ...totals, differences }
}
