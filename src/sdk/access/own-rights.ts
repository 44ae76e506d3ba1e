/** Implements `store.access.may` and `store.access.folders`. */

import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { Access } from '../api/access-types.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'

export function createOwnRights({ clock }: Env, meta: MetaCaller): Pick<Access, 'may' | 'folders'> {
  return {
    may: (requests, options = {}) =>
      within(clock, options, 'check your rights', async (signal) => {
        for (const { action, bucket, key = '', versionId = '', delimiter = '' } of requests) {
          for (const text of [action, bucket, key, versionId, delimiter]) checkText(text, 'a part of a request')
        }
        const allowed: boolean[] = []
        for (let at = 0; at < requests.length; at += limits.ownRightsMax) {
          const own = { requests: requests.slice(at, at + limits.ownRightsMax) }
          allowed.push(...(await meta.call('checkPolicy', { own }, { signal })).allowed)
        }
        return allowed
      }),
    folders: (options = {}) =>
      within(clock, options, 'find your folders', async (signal) => {
        const { folders } = await meta.call('checkPolicy', { own: { listsFolders: true } }, { signal })
        return folders.map(({ bucket, prefix }) => ({ bucket, prefix }))
      }),
  }
}
