/** The revert to a time, and new folders. The page asks for each step of a revert, so the console keeps no state. */

import { findArchiveAdvice } from '../../cli/data/rewind/archive.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { isCleanPath, quote } from '../../model/names.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { RewindStart, RewindStep } from '../../sdk/rewind/types.ts'
import type { Input } from '../routes/input.ts'
import type { RewindAnswer } from './protocol.ts'

const stepMax = 200

export function beginRewind(store: Store, input: Input, limits: CallLimits): Promise<RewindStart> {
  const options = { prefix: input.optional('prefix'), at: input.text('at'), into: input.optional('into') || undefined }
  return store.rewind.begin(input.userBucket(), {
    ...limits,
    ...options,
    timeZone: input.optional('timeZone') || undefined,
  })
}

/** It only plans, unless `apply` is set. */
export async function rewindStep(store: Store, input: Input, limits: CallLimits): Promise<RewindAnswer> {
  const required = (name: string): number => {
    input.text(name)
    return input.integer(name)
  }
  const place = { bucket: input.userBucket(), prefix: input.optional('prefix') }
  const step = await store.rewind.step(
    {
      ...place,
      atMs: required('atMs'),
      skipAfter: required('skipAfter'),
      keptOf: input.integer('keptOf') || undefined,
      horizonMs: input.integer('horizonMs'),
      createdMs: input.integer('createdMs') || undefined,
      into: input.optional('into') || undefined,
    },
    {
      ...limits,
      dryRun: !input.flag('apply'),
      deleteNewer: input.flag('deleteNewer'),
      after: input.optional('after'),
      limit: stepMax,
    },
  )
  return withArchiveAdvice(store, place, step, limits)
}

export async function withArchiveAdvice(
  store: Store,
  { bucket, prefix }: Pick<RewindStart, 'bucket' | 'prefix'>,
  step: RewindStep,
  limits: CallLimits,
): Promise<RewindAnswer> {
  const { loss, next } = step
  if (loss === undefined || next !== undefined) return step
  return { ...step, archive: (await findArchiveAdvice(store, { bucket, prefix, loss }, limits)).text }
}

/** A folder is an empty object whose key ends in "/", as in other S3 tools. */
export async function createFolder(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const name = input.text('folder').replace(/\/$/, '')
  if (name === '' || !isCleanPath(name)) {
    throw new StoreError('INVALID_ARGUMENT', `the name ${quote(name)} has an empty, "." or ".." part: choose another`)
  }
  try {
    return await store.put(input.userBucket(), `${input.optional('prefix')}${name}/`, '', {
      ...limits,
      ifAbsent: true,
      md5: true,
    })
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'CONDITION_FAILED' || error.details.reason !== undefined) throw error
    throw new StoreError('ALREADY_EXISTS', `the folder ${quote(name)} already exists`, { cause: error })
  }
}
