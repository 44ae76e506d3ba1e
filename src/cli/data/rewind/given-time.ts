/** Times on the command line: the user's zone, the line that says how a time was read, and times without quotes. */

import type { Environment } from '../../../config/environment.ts'
import { parseDuration } from '../../../config/units.ts'
import { parseWrittenTime } from '../../../sdk/rewind/time-syntax.ts'
import { readTime, type TimeReading } from '../../../sdk/rewind/time.ts'
import type { RewindStart } from '../../../sdk/rewind/types.ts'
import { zoneNamed } from '../../../sdk/rewind/zones.ts'
import type { Surroundings } from '../../context.ts'
import { showName } from '../../format.ts'
import { exactTime } from './totals.ts'

const timeFlags = ['--at', '--point', '--older-than', '--newer-than']
/** As in `Mon, 04 Jan 2027 13:40:53 GMT`. */
const wordsMax = 6

/** The zone of TZ, or else of this machine. */
export function ownZone(environment: Environment): string {
  const given = environment['TZ']?.replace(/^:/, '')
  if (given && zoneNamed(given) !== undefined) return given
  // Undefined for a zone that has no name.
  const system = new Intl.DateTimeFormat().resolvedOptions().timeZone as string | undefined
  return system !== undefined && zoneNamed(system) !== undefined ? system : 'UTC'
}

/** On stderr, because stdout may carry a listing or an object. A script that asks for JSON hears only of a doubt. */
export function tellReading(
  { stderr }: Pick<Surroundings, 'stderr'>,
  { reading, doubt }: Pick<RewindStart, 'reading' | 'doubt'>,
  isJson: boolean,
): void {
  if (reading !== undefined && (!isJson || doubt !== undefined)) stderr.write(`holdfast: ${showName(reading)}\n`)
}

/** False for the id of a point, although one such as `12345678901d` reads as an age. */
export function isPointTime(point: string): boolean {
  return !/^[0-9a-f]{12}$/.test(point) && parseWrittenTime(point) !== undefined
}

/** `point` is the time in ISO 8601, which an archiver of any release reads. Throws INVALID_ARGUMENT. */
export function readPointTime(
  text: string,
  nowMs: number,
  environment: Environment,
): TimeReading & { readonly point: string } {
  const time = readTime(text, nowMs, { timeZone: ownZone(environment), isUpperBound: true })
  // A job that an earlier release has started has this text, and a repeat must match it.
  const isIso = /^[\d-]{10}(T\d\d:[\d:.]+(Z|[+-]\d\d:\d\d))?$/.test(text)
  return { ...time, point: isIso ? text : exactTime(time.atMs) }
}

/** How many of the words form the time with which they begin. */
function timeLength(words: readonly string[]): number {
  for (let count = Math.min(words.length, wordsMax); count > 1; count--) {
    const last = words[count - 1] ?? ''
    // Punctuation alone is an argument, such as the directory ".".
    if (/\w/.test(last) && parseWrittenTime(words.slice(0, count).join(' ')) !== undefined) return count
  }
  return 1
}

/** The shell splits a time that is pasted without quotes. This makes it one argument again. */
export function joinTimes(args: readonly string[]): string[] {
  const joined = [...args]
  const isArchiveGet = args[0] === 'archive' && args[1] === 'get'
  for (let at = 1; at < joined.length && joined[at] !== '--'; at++) {
    const word = joined[at] ?? ''
    const flag = timeFlags.find((one) => word.startsWith(`${one}=`))
    if (flag === undefined && !timeFlags.includes(joined[at - 1] ?? '') && !(isArchiveGet && at === 2)) continue
    const first = flag === undefined ? word : word.slice(flag.length + 1)
    const count = timeLength([first, ...joined.slice(at + 1)])
    // In `ls --at 1h 30m`, the last word is the bucket.
    const others = [...joined.slice(1, at), ...joined.slice(at + count)]
    if (parseDuration(first) !== undefined && others.every((one) => one.startsWith('-'))) continue
    joined.splice(at, count, joined.slice(at, at + count).join(' '))
  }
  return joined
}
