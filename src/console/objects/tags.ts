/** The tags of an object. A change names the version that it was made for, so it overwrites no other change. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { attributeLimits } from '../../model/objects/attributes.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import type { TagsPage } from './protocol.ts'

export async function showTags(store: Store, input: Input, limits: CallLimits): Promise<TagsPage> {
  const { tags = {}, version } = await store.head(input.text('bucket'), input.text('key'), limits)
  return { tags, version }
}

export async function setTags(store: Store, input: Input, limits: CallLimits): Promise<void> {
  const tags = new Map<string, string>()
  for (const tag of input.records('tags', attributeLimits.tagsMax)) {
    const name = tag.text('name')
    if (tags.has(name)) throw new StoreError('INVALID_ARGUMENT', `the tag ${quote(name)} is given twice`)
    tags.set(name, tag.optional('value'))
  }
  const ifMatch = input.integer('version')
  if (ifMatch === 0) throw new StoreError('INVALID_ARGUMENT', 'the request has no version parameter')
  const [bucket, key] = [input.userBucket(), input.text('key')]
  try {
    await store.update(bucket, key, { ...limits, tags: Object.fromEntries(tags), ifMatch })
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'CONDITION_FAILED') throw error
    if ((await store.head(bucket, key, limits)).version === ifMatch) throw error
    throw new StoreError('CONFLICT', 'the object or its tags have changed meanwhile: cancel, and edit them again')
  }
}
