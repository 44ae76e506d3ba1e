/** Refused S3 requests in words, for `doctor` and the console's page. Clients choose some of the texts. */

import type { RefusedRequests } from '../../sdk/usage/types.ts'
import { plural, showName, showSeconds } from '../format.ts'

const shownMax = 10

export const refusalCaution = 'run a command only if the request is one of your applications'

export function showRefusedCaller({ key, user, from }: RefusedRequests): string {
  const caller = user === '' ? key && `key ${key}` : `user ${user} with key ${key}`
  return `${caller || 'no key'}, from ${from}`
}

export function showRefusals(groups: readonly RefusedRequests[]): string[] {
  const lines = groups.slice(0, shownMax).flatMap((group) => {
    const { bucket, code, reason, command, count, ageMs } = group
    const when = `${plural(count, 'request')}, the last ${showSeconds(Math.round(ageMs / 1000))} ago`
    return [
      `${showRefusedCaller(group)}${bucket && `, bucket ${bucket}`}: ${when}`,
      `  ${code}: ${reason}`,
      ...(command === '' ? [] : [`  ${command}`]),
    ]
  })
  const more = groups.length > shownMax ? [`and ${groups.length - shownMax} more, which --json lists`] : []
  return [...lines.map(showName), ...more]
}
