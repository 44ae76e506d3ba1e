/** Reports the buckets whose conversion does not catch up. */

import type { HealthFinding } from '../../../model/health-codes.ts'
import { shortList } from '../../../model/short-list.ts'
import { showAge } from '../../../model/tasks/tasks.ts'
import type { Conversion } from '../erasure/conversion.ts'

/** While space is short, a backlog slows or stops the puts. Otherwise it only postpones the saving. */
const pressedMs = 30_000
const roomyMs = 6 * 3_600_000

export function backlogFindings(
  conversion: Conversion,
  nowMs: number,
): { codes: HealthFinding[]; notices: HealthFinding[] } {
  const late = [...conversion.buckets.values()].flatMap((work) => {
    const ageMs = nowMs - (work.behindSinceMs ?? nowMs)
    const isPressed = conversion.isPressed(work)
    return ageMs < (isPressed ? pressedMs : roomyMs) ? [] : { work, ageMs, isPressed }
  })
  if (late.length === 0) return { codes: [], notices: [] }
  const buckets = shortList(late.map(({ work }) => work.name))
  const age = showAge(Math.max(...late.map(({ ageMs }) => ageMs)))
  const cause = late.map(({ work }) => conversion.obstacle(work) || work.trouble).find((text) => text !== '')
  const isPressed = late.some((one) => one.isPressed)
  const effect = isPressed ? ', and puts depend on the space that it frees' : ''
  const summary = `erasure coding of bucket ${buckets} has been behind for ${age}${effect}${cause ? `: ${cause}` : ''}`
  const finding = { code: 'CONVERSION_BACKLOG', severity: isPressed ? 'warning' : 'notice', summary } as const
  return isPressed ? { codes: [finding], notices: [] } : { codes: [], notices: [finding] }
}
