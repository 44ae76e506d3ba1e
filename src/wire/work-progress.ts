/** `WorkProgress` as a message, in which 0 stands for an unknown value. */

import type { WorkProgress } from '../model/tasks/progress.ts'
import type { holdfast } from './messages.ts'

export function workEntry({ total, secondsLeft, ...rest }: WorkProgress): holdfast.v1.WorkProgress.$Properties {
  const seconds = secondsLeft === null ? 0 : Math.min(Math.max(1, secondsLeft), Number.MAX_SAFE_INTEGER)
  return { ...rest, total: total ?? 0, secondsLeft: seconds }
}

export function workOf({ work, subject, unit, done, total, secondsLeft }: holdfast.v1.WorkProgress): WorkProgress {
  return { work, subject, unit, done, total: total || null, secondsLeft: secondsLeft || null }
}
