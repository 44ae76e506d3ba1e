/** Keeps a client waiting through a long copy or completion, as S3 does: 200, then spaces, then the result or error. */

import type { Clock } from '../../ports/clock.ts'
import { xmlDeclaration } from './answers.ts'

/** Resolves to undefined if `work` takes longer than `ms`. */
export function within<T>(clock: Clock, ms: number, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, () => resolve(undefined))
    work.finally(() => timer.cancel()).then(resolve, reject)
  })
}

/** `markup` must not reject. The declaration goes first, because XML allows no space before it. */
export async function* spacesUntil(clock: Clock, everyMs: number, markup: Promise<string>): AsyncGenerator<Uint8Array> {
  yield Buffer.from(xmlDeclaration)
  for (;;) {
    const text = await within(clock, everyMs, markup)
    yield Buffer.from(text ?? ' ')
    if (text !== undefined) return
  }
}
