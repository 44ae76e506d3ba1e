/** The lines that `du` prints. */

import { plural, showBytes, showName } from '../../format.ts'
import type { Usage } from './measure.ts'

interface Line {
  readonly count: number
  readonly bytes: number
  readonly noun: string
}

function otherLines({ oldVersions, openUploads }: Usage): Line[] {
  const lines = [
    oldVersions && { ...oldVersions, noun: 'old version' },
    oldVersions && { count: oldVersions.deleteMarkers, bytes: 0, noun: 'delete marker' },
    openUploads && { ...openUploads, noun: 'open upload' },
  ]
  return lines.flatMap((line) => (line !== null && line.count > 0 ? line : []))
}

export function isEmpty(usage: Usage): boolean {
  return usage.objects === 0 && otherLines(usage).length === 0
}

/** One line for the current objects, and one for each other kind that exists. */
export function showUsage(usage: Usage): string {
  const { bucket, prefix, current } = usage
  const show = ({ count, bytes, noun }: Line): string =>
    `${showBytes(bytes).padStart(10)}  ${plural(count, noun).padStart(22)}  ${bucket}/${showName(prefix)}`
  if (current === null) return show({ count: usage.objects, bytes: usage.bytes, noun: 'stored version' })
  return [{ ...current, noun: 'object' }, ...otherLines(usage)].map(show).join('\n')
}
